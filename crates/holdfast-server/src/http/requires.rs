//! What a route requires of its caller. Every entry of the table of routes names one of these.

/// The check that the middleware makes before the handler runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Requires {
    /// Open to all.
    Nothing,
    /// Open to all, but a key must be known if one is shown.
    ValidKey,
    /// A known caller.
    Known,
    /// A known caller, or `metrics = true` in `[anybody]`.
    Metrics,
    /// `read` for the lock in the path.
    Read,
    /// `read` for the query's `name`, or for all locks under its `prefix`.
    ReadPrefix,
    /// `read` for any lock. The handler leaves out the names that the caller may not read.
    ReadAny,
    /// `hold` for the lock in the path.
    Hold,
    /// `hold` for any lock. A handler that finds locks in the body passes them to `App::authorize_locks`.
    HoldAny,
    /// Like `Hold`, without a rate limit.
    Renew,
    /// `hold` for any lock, without a rate limit. The handler passes the locks to `App::require_hold`.
    RenewAny,
    /// A proven caller, without a rate limit. The token in the body proves the rest.
    Release,
    /// `operate` for the lock in the path.
    Operate,
    /// `admin`.
    Admin,
    /// A node's certificate, or `admin`.
    Join,
}

impl Requires {
    /// Whether `calls_per_s` applies. It must neither end a lease nor keep an admin from changing it.
    pub(crate) fn is_throttled(self) -> bool {
        match self {
            Self::Known
            | Self::Metrics
            | Self::Read
            | Self::ReadPrefix
            | Self::ReadAny
            | Self::Hold
            | Self::HoldAny
            | Self::Operate => true,
            Self::Nothing
            | Self::ValidKey
            | Self::Renew
            | Self::RenewAny
            | Self::Release
            | Self::Admin
            | Self::Join => false,
        }
    }

    /// Whether every call is audited.
    pub(super) fn is_privileged(self) -> bool {
        matches!(self, Self::Operate | Self::Admin | Self::Join)
    }

    /// Whether a node answers the route even if it has not found a leader since its start.
    pub(super) fn is_local(self) -> bool {
        matches!(self, Self::Nothing | Self::ValidKey | Self::Known | Self::Metrics)
    }
}
