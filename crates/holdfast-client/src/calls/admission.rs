//! Decides when an acquire may send a request, and whether that request may wait in the cluster.
//!
//! Each waiting request occupies a connection, so the client limits them both per lock and in total. Waiters above the
//! per-lock limit queue inside the client. Those above the total limit poll instead, so that they can still acquire a free
//! lock.

use std::sync::Arc;
use std::time::Duration;

use holdfast_api::{ErrorCode, Problem};
use tokio::sync::{OwnedSemaphorePermit, SemaphorePermit};

use super::target::Target;
use crate::client::Client;
use crate::http::limits::LockLimit;
use crate::http::request::Purpose;
use crate::model::error::CallError;
use crate::model::options::{Acquire, Wait};
use crate::time::clock::Moment;

/// The time after a deadline in which the response that ends the wait may still arrive.
pub(crate) const DEADLINE_GRACE: Duration = Duration::from_secs(1);
const POLL_PAUSE: Duration = Duration::from_millis(250);
/// Keeps all polls of a client below 200 a second.
const POLL_PAUSE_PER_WAITER: Duration = Duration::from_millis(5);

/// The permits of one acquire.
pub(super) struct Admission<'a> {
    client: &'a Client,
    /// The end of the wait. An endless wait has none.
    pub(super) wait_end: Option<Moment>,
    /// The time from which the client's timeout is measured.
    pub(super) admitted: Moment,
    /// The per-lock limit on waiting requests, or `None` if the acquire does not wait.
    lock_limit: Option<LockLimit<'a>>,
    lock_permit: Option<OwnedSemaphorePermit>,
    wait_permit: Option<SemaphorePermit<'a>>,
    pub(super) has_polled: bool,
}

impl<'a> Admission<'a> {
    pub(super) fn new(client: &'a Client, target: &Target, acquire: &Acquire) -> Self {
        let names: Vec<_> = target.shares(acquire.share).into_iter().map(|(name, _)| name).collect();
        let now = client.now();
        Self {
            client,
            wait_end: acquire.wait.until(now),
            admitted: now,
            lock_limit: (acquire.wait != Wait::No).then(|| client.shared.limits.of_lock(names.join("\n"))),
            lock_permit: None,
            wait_permit: None,
            has_polled: false,
        }
    }

    pub(super) fn may_wait(&self) -> bool {
        self.wait_permit.is_some()
    }

    pub(super) fn is_waiting(&self) -> bool {
        self.wait_end.is_none_or(|end| self.client.now() < end)
    }

    pub(super) fn is_polling(&self) -> bool {
        self.is_waiting() && !self.may_wait()
    }

    /// The later of the wait's end and the client's timeout. An endless wait has none.
    pub(super) fn deadline(&self) -> Option<Moment> {
        self.wait_end.map(|end| end.max(self.admitted.after(self.client.shared.timeout)))
    }

    /// Waits until the next attempt may start. An attempt that may not queue in the cluster gets a permit, which the
    /// caller must keep while the attempt runs.
    pub(super) async fn next(&mut self) -> Result<Option<SemaphorePermit<'a>>, CallError> {
        let client = self.client;
        let Some(lock_limit) = &self.lock_limit else {
            return client.call_permit(Purpose::Other, self.deadline()).await.map(Some);
        };
        if self.may_wait() {
            return Ok(None);
        }
        if self.lock_permit.is_none() {
            self.lock_permit = client.permit(lock_limit.permits.clone().acquire_owned(), self.wait_end).await;
        }
        if self.lock_permit.is_some() {
            self.wait_permit = self.wait_permit_before_poll().await;
        }
        let poll_permit = if self.may_wait() { None } else { Some(self.poll_permit().await?) };
        self.admitted = client.now();
        Ok(poll_permit)
    }

    async fn wait_permit_before_poll(&self) -> Option<SemaphorePermit<'a>> {
        let limits = &self.client.shared.limits;
        if !self.has_polled {
            return limits.waits.try_acquire().ok();
        }
        let pollers = limits.pollers.clone();
        let count = u32::try_from(Arc::strong_count(&pollers)).unwrap_or(u32::MAX);
        let due = self.client.now().after(POLL_PAUSE + POLL_PAUSE_PER_WAITER * count);
        let until = self.wait_end.map_or(due, |end| end.min(due));
        self.client.permit(limits.waits.acquire(), Some(until)).await
    }

    async fn poll_permit(&self) -> Result<SemaphorePermit<'a>, CallError> {
        let until = self.deadline().map(|deadline| deadline.after(DEADLINE_GRACE));
        let permit = self.client.permit(self.client.shared.limits.polls.acquire(), until).await;
        let detail = "The wait timed out while queued behind other waiters of this client.";
        permit.ok_or_else(|| CallError::local(&Problem::new(ErrorCode::WaitTimeout, detail)))
    }
}
