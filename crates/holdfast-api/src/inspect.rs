//! Requests and answers for looking up an attempt and checking a fence.

use holdfast_core::Fence;
use serde::{Deserialize, Serialize};

use crate::declare::request_body;
use crate::fields::{FENCE, TOKEN};
use crate::token::Token;

request_body! {
    /// Body of `POST /v1/locks/{name}/attempt`.
    #[derive(Eq)]
    AttemptRequest: Validate {
        required {
            /// The secret of the attempt.
            token: String = TOKEN => token: Token,
        }
    }

    /// Body of `POST /v1/locks/{name}/check`.
    #[derive(Eq)]
    CheckRequest: Validate {
        required {
            /// The fence to check.
            fence: u64 = FENCE => fence: Fence,
        }
    }
}

/// The state of an attempt.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(rename_all = "lowercase")]
pub enum AttemptState {
    /// It waits.
    Queued,
    /// It holds the lock.
    Held,
    /// It is over.
    Ended,
    /// The attempt never arrived, has not arrived yet, or ended too long ago.
    Unknown,
}

/// What became of an attempt.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct AttemptStatus {
    /// The lock.
    pub name: String,
    /// The state of the attempt.
    pub state: AttemptState,
    /// Where it stands in the queue: 1 is the next in turn.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "openapi", schema(nullable = false))]
    pub place: Option<u64>,
    /// The fence of its hold.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "openapi", schema(nullable = false))]
    pub fence: Option<u64>,
    /// What is left of the lease.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "openapi", schema(nullable = false))]
    pub expires_in_ms: Option<u64>,
    /// The numbers of its permits, ascending from 0. Left out without permits, or with more than 10000.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub slots: Vec<u32>,
    /// How it ended.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "openapi", schema(nullable = false))]
    pub ending: Option<String>,
    /// How long ago it ended.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "openapi", schema(nullable = false))]
    pub ended_ms_ago: Option<u64>,
}

/// Whether a fence is the current one.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct FenceCheck {
    /// The lock.
    pub name: String,
    /// The fence that was asked about.
    pub fence: u64,
    /// Whether its hold is in force.
    pub current: bool,
    /// The highest fence of this lock that is known; 0 where none is remembered.
    pub highest: u64,
}
