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
use openraft_rt::Instant as _;
use tokio::sync::{mpsc, oneshot};

use crate::apply::effects::Effects;
use crate::propose::error::Unanswered;
use crate::runtime::env::{NodeId, Runtime};
use crate::runtime::request_timing::{self, StepKind};

/// Most commands in one group or batch.
pub(super) const BATCH_LEN_MAX: usize = 512;
/// A group or batch is closed once it has this many bytes.
pub(super) const BATCH_BYTES_MAX: usize = 256 * 1024;
/// Groups that a leader has in flight: one on its way to the disks, and one behind it. More are smaller, and each costs the
/// same.
pub(crate) const BATCHES_IN_FLIGHT_MAX: usize = 2;
/// Commands that wait in front of the driver.
pub(super) const QUEUE_LEN_MAX: usize = 16_384;
/// For how long a command that only queues up for a lock waits for others to share its group.
///
/// When a lock is handed over, its last holder comes back for it at the same moment as the next one begins: together
/// they cost one entry of the log.
pub(super) const LINGER: Duration = Duration::from_millis(1);
/// For how long a command waits for somebody to lead before its caller is told that there is no leader.
pub(super) const NO_LEADER_TIMEOUT: Duration = Duration::from_millis(2_000);

pub(super) const NOT_IN_TIME: &str = "no answer came in time";

/// How a command gets into the log.
#[derive(Clone, Copy)]
pub(super) enum Mode {
    /// As soon as there is room.
    Immediate,
    /// The same, but it may wait a little for others: nobody is served later for that.
    Linger,
    /// It came from another node: it goes into this node's log or back.
    Forwarded,
    /// Only this node may put it into the log, and only while it leads in this term.
    OnlyIn(u64),
}

/// A command on its way.
pub(crate) struct Pending<R: Runtime> {
    pub(super) op: EncodedOp,
    pub(super) mode: Mode,
    pub(super) since: R::Instant,
    pub(super) deadline: R::Instant,
    /// Whether a try may have had an effect.
    pub(super) is_tried: bool,
    /// The way that it has taken last.
    route: Option<Route<R>>,
    /// None once the caller was answered.
    reply: Option<oneshot::Sender<Reply<R>>>,
}

/// When a command has left the queue, and for where.
pub(super) struct Route<R: Runtime> {
    pub(super) since: R::Instant,
    /// The leader that it was forwarded to; none where this node leads.
    to: Option<NodeId>,
}

/// What becomes of a command.
pub(crate) struct Reply<R: Runtime> {
    pub(crate) outcome: Result<Outcome, Unanswered>,
    /// Whether an earlier try may have had the effect.
    pub(crate) is_repeated: bool,
    route: Option<Route<R>>,
}

impl<R: Runtime> Pending<R> {
    pub(super) fn is_forwarded(&self) -> bool {
        matches!(self.mode, Mode::Forwarded)
    }

    /// Until when it may wait for others to share its group.
    pub(super) fn lingers_until(&self) -> Option<R::Instant> {
        matches!(self.mode, Mode::Linger).then(|| self.since + LINGER)
    }

    pub(super) fn answer(mut self, outcome: Outcome) {
        self.send_reply(Ok(outcome));
    }

    /// Gives up: with an unknown outcome if it was ever tried.
    pub(super) fn fail(mut self, why: &str) {
        let unanswered = match self.is_tried {
            true => Unanswered::UnknownOutcome(why.to_owned()),
            false => Unanswered::NoLeader(why.to_owned()),
        };
        self.send_reply(Err(unanswered));
    }

