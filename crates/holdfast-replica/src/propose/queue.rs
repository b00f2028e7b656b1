//! From single commands to entries of the log: grouped by the leader, forwarded to it by everybody else.
//!
//! One driver owns all commands that are on their way at this node. It gives a group to the log, or a batch to the
//! leader, as soon as there is room for one more in flight; whatever arrives meanwhile makes the next one. A command
//! that comes back without effect, or with an unknown one, is tried again until its deadline: the rules make every
//! command safe to repeat.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use holdfast_core::planted::{Bug, planted};
use holdfast_core::{ClusterVersion, EncodedOp, Op, Outcome};
use tokio::sync::{mpsc, oneshot};

use crate::apply::effects::Effects;
use crate::propose::error::Unanswered;
use crate::runtime::env::{NodeId, Runtime};
use crate::runtime::request_timing::{self, StepKind};

/// Most commands in one group or batch.
pub(super) const GROUP_LEN_MAX: usize = 512;
/// A group or batch is closed once it has this many bytes.
pub(super) const GROUP_BYTES_MAX: usize = 256 * 1024;
/// Groups that a leader has in flight: one on its way to the disks, and one behind it. More are smaller, and each costs the
/// same.
pub(crate) const GROUPS_IN_FLIGHT_MAX: usize = 2;
/// Commands that wait in front of the driver.
pub(super) const QUEUE_LEN_MAX: usize = 16_384;
/// For how long a command that only queues up for a lock waits for others to share its group.
///
/// When a lock is handed over, its last holder comes back for it at the same moment as the next one begins: together
/// they cost one entry of the log.
pub(super) const UNHURRIED_SPAN: Duration = Duration::from_millis(1);
/// For how long a command waits for somebody to lead before its caller is told that there is no leader.
pub(super) const LEADERLESS_PATIENCE: Duration = Duration::from_millis(2_000);

pub(super) const NOT_IN_TIME: &str = "no answer came in time";

/// How a command gets into the log.
#[derive(Clone, Copy)]
pub(super) enum Manner {
    /// As soon as there is room.
    AtOnce,
    /// The same, but it may wait a little for others: nobody is served later for that.
    Unhurried,
    /// It came from another node: it goes into this node's log or back.
    Forwarded,
    /// Only this node may put it into the log, and only while it leads in this term.
    OnlyIn(u64),
}

/// A command on its way.
pub(crate) struct Pending<R: Runtime> {
    pub(super) op: EncodedOp,
    pub(super) manner: Manner,
    pub(super) since: R::Instant,
    pub(super) deadline: R::Instant,
    /// Whether a try may have had an effect.
    pub(super) is_tried: bool,
    /// The way that it has taken last.
    under_way: Option<Way<R>>,
    /// None once the caller was answered.
    reply: Option<oneshot::Sender<Told<R>>>,
}

/// When a command has left the queue, and for where.
pub(super) struct Way<R: Runtime> {
    pub(super) since: R::Instant,
    /// The leader that it was forwarded to; none where this node leads.
    to: Option<NodeId>,
}

/// What becomes of a command.
pub(crate) struct Told<R: Runtime> {
    pub(crate) outcome: Result<Outcome, Unanswered>,
    /// Whether an earlier try may have had the effect.
    pub(crate) is_repeated: bool,
    way: Option<Way<R>>,
}

impl<R: Runtime> Pending<R> {
    pub(super) fn is_forwarded(&self) -> bool {
        matches!(self.manner, Manner::Forwarded)
    }

    /// Until when it may wait for others to share its group.
    pub(super) fn has_time_until(&self) -> Option<R::Instant> {
        matches!(self.manner, Manner::Unhurried).then(|| self.since + UNHURRIED_SPAN)
    }

    pub(super) fn answer(mut self, outcome: Outcome) {
        self.tell(Ok(outcome));
    }

    /// Gives up: with an unknown outcome if it was ever tried.
    pub(super) fn fail(mut self, why: &str) {
        let unanswered = match self.is_tried {
            true => Unanswered::UnknownOutcome(why.to_owned()),
            false => Unanswered::NoLeader(why.to_owned()),
        };
        self.tell(Err(unanswered));
    }

    fn tell(&mut self, outcome: Result<Outcome, Unanswered>) {
        if let Some(reply) = self.reply.take() {
            let told = Told { outcome, is_repeated: self.is_tried, way: self.under_way.take() };
            let _ = reply.send(told); // The caller may have gone.
        }
    }

    pub(super) fn is_awaited(&self) -> bool {
        self.reply.is_some()
    }
}

/// Waits for what becomes of commands that are under way together. Who has asked for one of them is answered by its own
/// deadline, whatever time the others have. None once nobody waits any more.
pub(super) async fn within_deadlines<R: Runtime, T: Send>(
    commands: &mut [Pending<R>],
    fate: impl Future<Output = T> + Send,
) -> Option<T> {
    let mut fate = std::pin::pin!(fate);
    loop {
        let deadlines =
            commands.iter().filter(|command| command.is_awaited()).map(|command| command.deadline);
        let next = if planted(Bug::LastDeadlineForAll) { deadlines.max() } else { deadlines.min() }?;
        if let Ok(fate) = R::timeout_at(next, fate.as_mut()).await {
            return Some(fate);
        }
        for late in commands.iter_mut().filter(|command| command.deadline <= next) {
            late.tell(Err(Unanswered::UnknownOutcome(NOT_IN_TIME.to_owned())));
        }
    }
}

