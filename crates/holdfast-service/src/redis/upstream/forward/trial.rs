//! Tries a command on an empty key space before it is forwarded.
//!
//! That shows which keys it uses, whether the caller has permission to use them, and whether the Redis port could run
//! it. A script takes only the branches of a free lock there, so its text is searched too.

use std::sync::{Arc, LazyLock};

use bytes::Bytes;
use holdfast_core::keys::{Draft, Effect, KEY_BYTES_DEFAULT, Key};
use holdfast_core::{ClusterTime, ClusterVersion, LockTable};
use holdfast_lua::{Shortfall, sha1_hex};
use holdfast_redis::{
    Access, Environment, ErrorKind, Eval, Kind, REPLY_BYTES_MAX, Reply, Source, UNKNOWN_COMMAND, errors,
    execute,
};
use holdfast_replica::requests::KeyCall;
use parking_lot::Mutex;

use super::gate::not_done;
use super::router::Router;
use super::script_text;
use crate::checks::CommandCheck;
use crate::redis::connection::caller::Request;
use crate::redis::connection::liveness::ClientLiveness;
use crate::redis::errors::{client_gone, reply_of};
use crate::redis::upstream::node::Upstream;
use crate::redis::upstream::server::{Command, Link, command};

/// Unsupported commands that are never forwarded, because they reach beyond their declared keys.
const NEVER_FORWARDED: [&str; 6] = ["migrate", "sort", "sort_ro", "ssubscribe", "sunsubscribe", "pfdebug"];
/// StackExchange.Redis reads this key in its handshake.
const TIE_BREAKER: &[u8] = b"__Booksleeve_TieBreak";
/// Redisson runs this script on two made-up keys, to find out whether the server is a Redis Cluster.
const CLUSTER_PROBE: &[u8] = b"redis.call('get', KEYS[1]) redis.call('get', KEYS[2])";

/// A command that the caller may run.
pub(super) struct AllowedCommand<'a> {
    pub(super) request: &'a Request,
    /// The command to send to the upstream.
    pub(super) command: Command,
    /// The keys that the command may write, without duplicates.
    pub(super) written: Vec<Bytes>,
    /// Whether the command would acquire a lock that is free.
    pub(super) acquires: bool,
    read: Vec<Bytes>,
    has_effects: bool,
    /// Unsupported features to report if the command succeeds at the upstream.
    unsupported: Vec<String>,
    check: Option<Arc<CommandCheck>>,
}

/// The accesses of one trial.
type Accesses = Arc<Mutex<Vec<(Access, Bytes)>>>;

pub(super) fn empty_draft() -> Draft {
    static EMPTY: LazyLock<Draft> = LazyLock::new(|| {
        LockTable::default().at_version(ClusterVersion::FOURTH).draft(ClusterTime(0), KEY_BYTES_DEFAULT)
    });
    EMPTY.clone()
}

