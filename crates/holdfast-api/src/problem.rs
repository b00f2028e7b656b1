//! Errors on the wire: `application/problem+json` (RFC 9457).

use serde::{Deserialize, Serialize};

use crate::answer::{HeldBy, ReadyCheck, ReadyWarning};
use crate::code::ErrorCode;

/// The body of every error.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Problem {
    /// A URI that names the kind of problem: `urn:holdfast:problem:` and the code.
    #[serde(rename = "type")]
    pub kind: String,
    /// One line for people, the same for every problem of this code.
    pub title: String,
    /// The HTTP status.
    pub status: u16,
    /// What happened and what to do.
    pub detail: String,
    /// For programs.
    pub code: ErrorCode,
    /// Identifies the request in the logs.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "openapi", schema(nullable = false))]
    pub request_id: Option<String>,
    /// With `held` and `wait_timeout`: who is in the way. Left out if the lock is kept free for somebody who waits for other locks as well.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "openapi", schema(nullable = false))]
    pub holder: Option<HeldBy>,
    /// With `held` and `wait_timeout`: how many wait.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "openapi", schema(nullable = false))]
    pub queue_length: Option<u64>,
    /// With `limit_conflict`: the limit in force. Left out if the lock is in use without one.
    /// With `quota_full` and `rate_limited`: the quota.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "openapi", schema(nullable = false))]
    pub limit: Option<u32>,
    /// Of a call about many locks: the one that it failed for. With `wrong_cluster`: the foreign lock.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "openapi", schema(nullable = false))]
    pub name: Option<String>,
    /// With `deadlock`: the lock that was asked for, the one that whoever is in the way there waits for, and so on.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "openapi", schema(nullable = false))]
    pub cycle: Option<Vec<String>>,
    /// With `held`, in the delay after a lost holder: what is left of it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "openapi", schema(nullable = false))]
    pub delay_ms: Option<u64>,
    /// With `already_done`: who did it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "openapi", schema(nullable = false))]
    pub owner: Option<String>,
    /// With `already_done`: the number of that grant.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "openapi", schema(nullable = false))]
    pub fence: Option<u64>,
    /// With `already_done`: when the next run can be made.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "openapi", schema(nullable = false))]
    pub next_in_ms: Option<u64>,
    /// With `already_done`: how long ago it was completed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "openapi", schema(nullable = false))]
    pub done_ms_ago: Option<u64>,
    /// Of a node that is not ready, with `verbose`: what it needs in order to serve.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "openapi", schema(nullable = false))]
    pub checks: Option<Vec<ReadyCheck>>,
    /// Of a node that is not ready, with `verbose`: what else is wrong.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "openapi", schema(nullable = false))]
    pub warnings: Option<Vec<ReadyWarning>>,
    /// With `forbidden`, `quota_full` and `rate_limited`: the name of the caller.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "openapi", schema(nullable = false))]
    pub caller: Option<String>,
    /// With `forbidden`: the missing right: `read`, `hold`, `operate` or `admin`.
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
    /// With `rate_limited`: the time until this node accepts the next call.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "openapi", schema(nullable = false))]
    pub retry_after_ms: Option<u64>,
    /// With `revision_conflict`: the current revision.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "openapi", schema(nullable = false))]
    pub revision: Option<u64>,
    /// With `deadlock`: how many locks `cycle` leaves out because the caller may not read them.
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