/// Notes of all commands of a group or batch that they leave now, and for where.
pub(super) fn note_way<R: Runtime>(group: &mut [Pending<R>], to: Option<NodeId>) {
    let since = <R::Instant as openraft_rt::Instant>::now();
    for pending in group {
        pending.under_way = Some(Way { since, to });
    }
}

/// What the driver is asked for.
pub(super) enum Request<R: Runtime> {
    Command(Pending<R>),
    /// An entry without commands, to move cluster time on.
    Tick,
}

/// Numbers for metrics.
#[derive(Debug, Default)]
pub(crate) struct ProposalStats {
    pub(crate) commands: AtomicU64,
    pub(crate) groups: AtomicU64,
    /// Taken by the driver and not yet under way.
    pub(super) waiting: AtomicU64,
}

/// Where commands go in. Cheap to clone.
pub(crate) struct Proposals<R: Runtime> {
    pub(super) queue: mpsc::Sender<Request<R>>,
    pub(super) effects: Arc<Effects>,
    pub(crate) stats: Arc<ProposalStats>,
}

impl<R: Runtime> Clone for Proposals<R> {
    fn clone(&self) -> Self {
        Self { queue: self.queue.clone(), effects: self.effects.clone(), stats: self.stats.clone() }
    }
}

impl<R: Runtime> Proposals<R> {
    /// Proposes an operation and waits for its outcome, at most for `patience`.
    pub(crate) async fn propose(&self, op: &Op, patience: Duration) -> Result<Outcome, Unanswered> {
        self.propose_and_tell(op, patience).await?.outcome
    }

    /// The same for an operation whose caller will have to wait in a queue, and which may therefore wait here a little.
    pub(crate) async fn propose_unhurried(&self, op: &Op, patience: Duration) -> Result<Outcome, Unanswered> {
        self.propose_in_manner(op, patience, Manner::Unhurried).await?.outcome
    }

    /// The same, and whether it took several tries.
    pub(crate) async fn propose_and_tell(&self, op: &Op, patience: Duration) -> Result<Told<R>, Unanswered> {
        self.propose_in_manner(op, patience, Manner::AtOnce).await
    }

    async fn propose_in_manner(
        &self,
        op: &Op,
        patience: Duration,
        manner: Manner,
    ) -> Result<Told<R>, Unanswered> {
        self.stats.commands.fetch_add(1, Ordering::Relaxed);
        let _step = request_timing::step::<R>(StepKind::Propose);
        let told = self.enqueue(EncodedOp::new(op), op.since(), patience, manner)?.await;
        let closing = |_| Unanswered::UnknownOutcome("this node is shutting down".into());
        let mut told = told.map_err(closing)?;
        if let Some(Way { since, to }) = told.way.take() {
            request_timing::note::<R>(to.map_or(StepKind::Commit, StepKind::Forward), since);
        }
        Ok(told)
    }

    /// Proposes an operation that is right only in the term in which it was decided: it gets into the log under it, or
    /// not at all. Whether it is known that it got there.
    pub(crate) async fn propose_in(&self, term: u64, op: &Op, patience: Duration) -> bool {
        self.stats.commands.fetch_add(1, Ordering::Relaxed);
        match self.enqueue(EncodedOp::new(op), op.since(), patience, Manner::OnlyIn(term)) {
            Ok(told) => told.await.is_ok_and(|told| told.outcome.is_ok()),
            Err(_) => false,
        }
    }

    /// Takes commands that another node has forwarded.
    pub(crate) fn take_forwarded(
        &self,
        op: EncodedOp,
        brought_by: ClusterVersion,
        patience: Duration,
    ) -> Result<oneshot::Receiver<Told<R>>, Unanswered> {
        self.enqueue(op, brought_by, patience, Manner::Forwarded)
    }

    /// The one way into the log: what a version has brought gets no further until this node has applied that the cluster
    /// is at it, since then every member speaks it.
    fn enqueue(
        &self,
        op: EncodedOp,
        brought_by: ClusterVersion,
        patience: Duration,
        manner: Manner,
    ) -> Result<oneshot::Receiver<Told<R>>, Unanswered> {
        if brought_by > ClusterVersion::FIRST {
            let at = self.effects.version.get();
            if brought_by > at {
                return Err(Unanswered::UpgradePending { at, needs: brought_by });
            }
        }
        let (reply, told) = oneshot::channel();
        let since = <R::Instant as openraft_rt::Instant>::now();
        let deadline = since + patience;
        let pending =
            Pending { op, manner, since, deadline, is_tried: false, under_way: None, reply: Some(reply) };
        match self.queue.try_send(Request::Command(pending)) {
            Ok(()) => Ok(told),
            Err(mpsc::error::TrySendError::Full(_)) => {
                Err(Unanswered::NoLeader("this node has too many commands under way".into()))
            }
            Err(mpsc::error::TrySendError::Closed(_)) => Err(Unanswered::Closing),
        }
    }

    /// Commands that are not yet under way.
    pub(crate) fn waiting(&self) -> u64 {
        let in_front = self.queue.max_capacity() - self.queue.capacity();
        self.stats.waiting.load(Ordering::Relaxed) + in_front as u64
    }

    /// Moves cluster time on, if this node leads. Dropped if there is no room: then commands move it.
    pub(crate) fn tick(&self) {
        let _ = self.queue.try_send(Request::Tick);
    }
}
