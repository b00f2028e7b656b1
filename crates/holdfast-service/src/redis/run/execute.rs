//! Executes one command of a batch, or all commands of a transaction within its limits.

use std::time::Duration;

use holdfast_core::keys::Draft;
use holdfast_lua::Shortfall;
use holdfast_redis::{ErrorKind, Reply};

use super::command::PreparedCommand;
use super::job::{Done, Job, JobKind, Replies};
use crate::redis::state::RedisService;

/// The maximum total size of a transaction's replies.
const REPLY_BYTES_MAX: usize = 4 << 20;
/// The maximum total CPU time of a transaction's scripts.
const SCRIPT_TIME_MAX: Duration = Duration::from_secs(1);

impl Job {
    /// Runs the commands. Releases must work even when the key space is full, so a script or transaction that runs out
    /// of space is retried with the reserve. That result is only kept if it is a small release.
    pub(super) async fn execute(
        &self,
        redis: &RedisService,
        draft: &mut Draft,
        commands: &[PreparedCommand],
    ) -> Done {
        let start = draft.checkpoint();
        let done = self.execute_in_order(redis, draft, commands).await;
        let is_plain_command = matches!(commands, [only] if only.script.is_none());
        if !draft.take_full_space() || is_plain_command {
            return done;
        }
        let mut second = Box::new(draft.fork());
        second.roll_back(start);
        second.open_reserve();
        let with_reserve = Box::pin(self.execute_in_order(redis, &mut second, commands)).await;
        if second.take_full_space() || !second.is_small_release_since(start) {
            return done;
        }
        *draft = *second;
        Done { uses_reserve: true, ..with_reserve }
    }

    async fn execute_in_order(
        &self,
        redis: &RedisService,
        draft: &mut Draft,
        commands: &[PreparedCommand],
    ) -> Done {
        let mut done = Done::default();
        if matches!(&self.kind, JobKind::Transaction(watches) if !watches.are_unchanged(draft)) {
            return Done { refusal: Some(Reply::NullArray), ..done };
        }
        let mut environment = redis.environment(self.db);
        let mut reply_bytes = 0;
        let mut script_time = Duration::ZERO;
        for command in commands {
            let before = draft.checkpoint();
            let outcome =
                redis.execute_command(command, draft, &mut environment, self.call.caller_name()).await;
            done.acquires.note_refused(draft, environment.db, command, &outcome.reply, before);
            reply_bytes += outcome.reply.size();
            script_time += outcome.processor_time;
            done.replied.must_close |= outcome.must_close;
            if matches!(outcome.shortfall, Some(Shortfall::Limit | Shortfall::Busy)) {
                done.stopped_script = Some(Box::new(outcome.reply.clone()));
            }
            done.replied.replies.push(outcome.reply);
            if let JobKind::Transaction(_) = self.kind
                && let Some(limit) = limit_met(draft, reply_bytes, script_time)
            {
                let why = format!("Transaction discarded because of: {limit}");
                let replied = Replies { replies: Vec::new(), ..done.replied };
                return Done {
                    replied,
                    refusal: Some(Reply::failure(ErrorKind::ExecAbort, why)),
                    stopped_script: done.stopped_script,
                    ..Done::default()
                };
            }
        }
        Done { db: environment.db, ..done }
    }
}

/// Describes the limit that the transaction has exceeded, if any.
fn limit_met(draft: &Draft, reply_bytes: usize, script_time: Duration) -> Option<String> {
    if reply_bytes > REPLY_BYTES_MAX {
        return Some(format!("its replies exceed {REPLY_BYTES_MAX} bytes"));
    }
    if script_time > SCRIPT_TIME_MAX {
        return Some(format!(
            "its scripts need more than {} ms of processor time",
            SCRIPT_TIME_MAX.as_millis()
        ));
    }
    draft.exceeded().map(|limit| limit.to_string())
}
