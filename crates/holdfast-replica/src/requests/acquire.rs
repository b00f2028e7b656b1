//! One acquire call, from the client's connection to its answer.

use std::pin::{Pin, pin};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use futures_util::StreamExt;
use futures_util::future::BoxFuture;
use holdfast_core::command::{Command as _, Renew, RenewMany};
use holdfast_core::planted::if_planted;
use holdfast_core::{
    Acquire, AcquireMany, AcquireWithOptions, Answer, AttemptKey, AttemptState, Cause, Grant, Item, LockList,
    LockName, LockTable, ManyGrant, Op, Origin, Place, Rejection, Share, Wait,
};
use openraft_rt::{Instant as _, Select2};

use crate::apply::waiters::{Notice, Notices};
use crate::network::messages::{ClaimCall, ClaimReply};
use crate::propose::error::{CallFailure, Unanswered};
use crate::propose::queue::Reply;
use crate::raft::listener::Position;
use crate::requests::calls::{Attempt, ManyAttempt, WaitOutcome};
use crate::requests::components::Components;
use crate::runtime::env::Runtime;
use crate::runtime::request_timing::{self, StepKind};
use crate::runtime::settings::CALL_TIMEOUT;

const CLAIM_RETRY_DELAY: Duration = Duration::from_millis(30);
/// How long a non-waiting acquire may still run once the node drains.
const DRAIN_GRACE: Duration = Duration::from_secs(2);

/// How an acquire stands once its command is committed.
pub enum Started<G = Grant> {
    /// It holds the lock, or all of them.
    Granted(G, Delivery),
    /// It has a place in the queue.
    Queued(Waiting<G>),
}

/// The rest of a queued call. Dropping it leaves the queue.
pub type Waiting<G> = BoxFuture<'static, Result<(WaitOutcome<G>, Delivery), CallFailure>>;

impl<G> Started<G> {
    /// Waits for the end of the call.
    pub(crate) async fn finish(self) -> Result<(WaitOutcome<G>, Delivery), CallFailure> {
        match self {
            Self::Granted(grant, delivery) => Ok((WaitOutcome::Granted(grant), delivery)),
            Self::Queued(waiting) => waiting.await,
        }
    }
}

/// Guards a grant until its response has been written.
///
/// Dropping it without [`Delivery::delivered`] abandons the grant.
#[must_use = "dropping it gives the grant up"]
pub struct Delivery(Box<dyn Undelivered>);

/// Erases the runtime type of an [`AcquireCall`].
trait Undelivered: Send + Sync {
    /// Keeps the grant on drop.
    fn disarm(&mut self);
}

impl Delivery {
    /// The answer has been handed to the client's connection.
    pub fn delivered(mut self) {
        self.0.disarm();
    }
}

impl std::fmt::Debug for Delivery {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Delivery")
    }
}

/// One call of an attempt. Dropping it while armed abandons the call.
struct AcquireCall<R: Runtime> {
    inner: Arc<Components<R>>,
    lock: LockName,
    key: AttemptKey,
    origin: Origin,
    deadline: R::Instant,
    may_wait: bool,
    is_armed: bool,
}

impl<R: Runtime> Undelivered for AcquireCall<R> {
    fn disarm(&mut self) {
        self.is_armed = false;
    }
}

impl<R: Runtime> Drop for AcquireCall<R> {
    fn drop(&mut self) {
        if self.may_wait {
            self.inner.effects.waiters.deregister(&self.key, self.origin.call);
        }
        if self.is_armed {
            self.inner.proposals.defer(Op::Abandon {
                lock: self.lock.clone(),
                key: self.key,
                origin: self.origin,
            });
        }
    }
}

