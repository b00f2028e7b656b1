//! The holder's view of a lease: held until a deadline, lost or released.
//!
//! The holder must consider a lease lost before the cluster expires it. Every read of the state therefore compares the
//! deadline with the clock instead of relying on a timer. Loss is final: a renewal that is confirmed after the deadline
//! does not revive the lease.

use std::collections::BTreeSet;
use std::future::poll_fn;
use std::pin::pin;
use std::sync::{Arc, Mutex, OnceLock};
use std::task::Poll;
use std::time::Duration;

use tokio::sync::watch;

use super::error::LossReason;
use crate::client::Client;
use crate::time::clock::Moment;
use crate::time::margin::local_deadline;

/// The state of a hold or a session.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LeaseState {
    /// The lease is valid.
    Held {
        /// The local deadline. Renewals extend it.
        deadline: Moment,
    },
    /// Another client may hold the lock. This state is final.
    Lost(LossReason),
    /// The holder has released the lock. This state is final.
    Released,
}

/// The state that a guard or a session shares with its background tasks.
#[derive(Debug)]
pub(crate) struct Lease {
    pub(crate) client: Client,
    pub(crate) ttl: Duration,
    /// The session's lease, which this one follows instead of being renewed.
    pub(crate) session: Option<Arc<Lease>>,
    state: watch::Sender<LeaseState>,
    /// The end of the maximum hold. No renewal extends the deadline beyond it.
    max_deadline: Mutex<Option<Moment>>,
    /// The fence of a guard's hold.
    pub(crate) fence: OnceLock<u64>,
    /// The fences that a session's last renewal reported as revoked.
    forced: Mutex<BTreeSet<u64>>,
}

impl Lease {
    pub(crate) fn new(
        client: &Client,
        ttl: Duration,
        deadline: Moment,
        session: Option<Arc<Self>>,
    ) -> Arc<Self> {
        let state = watch::Sender::new(LeaseState::Held { deadline });
        Arc::new(Self {
            client: client.clone(),
            ttl,
            session,
            state,
            max_deadline: Mutex::new(None),
            fence: OnceLock::new(),
            forced: Mutex::default(),
        })
    }

    /// Reads the clock, so the result is right even if the background tasks are late.
    pub(crate) fn state(&self) -> LeaseState {
        match self.session.as_ref().map(|session| session.deadline()) {
            Some(_) if self.is_forced() => self.lose(LossReason::Forced),
            Some(Some(deadline)) => self.raise_deadline(deadline),
            Some(None) => self.lose(LossReason::Session),
            None => {}
        }
        let state = *self.state.borrow();
        match state {
            LeaseState::Held { deadline } if self.client.now() >= deadline => {
                let is_max = self.max_deadline().is_some_and(|max| max <= deadline);
                self.lose(if is_max { LossReason::MaxHold } else { LossReason::Deadline });
                *self.state.borrow()
            }
            _ => state,
        }
    }

    /// The local deadline, unless the lease has ended.
    pub(crate) fn deadline(&self) -> Option<Moment> {
        match self.state() {
            LeaseState::Held { deadline } => Some(deadline),
            LeaseState::Lost(_) | LeaseState::Released => None,
        }
    }

    pub(crate) fn subscribe(&self) -> watch::Receiver<LeaseState> {
        self.state.subscribe()
    }

    /// Completes when the lease ends, with the reason if it is lost.
    ///
    /// It depends on no other task. Every poll reads the clock, so a job beside it in a biased `select!` is never resumed
    /// after the deadline, even if the timer is late.
    pub(crate) fn lost(self: &Arc<Self>) -> impl Future<Output = Option<LossReason>> + Send + use<> {
        let lease = self.clone();
        async move {
            let mut ended = pin!(lease.ended());
            poll_fn(|context| match lease.deadline() {
                Some(_) => ended.as_mut().poll(context),
                None => Poll::Ready(()),
            })
            .await;
            let LeaseState::Lost(reason) = lease.state() else { return None };
            Some(reason)
        }
    }

    async fn ended(&self) {
        let mut own = self.subscribe();
        let mut session = self.session.as_deref().unwrap_or(self).subscribe();
        while let Some(deadline) = self.deadline() {
            tokio::select! {
                biased;
                _ = own.changed() => {}
                _ = session.changed() => {}
                () = self.client.clock().sleep_without_runtime(deadline) => {}
            }
        }
    }

    pub(crate) fn lose(&self, reason: LossReason) {
        self.end(LeaseState::Lost(reason));
    }

    /// Sets the final state, unless the lease has ended already.
    pub(crate) fn end(&self, end: LeaseState) {
        self.state.send_if_modified(|state| {
            let is_held = matches!(state, LeaseState::Held { .. });
            if is_held {
                *state = end;
            }
            is_held
        });
    }

    /// Extends the deadline, unless it has passed.
    pub(crate) fn extend(&self, deadline: Moment) {
        if self.deadline().is_some() {
            self.raise_deadline(deadline);
        }
    }

    pub(crate) fn max_deadline(&self) -> Option<Moment> {
        *self.max_deadline.lock().expect("the mutex is not poisoned")
    }

    /// Records when the maximum hold time ends, based on the response to a request sent at `sent`.
    pub(crate) fn set_max_hold(&self, sent: Moment, max_left_ms: Option<u64>) {
        if let Some(left) = max_left_ms.map(Duration::from_millis) {
            // Every response gives a safe estimate of the same moment, so a slow renewal must not bring it forward.
            let end = local_deadline(sent, left);
            let mut known = self.max_deadline.lock().expect("the mutex is not poisoned");
            *known = Some(known.map_or(end, |known| known.max(end)));
        }
    }

    /// Records a session's forced holds. Its guards notice when its deadline is extended next.
    pub(crate) fn set_forced(&self, fences: BTreeSet<u64>) {
        *self.forced.lock().expect("the mutex is not poisoned") = fences;
    }

    fn is_forced(&self) -> bool {
        let (Some(session), Some(fence)) = (&self.session, self.fence.get()) else { return false };
        session.forced.lock().expect("the mutex is not poisoned").contains(fence)
    }

    fn raise_deadline(&self, new: Moment) {
        let new = self.max_deadline().map_or(new, |max| new.min(max));
        self.state.send_if_modified(|state| match state {
            LeaseState::Held { deadline } if *deadline < new => {
                *deadline = new;
                true
            }
            _ => false,
        });
    }
}
