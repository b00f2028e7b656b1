//! The two background tasks of a lease: one renews it, the other watches its deadline.
//!
//! They are separate so that a loss is reported on time while a renewal hangs, and after renewals have stopped.

use std::sync::Arc;
use std::time::Duration;

use holdfast_api::Token;
use tokio::task::JoinHandle;

use super::crashed_holder;
use super::error::LossReason;
use super::lease::Lease;
use super::log;
use crate::calls::target::Target;
use crate::http::retry::RetryPolicy;
use crate::model::error::CallError;
use crate::model::options::SessionRef;
use crate::time::backoff::{self, Backoff};
use crate::time::clock::Moment;
use crate::time::margin::local_deadline;

/// A task that is aborted when its owner is dropped. The default is a stopped task.
#[derive(Debug, Default)]
pub(crate) struct Task(Option<JoinHandle<()>>);

impl Task {
    pub(crate) fn spawn(work: impl Future<Output = ()> + Send + 'static) -> Self {
        Self(Some(tokio::spawn(work)))
    }

    /// Aborts the task and waits for its end.
    pub(crate) async fn stop(&mut self) {
        if let Some(task) = self.0.take() {
            task.abort();
            let _ = task.await;
        }
    }
}

impl Drop for Task {
    fn drop(&mut self) {
        self.0.iter().for_each(JoinHandle::abort);
    }
}

/// Updates the state when the deadline passes or the lease's session changes.
pub(crate) async fn watch_deadline(lease: Arc<Lease>) {
    let mut changes = lease.session.as_ref().unwrap_or(&lease).subscribe();
    // The session's own task watches the session's deadline.
    let needs_timer = lease.session.is_none() || lease.max_deadline().is_some();
    while let Some(deadline) = lease.deadline() {
        tokio::select! {
            () = lease.client.clock().sleep_until(deadline), if needs_timer => {}
            _ = changes.changed() => {}
        }
    }
}

/// What a task renews.
pub(crate) enum Renewal {
    Hold(Target, Token),
    Session(SessionRef),
}

/// How often a lease is renewed.
#[derive(Clone, Copy)]
pub(crate) enum Pace {
    /// After each third of the TTL.
    Usual,
    /// More often at first, because other machines wait for a renewal before they skip the job.
    Early { granted: Moment },
}

impl Pace {
    /// When to renew a lease that was last extended at `extended`, and whose usual renewal is due at `usual`.
    fn due(self, extended: Option<Moment>, usual: Moment) -> Moment {
        let Self::Early { granted } = self else { return usual };
        let extended = extended.unwrap_or(granted);
        usual.min(extended.after(crashed_holder::renewal_pause(extended.since(granted))))
    }
}

impl Renewal {
    /// Renews one call at a time, until the lease ends. The first renewal is sent at `usual` at the latest.
    pub(crate) async fn run(self, lease: Arc<Lease>, mut usual: Moment, pace: Pace) {
        let new_backoff = || Backoff::up_to(backoff::PAUSE_MAX.min(lease.ttl / 10));
        let (client, mut backoff, mut has_warned) = (&lease.client, new_backoff(), false);
        let mut due = pace.due(None, usual);
        loop {
            client.clock().sleep_until(due).await;
            let Some(deadline) = lease.deadline() else { return };
            let error = match self.renew(&lease, RetryPolicy::renewal(deadline, lease.ttl)).await {
                Ok((sent, ttl)) => {
                    usual = sent.after(ttl / 3);
                    (due, backoff, has_warned) = (pace.due(Some(sent), usual), new_backoff(), false);
                    continue;
                }
                Err(error) => error,
            };
            if let Some(reason) = LossReason::proven_by(&error) {
                return lease.lose(reason);
            }
            if client.now() < usual {
                due = usual; // The lease does not need an early renewal.
                continue;
            }
            if matches!(&error, CallError::Refused(refusal) if refusal.is_access_denied()) {
                if !std::mem::replace(&mut has_warned, true) {
                    log::despite_panic(|| {
                        tracing::warn!(of = self.name(), %error, "a renewal was denied; the lease will expire unless access is restored");
                    });
                }
                // This node's permissions may be out of date. Retry slowly, because each denial is audited.
                client.shared.endpoints.fail_over(client.shared.endpoints.current());
                due = client.now().after(lease.ttl / 10);
            } else {
                log::despite_panic(|| {
                    tracing::debug!(of = self.name(), %error, "a renewal failed; retrying");
                });
                due = client.now().after(backoff.pause());
            }
        }
    }

    /// Extends the lease, and returns when the request was sent and the new TTL.
    async fn renew(&self, lease: &Lease, policy: RetryPolicy) -> Result<(Moment, Duration), CallError> {
        let (sent, ttl_ms) = match self {
            Self::Hold(target, token) => {
                let renewed = lease.client.renew_target(target, token, policy).await?;
                lease.set_max_hold(renewed.sent, renewed.max_left_ms);
                (renewed.sent, renewed.ttl_ms)
            }
            Self::Session(session) => {
                let renewed = lease.client.renew_session_with(session, policy).await?;
                lease.set_forced(renewed.forced.iter().map(|hold| hold.fence).collect());
                (renewed.sent, renewed.session.ttl_ms)
            }
        };
        let ttl = Duration::from_millis(ttl_ms).min(lease.ttl);
        lease.extend(local_deadline(sent, ttl));
        Ok((sent, ttl))
    }

    fn name(&self) -> &str {
        match self {
            Self::Hold(target, _) => target.first(),
            Self::Session(session) => &session.id,
        }
    }
}
