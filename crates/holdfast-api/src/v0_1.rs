//! The types of version 0.1 that have gained fields or variants since, in their old shape. They never change.
//!
//! Programs build them with struct literals and match on them exhaustively, so any addition would break those programs.

#![expect(missing_docs, reason = "the types in `latest` document each field and variant")]

use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::latest::{
    self, AttemptState, ClusterHealth, DoneRun, Fenced, Leadership, LockState, Member, Mode, ReadyCheck,
    ReadyWarning, Token, Upgrade,
};

macro_rules! error_codes {
    ($($code:ident),*) => {
        /// The codes of [`latest::ErrorCode`] that version 0.1 had.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
        #[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
        #[serde(rename_all = "snake_case")]
        pub enum ErrorCode {
            $($code),*
        }

        impl ErrorCode {
            pub const ALL: [Self; 31] = [$(Self::$code),*];

            fn latest(self) -> latest::ErrorCode {
                match self {
                    $(Self::$code => latest::ErrorCode::$code),*
                }
            }
        }
    };
}

error_codes! {
    InvalidArgument, NotFound, MethodNotAllowed, RequestTimeout, TooLarge, UnsupportedMediaType, Held,
    WaitTimeout, LeaseExpired, LeaseReleased, LeaseForced, NotHolder, TokenConflict, LimitConflict, NoLimit,
    NoSuchCandidate, QueueFull, Deadlock, SessionExpired, SessionNotFound, SessionNotYours, SessionFull,
    AlreadyDone, NoLeader, NoSpace, UnknownOutcome, Internal, Unsafe, ChangeInProgress, BackupInProgress,
    UpgradePending
}

impl ErrorCode {
    pub fn as_str(self) -> &'static str {
        self.latest().as_str()
    }

    pub fn status(self) -> u16 {
        self.latest().status()
    }

    pub fn title(self) -> &'static str {
        self.latest().title()
    }

    pub fn had_no_effect(self) -> bool {
        self.latest().had_no_effect()
    }

    pub fn is_worth_repeating(self) -> bool {
        self.latest().is_worth_repeating()
    }
}

impl Problem {
    pub fn new(code: ErrorCode, detail: impl Into<String>) -> Self {
        let json = serde_json::json!(latest::Problem::new(code.latest(), detail));
        serde_json::from_value(json).expect("the latest problem has all fields of this one")
    }
}

/// The fields of [`latest::Grant`] that version 0.1 had.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Grant {
    pub name: String,
    pub owner: String,
    #[cfg_attr(feature = "openapi", schema(value_type = String))]
    pub token: Token,
    pub fence: u64,
    pub ttl_ms: u64,
    pub expires_in_ms: u64,
    pub metadata: Value,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub max_left_ms: Option<u64>,
}

impl From<Leadership> for Grant {
    fn from(leadership: Leadership) -> Self {
        let Leadership { name, owner, token, fence, ttl_ms, expires_in_ms, value, max_left_ms } = leadership;
        Self { name, owner, token, fence, ttl_ms, expires_in_ms, metadata: value, max_left_ms }
    }
}

impl From<Grant> for Leadership {
    fn from(grant: Grant) -> Self {
        let Grant { name, owner, token, fence, ttl_ms, expires_in_ms, metadata, max_left_ms } = grant;
        Self { name, owner, token, fence, ttl_ms, expires_in_ms, value: metadata, max_left_ms }
    }
}

/// The fields of [`latest::GrantMany`] that version 0.1 had.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct GrantMany {
    #[cfg_attr(feature = "openapi", schema(value_type = String))]
    pub token: Token,
    pub ttl_ms: u64,
    pub expires_in_ms: u64,
    pub grants: Vec<Fenced>,
}

/// The fields of [`latest::AttemptStatus`] that version 0.1 had.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct AttemptStatus {
    pub name: String,
    pub state: AttemptState,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub place: Option<u64>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub fence: Option<u64>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expires_in_ms: Option<u64>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ending: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ended_ms_ago: Option<u64>,
}

/// The fields of [`latest::Holder`] that version 0.1 had.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Holder {
    pub owner: String,
    pub fence: u64,
    pub ttl_ms: u64,
    pub expires_in_ms: u64,
    pub held_ms: u64,
    #[serde(default)]
    pub mode: Mode,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub permits: Option<u32>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub session: Option<String>,
    pub metadata: Value,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub max_left_ms: Option<u64>,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub releasing: bool,
}

/// The fields of [`latest::Waiter`] that version 0.1 had.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Waiter {
    pub owner: String,
    pub waiting_ms: u64,
}

