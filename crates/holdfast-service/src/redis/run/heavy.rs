//! Heavy jobs take turns, which bounds the processor time and the memory that they take from the node.
//!
//! A turn lasts for one run on a draft. The commit, and any other wait for the network, comes after it.

use std::sync::Arc;

use holdfast_core::keys::Draft;
use holdfast_redis::Reply;
use holdfast_replica::requests::{COMMIT_TIME_MIN, TransactFailure, Unanswered};
use holdfast_replica::runtime::Overload;
use tokio::time::{Instant, timeout_at};

use super::job::{Budget, Done, Job};
use crate::redis::connection::unread::Reserved;
use crate::redis::state::RedisService;
use crate::turns::{Turn, Turns, time_of_work};

/// A job with larger replies is no renewal, whatever it has read.
const RENEWAL_REPLY_BYTES_MAX: usize = 128 << 10;

#[derive(Default)]
pub(crate) struct HeavyTurns {
    /// The turns of each [`Lane`].
    lanes: [Turns; 2],
    /// Paces the costly questions to other members. No job waits here.
    of_members: Turns,
}

/// Jobs in different lanes never wait for each other.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Lane {
    /// Jobs on held locks, as all renewals and releases are.
    Locks,
    Other,
}

impl Lane {
    /// That of a job which has used up the light budget on this draft.
    pub(super) fn of(draft: &Draft) -> Self {
        if draft.has_read_a_take() { Self::Locks } else { Self::Other }
    }
}

/// Why a run was given up without effect.
enum GivenUp {
    NoTurn(Unanswered),
    /// Its replies must wait for room, which the lane of the locks never does.
    LargeReplies,
}

impl RedisService {
    pub(super) async fn commit_heavy(&self, job: &Arc<Job>, mut lane: Lane) -> Result<Done, TransactFailure> {
        self.metrics().count_heavy();
        loop {
            let mut runs = 0;
            let run = |mut draft: Draft| {
                runs += 1;
                async move {
                    let ran = self.run_in_turn(&mut draft, job, lane, runs).await;
                    if ran.is_err() {
                        draft.abandon();
                    }
                    (draft, ran)
                }
            };
            match self.service.replica.transact(&job.call_now(), run).await? {
                Ok((done, _memory)) => return Ok(done),
                Err(GivenUp::NoTurn(overloaded)) => return Err(overloaded.into()),
                Err(GivenUp::LargeReplies) => lane = Lane::Other,
            }
        }
    }

    /// `run` counts from 1. The memory of the result is reserved until the commit has ended.
    async fn run_in_turn(
        &self,
        draft: &mut Draft,
        job: &Arc<Job>,
        lane: Lane,
        run: u32,
    ) -> Result<(Done, Reserved<'_>), GivenUp> {
        let turn = self.turn_of(job, lane, run).await.map_err(GivenUp::NoTurn)?;
        let done =
            self.run_job(draft, job, Budget::Heavy).await.expect("no job is too heavy for this budget");
        let reply_bytes: usize = done.answered.replies.iter().map(Reply::size).sum();
        let memory = self.unread.reserve(reply_bytes + draft.work_of_commit() as usize);
        turn.end_with_pause(time_of_work(draft.work()));
        if lane == Lane::Locks && reply_bytes > RENEWAL_REPLY_BYTES_MAX {
            return Err(GivenUp::LargeReplies);
        }
        Ok((done, memory))
    }

    async fn turn_of(&self, job: &Job, lane: Lane, run: u32) -> Result<Turn, Unanswered> {
        let turns = &self.heavy_turns.lanes[lane as usize];
        let caller = job.call.caller_name().unwrap_or_default();
        if run > 1 {
            // At the end of a long queue, no job would get its second run in time.
            return Ok(turns.wait(&[caller]).await);
        }
        match lane {
            Lane::Locks => self.in_time(job.deadline, turns.wait(&[caller, &job.signature()])).await,
            Lane::Other => self.heavy_turn(&[caller, &job.signature()], job.deadline).await,
        }
    }

    /// Waits for a turn in [`Lane::Other`], at which the node has room for a large reply.
    pub(crate) async fn heavy_turn(&self, queue: &[&str], deadline: Instant) -> Result<Turn, Unanswered> {
        let with_room = async {
            loop {
                self.unread.room().await;
                let turn = self.heavy_turns.lanes[Lane::Other as usize].wait(queue).await;
                if !self.unread.is_full() {
                    return turn;
                }
            }
        };
        self.in_time(deadline, with_room).await
    }

    /// Waits until the other members may be asked for costly work again.
    pub(crate) async fn turn_at_members(&self, caller: &str, deadline: Instant) -> Result<Turn, Unanswered> {
        self.in_time(deadline, self.heavy_turns.of_members.wait(&[caller])).await
    }

    /// Leaves time for the run and its commit.
    async fn in_time(&self, deadline: Instant, turn: impl Future<Output = Turn>) -> Result<Turn, Unanswered> {
        let turn = timeout_at(deadline - 2 * COMMIT_TIME_MIN, turn).await;
        turn.map_err(|_| self.service.replica.overloaded(Overload::HeavyCommands))
    }
}
