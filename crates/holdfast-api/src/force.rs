//! Requests and answers for ending holds and waits by force.

use holdfast_core::{Fence, Intervention, Owner, Reason};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::body::{Field, FieldKind, Presence, RequestBody};
use crate::inspect::{FENCE, parse_fence};
use crate::request::{InvalidArgument, OWNER, parse_owner};

const REASON: FieldKind = FieldKind::Text("1 to 512 bytes without control characters");

/// Body of `POST /v1/locks/{name}/force-release`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct ForceReleaseRequest {
    /// The fence of the hold to end.
    #[serde(deserialize_with = "crate::body::whole")]
    #[schema(minimum = 1, maximum = 9_007_199_254_740_991_u64)]
    pub fence: u64,
    /// The reason for the event, the history and the log: 1 to 512 bytes without control characters.
    #[schema(min_length = 1, max_length = 512, pattern = r"^[^\u0000-\u001F\u007F-\u009F]*$")]
    pub reason: String,
    /// The operator: 1 to 256 bytes without control characters. Default `anonymous`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(min_length = 1, max_length = 256, pattern = r"^[^\u0000-\u001F\u007F-\u009F]*$")]
    pub by: Option<String>,
}

impl RequestBody for ForceReleaseRequest {
    const FIELDS: &'static [Field] = &[
        Field { name: "fence", presence: Presence::Required, kind: FENCE },
        Field { name: "reason", presence: Presence::Required, kind: REASON },
        Field { name: "by", presence: Presence::Optional, kind: OWNER },
    ];
}

impl ForceReleaseRequest {
    /// The fence, checked.
    pub fn fence(&self) -> Result<Fence, InvalidArgument> {
        parse_fence(self.fence)
    }

    /// Who and why, checked.
    pub fn intervention(&self) -> Result<Intervention, InvalidArgument> {
        parse_intervention(self.by.as_deref(), &self.reason)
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

/// Body of `POST /v1/locks/{name}/force-leave`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct ForceLeaveRequest {
    /// The owner whose waits end, 1 to 256 bytes without control characters.
    #[schema(min_length = 1, max_length = 256, pattern = r"^[^\u0000-\u001F\u007F-\u009F]*$")]
    pub owner: String,
    /// The reason for the event, the history and the log: 1 to 512 bytes without control characters.
    #[schema(min_length = 1, max_length = 512, pattern = r"^[^\u0000-\u001F\u007F-\u009F]*$")]
    pub reason: String,
    /// The operator: 1 to 256 bytes without control characters. Default `anonymous`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(min_length = 1, max_length = 256, pattern = r"^[^\u0000-\u001F\u007F-\u009F]*$")]
    pub by: Option<String>,
}

impl RequestBody for ForceLeaveRequest {
    const FIELDS: &'static [Field] = &[
        Field { name: "owner", presence: Presence::Required, kind: OWNER },
        Field { name: "reason", presence: Presence::Required, kind: REASON },
        Field { name: "by", presence: Presence::Optional, kind: OWNER },
    ];
}

impl ForceLeaveRequest {
    /// Whose waits, checked.
    pub fn owner(&self) -> Result<Owner, InvalidArgument> {
        parse_owner("owner", &self.owner)
    }

    /// Who and why, checked.
    pub fn intervention(&self) -> Result<Intervention, InvalidArgument> {
        parse_intervention(self.by.as_deref(), &self.reason)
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

fn parse_intervention(by: Option<&str>, reason: &str) -> Result<Intervention, InvalidArgument> {
    let by = by.map(|by| parse_owner("by", by)).transpose()?.unwrap_or_default();
    let reason = Reason::new(reason).map_err(|error| {
        let rule = "a reason has 1 to 512 bytes of UTF-8 without control characters";
        InvalidArgument::new("reason", format_args!("{error}; {rule}"))
    })?;
    Ok(Intervention { by, reason })
}
