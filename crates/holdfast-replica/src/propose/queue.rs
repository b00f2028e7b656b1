//! The queue of commands in front of the driver.
//!
//! Commands are idempotent, so one without an outcome is retried until its deadline.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use holdfast_core::planted::{Bug, planted};
use holdfast_core::{ClusterVersion, EncodedOp, Op, Outcome};
use openraft_rt::Instant as _;
use tokio::sync::{OwnedSemaphorePermit, mpsc, oneshot};

use crate::apply::effects::Effects;
use crate::propose::admission::{Admission, Purpose};
use crate::propose::error::RequestError;
use crate::runtime::env::{NodeId, Runtime};
use crate::runtime::metrics::Metrics;
use crate::runtime::overload::Overload;
use crate::runtime::request_timing::{self, StepKind};

pub(super) const QUEUE_LEN_MAX: usize = 16_384;
/// How long a command waits for a leader.
pub(super) const NO_LEADER_TIMEOUT: Duration = Duration::from_millis(2_000);

pub(super) const NOT_IN_TIME: &str = "timed out waiting for a response";

/// How a command gets into the log.
pub(crate) enum Mode {
    /// In the next batch.
    Immediate,
    /// In the next batch, unless the caller has disconnected by then. Transactions use this mode because, unlike
    /// acquires, they cannot be undone later. Setting the flag also withdraws the command, unless it may already have
    /// been applied.
    WhileAwaited(Option<Arc<AtomicBool>>),
    /// It may wait briefly for other commands.
    Linger,
    /// It came from a follower, and is never forwarded again. With a `term`, it gets into the log only in that term.
    Forwarded { may_linger: bool, term: Option<u64> },
    /// Only this node may put it into the log, and only while it leads in this term.
    OnlyIn(u64),
}

/// A command that has no outcome yet.
pub(crate) struct Pending<R: Runtime> {
    pub(super) op: EncodedOp,
    pub(super) mode: Mode,
    pub(super) since: R::Instant,
    pub(super) deadline: R::Instant,
    /// Whether an earlier proposal may have been applied.
    pub(super) may_have_effect: bool,
    sent_to: Option<SentTo<R>>,
    /// `None` once the reply has been sent.
    reply: Option<oneshot::Sender<ProposalResult<R>>>,
}

/// When and where a command was last sent.
pub(super) struct SentTo<R: Runtime> {
    pub(super) since: R::Instant,
    /// The leader that it was forwarded to; `None` where this node leads.
    to: Option<NodeId>,
}

pub(crate) struct ProposalResult<R: Runtime> {
    pub(crate) outcome: Result<Outcome, RequestError>,
    /// Whether an earlier proposal of the command may have been applied.
    pub(crate) is_repeated: bool,
    sent_to: Option<SentTo<R>>,
}

impl<R: Runtime> Pending<R> {
    pub(super) fn is_forwarded(&self) -> bool {
        matches!(self.mode, Mode::Forwarded { .. })
    }

    pub(super) fn may_be_appended_in(&self, term: u64) -> bool {
        match self.mode {
            Mode::OnlyIn(only) | Mode::Forwarded { term: Some(only), .. } => only == term,
            _ => true,
        }
    }

    pub(super) fn is_withdrawn(&self) -> bool {
        let Mode::WhileAwaited(flag) = &self.mode else { return false };
        let is_flagged =
            !self.may_have_effect && flag.as_ref().is_some_and(|flag| flag.load(Ordering::Relaxed));
        is_flagged || self.reply.as_ref().is_some_and(oneshot::Sender::is_closed)
    }

    pub(super) fn respond(mut self, outcome: Outcome) {
        self.send_reply(Ok(outcome));
    }

    /// Fails the command. The outcome is unknown if a try may have had an effect.
    pub(super) fn fail(mut self, why: &str) {
        let request_error = if self.may_have_effect {
            RequestError::UnknownOutcome(why.to_owned())
        } else {
            RequestError::NoLeader(why.to_owned())
        };
        self.send_reply(Err(request_error));
    }

    fn send_reply(&mut self, outcome: Result<Outcome, RequestError>) {
        if let Some(sender) = self.reply.take() {
            let reply =
                ProposalResult { outcome, is_repeated: self.may_have_effect, sent_to: self.sent_to.take() };
            let _ = sender.send(reply);
        }
    }

    pub(super) fn is_awaited(&self) -> bool {
        self.reply.is_some()
    }
}

/// Awaits a batch's result, and fails each command at its own deadline. Returns `None` once all have timed out.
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
            late.send_reply(Err(RequestError::UnknownOutcome(NOT_IN_TIME.to_owned())));
        }
    }
}

pub(super) fn set_sent_to<R: Runtime>(batch: &mut [Pending<R>], to: Option<NodeId>) {
    let since = R::Instant::now();
    for pending in batch {
        pending.sent_to = Some(SentTo { since, to });
    }
}