impl Router<'_> {
    /// Does a trial run. The inner error rejects only this command; the outer error means that the link is broken.
    pub(super) async fn try_out<'r>(
        &self,
        link: &mut Link,
        call: &KeyCall,
        request: &'r Request,
        check: Option<Arc<CommandCheck>>,
    ) -> Result<Result<AllowedCommand<'r>, Reply>, Reply> {
        let accesses = Accesses::default();
        let mut environment = self.recording(accesses.clone(), check.clone());
        let mut draft = empty_draft();
        let start = draft.checkpoint();
        let mut allowed = AllowedCommand::new(request, check);
        let ran = match request.command.kind {
            _ if request.command.name == UNKNOWN_COMMAND.name => {
                let keys =
                    link.try_call([command(&["COMMAND", "GETKEYS"]), request.args.to_vec()].concat()).await;
                allowed.try_unknown(
                    keys.map_err(|fault| not_done(&self.upstream.describe(&fault)))?,
                    &environment,
                )
            }
            Kind::Script => self.try_script(&mut allowed, &mut draft, &environment, call.caller_name()).await,
            Kind::Read | Kind::Write => allowed.try_command(&mut draft, &mut environment),
            Kind::Connection => allowed.try_other(&environment),
        };
        if let Some(refusal) = allowed.check.as_ref().and_then(|check| check.refusal()) {
            return Ok(Err(reply_of(&refusal)));
        }
        if draft.effects_since(start).any(|effect| matches!(effect, Effect::Flush(_))) {
            return Ok(Err(script_text::not_forwarded("a flush")));
        }
        allowed.learn(&draft, &accesses);
        Ok(ran.map(|()| allowed))
    }

    fn recording(&self, accesses: Accesses, check: Option<Arc<CommandCheck>>) -> Environment {
        let permissions = move |access, name: &[u8]| {
            accesses.lock().push((access, Bytes::copy_from_slice(name)));
            check.as_ref().is_none_or(|check| check.allows(access, name))
        };
        Environment { permissions: Arc::new(permissions), may_flush: true, ..self.redis.environment(0) }
    }

    async fn try_script(
        &self,
        allowed: &mut AllowedCommand<'_>,
        draft: &mut Draft,
        environment: &Environment,
        caller: Option<&str>,
    ) -> Result<(), Reply> {
        let eval = Arc::new(Eval::parse(&allowed.request.args)?);
        let Some(text) = self.text_of(&eval.source).await else {
            // The upstream answers NOSCRIPT to this, also in a transaction. The client then sends the text.
            allowed.command = command(&["EVALSHA", &"0".repeat(40), "0"]);
            return Ok(());
        };
        allowed.command[0] = if eval.read_only { "EVAL_RO" } else { "EVAL" }.into();
        allowed.command[1] = text.clone();
        allowed.unsupported = script_text::unsupported(&text)?;
        for key in &eval.keys {
            (environment.permissions)(if eval.read_only { Access::Read } else { Access::Write }, key);
        }
        let cached = match self.redis.script_of(&allowed.command, caller).await {
            Ok((cached, _)) => cached,
            Err(error) => {
                allowed.unsupported.push(format!("the script {:.8}: {}", sha1_hex(&text), line_of(&error)));
                self.redis.scripts.add_text(Bytes::copy_from_slice(&text));
                return Ok(());
            }
        };
        let outcome = self.redis.engine.eval(&cached.script, &eval, draft, environment, caller).await;
        match outcome.shortfall {
            Some(Shortfall::Command(name)) => allowed.unsupported.push(script_text::lacks_command(&name)?),
            // It might block the upstream forever.
            Some(Shortfall::Limit) => {
                self.upstream
                    .note_unsupported(&format!("a script that exceeds a limit: {}", line_of(&outcome.reply)));
                return Err(outcome.reply);
            }
            Some(Shortfall::Busy) => return Err(outcome.reply),
            // The script failed without reading a key, so it would fail on any data.
            None if outcome.reply.is_error() && draft.is_blind() => {
                allowed
                    .unsupported
                    .push(format!("the script {:.8}, which fails at the Redis port", cached.script.sha()));
            }
            None => {}
        }
        Ok(())
    }

    async fn text_of(&self, source: &Source) -> Option<Bytes> {
        match source {
            Source::Text(text) => Some(text.clone()),
            Source::Sha(sha) => match self.redis.scripts.get(sha) {
                Some(known) => Some(known.text().clone()),
                None => self.redis.peers.fetch_script(sha).await,
            },
        }
    }
}

impl<'a> AllowedCommand<'a> {
    fn new(request: &'a Request, check: Option<Arc<CommandCheck>>) -> Self {
        Self {
            request,
            command: request.args.to_vec(),
            written: Vec::new(),
            acquires: false,
            read: Vec::new(),
            has_effects: false,
            unsupported: Vec::new(),
            check,
        }
    }

    fn try_command(&mut self, draft: &mut Draft, environment: &mut Environment) -> Result<(), Reply> {
        let reply = execute(draft, &self.request.args, environment);
        match self.request.command.name {
            "flushdb" | "flushall" if reply.is_error() => return Err(reply),
            // Forward an invalid index, so that `SELECT` fails at its position in a transaction even if the
            // upstream has more databases.
            "select" if reply.is_error() => {
                let is_number = line_of(&reply).contains("DB index");
                self.command[1] = if is_number { "-1" } else { "none" }.into();
            }
            "dbsize" if !(environment.permissions)(Access::ListAll, b"") => {
                return Err(Reply::failure(
                    ErrorKind::NoPerm,
                    "DBSIZE on the old Redis requires permission to read all keys",
                ));
            }
            "rename" => {} // It fails because the trial has no keys.
            name if reply.is_error() => {
                self.unsupported.push(format!("a form of {}: {}", name.to_uppercase(), line_of(&reply)))
            }
            _ => {}
        }
        Ok(())
    }