    fn send_reply(&mut self, outcome: Result<Outcome, Unanswered>) {
        if let Some(sender) = self.reply.take() {
            let reply = Reply { outcome, is_repeated: self.is_tried, route: self.route.take() };
            let _ = sender.send(reply); // The caller may have gone.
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
    result: impl Future<Output = T> + Send,
) -> Option<T> {
    let mut result = std::pin::pin!(result);
    loop {
        let deadlines =
            commands.iter().filter(|command| command.is_awaited()).map(|command| command.deadline);
        let next = if planted(Bug::LastDeadlineForAll) { deadlines.max() } else { deadlines.min() }?;
        if let Ok(result) = R::timeout_at(next, result.as_mut()).await {
            return Some(result);
        }
        for late in commands.iter_mut().filter(|command| command.deadline <= next) {
            late.send_reply(Err(Unanswered::UnknownOutcome(NOT_IN_TIME.to_owned())));
        }
    }
}

/// Notes of all commands of a group or batch that they leave now, and for where.
pub(super) fn set_route<R: Runtime>(batch: &mut [Pending<R>], to: Option<NodeId>) {
    let since = R::Instant::now();
    for pending in batch {
        pending.route = Some(Route { since, to });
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
    pub(crate) batches: AtomicU64,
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
    /// Proposes an operation and waits for its outcome, at most for `timeout`.
    pub(crate) async fn propose(&self, op: &Op, timeout: Duration) -> Result<Outcome, Unanswered> {
        self.propose_for_reply(op, timeout).await?.outcome
    }

    /// The same for an operation whose caller will have to wait in a queue, and which may therefore wait here a little.
    pub(crate) async fn propose_lingering(&self, op: &Op, timeout: Duration) -> Result<Reply<R>, Unanswered> {
        self.propose_with(op, timeout, Mode::Linger).await
    }

    /// The same, and whether it took several tries.
    pub(crate) async fn propose_for_reply(&self, op: &Op, timeout: Duration) -> Result<Reply<R>, Unanswered> {
        self.propose_with(op, timeout, Mode::Immediate).await
    }

    async fn propose_with(&self, op: &Op, timeout: Duration, mode: Mode) -> Result<Reply<R>, Unanswered> {
        self.stats.commands.fetch_add(1, Ordering::Relaxed);
        let _step = request_timing::step::<R>(StepKind::Propose);
        let reply = self.enqueue(EncodedOp::new(op), op.since(), timeout, mode)?.await;
        let closing = |_| Unanswered::UnknownOutcome("this node is shutting down".into());
        let mut reply = reply.map_err(closing)?;
        if let Some(Route { since, to }) = reply.route.take() {
            request_timing::note::<R>(to.map_or(StepKind::Commit, StepKind::Forward), since);
        }
        Ok(reply)
    }

    /// Proposes an operation that is right only in the term in which it was decided: it gets into the log under it, or
    /// not at all. Whether it is known that it got there.
    pub(crate) async fn propose_in(&self, term: u64, op: &Op, timeout: Duration) -> bool {
        self.stats.commands.fetch_add(1, Ordering::Relaxed);
        match self.enqueue(EncodedOp::new(op), op.since(), timeout, Mode::OnlyIn(term)) {
            Ok(reply) => reply.await.is_ok_and(|reply| reply.outcome.is_ok()),
            Err(_) => false,
        }
    }

    /// Takes commands that another node has forwarded.
    pub(crate) fn take_forwarded(
        &self,
        op: EncodedOp,
        min_version: ClusterVersion,
        timeout: Duration,
    ) -> Result<oneshot::Receiver<Reply<R>>, Unanswered> {
        self.enqueue(op, min_version, timeout, Mode::Forwarded)
    }

    /// The one way into the log: what a version has brought gets no further until this node has applied that the cluster
    /// is at it, since then every member speaks it.
    fn enqueue(
        &self,
        op: EncodedOp,
        min_version: ClusterVersion,
        timeout: Duration,
        mode: Mode,
    ) -> Result<oneshot::Receiver<Reply<R>>, Unanswered> {
        if min_version > ClusterVersion::FIRST {
            let at = self.effects.version.get();
            if min_version > at {
                return Err(Unanswered::UpgradePending { at, needs: min_version });
            }
        }
        let (sender, reply) = oneshot::channel();
        let since = R::Instant::now();
        let deadline = since + timeout;
        let pending =
            Pending { op, mode, since, deadline, is_tried: false, route: None, reply: Some(sender) };
        match self.queue.try_send(Request::Command(pending)) {
            Ok(()) => Ok(reply),
            Err(mpsc::error::TrySendError::Full(_)) => {
                Err(Unanswered::NoLeader("this node has too many commands under way".into()))
            }
            Err(mpsc::error::TrySendError::Closed(_)) => Err(Unanswered::Closing),
        }
    }

    /// Proposes a command that no caller waits for.
    pub(crate) fn defer(&self, op: Op) {
        self.effects.waiters.defer(op);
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
