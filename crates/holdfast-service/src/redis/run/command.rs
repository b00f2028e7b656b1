//! Runs one command or script on a draft.

use std::sync::{Arc, LazyLock};
use std::time::{Instant, SystemTime, UNIX_EPOCH};

use bytes::Bytes;
use holdfast_core::keys::Draft;
use holdfast_lua::{Outcome, Shortfall};
use holdfast_redis::{Environment, ErrorKind, Eval, Kind, Permissions, Reply, execute, execute_stateless};

use crate::checks::CommandCheck;
use crate::redis::connection::caller::{RedisCaller, Request};
use crate::redis::errors::reply_of;
use crate::redis::scripts::cache::CachedScript;
use crate::redis::state::RedisService;

/// A command that is ready to run any number of times.
pub(super) struct PreparedCommand {
    pub(super) request: Request,
    /// For `EVAL` and its variants.
    pub(super) script: Option<Result<(CachedScript, Arc<Eval>), Reply>>,
    pub(super) check: Option<Arc<CommandCheck>>,
    /// For `PUBLISH`: the subscribers at other nodes.
    receivers_elsewhere: i64,
}

impl PreparedCommand {
    /// Returns the script's hash, or the command name if there is no script.
    pub(super) fn name(&self) -> &str {
        match &self.script {
            Some(Ok((cached, _))) => cached.script.sha(),
            Some(Err(_)) | None => self.request.command.name,
        }
    }
}

impl RedisService {
    /// Answers `PING`, `ECHO` or `SELECT`.
    pub fn run_stateless(&self, caller: &mut RedisCaller, args: &[Bytes]) -> Reply {
        let mut environment = self.environment(caller.db);
        let reply = execute_stateless(args, &mut environment);
        caller.db = environment.db;
        reply
    }

    /// Fetches what the commands need from outside of the key space.
    pub(super) async fn prepare(
        &self,
        requests: &[Request],
        caller: Option<&str>,
        check_of: impl Fn(&Request) -> Option<Arc<CommandCheck>>,
    ) -> Vec<PreparedCommand> {
        let mut commands = Vec::with_capacity(requests.len());
        for request in requests {
            let script = match request.command.kind {
                Kind::Script => Some(self.script_of(&request.args, caller).await),
                Kind::Read | Kind::Write | Kind::Connection => None,
            };
            commands.push(PreparedCommand {
                request: request.clone(),
                script,
                check: check_of(request),
                receivers_elsewhere: 0,
            });
        }
        let publishing: Vec<_> =
            commands.iter_mut().filter(|command| command.request.command.name == "publish").collect();
        if !publishing.is_empty() {
            let channels = publishing.iter().map(|command| command.request.args[1].to_vec()).collect();
            let counts = Box::pin(self.peers.count_receivers(channels)).await;
            for (command, count) in publishing.into_iter().zip(counts) {
                command.receivers_elsewhere = count as i64;
            }
        }
        commands
    }

    /// Creates a command environment with all permissions.
    pub(crate) fn environment(&self, db: u8) -> Environment {
        static ALL_PERMISSIONS: LazyLock<Permissions> = LazyLock::new(|| Arc::new(|_, _| true));
        let wall_clock = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        let channels = self.channels.clone();
        Environment {
            db,
            wall_clock_ms: wall_clock.as_millis().try_into().unwrap_or(i64::MAX),
            may_flush: self.options.allows_flush,
            permissions: ALL_PERMISSIONS.clone(),
            subscribers: Arc::new(move |channel, work_left| channels.receivers(channel, work_left)),
        }
    }

    pub(super) async fn execute_command(
        &self,
        command: &PreparedCommand,
        draft: &mut Draft,
        environment: &mut Environment,
        caller: Option<&str>,
    ) -> Outcome {
        if let Some(check) = command.check.clone() {
            environment.permissions = Arc::new(move |access, name| check.allows(access, name));
        }
        let begun = Instant::now();
        let mut outcome = match &command.script {
            None => Outcome::from(execute(draft, &command.request.args, environment)),
            Some(Err(reply)) => Outcome::from(reply.clone()),
            Some(Ok((cached, eval))) => {
                with_advice(self.engine.eval(&cached.script, eval, draft, environment, caller).await, eval)
            }
        };
        self.metrics().count_run(command.request.command, begun.elapsed());
        if let Reply::Integer(count) = &mut outcome.reply {
            *count += command.receivers_elsewhere;
        }
        if outcome.reply.error_kind() == Some(ErrorKind::NoPerm)
            && let Some(refusal) = command.check.as_ref().and_then(|check| check.refusal())
        {
            outcome.reply = reply_of(&refusal);
        }
        outcome
    }
}

/// Adds a hint when a Redisson fair lock script hits its limit. These scripts first remove all dead waiters, so with
/// too many of them the lock stays stuck until an operator steps in. The hint includes the alive set, because the next
/// acquire would otherwise remove its members one by one.
fn with_advice(mut outcome: Outcome, eval: &Eval) -> Outcome {
    if outcome.shortfall == Some(Shortfall::Limit)
        && let Reply::Error(error) = &mut outcome.reply
        && let Some(name) = eval.keys.iter().find_map(|key| key.strip_prefix(b"redisson_lock_queue:"))
    {
        let (line, name) = (String::from_utf8_lossy(&error.line), String::from_utf8_lossy(name));
        error.line = Bytes::from(format!(
            "{line}. If this fair lock has too many dead waiters, delete the keys 'redisson_lock_queue:{name}', \
             'redisson_lock_timeout:{name}' and 'redisson_lock_alive:{name}' with one DEL"
        ));
    }
    outcome
}
