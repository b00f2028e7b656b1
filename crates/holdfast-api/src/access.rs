//! The access policy, and a caller's own rights.

use serde::{Deserialize, Serialize};

use crate::body::InvalidArgument;
use crate::declare::{Spec, request_body};
use crate::validate::Validate;

pub(crate) const REVISION_MAX: u64 = (1 << 53) - 1;
pub(crate) const REVISION: Spec = Spec::count(0, REVISION_MAX);
const TEXT: Spec = Spec::text("TOML, at most 65536 bytes").len(0, holdfast_core::AccessText::LEN_MAX);

/// Who the caller is, and what the node lets it do. A pattern that ends in `*` is a prefix; any other is one lock.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct WhoAmI {
    /// The name of the caller; null if none was proven.
    #[cfg_attr(feature = "openapi", schema(required))]
    pub caller: Option<String>,
    /// `certificate`, `key`, `token` or `none`.
    pub proof: String,
    /// False while the node lets everybody do everything.
    pub enforced: bool,
    /// The revision of the access policy at this node; 0 before the first text.
    pub revision: u64,
    /// Whether the caller may read the status of the cluster.
    pub known: bool,
    /// The locks that it may read, including those of `hold` and `operate`.
    pub read: Vec<String>,
    /// The locks that it may hold.
    pub hold: Vec<String>,
    /// The locks whose holds and waits it may end.
    pub operate: Vec<String>,
    /// Whether it may change members and the access policy, and take backups.
    pub admin: bool,
    /// Whether it may read the metrics.
    pub metrics: bool,
}

/// The access policy of the cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct AccessText {
    /// One higher with each new text; 0 before the first.
    pub revision: u64,
    /// The text as it was applied; empty before the first.
    pub text: String,
}

request_body! {
    /// Body of `PUT /v1/access`.
    #[derive(Eq)]
    ApplyAccessRequest {
        required {
            /// The new access policy.
            text: String = TEXT,
            /// The revision that it replaces. The first policy replaces 0.
            replaces: u64 = REVISION,
        }
    }
}

impl Validate for ApplyAccessRequest {
    type Valid = (String, u64);

    fn validate(self) -> Result<Self::Valid, InvalidArgument> {
        match self.replaces <= REVISION_MAX {
            true => Ok((self.text, self.replaces)),
            false => Err(InvalidArgument::new("replaces", REVISION.kind)),
        }
    }
}

/// A new access policy that is committed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct AccessApplied {
    /// Its revision.
    pub revision: u64,
    /// The revision that it replaced.
    pub replaced: u64,
    /// The members that have not confirmed it. They use the old text until they have caught up.
    pub not_confirmed: Vec<u64>,
}
