//! Requests and responses for ending holds and waits by force.

use holdfast_core::{Fence, Intervention, OwnedHold, Owner, Reason, RenewalState};
use serde::{Deserialize, Serialize};

use crate::body::InvalidArgument;
use crate::declare::{Parse, request_body};
use crate::fields::{FENCE, NAME, OWNER, REASON, parse_lock_name};

request_body! {
    /// Body of `POST /v1/locks/{name}/force-release`.
    #[derive(Eq)]
    ForceReleaseRequest: Validate(intervention: Intervention) {
        required {
            /// The fence of the hold to end.
            fence: u64 = FENCE => fence: Fence,
            /// The reason to record in events, the history and the log.
            reason: String = REASON,
        }
        optional {
            /// The operator. Default `anonymous`.
            by: Option<String> = OWNER,
        }
    }

    /// Body of `POST /v1/locks/{name}/force-leave`.
    #[derive(Eq)]
    ForceLeaveRequest: Validate(intervention: Intervention) {
        required {
            /// The owner whose waits end.
            owner: String = OWNER => owner: Owner,
            /// The reason to record in events, the history and the log.
            reason: String = REASON,
        }
        optional {
            /// The operator. Default `anonymous`.
            by: Option<String> = OWNER,
        }
    }

    /// Body of `POST /v1/holds/force-release`.
    #[derive(Eq)]
    ForceReleaseAllRequest: Validate(prefix: String, intervention: Intervention) {
        required {
            /// The owner whose holds and waits end. `HOST` also matches `HOST:PID`.
            owner: String = OWNER => owner: Owner,
            /// The reason to record in events, the history and the log.
            reason: String = REASON,
        }
        optional {
            /// Only holds up to this fence. Pass `max_fence` from `GET /v1/holds` to exclude newer holds.
            max_fence: Option<u64> = FENCE => max_fence: Option<Fence>,
            /// Only locks whose names start with this.
            prefix: Option<String> = NAME,
            /// The operator. Default `anonymous`.
            by: Option<String> = OWNER,
        }
    }

    /// Body of `POST /v1/sessions/{id}/force-end`.
    #[derive(Eq)]
    ForceEndSessionRequest: Validate(intervention: Intervention) {
        required {
            /// The reason to record in events, the history and the log.
            reason: String = REASON,
        }
        optional {
            /// The operator. Default `anonymous`.
            by: Option<String> = OWNER,
        }
    }
}

pub(crate) fn intervention(by: &Option<String>, reason: &String) -> Result<Intervention, InvalidArgument> {
    Ok(Intervention { by: Owner::parse("by", by)?, reason: Reason::parse("reason", reason)? })
}

impl ForceEndSessionRequest {
    /// Returns the validated operator and reason.
    pub fn intervention(&self) -> Result<Intervention, InvalidArgument> {
        intervention(&self.by, &self.reason)
    }
}

impl ForceReleaseAllRequest {
    /// Returns the validated operator and reason.
    pub fn intervention(&self) -> Result<Intervention, InvalidArgument> {
        intervention(&self.by, &self.reason)
    }

    /// `prefix`, validated. It is empty if it was omitted.
    pub fn prefix(&self) -> Result<String, InvalidArgument> {
        let checked = self.prefix.as_ref().map(|prefix| parse_lock_name("prefix", prefix)).transpose()?;
        Ok(checked.map(|prefix| prefix.to_string()).unwrap_or_default())
    }
}

impl ForceReleaseRequest {
    /// Returns the validated operator and reason.
    pub fn intervention(&self) -> Result<Intervention, InvalidArgument> {
        intervention(&self.by, &self.reason)
    }
}

/// A hold that an operator has ended.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct ForceReleased {
    /// The lock.
    pub name: String,
    /// The fence of the hold that has ended.
    pub fence: u64,
    /// Always true.
    pub forced: bool,
}

impl ForceLeaveRequest {
    /// Returns the validated operator and reason.
    pub fn intervention(&self) -> Result<Intervention, InvalidArgument> {
        intervention(&self.by, &self.reason)
    }
}

/// Waits that an operator has ended.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct ForceLeft {
    /// The lock.
    pub name: String,
    /// Whose waits they were.
    pub owner: String,
    /// The number of waiters removed; 0 for a retry.
    pub left: u64,
}

/// What an owner holds and waits for.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct OwnerHolds {
    /// The first holds, by name.
    pub holds: Vec<OwnerHold>,
    /// How many holds there are.
    pub holds_total: u64,
    /// How many of them are still renewed.
    #[serde(default)]
    pub renewed_total: u64,
    /// How many of them have missed a renewal.
    #[serde(default)]
    pub overdue_total: u64,
    /// The first queues in which it waits, by name.
    pub waits: Vec<OwnerWait>,
    /// How many waiters there are.
    pub waits_total: u64,
    /// The highest fence of all its holds; null if there is none.
    pub max_fence: Option<u64>,
    /// How many different Redis connections have taken these holds.
    #[serde(default)]
    pub redis_takers: u64,
    /// The number of open Redis connections with this owner. Null unless it holds a Redis lock that the caller may read.
    pub redis_connections: Option<u64>,
}

/// One hold of an owner, and whether it is still renewed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema), schema(as = OwnerHoldStatus))]
pub struct OwnerHold {
    /// The lock.
    pub name: String,
    /// The full owner label.
    pub owner: String,
    /// The fence of the hold.
    pub fence: u64,
    /// `renewed`, `overdue`, `not_due` before its first renewal, or `unknown` if no renewal is expected.
    #[serde(default)]
    pub renewal: String,
    /// The time since its last renewal; null unless it is `renewed`.
    pub renewed_ms_ago: Option<u64>,
}

impl From<&OwnedHold> for OwnerHold {
    fn from(hold: &OwnedHold) -> Self {
        let (renewal, renewed_ms_ago) = match hold.renewal {
            RenewalState::Renewed { ago_ms } => ("renewed", Some(ago_ms)),
            RenewalState::NotDue => ("not_due", None),
            RenewalState::Overdue => ("overdue", None),
            RenewalState::Unknown => ("unknown", None),
        };
        Self {
            name: hold.lock.to_string(),
            owner: hold.owner.to_string(),
            fence: hold.fence.0,
            renewal: renewal.into(),
            renewed_ms_ago,
        }
    }
}

/// One queue in which an owner waits.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct OwnerWait {
    /// The lock.
    pub name: String,
    /// The full owner label.
    pub owner: String,
}

/// The holds and waits of an owner that an operator has ended.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct OwnerReleased {
    /// How many holds this request has ended.
    pub released: u64,
    /// How many waits this request has ended.
    pub left: u64,
    /// How many remain because the request ran out of time. Retry until this is 0.
    pub remaining: u64,
    /// How many were skipped because the caller has `read` but not `operate` permission.
    pub skipped: u64,
}