enum Step {
    Over(WaitOutcome),
    Waiting,
    /// It waited for more permits than there are now.
    LimitChanged,
    /// Another holder has completed the run.
    AlreadyDone,
    /// Its turn came while its caller had no quota left for the hold.
    QuotaFull,
    /// The cluster has given up a name that it waited for.
    WrongCluster,
    /// A snapshot has hidden events, so the call must catch up and look at the table.
    Recheck,
    /// A grant that has to be claimed first.
    Claim(Grant, Position),
}

impl<R: Runtime> AcquireCall<R> {
    /// A multi-lock attempt is tracked by its first lock.
    fn begin(inner: Arc<Components<R>>, Place { lock, key }: Place, wait: Wait) -> (Self, Option<Notices>) {
        let call = inner.next_call.fetch_add(1, Ordering::Relaxed);
        let origin = Origin { node: inner.node.id, boot: inner.node.boot, call };
        let deadline = R::Instant::now() + Duration::from_millis(wait.ms()) + CALL_TIMEOUT;
        let may_wait = wait.ms() > 0;
        let notices = may_wait.then(|| inner.effects.waiters.register(key, lock.clone(), call));
        (Self { inner, lock, key, origin, deadline, may_wait, is_armed: true }, notices)
    }

    /// Runs a part of the call until it ends, the deadline passes, or the node drains. `work` is pinned by the caller,
    /// because an async function stores an argument twice.
    async fn in_time<T>(
        &self,
        work: Pin<&mut (impl Future<Output = Result<T, CallFailure>> + Send)>,
    ) -> Result<T, CallFailure> {
        let drained = pin!(async {
            self.inner.node.drained().await;
            if !self.may_wait {
                R::sleep(DRAIN_GRACE).await;
            }
        });
        let why = match R::timeout_at(self.deadline, R::select2(work, drained)).await {
            Ok(Select2::First(result)) => return result,
            Ok(Select2::Second(())) => "this node is shutting down",
            Err(_) => "no answer came in time",
        };
        Err(Unanswered::UnknownOutcome(why.into()).into())
    }

    /// Waits until this node has applied all that the leader has answered.
    async fn catch_up(&self) -> Result<(), Unanswered> {
        // Boxed, to keep the future of a waiting call small.
        let is_current = Box::pin(self.inner.read_now()).await;
        is_current.map(drop).map_err(|_| Unanswered::UnknownOutcome("this node has lost its leader".into()))
    }

    /// Whether the attempt is queued or holds the lock, as far as this node knows.
    fn is_in_table(&self) -> bool {
        let attempt_state =
            self.inner.consensus.machine.read(|state| state.table.attempt_state(&self.lock, &self.key));
        matches!(attempt_state, AttemptState::Queued | AttemptState::Held(_))
    }

    /// Whether others wait for the lock already, as far as this node knows.
    fn has_waiters(&self) -> bool {
        self.inner.consensus.machine.read(|state| state.table.is_waited_for(&self.lock))
    }

    /// Retries the claim until a leader confirms or refuses it.
    async fn claim(&self, grant: &Grant, at: Position) -> ClaimReply {
        if_planted!(ClaimNotConfirmed, return ClaimReply::Confirmed);
        let call = ClaimCall { lock: self.lock.clone(), fence: grant.fence, index: at.index };
        loop {
            let reply = self.inner.claim_once(&call).await;
            if reply != ClaimReply::NotLeader {
                return reply;
            }
            R::sleep(CLAIM_RETRY_DELAY).await;
        }
    }
}

pub(crate) async fn start_one<R: Runtime>(
    inner: Arc<Components<R>>,
    attempt: Attempt,
) -> Result<Started, CallFailure> {
    inner.check_serving()?;
    inner.check_may_add_state()?;
    let place = Place { lock: attempt.lock.clone(), key: attempt.key };
    let (call, notices) = AcquireCall::begin(inner, place, attempt.wait);
    let op = command_of(attempt, &call);
    start(call, &op, notices, Renew::reply, |_, acquired| acquired).await
}