    /// A command without keys is refused, because it might configure, empty or stop the upstream.
    fn try_unknown(&mut self, keys: Option<Reply>, environment: &Environment) -> Result<(), Reply> {
        let (name, arguments) = self.request.args.split_first().expect("a command has a name");
        let keys: Vec<_> = keys.iter().flat_map(Reply::items).filter_map(Reply::as_bytes).collect();
        if keys.is_empty() || NEVER_FORWARDED.iter().any(|other| name.eq_ignore_ascii_case(other.as_bytes()))
        {
            return Err(errors::unknown_command(name, arguments));
        }
        for key in keys {
            (environment.permissions)(Access::Write, key);
        }
        self.has_effects = true;
        self.unsupported.push(format!("the command {}", name.to_ascii_uppercase().escape_ascii()));
        Ok(())
    }

    /// Checks `WATCH`, `WAIT`, `PUBSUB` and `SCRIPT LOAD`.
    fn try_other(&self, environment: &Environment) -> Result<(), Reply> {
        let Request { command, args } = self.request;
        for key in command.keys(args) {
            (environment.permissions)(Access::Read, key);
        }
        if let Some(check) = self.check.as_ref().filter(|_| self.is_pubsub("numsub")) {
            args[2..]
                .iter()
                .try_for_each(|channel| check.require(Access::Read, channel))
                .map_err(|error| reply_of(&error))?;
        }
        Ok(())
    }

    fn learn(&mut self, draft: &Draft, accesses: &Accesses) {
        if self.request.command.kind == Kind::Script && self.command[1] == CLUSTER_PROBE {
            return;
        }
        self.acquires = draft.taken().next().is_some();
        self.has_effects |= draft.has_effects();
        for (access, name) in accesses.lock().drain(..) {
            match access {
                // In another branch, a script may write what it has read.
                Access::Read if self.request.command.kind != Kind::Script => self.read.push(name),
                Access::Read | Access::Write => self.written.push(name),
                Access::Publish | Access::List | Access::ListAll | Access::Flush => {}
            }
        }
        self.written.sort_unstable();
        self.written.dedup();
        if self.written.iter().any(|name| name.len() > Key::LEN_MAX) {
            self.unsupported = vec![format!("a key name longer than {} bytes", Key::LEN_MAX)];
        }
    }

    /// Whether the rate limit applies. Releases and renewals are exempt: they have no effect on the trial's empty key space.
    pub(super) fn is_rate_limited(&self, is_watching: bool) -> bool {
        match self.request.command.kind {
            Kind::Read => !is_watching,
            Kind::Write => self.has_effects,
            Kind::Script => self.acquires,
            Kind::Connection => false,
        }
    }

    /// Rejects an acquire from a disconnected client, or a command that exceeds the rate limit.
    pub(super) fn admit(&self, is_rate_limited: bool, liveness: &ClientLiveness) -> Result<(), Reply> {
        if self.acquires && liveness.is_gone() {
            return Err(client_gone());
        }
        let check = self.check.as_ref().filter(|_| is_rate_limited);
        check.map_or(Ok(()), |check| check.count_call()).map_err(|error| reply_of(&error))
    }

    /// Records the keys read and the unsupported features used, and filters listings by the caller's permissions.
    pub(super) fn finish(&self, upstream: &Upstream, mut reply: Reply) -> Reply {
        let name = self.request.command.name;
        if !reply.is_error() {
            let notes = &mut upstream.local().notes;
            for what in &self.unsupported {
                notes.add_unsupported(what);
            }
            if reply.size() > REPLY_BYTES_MAX {
                notes.add_unsupported(&format!("a reply of more than {REPLY_BYTES_MAX} bytes"));
            }
            // Some clients check their connection with `EXISTS` of a random name.
            let is_probe = name == "exists" && reply == Reply::Integer(0);
            for key in self.read.iter().filter(|key| !is_probe && **key != TIE_BREAKER) {
                notes.add_name(key);
            }
        }
        let listing = match &mut reply {
            Reply::Array(page) if name == "scan" => page.last_mut(),
            names if name == "keys" || self.is_pubsub("channels") => Some(names),
            _ => None,
        };
        if let (Some(Reply::Array(names)), Some(check)) = (listing, &self.check) {
            names.retain(|name| name.as_bytes().is_some_and(|name| check.allows(Access::List, name)));
        }
        reply
    }

    fn is_pubsub(&self, subcommand: &str) -> bool {
        self.request.command.name == "pubsub"
            && self.request.args[1].eq_ignore_ascii_case(subcommand.as_bytes())
    }
}

fn line_of(reply: &Reply) -> String {
    let Reply::Error(error) = reply else { return String::new() };
    String::from_utf8_lossy(&error.line).replace(char::is_control, " ")
}
