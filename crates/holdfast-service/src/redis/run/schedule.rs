//! Decides how a job is committed.
//!
//! Every job first runs with the light budget. It then commits directly, joins a [group commit](super::group_commit) if its
//! key is contended, or runs again as a [heavy](super::heavy) job.

use std::future::ready;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use holdfast_core::keys::{Draft, Key, RedisLockFence};
use holdfast_redis::Reply;
use holdfast_replica::requests::{COMMIT_TIME_MIN, CallFailure, RequestError, TransactFailure};
use tokio::time::{Instant, sleep};

use super::group_commit::{Entered, GroupId, QueueSlot};
use super::heavy::JobClass;
use super::job::{Budget, Done, Job, TooHeavy};
use crate::redis::state::RedisService;

const RETRY_DELAY: Duration = Duration::from_millis(20);

/// The outcome of running a job with the light budget.
enum LightRunResult {
    Done(Done),
    TooHeavy(JobClass),
    InGroup(QueueSlot),
}

impl RedisService {
    /// Commits the job, or at least its first command.
    pub(super) async fn commit_job(&self, job: &Arc<Job>) -> Result<Done, TransactFailure> {
        let mut budget = Budget::Light;
        let mut may_join_group = true;
        let mut done = loop {
            match self.try_light(job, budget, may_join_group).await {
                Ok(LightRunResult::Done(done)) => break done,
                Ok(LightRunResult::TooHeavy(class)) => break Box::pin(self.commit_heavy(job, class)).await?,
                Ok(LightRunResult::InGroup(place)) => match place.outcome(job.deadline).await {
                    Some(outcome) => break outcome?,
                    None => may_join_group = false,
                },
                // A quota or limit rejects the whole entry. Retry the first command alone, so that only the offending
                // command fails.
                Err(failure) if failure.is_refusal() && budget == Budget::Light && job.commands.len() > 1 => {
                    budget = Budget::FirstLight;
                }
                // A disconnected client cannot retry its release, so retry here. Its lock attempts will fail.
                Err(TransactFailure::Failed(CallFailure::RequestError(
                    RequestError::NoLeader(_) | RequestError::Overloaded(_),
                ))) if job.liveness.is_gone() && Instant::now() + COMMIT_TIME_MIN < job.deadline => {
                    sleep(RETRY_DELAY).await;
                }
                Err(failure) => return Err(failure),
            }
        };
        if done.replied.replies.iter().any(Reply::awaits_fence) {
            done.replied.replies = Box::pin(self.with_fences(job, &done.replied.replies)).await?;
        }
        Ok(done)
    }

    async fn try_light(
        &self,
        job: &Arc<Job>,
        budget: Budget,
        may_join_group: bool,
    ) -> Result<LightRunResult, TransactFailure> {
        let first_in_group = &OnceLock::new();
        let run = |mut draft: Draft| async move {
            let start = draft.checkpoint();
            let mut tried = match self.run_job(&mut draft, job, budget).await {
                Ok(done) => LightRunResult::Done(done),
                Err(TooHeavy) => LightRunResult::TooHeavy(JobClass::of(&draft)),
            };
            if may_join_group
                && first_in_group.get().is_none()
                && let Some(id) = GroupId::of(job, &draft, start)
            {
                match self.commit_groups.enter(id, job) {
                    Entered::First(first) => drop(first_in_group.set(first)),
                    Entered::Queued(place) => tried = LightRunResult::InGroup(place),
                }
            }
            if !matches!(tried, LightRunResult::Done(_)) {
                draft.abandon();
            }
            (draft, tried)
        };
        self.service.replica.transact(&job.call_now(), run).await
    }

    /// Fills in the fencing tokens of the locks that the job acquired, or null if a lock is no longer held.
    async fn with_fences(&self, job: &Job, replies: &[Reply]) -> Result<Vec<Reply>, RequestError> {
        let replica = &self.service.replica;
        let own = replica.taker_connection(job.call.connection);
        let read = |mut draft: Draft| {
            let mut fence_of = |key: &Key| match (draft.fence(key), draft.taker(key)) {
                (Some(RedisLockFence::Known(fence)), Some((_, taker, _))) if taker == own => {
                    Reply::Integer(fence.0.cast_signed())
                }
                _ => Reply::Null,
            };
            let mut replies = replies.to_vec();
            for reply in &mut replies {
                reply.fill_in_fences(&mut fence_of);
            }
            ready((draft, replies))
        };
        // The job has already committed, so the error must not claim that nothing was changed.
        replica
            .transact(&job.call_now(), read)
            .await
            .map_err(|failure| RequestError::UnknownOutcome(failure.to_string()))
    }
}