pub(super) enum Request<R: Runtime> {
    Command(Pending<R>),
    /// An entry without commands, to advance cluster time.
    Tick,
}

#[derive(Debug, Default)]
pub(crate) struct ProposalStats {
    pub(crate) commands: AtomicU64,
    pub(crate) batches: AtomicU64,
    /// Commands that are queued and not yet in flight.
    pub(super) waiting: AtomicU64,
}

/// The handle for proposing commands. Cheap to clone.
pub(crate) struct Proposals<R: Runtime> {
    pub(super) queue: mpsc::Sender<Request<R>>,
    pub(super) effects: Arc<Effects>,
    pub(crate) stats: Arc<ProposalStats>,
    pub(super) admission: Arc<Admission>,
    pub(super) metrics: Arc<Metrics>,
}

impl<R: Runtime> Clone for Proposals<R> {
    fn clone(&self) -> Self {
        Self {
            queue: self.queue.clone(),
            effects: self.effects.clone(),
            stats: self.stats.clone(),
            admission: self.admission.clone(),
            metrics: self.metrics.clone(),
        }
    }
}

impl<R: Runtime> Proposals<R> {
    /// Waits for [`Admission`]. The command counts as in flight until the permit is dropped.
    pub(crate) async fn admit(
        &self,
        purpose: Purpose,
        work: u64,
        timeout: Duration,
    ) -> Result<OwnedSemaphorePermit, RequestError> {
        let permit = self.admission.admit::<R>(purpose, work, timeout).await;
        permit.ok_or_else(|| RequestError::overloaded(Overload::Commands, &self.metrics))
    }

    /// Proposes an operation and waits for its outcome, at most for `timeout`.
    pub(crate) async fn propose(&self, op: &Op, timeout: Duration) -> Result<Outcome, RequestError> {
        self.propose_with(op, timeout, Mode::Immediate).await?.outcome
    }

    /// Like [`Self::propose`], but also reports whether the command was retried.
    pub(crate) async fn propose_with(
        &self,
        op: &Op,
        timeout: Duration,
        mode: Mode,
    ) -> Result<ProposalResult<R>, RequestError> {
        self.stats.commands.fetch_add(1, Ordering::Relaxed);
        let _step = request_timing::step::<R>(StepKind::Propose);
        let reply = self.enqueue(EncodedOp::new(op), op.since(), timeout, mode)?.await;
        let closing = |_| RequestError::UnknownOutcome("this node is shutting down".into());
        let mut reply = reply.map_err(closing)?;
        if let Some(SentTo { since, to }) = reply.sent_to.take() {
            request_timing::note::<R>(to.map_or(StepKind::Commit, StepKind::Forward), since);
        }
        Ok(reply)
    }

    /// Proposes only while this node leads in `term`. Returns whether the command is known to be applied.
    pub(crate) async fn propose_in(&self, term: u64, op: &Op, timeout: Duration) -> bool {
        self.stats.commands.fetch_add(1, Ordering::Relaxed);
        match self.enqueue(EncodedOp::new(op), op.since(), timeout, Mode::OnlyIn(term)) {
            Ok(reply) => reply.await.is_ok_and(|reply| reply.outcome.is_ok()),
            Err(_) => false,
        }
    }

    /// Queues a command, or rejects it if it needs a newer cluster version. All commands go through this function.
    pub(crate) fn enqueue(
        &self,
        op: EncodedOp,
        min_version: ClusterVersion,
        timeout: Duration,
        mode: Mode,
    ) -> Result<oneshot::Receiver<ProposalResult<R>>, RequestError> {
        if min_version > ClusterVersion::FIRST {
            let at = self.effects.version.get();
            if min_version > at {
                return Err(RequestError::UpgradePending { at, needs: min_version });
            }
        }
        let (sender, reply) = oneshot::channel();
        let since = R::Instant::now();
        let deadline = since + timeout;
        let pending =
            Pending { op, mode, since, deadline, may_have_effect: false, sent_to: None, reply: Some(sender) };
        match self.queue.try_send(Request::Command(pending)) {
            Ok(()) => Ok(reply),
            Err(mpsc::error::TrySendError::Full(_)) => {
                Err(RequestError::overloaded(Overload::Commands, &self.metrics))
            }
            Err(mpsc::error::TrySendError::Closed(_)) => Err(RequestError::Closing),
        }
    }

    /// Proposes a command that no caller waits for.
    pub(crate) fn defer(&self, op: Op) {
        self.effects.waiters.defer(op);
    }

    /// Commands that are queued and not yet in flight.
    pub(crate) fn waiting(&self) -> u64 {
        let in_front = self.queue.max_capacity() - self.queue.capacity();
        self.stats.waiting.load(Ordering::Relaxed) + in_front as u64
    }

    /// Requests an empty entry to advance cluster time. A full queue drops it, because commands advance time, too.
    pub(crate) fn tick(&self) {
        let _ = self.queue.try_send(Request::Tick);
    }
}
