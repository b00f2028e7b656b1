//! The operations, and the permission that each needs.

use std::sync::Arc;

use holdfast_core::LockName;

use crate::overview::Selection;

/// What a request asks for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[allow(missing_docs, reason = "each is named after its function of `Service`")]
#[rustfmt::skip]
pub enum Operation {
    Acquire, Renew, Release, LookUpAttempt,
    AcquireMany, RenewMany, ReleaseMany,
    OpenSession, RenewSession, EndSession, GetSession, ListSessions,
    Proclaim, HandOver, GetElection,
    GetLock, CheckFence, ExplainLock, GetLockDetails, GetHistory, ListLocks, GetActivity, Watch,
    GetOverview, ListHolds,
    SetLimit, ForceRelease, ForceLeave, ForceReleaseAll, ForceEndSession,
    ListRuns, ClearRun, ClearRuns,
    LockState, UnlockState,
    GetCluster, Join, RemoveMember, Transfer, BackUp,
    WhoAmI, GetAccess, ApplyAccess,
    GetPrefixes, SetPrefixes,
    GetRedisMove, MoveRedis,
    Readiness, Metrics, Digest,
    // Operations of the Redis port.
    Connect, RunCommands, ManageClients,
}

impl Operation {
    /// What the operation requires of its caller.
    pub fn requires(self) -> Requires {
        self.rule().0
    }

    /// Whether results are filtered by permission, so that access to part of the selection is enough.
    pub(crate) fn narrows_selection(self) -> bool {
        matches!(self, Self::GetOverview | Self::ListHolds | Self::ForceReleaseAll)
    }

    pub(crate) fn effect(self) -> Effect {
        self.rule().1
    }

    fn rule(self) -> (Requires, Effect) {
        use Effect::{Reads, Writes};
        use Operation::*;
        match self {
            Acquire | AcquireMany | OpenSession | Proclaim | LockState => (Requires::Hold, Writes),
            Renew | RenewMany | RenewSession | HandOver => (Requires::Renew, Writes),
            LookUpAttempt => (Requires::Renew, Reads),
            Release | ReleaseMany | EndSession | UnlockState => (Requires::Release, Writes),
            GetLock | CheckFence | ExplainLock | GetLockDetails | GetHistory | GetElection => {
                (Requires::Read, Reads)
            }
            ListLocks | GetActivity | Watch | GetSession | ListSessions => (Requires::Read, Reads),
            GetOverview | ListHolds | ListRuns => (Requires::Read, Reads),
            ClearRun | ClearRuns => (Requires::Operate, Writes),
            SetLimit | ForceRelease | ForceLeave | ForceReleaseAll | ForceEndSession => {
                (Requires::Operate, Writes)
            }
            RemoveMember | Transfer | ApplyAccess => (Requires::Admin, Writes),
            BackUp | GetAccess | GetRedisMove => (Requires::Admin, Reads),
            SetPrefixes | MoveRedis => (Requires::Admin, Writes),
            GetPrefixes => (Requires::Known, Reads),
            Join => (Requires::Join, Writes),
            GetCluster | Digest => (Requires::Known, Reads),
            Metrics => (Requires::Metrics, Reads),
            WhoAmI => (Requires::ValidKey, Reads),
            Connect => (Requires::ByName, Reads),
            RunCommands => (Requires::ByName, Writes),
            ManageClients => (Requires::Admin, Writes),
            Readiness => (Requires::Nothing, Reads),
        }
    }
}

/// A write is checked before it is done. A read is checked again before it is answered.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Effect {
    Reads,
    Writes,
}

/// The locks for which an operation needs its permission.
#[derive(Clone, Debug)]
pub enum Scope<'a> {
    /// At least one lock. The operation either involves no lock, or checks each lock itself.
    Any,
    /// This lock.
    Lock(&'a LockName),
    /// Each of these locks.
    Locks(Arc<[LockName]>),
    /// Every lock name that the selection covers.
    Selection(&'a Selection),
}

/// What an operation requires of its caller.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Requires {
    /// Open to all.
    Nothing,
    /// No credentials are required, but a key must be valid if one is presented.
    ValidKey,
    /// A known caller.
    Known,
    /// A known caller, or `metrics = true` in `[anybody]`.
    Metrics,
    /// A known caller. Permissions and the rate limit depend on what its commands turn out to do.
    ByName,
    /// `read` for the [`Scope`].
    Read,
    /// `hold` for the [`Scope`].
    Hold,
    /// Like `Hold`, without a rate limit.
    Renew,
    /// An authenticated caller, without a rate limit. The lock token authorizes the release.
    Release,
    /// `operate` for the [`Scope`].
    Operate,
    /// `admin`.
    Admin,
    /// A node's certificate, or `admin`.
    Join,
}

impl Requires {
    /// Whether `calls_per_s` applies. It must never make a lease expire, or stop an admin from changing the limit.
    pub fn is_throttled(self) -> bool {
        match self {
            Self::Known | Self::Metrics | Self::Read | Self::Hold | Self::Operate => true,
            Self::Nothing
            | Self::ValidKey
            | Self::ByName
            | Self::Renew
            | Self::Release
            | Self::Admin
            | Self::Join => false,
        }
    }

    /// Whether every call is audited.
    pub(crate) fn is_privileged(self) -> bool {
        matches!(self, Self::Operate | Self::Admin | Self::Join)
    }

    /// Whether a node answers even if it has not found a leader since its start.
    pub(crate) fn is_local(self) -> bool {
        matches!(self, Self::Nothing | Self::ValidKey | Self::Known | Self::Metrics)
    }
}
