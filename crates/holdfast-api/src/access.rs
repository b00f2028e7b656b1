//! The access text, and a caller's own rights.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::body::{Field, FieldKind, Presence, RequestBody};
use crate::request::InvalidArgument;
use crate::validate::Validate;

const REVISION_MAX: u64 = (1 << 53) - 1;
const REVISION: FieldKind = FieldKind::Count { min: 0, max: REVISION_MAX };

/// Who the caller is, and what the node lets it do. A pattern that ends in `*` is a prefix; any other is one lock.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct WhoAmI {
    /// The name of the caller; null if none was proven.
    #[schema(required)]
    pub caller: Option<String>,
    /// `certificate`, `key` or `none`.
    pub proof: String,
    /// False while the node lets everybody do everything.
    pub enforced: bool,
    /// The revision of the access text at this node; 0 before the first text.
    pub revision: u64,
    /// Whether the caller may read the status of the cluster.
    pub known: bool,
    /// The locks that it may read, including those of `hold` and `operate`.
    pub read: Vec<String>,
    /// The locks that it may hold.
    pub hold: Vec<String>,
    /// The locks whose holds and waits it may end.
    pub operate: Vec<String>,
    /// Whether it may change members and the access text, and take backups.
    pub admin: bool,
    /// Whether it may read the metrics.
    pub metrics: bool,
}

/// The access text of the cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct AccessText {
    /// One higher with each new text; 0 before the first.
    pub revision: u64,
    /// The text as it was applied; empty before the first.
    pub text: String,
}

/// Body of `PUT /v1/access`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct ApplyAccessRequest {
    /// The new access text: TOML, at most 65536 bytes.
    #[schema(max_length = 65536)]
    pub text: String,
    /// The revision that it replaces; 0 for the first text.
    #[serde(deserialize_with = "crate::body::whole")]
    #[schema(minimum = 0, maximum = 9_007_199_254_740_991_u64)]
    pub replaces: u64,
}

impl RequestBody for ApplyAccessRequest {
    const FIELDS: &'static [Field] = &[
        Field {
            name: "text",
            presence: Presence::Required,
            kind: FieldKind::Text("TOML, at most 65536 bytes"),
        },
        Field { name: "replaces", presence: Presence::Required, kind: REVISION },
    ];
}

impl Validate for ApplyAccessRequest {
    type Valid = (String, u64);

    fn validate(self) -> Result<Self::Valid, InvalidArgument> {
        match self.replaces <= REVISION_MAX {
            true => Ok((self.text, self.replaces)),
            false => Err(InvalidArgument::new("replaces", REVISION)),
        }
    }
}

/// A new access text that is committed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct AccessApplied {
    /// Its revision.
    pub revision: u64,
    /// The revision that it replaced.
    pub replaced: u64,
    /// The members that have not confirmed it. They use the old text until they have caught up.
    pub not_confirmed: Vec<u64>,
}