fn command_of<R: Runtime>(attempt: Attempt, call: &AcquireCall<R>) -> Op {
    let acquire = Acquire {
        lock: attempt.lock,
        key: attempt.key,
        owner: attempt.owner,
        ttl: attempt.ttl,
        wait: attempt.wait,
        metadata: attempt.metadata,
        origin: call.origin,
    };
    let (share, session, options) = (attempt.share, attempt.session, attempt.options);
    let op = match (session, share) {
        _ if !options.is_plain() => {
            Op::AcquireWithOptions(Box::new(AcquireWithOptions { acquire, share, session, options }))
        }
        (Some(session), share) => Op::AcquireInSession(acquire, share, session),
        (None, Share::Exclusive) => Op::Acquire(acquire),
        (None, share) => Op::AcquireShare(acquire, share),
    };
    call.inner.as_caller(attempt.caller, op)
}

pub(crate) async fn start_many<R: Runtime>(
    inner: Arc<Components<R>>,
    attempt: ManyAttempt,
) -> Result<Started<ManyGrant>, CallFailure> {
    inner.check_serving()?;
    inner.check_may_add_state()?;
    let ManyAttempt { key, items, owner, ttl, wait, caller } = attempt;
    let (call, notices) = AcquireCall::begin(inner, items.first().place.clone(), wait);
    let op =
        Op::AcquireMany(AcquireMany { key, items: items.clone(), owner, ttl, wait, origin: call.origin });
    let op = call.inner.as_caller(caller, op);
    let after_wait = move |inner: &Components<R>, first| match first {
        WaitOutcome::Granted(first) => {
            inner.consensus.machine.read(|state| all_of(&state.table, &items, &first))
        }
        WaitOutcome::WaitTimeout => WaitOutcome::WaitTimeout,
        WaitOutcome::Ended(Rejection::LimitConflict { .. }) => {
            WaitOutcome::Ended(inner.consensus.machine.read(|state| changed_limit(&state.table, &items)))
        }
        WaitOutcome::Ended(of_first @ Rejection::WrongCluster { .. }) => {
            let foreign = inner
                .consensus
                .machine
                .read(|state| items.iter().find_map(|item| state.table.check_owned(&item.place.lock).err()));
            WaitOutcome::Ended(foreign.unwrap_or(of_first))
        }
        WaitOutcome::Ended(rejection) => WaitOutcome::Ended(rejection),
    };
    start(call, &op, notices, RenewMany::reply, after_wait).await
}

/// Builds a multi-lock grant from the notice for its first lock. Fails if one of the holds has ended.
fn all_of(table: &LockTable, items: &LockList<Item>, first: &Grant) -> WaitOutcome<ManyGrant> {
    let (mut fences, mut slots) = (Vec::new(), Vec::new());
    for Item { place, .. } in items.iter() {
        match table.attempt_state(&place.lock, &place.key) {
            AttemptState::Held(grant) => {
                fences.push((place.lock.clone(), grant.fence));
                slots.extend((!grant.slots.is_empty()).then_some((grant.fence, grant.slots)));
            }
            AttemptState::Ended(Cause::Expired) => return WaitOutcome::Ended(Rejection::LeaseExpired),
            AttemptState::Ended(Cause::Forced) => return WaitOutcome::Ended(Rejection::LeaseForced),
            AttemptState::Ended(_) | AttemptState::Queued | AttemptState::Unknown => {
                return WaitOutcome::Ended(Rejection::LeaseReleased);
            }
        }
    }
    WaitOutcome::Granted(ManyGrant { fences, ttl: first.ttl, expires_in_ms: first.expires_in_ms, slots })
}

/// Finds the lock whose permit limit changed during the wait.
fn changed_limit(table: &LockTable, items: &LockList<Item>) -> Rejection {
    let limit = |item: &Item| table.limit_of(&item.place.lock);
    let changed = items.iter().find(|item| item.share.limit() != limit(item)).unwrap_or(items.first());
    let why = Rejection::LimitConflict { limit: limit(changed) };
    Rejection::Of { lock: changed.place.lock.clone(), why: Box::new(why) }
}

