//! Group commit for jobs that update the same key, such as a counter.
//!
//! Each update depends on the previous one, so separate commits would allow only one update per Raft round trip.
//! Instead, the first job commits alone, and jobs that arrive in the meantime are queued. A background task runs the
//! queued jobs in order on one draft, and commits them together.
//!
//! A transaction records a single author, so a job that acquires a lock never joins a group. If a queued job turns out
//! to be unsuitable, it is rolled back and runs alone.

use std::collections::hash_map::Entry;
use std::collections::{HashMap, VecDeque};
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use holdfast_core::CallerName;
use holdfast_core::keys::{Checkpoint, Draft, Effect, Key};
use holdfast_redis::Reply;
use holdfast_replica::requests::{COMMIT_TIME_MIN, KeyCall, RequestError, TransactFailure};
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::{Notify, oneshot};
use tokio::time::{Instant, timeout_at};

use super::job::{Budget, Done, Job, JobKind, LIGHT_WORK};
use crate::redis::state::RedisService;

/// A group commit stops adding jobs when it reaches any of these three limits.
const JOBS_MAX: usize = 512;
const WORK_MAX: u64 = 2 * LIGHT_WORK;
/// High enough that only slow scripts should reach it, because a busy machine needs large commits most.
const TIME_MAX: Duration = Duration::from_millis(400);
/// How long a job waits past its deadline for the group's result.
const VERDICT_MARGIN: Duration = Duration::from_millis(100);

/// A queued job's result, or `None` if the job had no effect and must run alone.
type Outcome = Option<Result<Done, TransactFailure>>;

/// Identifies a group by the caller, whose quotas apply, and the first key written.
#[derive(Clone, PartialEq, Eq, Hash)]
pub(super) struct GroupId(Option<CallerName>, Key);

impl GroupId {
    /// Returns the group for a job that ran on this draft, or `None` if it cannot or need not share a commit.
    pub(super) fn of(job: &Job, draft: &Draft, start: Checkpoint) -> Option<Self> {
        let key = draft.effects_since(start).find_map(Effect::key)?;
        let is_watching = matches!(&job.kind, JobKind::Transaction(watches) if !watches.is_empty());
        if is_watching || draft.is_blind() || draft.needs_author_since(start) {
            return None;
        }
        Some(Self(job.call.caller.as_ref().map(|caller| caller.name.clone()), key.clone()))
    }
}

/// The active commit groups on this node.
#[derive(Default)]
pub(crate) struct CommitGroups {
    table: Mutex<Table>,
    has_ready: Notify,
}

#[derive(Default)]
struct Table {
    /// A group has a queue for as long as one of its commits is in progress.
    queues: HashMap<GroupId, VecDeque<QueuedJob>>,
    /// The groups whose first job has ended.
    ready: Vec<GroupId>,
}

struct QueuedJob {
    job: Arc<Job>,
    outcome: oneshot::Sender<Outcome>,
}

pub(super) enum Entered<'a> {
    First(FirstJobGuard<'a>),
    Queued(QueueSlot),
}

/// A guard for a group's first job, which commits alone. Dropping it starts the queued jobs.
pub(super) struct FirstJobGuard<'a>(&'a CommitGroups, GroupId);

/// A place in the queue of a group.
pub(super) struct QueueSlot(oneshot::Receiver<Outcome>);

impl QueueSlot {
    pub(super) async fn outcome(self, deadline: Instant) -> Outcome {
        match timeout_at(deadline + VERDICT_MARGIN, self.0).await {
            Ok(Ok(outcome)) => outcome,
            Ok(Err(_)) | Err(_) => {
                Some(Err(RequestError::UnknownOutcome("the commit timed out".into()).into()))
            }
        }
    }
}

