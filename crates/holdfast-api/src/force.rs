//! Requests and answers for ending holds and waits by force.

use holdfast_core::{Fence, Intervention, Owner, Reason};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::body::InvalidArgument;
use crate::declare::{Parse, request_body};
use crate::fields::{FENCE, OWNER, REASON};

request_body! {
    /// Body of `POST /v1/locks/{name}/force-release`.
    #[derive(Eq)]
    ForceReleaseRequest {
        required {
            /// The fence of the hold to end.
            fence: u64 = FENCE => fence: Fence,
            /// The reason for the event, the history and the log.
            reason: String = REASON,
        }
        optional {
            /// The operator. Default `anonymous`.
            by: Option<String> = OWNER,
        }
    }

    /// Body of `POST /v1/locks/{name}/force-leave`.
    #[derive(Eq)]
    ForceLeaveRequest {
        required {
            /// The owner whose waits end.
            owner: String = OWNER => owner: Owner,
            /// The reason for the event, the history and the log.
            reason: String = REASON,
        }
        optional {
            /// The operator. Default `anonymous`.
            by: Option<String> = OWNER,
        }
    }
}

impl ForceReleaseRequest {
    /// Who and why, checked.
    pub fn intervention(&self) -> Result<Intervention, InvalidArgument> {
        Ok(Intervention { by: Owner::parse("by", &self.by)?, reason: Reason::parse("reason", &self.reason)? })
    }
}

/// A hold that an operator has ended.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ForceReleased {
    /// The lock.
    pub name: String,
    /// The fence of the hold that has ended.
    pub fence: u64,
    /// Always true.
    pub forced: bool,
}

impl ForceLeaveRequest {
    /// Who and why, checked.
    pub fn intervention(&self) -> Result<Intervention, InvalidArgument> {
        Ok(Intervention { by: Owner::parse("by", &self.by)?, reason: Reason::parse("reason", &self.reason)? })
    }
}

/// Waits that an operator has ended.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ForceLeft {
    /// The lock.
    pub name: String,
    /// Whose waits they were.
    pub owner: String,
    /// How many there were; 0 where this call is a repetition.
    pub left: u64,
}