/// Proposes the acquire. `grant_of` reads a grant that comes at once, as it does for a renewal. `after_wait` completes
/// the result of a wait, which is about the first lock only.
async fn start<R: Runtime, G>(
    mut call: AcquireCall<R>,
    op: &Op,
    notices: Option<Notices>,
    grant_of: fn(Answer) -> Option<G>,
    after_wait: impl FnOnce(&Components<R>, WaitOutcome) -> WaitOutcome<G> + Send + 'static,
) -> Result<Started<G>, CallFailure> {
    let proposed = call.in_time(pin!(propose(&call, op))).await;
    // A rejected call holds nothing. An unanswered one is retried with the same token.
    let (answer, is_repeated) = proposed.inspect_err(|_| call.disarm())?;
    let (Answer::Queued { .. }, Some(notices)) = (&answer, notices) else {
        if call.may_wait {
            call.inner.effects.waiters.mark_answered(call.origin.call);
        }
        let grant = grant_of(answer).expect("an acquire that is not queued is granted or rejected");
        return Ok(Started::Granted(grant, Delivery(Box::new(call))));
    };
    Ok(Started::Queued(Box::pin(async move {
        let result = call.in_time(pin!(wait_in_queue(&call, notices, is_repeated))).await;
        if !matches!(result, Ok(WaitOutcome::Granted(_))) {
            call.disarm();
        }
        Ok((after_wait(&call.inner, result?), Delivery(Box::new(call))))
    })))
}

/// Returns the answer, and whether the command was proposed more than once.
async fn propose<R: Runtime>(call: &AcquireCall<R>, op: &Op) -> Result<(Answer, bool), CallFailure> {
    let Reply { outcome, is_repeated, .. } = match call.may_wait && call.has_waiters() {
        true => call.inner.proposals.propose_lingering(op, CALL_TIMEOUT).await,
        false => call.inner.proposals.propose_for_reply(op, CALL_TIMEOUT).await,
    }?;
    let decided = outcome?;
    let answer = decided?;
    if is_repeated && matches!(answer, Answer::Queued { .. }) {
        // The wait of an earlier try may have ended. This node must apply the last try to know that it goes on.
        call.catch_up().await?;
    }
    Ok((answer, is_repeated))
}

/// With `may_be_stale`, a notice of an end may be about an earlier proposal or call of the attempt.
async fn wait_in_queue<R: Runtime>(
    call: &AcquireCall<R>,
    mut notices: Notices,
    mut may_be_stale: bool,
) -> Result<WaitOutcome, CallFailure> {
    let mut notice = next_notice::<R>(&mut notices).await;
    loop {
        let step = match *notice.ok_or(Unanswered::Closing)? {
            Notice::Left(_) | Notice::Ended(_) if may_be_stale && call.is_in_table() => Step::Waiting,
            notice => on_notice(notice),
        };
        notice = match step {
            Step::Over(acquired) => return Ok(acquired),
            Step::Waiting => next_notice::<R>(&mut notices).await,
            Step::Recheck => {
                call.catch_up().await?;
                if !call.is_in_table() {
                    return Err(Unanswered::UnknownOutcome(
                        "this node has missed the end of the wait".into(),
                    )
                    .into());
                }
                may_be_stale = true;
                next_notice::<R>(&mut notices).await
            }
            Step::LimitChanged => {
                let limit = call.inner.consensus.machine.read(|state| state.table.limit_of(&call.lock));
                return Ok(WaitOutcome::Ended(Rejection::LimitConflict { limit }));
            }
            Step::QuotaFull => {
                let full = call.inner.consensus.machine.read(|state| state.table.quota_rejection(&call.key));
                return Ok(WaitOutcome::Ended(full));
            }
            Step::WrongCluster => {
                return Ok(WaitOutcome::Ended(Rejection::WrongCluster { lock: call.lock.clone() }));
            }
            Step::AlreadyDone => {
                let done = call.inner.consensus.machine.read(|state| state.table.already_done(&call.lock));
                // Its period may be over by now; the attempt has left the queue anyway.
                return Ok(done.map_or(WaitOutcome::WaitTimeout, WaitOutcome::Ended));
            }
            Step::Claim(grant, at) => {
                let since = R::Instant::now();
                // Boxed, to keep the future of a waiting call small.
                let claim = Box::pin(async {
                    let _step = request_timing::step::<R>(StepKind::Claim);
                    call.claim(&grant, at).await
                });
                match R::select2(claim, notices.next()).await {
                    Select2::First(ClaimReply::Confirmed) => {
                        return Ok(WaitOutcome::Granted(aged(grant, R::Instant::now() - since)));
                    }
                    // The grant is revoked or has ended. An event will follow.
                    Select2::First(ClaimReply::Refused | ClaimReply::NotLeader) => {
                        next_notice::<R>(&mut notices).await
                    }
                    Select2::Second(next) => next,
                }
            }
        };
    }
}

