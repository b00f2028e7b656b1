//! The stable error codes, in one table.

use serde::{Deserialize, Serialize};

/// A machine-readable error code. Codes are never renamed, but new ones may be added.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(rename_all = "snake_case")]
pub enum ErrorCode {
    /// Malformed JSON, field, name, TTL and so on.
    InvalidArgument,
    /// A browser sent the request from an origin that is not allowed.
    ForeignOrigin,
    /// No such path.
    NotFound,
    /// The path does not support this method.
    MethodNotAllowed,
    /// The body is over its limit.
    TooLarge,
    /// The body was not sent in time.
    RequestTimeout,
    /// The body is not declared as JSON.
    UnsupportedMediaType,
    /// The lock is busy and the attempt does not wait.
    Held,
    /// The wait timed out, and the attempt has left the queue.
    WaitTimeout,
    /// The lease expired.
    LeaseExpired,
    /// The lock was already released.
    LeaseReleased,
    /// An operator force-released the lock.
    LeaseForced,
    /// There is no record of this token holding the lock.
    NotHolder,
    /// The token is in use with other parameters.
    TokenConflict,
    /// The lock is in use with another limit, or without one.
    LimitConflict,
    /// The lock is not in use as a semaphore, so it has no limit to change.
    NoLimit,
    /// No candidate with that label is waiting.
    NoSuchCandidate,
    /// The lock's queue is full.
    QueueFull,
    /// Waiting would cause a deadlock.
    Deadlock,
    /// The session expired or was ended.
    SessionExpired,
    /// There is no record of this session.
    SessionNotFound,
    /// The token does not match the session.
    SessionNotYours,
    /// The session has reached its limit of holds and waits.
    SessionFull,
    /// The run was completed in this period.
    AlreadyDone,
    /// No leader with a quorum is known; nothing was changed.
    NoLeader,
    /// The cluster is short of disk space or memory; nothing was changed.
    NoSpace,
    /// The request may have been applied.
    UnknownOutcome,
    /// An internal error. The request may have been applied.
    Internal,
    /// The change of members or leader would harm the cluster; nothing was changed.
    Unsafe,
    /// Another change of members is under way; nothing was changed.
    ChangeInProgress,
    /// The node has reached its limit of concurrent backups; nothing was changed.
    BackupInProgress,
    /// The request needs a newer cluster version; nothing was changed.
    UpgradePending,
    /// The request has no certificate and no key, or an unknown key; nothing was changed.
    Unauthenticated,
    /// The caller does not have the required permission; nothing was changed.
    Forbidden,
    /// The caller has as many holds, waits or sessions as its quota allows; nothing was changed.
    QuotaFull,
    /// The caller makes more requests per second than its quota allows; nothing was changed.
    RateLimited,
    /// The access policy or the prefixes are not at the revision that the request replaces; nothing was changed.
    RevisionConflict,
    /// A plain HTTP request reached a port that requires TLS; nothing was changed.
    TlsRequired,
    /// The name is outside of the prefixes that this cluster owns; nothing was changed.
    WrongCluster,
}

impl ErrorCode {
    /// Every code, for documentation and tests.
    pub const ALL: [Self; 39] = [
        Self::InvalidArgument,
        Self::ForeignOrigin,
        Self::NotFound,
        Self::MethodNotAllowed,
        Self::RequestTimeout,
        Self::TooLarge,
        Self::UnsupportedMediaType,
        Self::Held,
        Self::WaitTimeout,
        Self::LeaseExpired,
        Self::LeaseReleased,
        Self::LeaseForced,
        Self::NotHolder,
        Self::TokenConflict,
        Self::LimitConflict,
        Self::NoLimit,
        Self::NoSuchCandidate,
        Self::QueueFull,
        Self::Deadlock,
        Self::SessionExpired,
        Self::SessionNotFound,
        Self::SessionNotYours,
        Self::SessionFull,
        Self::AlreadyDone,
        Self::NoLeader,
        Self::NoSpace,
        Self::UnknownOutcome,
        Self::Internal,
        Self::Unsafe,
        Self::ChangeInProgress,
        Self::BackupInProgress,
        Self::UpgradePending,
        Self::Unauthenticated,
        Self::Forbidden,
        Self::QuotaFull,
        Self::RateLimited,
        Self::RevisionConflict,
        Self::TlsRequired,
        Self::WrongCluster,
    ];