impl CommitGroups {
    pub(super) fn enter(&self, id: GroupId, job: &Arc<Job>) -> Entered<'_> {
        match self.table().queues.entry(id.clone()) {
            Entry::Vacant(vacant) => {
                vacant.insert(VecDeque::new());
                Entered::First(FirstJobGuard(self, id))
            }
            Entry::Occupied(mut queue) => {
                let (outcome, receiver) = oneshot::channel();
                queue.get_mut().push_back(QueuedJob { job: job.clone(), outcome });
                Entered::Queued(QueueSlot(receiver))
            }
        }
    }

    /// Moves queued jobs into `jobs`. Removes the group if no jobs remain.
    fn fill(&self, id: &GroupId, jobs: &mut Vec<QueuedJob>) {
        let mut table = self.table();
        let queue = table.queues.get_mut(id).expect("only the task that serves a group removes it");
        jobs.extend(queue.drain(..queue.len().min(JOBS_MAX - jobs.len())));
        if jobs.is_empty() {
            table.queues.remove(id);
        }
    }

    fn table(&self) -> MutexGuard<'_, Table> {
        self.table.lock()
    }
}

impl Drop for FirstJobGuard<'_> {
    fn drop(&mut self) {
        let Self(groups, id) = self;
        let mut table = groups.table();
        if table.queues[id].is_empty() {
            table.queues.remove(id);
        } else {
            table.ready.push(id.clone());
            groups.has_ready.notify_one();
        }
    }
}

impl RedisService {
    pub(crate) async fn serve_commit_groups(&self) -> Infallible {
        let mut running = FuturesUnordered::new();
        loop {
            let ready = std::mem::take(&mut self.commit_groups.table().ready);
            for id in ready {
                running.push(self.serve_group(id));
            }
            tokio::select! {
                () = self.commit_groups.has_ready.notified() => {}
                Some(()) = running.next() => {}
            }
        }
    }

    async fn serve_group(&self, id: GroupId) {
        let mut jobs = Vec::new();
        loop {
            self.commit_groups.fill(&id, &mut jobs);
            if jobs.is_empty() {
                return;
            }
            // The group uses its earliest deadline, so jobs that are about to time out run alone.
            let too_late = Instant::now() + 2 * COMMIT_TIME_MIN;
            for late in jobs.extract_if(.., |queued| queued.job.deadline < too_late) {
                let _ = late.outcome.send(None);
            }
            let outcomes = self.commit_together(&jobs).await;
            for (queued, outcome) in jobs.drain(..outcomes.len()).zip(outcomes) {
                let _ = queued.outcome.send(outcome); // Its connection may have been killed.
            }
        }
    }

    /// Commits a prefix of `jobs`, and returns the outcomes of that prefix.
    async fn commit_together(&self, jobs: &[QueuedJob]) -> Vec<Outcome> {
        let Some(earliest) = jobs.iter().min_by_key(|queued| queued.job.deadline) else {
            return Vec::new();
        };
        let call = KeyCall { is_withdrawn: None, ..earliest.job.call_now() };
        match self.service.replica.transact(&call, |draft| self.run_together(draft, jobs)).await {
            Ok(outcomes) => outcomes,
            Err(failure) => {
                jobs.iter().map(|_| (!failure.is_refusal()).then(|| Err(failure.clone()))).collect()
            }
        }
    }

    async fn run_together(&self, mut draft: Draft, jobs: &[QueuedJob]) -> (Draft, Vec<Outcome>) {
        let begun = Instant::now();
        let mut outcomes = Vec::new();
        for queued in jobs {
            let start = draft.checkpoint();
            // A job that is too heavy runs alone.
            let mut done = self.run_job(&mut draft, &queued.job, Budget::Light).await.ok();
            let is_closed = done.as_ref().is_some_and(Done::closes_draft);
            let mut replies = done.iter().flat_map(|done| &done.replied.replies);
            if draft.needs_author_since(start) || replies.any(Reply::awaits_fence) {
                draft.roll_back(start);
                queued.job.liveness.begin_call();
                done = None;
            }
            outcomes.push(done.map(Ok));
            if is_closed || draft.work() > WORK_MAX || begun.elapsed() > TIME_MAX {
                break;
            }
        }
        (draft, outcomes)
    }
}
