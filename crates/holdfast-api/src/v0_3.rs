//! The types of version 0.3 that have gained fields since, in their old shape. Like those of `v0_1`, they never change.

#![expect(missing_docs, reason = "the types in `latest` document each field")]

use serde::{Deserialize, Serialize};

use crate::latest::{HoldSummary, LostHold, OwnerHold, OwnerWait, Timeline};

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Overview {
    pub totals: LockTotals,
    pub sessions: u64,
    pub contended: Vec<LockSummary>,
    pub locks: Vec<LockSummary>,
    pub next: Option<String>,
    pub prefixes: Vec<PrefixTotals>,
    pub prefixes_total: u64,
    pub losses: Vec<LostHold>,
    pub losses_total: u64,
    pub timeline: Timeline,
    pub complete: bool,
    pub covers_ms: u64,
    pub restricted: bool,
    pub age_ms: u64,
    pub seq: u64,
    pub stale: bool,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct LockTotals {
    pub locks: u64,
    pub held: u64,
    pub contended: u64,
    pub waiting: u64,
    pub standby: u64,
    pub refused: u64,
    pub lost: u64,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct PrefixTotals {
    pub prefix: String,
    pub totals: LockTotals,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct LockSummary {
    pub name: String,
    pub holders: u64,
    pub hold: Option<HoldSummary>,
    pub election: bool,
    pub silent: bool,
    pub limit: Option<u32>,
    pub permits_out: Option<u64>,
    pub delay_ms: Option<u64>,
    pub contended: bool,
    pub waiting: u64,
    pub longest_wait_ms: u64,
    pub waited_ms: u64,
    pub refused: u64,
    pub refused_during_hold: u64,
    pub last_refused_owner: Option<String>,
    pub last_refused_ms_ago: Option<u64>,
    pub lost: u64,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct OwnerHolds {
    pub holds: Vec<OwnerHold>,
    pub holds_total: u64,
    pub waits: Vec<OwnerWait>,
    pub waits_total: u64,
    pub max_fence: Option<u64>,
}
