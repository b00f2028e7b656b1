//! Checks that run after a command, because they depend on its effects.

use holdfast_core::keys::{Checkpoint, Draft, Key};
use holdfast_redis::{Kind, Reply};
use holdfast_replica::requests::KeyCall;

use super::command::PreparedCommand;
use super::job::{Job, JobKind};
use crate::redis::errors::{client_gone, reply_of};

impl Job {
    /// Rejects commands that acquire a lock for a disconnected client, or that exceed the rate limit.
    pub(super) fn check_effects(
        &self,
        draft: &Draft,
        commands: &[PreparedCommand],
        start: Checkpoint,
    ) -> Result<(), Reply> {
        let Some(first) = commands.first() else { return Ok(()) };
        if draft.has_taken_since(start) && self.liveness.is_gone() {
            return Err(client_gone());
        }
        match &first.check {
            Some(check) if self.is_rate_limited(draft, first, start) => {
                check.count_call().map_err(|error| reply_of(&error))
            }
            Some(_) | None => Ok(()),
        }
    }

    /// Renewals and releases are never throttled. Some clients release by `WATCH`, `GET` and a transaction.
    fn is_rate_limited(&self, draft: &Draft, first: &PreparedCommand, start: Checkpoint) -> bool {
        let command = first.request.command;
        let is_exempt = match self.kind {
            JobKind::Batch { is_watching: true } if command.kind == Kind::Read => {
                let key =
                    command.keys(&first.request.args).next().and_then(|name| Key::new(self.db, name).ok());
                key.is_some_and(|key| is_own_redis_lock(draft, &key, &self.call))
            }
            JobKind::Batch { .. } => command.only_ends_or_extends(),
            JobKind::Transaction(_) => false,
        };
        !is_exempt && !draft.ends_or_extends_since(start)
    }
}

pub(super) fn is_own_redis_lock(draft: &Draft, key: &Key, call: &KeyCall) -> bool {
    draft.taker(key).is_some_and(|(owner, ..)| owner.caller() == call.caller_name())
}
