//! Tracks an acquire request until its response is delivered, and abandons it if it is dropped earlier.

use std::pin::{Pin, pin};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use holdfast_core::{
    AttemptKey, AttemptRef, AttemptState, LockName, LockTable, Op, Origin, PeriodStart, Wait,
};
use openraft_rt::{Instant as _, Select2};

use crate::apply::waiters::Notices;
use crate::propose::error::{CallFailure, RequestError};
use crate::requests::components::Components;
use crate::runtime::env::Runtime;
use crate::runtime::settings::CALL_TIMEOUT;

/// How long a non-waiting acquire may still run once the node drains.
const DRAIN_GRACE: Duration = Duration::from_secs(2);

/// Guards a grant until its response has been written.
///
/// Dropping it without [`Delivery::delivered`] abandons the grant.
#[must_use = "dropping it abandons the grant"]
pub struct Delivery(Box<dyn Undelivered>);

/// Erases the runtime type of an [`AcquireCall`].
pub(super) trait Undelivered: Send + Sync {
    /// Keeps the grant on drop.
    fn disarm(&mut self);
}

impl Delivery {
    /// Records that the response was written to the client's connection.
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
pub(super) struct AcquireCall<R: Runtime> {
    pub(super) inner: Arc<Components<R>>,
    pub(super) lock: LockName,
    pub(super) key: AttemptKey,
    pub(super) origin: Origin,
    deadline: R::Instant,
    pub(super) may_wait: bool,
    pub(super) period_start: PeriodStart,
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

impl<R: Runtime> AcquireCall<R> {
    /// A multi-lock attempt is tracked by its first lock.
    pub(super) fn begin(
        inner: Arc<Components<R>>,
        AttemptRef { lock, key }: AttemptRef,
        wait: Wait,
    ) -> (Self, Option<Notices>) {
        let call = inner.next_call.fetch_add(1, Ordering::Relaxed);
        let origin = Origin { node: inner.node.id, boot: inner.node.boot, call };
        let deadline = R::Instant::now() + Duration::from_millis(wait.ms()) + CALL_TIMEOUT;
        let may_wait = wait.ms() > 0;
        let notices = may_wait.then(|| inner.effects.waiters.register(key, lock.clone(), call));
        (
            Self {
                inner,
                lock,
                key,
                origin,
                deadline,
                may_wait,
                period_start: PeriodStart::Grant,
                is_armed: true,
            },
            notices,
        )
    }

    /// Runs a part of the call until it ends, the deadline passes, or the node drains. `work` is pinned by the caller,
    /// because an async function stores an argument twice.
    pub(super) async fn with_deadline<T>(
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
            Err(_) => "timed out waiting for a response",
        };
        Err(RequestError::UnknownOutcome(why.into()).into())
    }

    /// Waits until this node has applied every write that the leader has acknowledged.
    pub(super) async fn catch_up(&self) -> Result<(), RequestError> {
        // Boxed, to keep the future of a waiting call small.
        let is_current = Box::pin(self.inner.read_now()).await;
        is_current.map(drop).map_err(|_| RequestError::UnknownOutcome("this node has lost its leader".into()))
    }

    /// Whether the attempt is queued or holds the lock, as far as this node knows.
    pub(super) fn is_in_table(&self) -> bool {
        let attempt_state = self.read(|table| table.attempt_state(&self.lock, &self.key));
        matches!(attempt_state, AttemptState::Queued | AttemptState::Held(_))
    }

    pub(super) fn read<T>(&self, look: impl FnOnce(&LockTable) -> T) -> T {
        self.inner.consensus.machine.read(|state| look(&state.table))
    }

    pub(super) fn into_delivery(self) -> Delivery {
        Delivery(Box::new(self))
    }
}
