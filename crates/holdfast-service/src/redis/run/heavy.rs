//! Throttles heavy jobs, which are those that exceed the light work budget.
//!
//! To bound their CPU and memory use, heavy jobs of the same class run one at a time, each followed by a pause
//! proportional to its work. Jobs that have read a held lock have their own class, so that an expensive renewal does
//! not queue behind unrelated commands.
//!
//! A permit covers one run on a draft. It is released before the commit, so a slow network does not hold up other jobs.

use std::sync::Arc;

use holdfast_core::keys::Draft;
use holdfast_redis::Reply;
use holdfast_replica::requests::{COMMIT_TIME_MIN, RequestError, TransactFailure};
use holdfast_replica::runtime::Overload;
use tokio::time::{Instant, timeout_at};

use super::job::{Budget, Done, Job};
use crate::redis::connection::unread::Reserved;
use crate::redis::state::RedisService;
use crate::throttle::{Permit, Throttle, time_of_work};

/// A job with larger replies is not treated as a renewal, even if it has read a lock.
const RENEWAL_REPLY_BYTES_MAX: usize = 128 << 10;

#[derive(Default)]
pub(crate) struct HeavyThrottles {
    /// One throttle per [`JobClass`].
    by_class: [Throttle; 2],
    /// Throttles expensive queries to other members. Jobs do not use it.
    peer_queries: Throttle,
}

/// Selects a heavy job's throttle. Jobs in different classes never wait for each other.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum JobClass {
    /// Jobs that read a held lock, which includes all renewals and releases.
    Locks,
    Other,
}

impl JobClass {
    /// Classifies a job by what it read before it exceeded the light budget.
    pub(super) fn of(draft: &Draft) -> Self {
        if draft.has_read_a_redis_lock() { Self::Locks } else { Self::Other }
    }
}

/// Why a run was abandoned without effect.
enum GivenUp {
    NoPermit(RequestError),
    /// The replies are too large for [`JobClass::Locks`], which does not wait for free memory.
    LargeReplies,
}

impl RedisService {
    pub(super) async fn commit_heavy(
        &self,
        job: &Arc<Job>,
        mut class: JobClass,
    ) -> Result<Done, TransactFailure> {
        self.metrics().count_heavy();
        loop {
            let mut runs = 0;
            let run = |mut draft: Draft| {
                runs += 1;
                async move {
                    let ran = self.run_throttled(&mut draft, job, class, runs).await;
                    if ran.is_err() {
                        draft.abandon();
                    }
                    (draft, ran)
                }
            };
            match self.service.replica.transact(&job.call_now(), run).await? {
                Ok((done, _memory)) => return Ok(done),
                Err(GivenUp::NoPermit(overloaded)) => return Err(overloaded.into()),
                Err(GivenUp::LargeReplies) => class = JobClass::Other,
            }
        }
    }

    /// `run` counts from 1. The memory of the result is reserved until the commit has ended.
    async fn run_throttled(
        &self,
        draft: &mut Draft,
        job: &Arc<Job>,
        class: JobClass,
        run: u32,
    ) -> Result<(Done, Reserved<'_>), GivenUp> {
        let permit = self.permit_for(job, class, run).await.map_err(GivenUp::NoPermit)?;
        let done =
            self.run_job(draft, job, Budget::Heavy).await.expect("no job is too heavy for this budget");
        let reply_bytes: usize = done.replied.replies.iter().map(Reply::size).sum();
        let memory = self.unread.reserve(reply_bytes + draft.work_of_commit() as usize);
        permit.end_with_pause(time_of_work(draft.work()));
        if class == JobClass::Locks && reply_bytes > RENEWAL_REPLY_BYTES_MAX {
            return Err(GivenUp::LargeReplies);
        }
        Ok((done, memory))
    }

    async fn permit_for(&self, job: &Job, class: JobClass, run: u32) -> Result<Permit, RequestError> {
        let throttle = &self.heavy_throttles.by_class[class as usize];
        let caller = job.call.caller_name().unwrap_or_default();
        if run > 1 {
            // A retry skips the per-command queue. It would time out if it had to start at the back again.
            return Ok(throttle.wait(&[caller]).await);
        }
        match class {
            JobClass::Locks => {
                self.with_deadline(job.deadline, throttle.wait(&[caller, &job.signature()])).await
            }
            JobClass::Other => self.heavy_permit(&[caller, &job.signature()], job.deadline).await,
        }
    }

    /// Waits for a [`JobClass::Other`] permit, and for enough free memory for a large reply.
    pub(crate) async fn heavy_permit(
        &self,
        queue: &[&str],
        deadline: Instant,
    ) -> Result<Permit, RequestError> {
        let with_room = async {
            loop {
                self.unread.room().await;
                let permit = self.heavy_throttles.by_class[JobClass::Other as usize].wait(queue).await;
                if !self.unread.is_full() {
                    return permit;
                }
            }
        };
        self.with_deadline(deadline, with_room).await
    }

    /// Waits for a permit to send an expensive query to the other members.
    pub(crate) async fn peer_query_permit(
        &self,
        caller: &str,
        deadline: Instant,
    ) -> Result<Permit, RequestError> {
        self.with_deadline(deadline, self.heavy_throttles.peer_queries.wait(&[caller])).await
    }

    /// Waits for a permit, but gives up early enough to leave time for the run and its commit.
    async fn with_deadline(
        &self,
        deadline: Instant,
        permit: impl Future<Output = Permit>,
    ) -> Result<Permit, RequestError> {
        let permit = timeout_at(deadline - 2 * COMMIT_TIME_MIN, permit).await;
        permit.map_err(|_| self.service.replica.overloaded(Overload::HeavyCommands))
    }
}
