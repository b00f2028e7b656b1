//! Runs one command or script on a draft.

use std::sync::{Arc, LazyLock};
use std::time::{SystemTime, UNIX_EPOCH};

use bytes::Bytes;
use holdfast_core::keys::{Change, Checkpoint, Draft, Effect, Expiry};
use holdfast_redis::{Environment, ErrorKind, Eval, Kind, Reply, Rights, execute, execute_stateless};

use super::caller::{ClientLiveness, RedisCaller, Request};
use super::errors::reply_of;
use super::script_cache::CachedScript;
use super::state::RedisService;
use crate::checks::CommandCheck;

/// The replies to commands that have run together.
#[derive(Debug, Default)]
pub struct Answered {
    /// In the order of the commands.
    pub replies: Vec<Reply>,
    /// A script could not be interrupted in time. Its connection should end.
    pub must_close: bool,
}

/// A command that is ready to run any number of times.
pub(super) struct Step<'a> {
    pub(super) request: &'a Request,
    /// For `EVAL` and its variants.
    pub(super) script: Option<Result<(CachedScript, Eval), Reply>>,
    pub(super) check: Option<Arc<CommandCheck>>,
}

impl RedisService {
    /// Answers `PING`, `ECHO` or `SELECT`.
    pub fn run_stateless(&self, caller: &mut RedisCaller, args: &[Bytes]) -> Reply {
        let mut environment = self.environment(caller.db);
        let reply = execute_stateless(args, &mut environment);
        caller.db = environment.db;
        reply
    }

    pub(super) async fn prepare<'a>(
        &self,
        request: &'a Request,
        check: Option<Arc<CommandCheck>>,
    ) -> Step<'a> {
        let script = match request.command.kind {
            Kind::Script => Some(self.script_of(&request.args).await),
            Kind::Read | Kind::Write | Kind::Connection => None,
        };
        Step { request, script, check }
    }

    /// An environment without limits to rights.
    pub(super) fn environment(&self, db: u8) -> Environment {
        static ALL_RIGHTS: LazyLock<Rights> = LazyLock::new(|| Arc::new(|_, _| true));
        let wall_clock = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        let channels = self.channels.clone();
        Environment {
            db,
            wall_clock_ms: wall_clock.as_millis().try_into().unwrap_or(i64::MAX),
            may_flush: self.options.allows_flush,
            rights: ALL_RIGHTS.clone(),
            subscribers: Arc::new(move |channel| channels.receivers(channel)),
        }
    }

    /// Adds the reply to `answered`, and returns its size.
    pub(super) async fn run_step(
        &self,
        step: &Step<'_>,
        draft: &mut Draft,
        environment: &mut Environment,
        answered: &mut Answered,
    ) -> usize {
        if let Some(check) = step.check.clone() {
            environment.rights = Arc::new(move |access, name| check.allows(access, name));
        }
        let mut reply = match &step.script {
            None => execute(draft, &step.request.args, environment),
            Some(Err(reply)) => reply.clone(),
            Some(Ok((cached, eval))) => {
                let outcome = self.engine.eval(&cached.script, eval, draft, environment).await;
                answered.must_close |= outcome.must_close;
                outcome.reply
            }
        };
        if let Some(refusal) = step.check.as_ref().and_then(|check| check.refusal())
            && reply.error_kind() == Some(ErrorKind::NoPerm)
        {
            reply = reply_of(&refusal);
        }
        let size = reply.size();
        answered.replies.push(reply);
        size
    }
}

/// The state of a draft before a command or a transaction, for the checks that depend on what it has done.
pub(super) struct CommandStart {
    pub(super) checkpoint: Checkpoint,
    /// None if no check needs it.
    takes: Option<usize>,
}

impl CommandStart {
    pub(super) fn of(draft: &Draft, check: Option<&CommandCheck>, liveness: &ClientLiveness) -> Self {
        let takes = (check.is_some() || liveness.is_gone()).then(|| draft.taken().count());
        Self { checkpoint: draft.checkpoint(), takes }
    }

    /// Undoes a take for a client that has gone, and a call above the rate limit. Renewals and releases have no limit.
    pub(super) fn check(
        &self,
        draft: &mut Draft,
        check: Option<&CommandCheck>,
        liveness: &ClientLiveness,
    ) -> Result<(), Reply> {
        let has_taken = self.takes.is_some_and(|before| draft.taken().count() > before);
        let result = match check {
            _ if has_taken && liveness.is_gone() => {
                Err(Reply::error("ERR the client has closed the connection, so no lock was taken for it"))
            }
            Some(check)
                if has_taken
                    || !draft.effects_since(self.checkpoint).any(|effect| ends_or_extends(draft, effect)) =>
            {
                check.count_call().map_err(|error| reply_of(&error))
            }
            _ => Ok(()),
        };
        result.inspect_err(|_| draft.roll_back(self.checkpoint))
    }
}

fn ends_or_extends(draft: &Draft, effect: &Effect) -> bool {
    let Effect::Write(key, change) = effect else { return false };
    match change {
        Change::Set(_, Expiry::AfterMs(_)) | Change::SortedSetAdd(..) => draft.taker(key).is_some(),
        Change::Set(..)
        | Change::SetCounter(_)
        | Change::HashSet(..)
        | Change::SetAdd(_)
        | Change::ListPush(..) => false,
        Change::Delete
        | Change::Expire(_)
        | Change::HashDelete(_)
        | Change::SetRemove(_)
        | Change::SortedSetRemove(_)
        | Change::SortedSetRemoveRange { .. }
        | Change::ListPop(..)
        | Change::ListRemove { .. }
        | Change::ListTrim { .. } => true,
    }
}
