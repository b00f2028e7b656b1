//! Requests and responses for listing and clearing completed `once` runs.

use holdfast_core::{DoneView, Fence, Intervention, LockName, Owner};
use serde::{Deserialize, Serialize};

use crate::body::InvalidArgument;
use crate::declare::request_body;
use crate::fields::{FENCE, NAME, OWNER, REASON, parse_lock_name};
use crate::force::intervention;

request_body! {
    /// Body of `POST /v1/locks/{name}/clear-run`.
    #[derive(Eq)]
    ClearRunRequest: Validate(intervention: Intervention) {
        required {
            /// The fence of the completed run.
            fence: u64 = FENCE => fence: Fence,
            /// The reason to record in the log and the audit log.
            reason: String = REASON,
        }
        optional {
            /// The operator. Default `anonymous`.
            by: Option<String> = OWNER,
        }
    }

    /// Body of `POST /v1/runs/clear`.
    #[derive(Eq)]
    ClearRunsRequest: Validate(prefix: String, after: Option<LockName>, intervention: Intervention) {
        required {
            /// Only runs up to this fence. Pass `last_fence` from `GET /v1/runs` to exclude runs that start later.
            max_fence: u64 = FENCE => max_fence: Fence,
            /// The reason to record in the log and the audit log.
            reason: String = REASON,
        }
        optional {
            /// Only locks whose names start with this. Required unless `owner` is set.
            prefix: Option<String> = NAME,
            /// Only runs that this owner completed. `HOST` also matches `HOST:PID`.
            owner: Option<String> = OWNER => owner: Option<Owner>,
            /// Only locks after this name. Pass `next` from the previous response.
            after: Option<String> = NAME,
            /// The operator. Default `anonymous`.
            by: Option<String> = OWNER,
        }
    }
}

impl ClearRunRequest {
    fn intervention(&self) -> Result<Intervention, InvalidArgument> {
        intervention(&self.by, &self.reason)
    }
}

impl ClearRunsRequest {
    fn intervention(&self) -> Result<Intervention, InvalidArgument> {
        intervention(&self.by, &self.reason)
    }

    /// A forgotten field must not clear the runs of every application.
    fn prefix(&self) -> Result<String, InvalidArgument> {
        match (&self.prefix, &self.owner) {
            (Some(prefix), _) => Ok(parse_lock_name("prefix", prefix)?.to_string()),
            (None, Some(_)) => Ok(String::new()),
            (None, None) => Err(InvalidArgument::new("prefix", "is missing; set `prefix`, `owner` or both")),
        }
    }

    fn after(&self) -> Result<Option<LockName>, InvalidArgument> {
        self.after.as_ref().map(|after| parse_lock_name("after", after)).transpose()
    }
}

/// One page of completed runs.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct RunList {
    /// The runs, by name. A page can be empty even if more pages follow.
    pub runs: Vec<CompletedRun>,
    /// Pass this as `after` to get the next page. Null on the last page.
    pub next: Option<String>,
    /// The cluster's fence counter. A run that starts later has a higher fence.
    pub last_fence: u64,
    /// True for a stale read, which may be out of date.
    pub stale: bool,
}

/// A completed run whose period has not ended.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct CompletedRun {
    /// The lock.
    pub name: String,
    /// The owner that completed the run.
    pub owner: String,
    /// The fence of its hold.
    pub fence: u64,
    /// The time until the next run is allowed.
    pub next_in_ms: u64,
    /// How long ago it was completed.
    pub done_ms_ago: u64,
}

impl From<(LockName, DoneView)> for CompletedRun {
    fn from((name, run): (LockName, DoneView)) -> Self {
        Self {
            name: name.to_string(),
            owner: run.owner.to_string(),
            fence: run.fence.0,
            next_in_ms: run.next_in_ms,
            done_ms_ago: run.done_ms_ago,
        }
    }
}

/// A completed run that an operator has cleared.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct RunCleared {
    /// The lock.
    pub name: String,
    /// The fence of the run.
    pub fence: u64,
}

/// The result of one step of clearing many runs.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct RunsCleared {
    /// How many runs this request has cleared.
    pub cleared: u64,
    /// Pass this as `after` to continue. Null after the last step.
    pub next: Option<String>,
}
