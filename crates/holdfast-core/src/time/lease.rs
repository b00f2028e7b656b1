//! Leases, which determine when a hold expires.

use serde::{Deserialize, Serialize};

use crate::time::units::{ClusterTime, Ttl};
use crate::values::ids::SessionId;

/// A hold's own lease, or the session whose lease it shares.
///
/// [`crate::LockTable::span`] resolves both to a TTL and a deadline.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Lease {
    /// Expires at the deadline unless it is renewed.
    Own {
        /// The current TTL, from the acquire or from the last renewal that specified one.
        ttl: Ttl,
        deadline: ClusterTime,
    },
    /// Expires with the session.
    Session(SessionId),
}

/// The lease that an acquire requests.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum LeaseRequest {
    Ttl(Ttl),
    Session(SessionId),
}

impl LeaseRequest {
    pub(crate) fn session(self) -> Option<SessionId> {
        match self {
            Self::Ttl(_) => None,
            Self::Session(session) => Some(session),
        }
    }
}

impl Lease {
    pub(crate) fn begin(requested: LeaseRequest, now: ClusterTime) -> Self {
        match requested {
            LeaseRequest::Ttl(ttl) => LeaseSpan::begin(now, ttl).into(),
            LeaseRequest::Session(session) => Self::Session(session),
        }
    }

    /// The TTL and deadline, or `None` if the lease belongs to a session.
    pub(crate) fn own(self) -> Option<LeaseSpan> {
        match self {
            Self::Own { ttl, deadline } => Some(LeaseSpan { ttl, deadline }),
            Self::Session(_) => None,
        }
    }

    pub(crate) fn session(self) -> Option<SessionId> {
        match self {
            Self::Own { .. } => None,
            Self::Session(session) => Some(session),
        }
    }
}

impl From<LeaseSpan> for Lease {
    fn from(LeaseSpan { ttl, deadline }: LeaseSpan) -> Self {
        Self::Own { ttl, deadline }
    }
}

/// The TTL and the deadline of a lease or a session.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct LeaseSpan {
    /// The current TTL.
    pub(crate) ttl: Ttl,
    pub(crate) deadline: ClusterTime,
}

impl LeaseSpan {
    pub(crate) fn begin(now: ClusterTime, ttl: Ttl) -> Self {
        Self { ttl, deadline: now.after(ttl.ms()) }
    }

    /// Resets the remaining time to the TTL. Renewals do not accumulate.
    #[must_use]
    pub(crate) fn renewed(self, now: ClusterTime, ttl: Option<Ttl>) -> Self {
        Self::begin(now, ttl.unwrap_or(self.ttl))
    }

    pub(crate) fn left_ms(self, now: ClusterTime) -> u64 {
        self.deadline.since(now)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Nearly every hold has its own lease, so the other variants must not make `Lease` larger.
    #[test]
    fn the_lease_enum_has_the_size_of_a_lease_span() {
        assert_eq!(size_of::<Lease>(), size_of::<LeaseSpan>());
    }
}
