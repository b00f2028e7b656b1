//! Requests and answers for looking up an attempt and checking a fence.

use holdfast_core::Fence;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::body::{Field, FieldKind, Presence, RequestBody};
use crate::request::{InvalidArgument, TOKEN, parse_token};
use crate::token::Token;

pub(crate) const FENCE: FieldKind = FieldKind::Count { min: 1, max: Fence::MAX.0 };

/// Body of `POST /v1/locks/{name}/attempt`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct AttemptRequest {
    /// The secret of the attempt.
    #[schema(min_length = 16, max_length = 128, pattern = "^[A-Za-z0-9_-]+$")]
    pub token: String,
}

impl RequestBody for AttemptRequest {
    const FIELDS: &'static [Field] = &[Field { name: "token", presence: Presence::Required, kind: TOKEN }];
}

impl AttemptRequest {
    /// The token, checked.
    pub fn token(&self) -> Result<Token, InvalidArgument> {
        parse_token("token", &self.token)
    }
}

/// The state of an attempt.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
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
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct AttemptStatus {
    /// The lock.
    pub name: String,
    /// The state of the attempt.
    pub state: AttemptState,
    /// Where it stands in the queue: 1 is the next in turn.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub place: Option<u64>,
    /// The fence of its hold.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub fence: Option<u64>,
    /// What is left of the lease.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub expires_in_ms: Option<u64>,
    /// The numbers of its permits, ascending from 0. Left out without permits, or with more than 10000.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub slots: Vec<u32>,
    /// How it ended.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub ending: Option<String>,
    /// How long ago it ended.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub ended_ms_ago: Option<u64>,
}

/// Body of `POST /v1/locks/{name}/check`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct CheckRequest {
    /// The fence to check.
    #[serde(deserialize_with = "crate::body::whole")]
    #[schema(minimum = 1, maximum = 9_007_199_254_740_991_u64)]
    pub fence: u64,
}

impl RequestBody for CheckRequest {
    const FIELDS: &'static [Field] = &[Field { name: "fence", presence: Presence::Required, kind: FENCE }];
}

impl CheckRequest {
    /// The fence, checked.
    pub fn fence(&self) -> Result<Fence, InvalidArgument> {
        parse_fence(self.fence)
    }
}

/// Whether a fence is the current one.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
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

pub(crate) fn parse_fence(fence: u64) -> Result<Fence, InvalidArgument> {
    match fence {
        1.. if fence <= Fence::MAX.0 => Ok(Fence(fence)),
        _ => Err(InvalidArgument::new("fence", FENCE)),
    }
}
