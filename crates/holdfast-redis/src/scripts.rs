//! The arguments of `EVAL`, and the commands that a script sends. The engine is in `holdfast-lua`.

use bytes::Bytes;
use holdfast_core::keys::Draft;

use crate::commands::context::{Clock, integer};
use crate::environment::Environment;
use crate::execute::run;
use crate::protocol::errors::{self, fixed};
use crate::protocol::reply::Reply;
use crate::table::{Kind, find, lookup};

const SHA_LEN: usize = 40;

/// `EVAL`, `EVALSHA`, or one of their read-only forms.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Eval {
    /// Which script to run.
    pub source: Source,
    /// `KEYS`. A script may use other keys too.
    pub keys: Vec<Bytes>,
    /// `ARGV`.
    pub arguments: Vec<Bytes>,
    /// Whether the script's writes are refused.
    pub read_only: bool,
}

/// How a command names its script.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Source {
    /// By its text.
    Text(Bytes),
    /// By its SHA-1, in lower case.
    Sha(Bytes),
}

impl Eval {
    /// Reads a command of the kind [`Kind::Script`].
    pub fn parse(parts: &[Bytes]) -> Result<Self, Reply> {
        let name = lookup(parts)?.name;
        let [_, script, key_count, rest @ ..] = parts else { return Err(errors::wrong_arity(name)) };
        let source = match name.starts_with("evalsha") {
            true if script.len() != SHA_LEN => return Err(errors::NO_SCRIPT),
            true => Source::Sha(script.to_ascii_lowercase().into()),
            false => Source::Text(script.clone()),
        };
        let key_count =
            usize::try_from(integer(key_count)?).or(Err(fixed("ERR Number of keys can't be negative")))?;
        let (keys, arguments) = rest
            .split_at_checked(key_count)
            .ok_or(fixed("ERR Number of keys can't be greater than number of args"))?;
        Ok(Self {
            source,
            keys: keys.to_vec(),
            arguments: arguments.to_vec(),
            read_only: name.ends_with("_ro"),
        })
    }
}

/// Runs the commands of one script.
pub struct ScriptHost {
    draft: Draft,
    environment: Environment,
    read_only: bool,
    unknown_command: Option<Bytes>,
}

impl ScriptHost {
    /// A host for one run of `eval`.
    pub fn new(draft: Draft, environment: Environment, eval: &Eval) -> Self {
        Self { draft, environment, read_only: eval.read_only, unknown_command: None }
    }

    /// Rejects writes, for a script whose shebang has the `no-writes` flag.
    pub fn refuse_writes(&mut self) {
        self.read_only = true;
    }

    /// Answers a `redis.call`.
    pub fn call(&mut self, parts: &[Bytes]) -> Reply {
        let Some(name) = parts.first() else {
            return fixed("ERR Please specify at least one argument for this redis lib call");
        };
        let Some(command) = find(name) else {
            self.unknown_command = Some(name.clone());
            return errors::unknown_command_in_script(name);
        };
        match command.kind {
            _ if !command.takes(parts.len()) => {
                fixed("ERR Wrong number of args calling Redis command from script")
            }
            // Redis allows these in a script.
            _ if matches!(command.name, "command" | "info" | "pubsub" | "wait" | "waitaof") => {
                Reply::refusal(format!("{} is not supported in a script", command.name.to_uppercase()))
            }
            Kind::Script | Kind::Connection => fixed("ERR This Redis command is not allowed from script"),
            Kind::Write if self.read_only => {
                fixed("ERR Write commands are not allowed from read-only scripts.")
            }
            Kind::Read | Kind::Write => {
                run(command, &mut self.draft, parts, &mut self.environment, Clock::Cluster)
                    .unwrap_or_else(|error| error)
            }
        }
    }

    /// Whether the script exceeded a limit of the draft. Its writes will be discarded, so it can stop early.
    pub fn has_exceeded_limit(&self) -> bool {
        self.draft.exceeded().is_some()
    }

    /// The last unsupported command that the script called.
    pub fn unknown_command(&self) -> Option<&Bytes> {
        self.unknown_command.as_ref()
    }

    /// The draft with what the script has read and written.
    pub fn into_draft(self) -> Draft {
        self.draft
    }
}
