//! Runs commands that have arrived together on one draft, and commits them with one entry of the log.

use std::time::{Duration, Instant};

use holdfast_api::latest::ErrorCode;
use holdfast_core::keys::Draft;
use holdfast_replica::requests::KeyCall;

use super::caller::{ClientLiveness, RedisCaller, Request};
use super::errors::{error_of, reply_of};
use super::state::RedisService;
use super::step::{Answered, CommandStart, Step};
use super::takes::TakeCounts;
use crate::error::ServiceResult;
use crate::operation::Operation;

/// The most commands of a batch.
pub const BATCH_LEN_MAX: usize = 128;
/// A batch ends early once its replies have this many bytes, or its scripts have run for this long.
const BATCH_REPLY_BYTES: usize = 256 << 10;
const BATCH_TIME: Duration = Duration::from_millis(10);

impl RedisService {
    /// Answers the first commands of `requests`, at least one, as if each had run by itself.
    pub async fn run_batch(
        &self,
        caller: &RedisCaller,
        requests: &[Request],
        liveness: &ClientLiveness,
    ) -> Answered {
        let all_fail = |reply, len| Answered { replies: vec![reply; len], must_close: false };
        let call = match self.admit_as(caller, Operation::RunCommands, requests[0].command.name).await {
            Ok(call) => call,
            Err(reply) => return all_fail(reply, requests.len()),
        };
        let mut steps = Vec::with_capacity(requests.len());
        for request in requests {
            steps.push(self.prepare(request, self.command_check(caller, request.command.name)).await);
        }
        let mut result = self.commit_batch(&call, caller, &steps, liveness).await;
        // A quota or a limit refuses a whole transaction. It must not hit the neighbours of the command that it means.
        let is_refused = |code| {
            !matches!(code, ErrorCode::NoLeader | ErrorCode::UnknownOutcome | ErrorCode::UpgradePending)
        };
        if steps.len() > 1 && result.as_ref().is_err_and(|error| is_refused(error.code())) {
            steps.truncate(1);
            result = Box::pin(self.commit_batch(&call, caller, &steps, liveness)).await;
        }
        let failure = result.as_ref().err().map(|error| error.code());
        let answered = result.unwrap_or_else(|error| all_fail(reply_of(&error), steps.len()));
        steps.iter().filter_map(|step| step.check.as_ref()).for_each(|check| check.finish(failure));
        self.audit_foreign_takes(caller, requests, &answered.replies);
        answered
    }

    async fn commit_batch(
        &self,
        call: &KeyCall,
        caller: &RedisCaller,
        steps: &[Step<'_>],
        liveness: &ClientLiveness,
    ) -> ServiceResult<Answered> {
        let begun = Instant::now();
        let run = |draft| self.run_steps(draft, caller.db, steps, liveness);
        let result = self.service.replica.transact(call, run).await;
        self.metrics().count_batch(begun.elapsed());
        let (answered, takes) = result.map_err(error_of)?;
        self.count_takes(takes, caller);
        Ok(answered)
    }

    async fn run_steps(
        &self,
        mut draft: Draft,
        db: u8,
        steps: &[Step<'_>],
        liveness: &ClientLiveness,
    ) -> (Draft, (Answered, TakeCounts)) {
        let (mut environment, begun) = (self.environment(db), Instant::now());
        let (mut answered, mut takes, mut bytes) = (Answered::default(), TakeCounts::default(), 0);
        for (at, step) in steps.iter().enumerate() {
            draft.begin_command();
            let check = step.check.as_deref().filter(|_| !step.request.command.only_ends_or_extends());
            let before = CommandStart::of(&draft, check, liveness);
            bytes += self.run_step(step, &mut draft, &mut environment, &mut answered).await;
            if at > 0 && draft.has_overflowed() {
                // It has room in a transaction of its own.
                draft.roll_back(before.checkpoint);
                answered.replies.pop();
                break;
            }
            match before.check(&mut draft, check, liveness) {
                Ok(()) => takes.note_refused(&mut draft, db, step, &answered.replies[at], before.checkpoint),
                Err(reply) => answered.replies[at] = reply,
            }
            let is_slow = step.script.is_some() && begun.elapsed() > BATCH_TIME;
            if bytes > BATCH_REPLY_BYTES || is_slow || answered.must_close {
                break;
            }
        }
        takes.note_granted(&draft, liveness);
        (draft, (answered, takes))
    }
}