async fn next_notice<R: Runtime>(notices: &mut Notices) -> Option<Box<Notice>> {
    let _step = request_timing::step::<R>(StepKind::QueueWait);
    notices.next().await
}

fn aged(mut grant: Grant, age: Duration) -> Grant {
    let age_ms = u64::try_from(age.as_millis()).unwrap_or(u64::MAX);
    grant.expires_in_ms = grant.expires_in_ms.saturating_sub(age_ms);
    grant.max_left_ms = grant.max_left_ms.map(|left| left.saturating_sub(age_ms));
    grant
}

fn on_notice(notice: Notice) -> Step {
    match notice {
        Notice::Acquired { grant, at, from_queue: true } => Step::Claim(grant, at),
        // The command's outcome reports this grant.
        Notice::Acquired { from_queue: false, .. } => Step::Waiting,
        Notice::Left(Cause::WaitTimeout) => Step::Over(WaitOutcome::WaitTimeout),
        Notice::Left(Cause::LimitChanged) => Step::LimitChanged,
        Notice::Left(Cause::AlreadyDone) => Step::AlreadyDone,
        Notice::Left(Cause::QuotaFull) => Step::QuotaFull,
        Notice::Left(Cause::WrongCluster) => Step::WrongCluster,
        // The client has not seen a grant yet.
        Notice::Left(Cause::SessionExpired | Cause::SessionEnded)
        | Notice::Ended(Cause::SessionExpired | Cause::SessionEnded) => {
            Step::Over(WaitOutcome::Ended(Rejection::SessionExpired))
        }
        Notice::Left(Cause::Forced) => Step::Over(WaitOutcome::Ended(Rejection::LeaseForced)),
        Notice::Left(_) => Step::Over(WaitOutcome::Ended(Rejection::LeaseReleased)),
        Notice::Gap => Step::Recheck,
        // It is back in the queue.
        Notice::Ended(Cause::Unclaimed) => Step::Waiting,
        Notice::Ended(Cause::Expired) => Step::Over(WaitOutcome::Ended(Rejection::LeaseExpired)),
        Notice::Ended(Cause::Forced) => Step::Over(WaitOutcome::Ended(Rejection::LeaseForced)),
        Notice::Ended(Cause::HandedOver) => Step::Over(WaitOutcome::Ended(Rejection::HandedOver)),
        Notice::Ended(
            Cause::Released
            | Cause::Abandoned
            | Cause::WaitTimeout
            | Cause::LimitChanged
            | Cause::AlreadyDone
            | Cause::Deleted
            | Cause::QuotaFull
            | Cause::WrongCluster,
        ) => Step::Over(WaitOutcome::Ended(Rejection::LeaseReleased)),
    }
}