/// The fields of [`latest::Lock`] that version 0.1 had.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Lock {
    pub name: String,
    pub state: LockState,
    pub holders: Vec<Holder>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub limit: Option<u32>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub permits_out: Option<u64>,
    pub queue: Vec<Waiter>,
    pub queue_length: u64,
    pub seq: u64,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub stale: bool,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub delay_ms: Option<u64>,
}

/// The fields of [`latest::LockList`] that version 0.1 had.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct LockList {
    pub locks: Vec<Lock>,
    pub next: Option<String>,
    pub seq: u64,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub stale: bool,
}

/// The fields of [`latest::HeldBy`] that version 0.1 had.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct HeldBy {
    pub owner: String,
    pub fence: u64,
    pub expires_in_ms: u64,
}

/// The fields of [`latest::Cluster`] that version 0.1 had.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Cluster {
    pub cluster_id: Option<String>,
    pub node_id: u64,
    pub leader_id: Option<u64>,
    pub term: u64,
    #[serde(default)]
    pub cluster_version: u16,
    #[serde(default)]
    pub upgrade: Option<Upgrade>,
    pub members: Vec<Member>,
    #[serde(default)]
    pub health: ClusterHealth,
}

/// The fields of [`latest::Leader`] that version 0.1 had.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Leader {
    pub owner: String,
    pub fence: u64,
    pub value: Value,
    pub expires_in_ms: u64,
}

/// The fields of [`latest::Election`] that version 0.1 had.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Election {
    pub name: String,
    pub leader: Option<Leader>,
    pub candidates: Vec<Waiter>,
    pub candidate_count: u64,
    pub seq: u64,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub stale: bool,
}

/// The fields of [`latest::Problem`] that version 0.1 had.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Problem {
    #[serde(rename = "type")]
    pub kind: String,
    pub title: String,
    pub status: u16,
    pub detail: String,
    pub code: ErrorCode,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub request_id: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub holder: Option<HeldBy>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub queue_length: Option<u64>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub limit: Option<u32>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cycle: Option<Vec<String>>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub delay_ms: Option<u64>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub owner: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub fence: Option<u64>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next_in_ms: Option<u64>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub done_ms_ago: Option<u64>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub checks: Option<Vec<ReadyCheck>>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub warnings: Option<Vec<ReadyWarning>>,
}

/// The fields of [`latest::SessionInfo`] that version 0.1 had.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct SessionInfo {
    pub id: String,
    pub owner: String,
    pub ttl_ms: u64,
    pub expires_in_ms: u64,
    pub holds: Vec<String>,
    pub waits: Vec<String>,
    pub seq: u64,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub stale: bool,
}

/// The fields of [`latest::SessionSummary`] that version 0.1 had.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct SessionSummary {
    pub id: String,
    pub owner: String,
    pub ttl_ms: u64,
    pub expires_in_ms: u64,
    pub held: u64,
    pub waiting: u64,
}

/// The fields of [`latest::SessionList`] that version 0.1 had.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct SessionList {
    pub sessions: Vec<SessionSummary>,
    pub next: Option<String>,
    pub seq: u64,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub stale: bool,
}

/// The fields of [`latest::LockEvent`] that version 0.1 had.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct LockEvent {
    #[serde(default)]
    pub event: String,
    pub seq: u64,
    pub name: String,
    pub owner: String,
    pub fence: Option<u64>,
    pub cause: Option<String>,
    #[serde(default)]
    pub mode: Mode,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub permits: Option<u32>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ttl_ms: Option<u64>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub waited_ms: Option<u64>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub held_ms: Option<u64>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub metadata: Option<Value>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub by: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
}

/// The fields of [`latest::PastHold`] that version 0.1 had.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct PastHold {
    pub fence: u64,
    pub owner: String,
    #[serde(default)]
    pub mode: Mode,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub permits: Option<u32>,
    pub held_ms: u64,
    pub ended: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub by: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub at: Option<String>,
}

/// The fields of [`latest::PastHolds`] that version 0.1 had.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct PastHolds {
    pub name: String,
    pub endings: Vec<PastHold>,
    pub next: Option<u64>,
}

/// The fields of [`latest::Why`] that version 0.1 had.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Why {
    pub name: String,
    pub state: LockState,
    pub why: String,
    pub holders: Vec<Holder>,
    pub ahead: Vec<Waiter>,
    pub queue_length: u64,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub delay_ms: Option<u64>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub done: Option<DoneRun>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub limit: Option<u32>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub permits_out: Option<u64>,
    pub seq: u64,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub stale: bool,
}