    /// The code's JSON string.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::InvalidArgument => "invalid_argument",
            Self::ForeignOrigin => "foreign_origin",
            Self::NotFound => "not_found",
            Self::MethodNotAllowed => "method_not_allowed",
            Self::RequestTimeout => "request_timeout",
            Self::TooLarge => "too_large",
            Self::UnsupportedMediaType => "unsupported_media_type",
            Self::Held => "held",
            Self::WaitTimeout => "wait_timeout",
            Self::LeaseExpired => "lease_expired",
            Self::LeaseReleased => "lease_released",
            Self::LeaseForced => "lease_forced",
            Self::NotHolder => "not_holder",
            Self::TokenConflict => "token_conflict",
            Self::LimitConflict => "limit_conflict",
            Self::NoLimit => "no_limit",
            Self::NoSuchCandidate => "no_such_candidate",
            Self::QueueFull => "queue_full",
            Self::Deadlock => "deadlock",
            Self::SessionExpired => "session_expired",
            Self::SessionNotFound => "session_not_found",
            Self::SessionNotYours => "session_not_yours",
            Self::SessionFull => "session_full",
            Self::AlreadyDone => "already_done",
            Self::NoLeader => "no_leader",
            Self::NoSpace => "no_space",
            Self::UnknownOutcome => "unknown_outcome",
            Self::Internal => "internal",
            Self::Unsafe => "unsafe",
            Self::ChangeInProgress => "change_in_progress",
            Self::BackupInProgress => "backup_in_progress",
            Self::UpgradePending => "upgrade_pending",
            Self::Unauthenticated => "unauthenticated",
            Self::Forbidden => "forbidden",
            Self::QuotaFull => "quota_full",
            Self::RateLimited => "rate_limited",
            Self::RevisionConflict => "revision_conflict",
            Self::TlsRequired => "tls_required",
            Self::WrongCluster => "wrong_cluster",
        }
    }

    /// The HTTP status that it is sent with.
    pub fn status(self) -> u16 {
        match self {
            Self::InvalidArgument | Self::TlsRequired => 400,
            Self::Unauthenticated => 401,
            Self::ForeignOrigin | Self::Forbidden => 403,
            Self::NotFound | Self::SessionNotFound => 404,
            Self::MethodNotAllowed => 405,
            Self::RequestTimeout => 408,
            Self::Held
            | Self::WaitTimeout
            | Self::LeaseExpired
            | Self::LeaseReleased
            | Self::LeaseForced
            | Self::NotHolder
            | Self::TokenConflict
            | Self::LimitConflict
            | Self::NoLimit
            | Self::NoSuchCandidate
            | Self::QueueFull
            | Self::Deadlock
            | Self::SessionExpired
            | Self::SessionNotYours
            | Self::SessionFull
            | Self::AlreadyDone
            | Self::Unsafe
            | Self::ChangeInProgress
            | Self::BackupInProgress
            | Self::QuotaFull
            | Self::RevisionConflict
            | Self::UpgradePending => 409,
            Self::TooLarge => 413,
            Self::UnsupportedMediaType => 415,
            Self::WrongCluster => 421,
            Self::RateLimited => 429,
            Self::Internal => 500,
            Self::NoLeader | Self::NoSpace => 503,
            Self::UnknownOutcome => 504,
        }
    }

    /// A short, human-readable summary of the error code.
    pub fn title(self) -> &'static str {
        match self {
            Self::InvalidArgument => "The request is not valid",
            Self::ForeignOrigin => "Requests from this origin are not allowed",
            Self::NotFound => "The path was not found",
            Self::MethodNotAllowed => "This path does not support this method",
            Self::RequestTimeout => "The request was not sent in time",
            Self::TooLarge => "The request body is too large",
            Self::UnsupportedMediaType => "The request body must be JSON",
            Self::Held => "The lock is held",
            Self::WaitTimeout => "Timed out waiting for the lock",
            Self::LeaseExpired => "The lease has expired",
            Self::LeaseReleased => "The lock was already released",
            Self::LeaseForced => "An operator force-released the lock",
            Self::NotHolder => "This token does not hold the lock",
            Self::TokenConflict => "This token is in use with different parameters",
            Self::LimitConflict => "The lock is in use with a different limit",
            Self::NoLimit => "The lock has no limit",
            Self::NoSuchCandidate => "No such candidate is waiting",
            Self::QueueFull => "The lock's queue is full",
            Self::Deadlock => "Waiting would cause a deadlock",
            Self::SessionExpired => "The session has expired or was ended",
            Self::SessionNotFound => "There is no such session",
            Self::SessionNotYours => "The token does not match the session",
            Self::SessionFull => "The session is full",
            Self::AlreadyDone => "A run was already completed in this period",
            Self::NoLeader => "No leader is available",
            Self::NoSpace => "The cluster is low on disk space or memory",
            Self::UnknownOutcome => "The request may have been applied",
            Self::Internal => "Internal server error",
            Self::Unsafe => "The change is unsafe",
            Self::ChangeInProgress => "Another change is in progress",
            Self::BackupInProgress => "Too many backups are in progress",
            Self::UpgradePending => "A newer cluster version is required",
            Self::Unauthenticated => "Authentication is required",
            Self::Forbidden => "Permission denied",
            Self::QuotaFull => "The caller has reached its quota",
            Self::RateLimited => "The caller has exceeded its rate limit",
            Self::RevisionConflict => "The revision has changed",
            Self::TlsRequired => "This port requires TLS",
            Self::WrongCluster => "The name belongs to another cluster",
        }
    }

    /// Whether the service promises that the request changed nothing.
    pub fn had_no_effect(self) -> bool {
        match self {
            Self::UnknownOutcome | Self::Internal | Self::WaitTimeout => false,
            Self::InvalidArgument
            | Self::ForeignOrigin
            | Self::TlsRequired
            | Self::WrongCluster
            | Self::NotFound
            | Self::MethodNotAllowed
            | Self::RequestTimeout
            | Self::TooLarge
            | Self::UnsupportedMediaType
            | Self::Held
            | Self::LeaseExpired
            | Self::LeaseReleased
            | Self::LeaseForced
            | Self::NotHolder
            | Self::TokenConflict
            | Self::LimitConflict
            | Self::NoLimit
            | Self::NoSuchCandidate
            | Self::QueueFull
            | Self::Deadlock
            | Self::SessionExpired
            | Self::SessionNotFound
            | Self::SessionNotYours
            | Self::SessionFull
            | Self::AlreadyDone
            | Self::NoLeader
            | Self::NoSpace
            | Self::Unsafe
            | Self::ChangeInProgress
            | Self::BackupInProgress
            | Self::Unauthenticated
            | Self::Forbidden
            | Self::QuotaFull
            | Self::RateLimited
            | Self::RevisionConflict
            | Self::UpgradePending => true,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_error_code_serialises_as_its_string() {
        for code in ErrorCode::ALL {
            assert_eq!(serde_json::to_value(code).unwrap(), code.as_str());
        }
    }
}
