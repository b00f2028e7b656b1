//! Errors on the wire: `application/problem+json` (RFC 9457).

use serde::{Deserialize, Serialize};

use crate::code::ErrorCode;
use crate::response::{HeldBy, ReadyCheck, ReadyWarning};

/// The body of every error.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Problem {
    /// A URI that names the kind of problem: `urn:holdfast:problem:` and the code.
    #[serde(rename = "type")]
    pub kind: String,
    /// A short, human-readable summary of the error code.
    pub title: String,
    /// The HTTP status.
    pub status: u16,
    /// What happened and what to do.
    pub detail: String,
    /// The machine-readable error code.
    pub code: ErrorCode,
    /// Identifies the request in the logs.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "openapi", schema(nullable = false))]
    pub request_id: Option<String>,
    /// With `held` and `wait_timeout`: the blocking holder. Omitted if the lock is reserved for a multi-lock waiter.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "openapi", schema(nullable = false))]
    pub holder: Option<HeldBy>,
    /// With `held` and `wait_timeout`: the number of waiters.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "openapi", schema(nullable = false))]
    pub queue_length: Option<u64>,
    /// With `limit_conflict`: the limit in force. Omitted if the lock is in use without one.
    /// With `quota_full` and `rate_limited`: the quota.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "openapi", schema(nullable = false))]
    pub limit: Option<u32>,
    /// For a multi-lock request: the lock that caused the error. With `wrong_cluster`: the lock that this cluster does not own.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "openapi", schema(nullable = false))]
    pub name: Option<String>,
    /// With `deadlock`: the requested lock, then the lock that its blocker is waiting for, and so on.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "openapi", schema(nullable = false))]
    pub cycle: Option<Vec<String>>,
    /// With `held`: the remaining delay after a lost hold.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "openapi", schema(nullable = false))]
    pub delay_ms: Option<u64>,
    /// With `already_done`: the owner of the completed run.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "openapi", schema(nullable = false))]
    pub owner: Option<String>,
    /// With `already_done`: the fence of the completed run.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "openapi", schema(nullable = false))]
    pub fence: Option<u64>,
    /// With `already_done`: the time until the next run is allowed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "openapi", schema(nullable = false))]
    pub next_in_ms: Option<u64>,
    /// With `already_done`: how long ago it was completed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "openapi", schema(nullable = false))]
    pub done_ms_ago: Option<u64>,
    /// With `verbose`, if the node is not ready: the results of the readiness checks.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "openapi", schema(nullable = false))]
    pub checks: Option<Vec<ReadyCheck>>,
    /// With `verbose`, if the node is not ready: its warnings.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "openapi", schema(nullable = false))]
    pub warnings: Option<Vec<ReadyWarning>>,
    /// With `forbidden`, `quota_full` and `rate_limited`: the name of the caller.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "openapi", schema(nullable = false))]
    pub caller: Option<String>,
    /// With `forbidden`: the missing permission (`read`, `hold`, `operate` or `admin`).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "openapi", schema(nullable = false))]
    pub right: Option<String>,
    /// With `forbidden`, for a list or an event stream: the names and prefixes that the caller may read.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "openapi", schema(nullable = false))]
    pub readable: Option<Vec<String>>,
    /// With `quota_full`: `holds`, `waits` or `sessions`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "openapi", schema(nullable = false))]
    pub which: Option<String>,
    /// With `quota_full`: how many the caller has.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "openapi", schema(nullable = false))]
    pub used: Option<u64>,
    /// With `rate_limited`: the time until this node accepts the next request.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "openapi", schema(nullable = false))]
    pub retry_after_ms: Option<u64>,
    /// With `revision_conflict`: the current revision.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "openapi", schema(nullable = false))]
    pub revision: Option<u64>,
    /// With `deadlock`: how many locks `cycle` omits because the caller may not read them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "openapi", schema(nullable = false))]
    pub hidden: Option<u64>,
}

impl Problem {
    /// A problem of this code.
    pub fn new(code: ErrorCode, detail: impl Into<String>) -> Self {
        Self {
            kind: format!("urn:holdfast:problem:{}", code.as_str()),
            title: code.title().into(),
            status: code.status(),
            detail: detail.into(),
            code,
            request_id: None,
            holder: None,
            queue_length: None,
            limit: None,
            name: None,
            cycle: None,
            delay_ms: None,
            owner: None,
            fence: None,
            next_in_ms: None,
            done_ms_ago: None,
            checks: None,
            warnings: None,
            caller: None,
            right: None,
            readable: None,
            which: None,
            used: None,
            retry_after_ms: None,
            revision: None,
            hidden: None,
        }
    }
}
