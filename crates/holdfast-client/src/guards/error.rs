//! The errors of guards.

use std::time::Duration;

use holdfast_api::{ErrorCode, HeldBy};

use crate::model::error::{AlreadyDone, CallError, Refusal, Unanswered};

/// Why a lock was not acquired. The protected work must not start in any of these cases.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum AcquireError {
    /// The lock is busy, and the caller has set no wait.
    #[error("the lock is {}", busy_text(.holder.as_ref(), *.delay))]
    Busy {
        /// The holder, if the service reported one.
        holder: Option<HeldBy>,
        /// The number of waiters.
        queue_length: u64,
        /// The remaining lock delay after the previous hold expired or was revoked.
        delay: Option<Duration>,
    },
    /// Waiting would deadlock. Release these locks and acquire them again, in one request if possible.
    #[error("waiting would cause a deadlock between these locks: {}", .cycle.join(", "))]
    Deadlock {
        /// The requested lock, the lock that its holder waits for, and so on.
        cycle: Vec<String>,
    },
    /// The run of this period is completed: see [`LockRequest::once`](crate::LockRequest::once).
    #[error("{0}")]
    AlreadyDone(AlreadyDone),
    /// The wait timed out.
    #[error("timed out waiting for the lock")]
    WaitTimeout,
    /// The hold had ended when the grant arrived.
    #[error("the lock was granted but lost before it could be used: {0}")]
    Lost(LossReason),
    /// The request's session has ended.
    #[error("the session has ended")]
    SessionOver,
    /// The caller's `stop` future completed first.
    #[error("the attempt was cancelled")]
    Stopped,
    /// Any other rejection, such as a missing permission or an exceeded quota.
    #[error("{0}")]
    Refused(Box<Refusal>),
    /// The cluster was unreachable, or had no leader, until the call timed out.
    #[error("{0}")]
    Unreachable(Unanswered),
    /// The response is not a valid Holdfast API response.
    #[error("unexpected response: {0}")]
    Protocol(String),
}

fn busy_text(holder: Option<&HeldBy>, delay: Option<Duration>) -> String {
    match (holder, delay) {
        (_, Some(delay)) => format!(
            "blocked for {} because its previous holder lost it",
            holdfast_core::format_duration(delay)
        ),
        (Some(holder), None) => format!("held by {:?} (fence {})", holder.owner, holder.fence),
        (None, None) => "held".into(),
    }
}

/// Why a [scoped job](crate::LockRequest::run) did not run to its end under the lock.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RunError {
    /// The lock was not acquired, and the job did not start.
    #[error(transparent)]
    Acquire(#[from] AcquireError),
    /// The lock was lost. The job was cancelled, or it finished before the loss was noticed.
    #[error("the lock was lost: {0}")]
    Lost(LossReason),
}

/// Why a release was not confirmed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ReleaseError {
    /// The hold had ended before, so some of the work may have been unprotected.
    #[error("the lock was lost: {0}")]
    Lost(LossReason),
    /// The outcome is unknown. Release again, or let the lease expire.
    #[error("the release was not confirmed: {0}")]
    Unanswered(Unanswered),
    /// Any other refusal.
    #[error("the release was rejected: {0}")]
    Refused(Box<Refusal>),
    /// The response is not a valid Holdfast API response.
    #[error("the release was not confirmed: unexpected response: {0}")]
    Protocol(String),
}

/// Why a hand-over was not confirmed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum HandOverError {
    /// No candidate with that owner is waiting. The caller is still the leader.
    #[error("no candidate with that owner is waiting")]
    NoSuchCandidate,
    /// The leadership has ended in another way.
    #[error("leadership was lost: {0}")]
    Lost(LossReason),
    /// The call failed. If its outcome is unknown, the next renewal or another hand-over shows it.
    #[error("the hand-over was not confirmed: {0}")]
    NotConfirmed(CallError),
}

/// Why a hold is lost.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum LossReason {
    /// No renewal was confirmed before the local deadline. Another client may get the lock a moment later.
    #[error("no renewal was confirmed before the local deadline")]
    Deadline,
    /// The service reports that the lease has expired.
    #[error("the lease expired")]
    Expired,
    /// The hold was released with its token, by another client or at the end of a scoped job.
    #[error("it was released with its token")]
    Released,
    /// An operator revoked the hold.
    #[error("an operator revoked it")]
    Forced,
    /// The cluster has no record of the hold.
    #[error("the cluster has no record of this hold")]
    NotHolder,
    /// The guard was dropped while it held the lock.
    #[error("its guard was dropped")]
    Dropped,
    /// The hold reached its maximum hold time.
    #[error("it reached its maximum hold time")]
    MaxHold,
    /// The hold's session has ended or is lost.
    #[error("its session has ended")]
    Session,
}

impl LossReason {
    /// The loss that an error proves. After any other error, 401 and 403 included, the lock may still be held.
    pub(crate) fn proven_by(error: &CallError) -> Option<Self> {
        let CallError::Refused(refusal) = error else { return None };
        match refusal.code? {
            ErrorCode::LeaseExpired | ErrorCode::SessionExpired => Some(Self::Expired),
            ErrorCode::LeaseReleased => Some(Self::Released),
            ErrorCode::LeaseForced => Some(Self::Forced),
            ErrorCode::NotHolder | ErrorCode::SessionNotFound | ErrorCode::SessionNotYours => {
                Some(Self::NotHolder)
            }
            _ => None,
        }
    }
}
