//! What an access policy says.

use std::collections::HashMap;
use std::num::NonZeroU32;

use crate::key::KeyHash;
use crate::pattern::Pattern;

/// The name of the section whose rights everybody has, also without a certificate or a key.
pub const ANYBODY: &str = "anybody";

/// A valid access policy.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Policy {
    pub(crate) enforce: bool,
    pub(crate) sections: Vec<Section>,
    /// The values of these three are indexes into `sections`.
    pub(crate) by_certificate: HashMap<String, usize>,
    pub(crate) by_key: HashMap<KeyHash, usize>,
    pub(crate) anybody: Option<usize>,
}

impl Policy {
    /// The policy of an empty text: it is enforced and allows nothing.
    pub fn empty() -> Self {
        Self {
            enforce: true,
            sections: Vec::new(),
            by_certificate: HashMap::new(),
            by_key: HashMap::new(),
            anybody: None,
        }
    }

    /// False with `enforce = false`.
    pub fn is_enforced(&self) -> bool {
        self.enforce
    }

    /// The sections, in the order of the text.
    pub fn sections(&self) -> &[Section] {
        &self.sections
    }
}

/// One caller and its rights.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Section {
    /// The name of the caller.
    pub name: String,
    /// What `most` says.
    pub quotas: Quotas,
    pub(crate) line: usize,
    pub(crate) rules: Vec<Rule>,
    /// The line of `admin = true`.
    pub(crate) admin: Option<usize>,
    /// The line of `metrics = true`.
    pub(crate) metrics: Option<usize>,
}

impl Section {
    /// The rules that give this right.
    pub(crate) fn rules_for(&self, right: Right) -> impl Iterator<Item = &Rule> {
        self.rules.iter().filter(move |rule| rule.right == right || right == Right::Read)
    }
}

/// One right for one pattern.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Rule {
    pub(crate) right: Right,
    pub(crate) pattern: Pattern,
    pub(crate) line: usize,
}

/// What a caller may do with a lock.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Right {
    /// See its holders, waiters, events and history.
    Read,
    /// Acquire and renew it. Includes `Read`.
    Hold,
    /// End the holds and waits of others, and change its limit. Includes `Read`.
    Operate,
}

impl Right {
    /// The name of its field in the access policy.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Read => "read",
            Self::Hold => "hold",
            Self::Operate => "operate",
        }
    }
}

/// The limits of one caller. None means no limit.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Quotas {
    /// Holds in the whole cluster.
    pub holds: Option<u32>,
    /// Waits in the whole cluster.
    pub waits: Option<u32>,
    /// Sessions in the whole cluster.
    pub sessions: Option<u32>,
    /// Calls per second at each node.
    pub calls_per_s: Option<NonZeroU32>,
}
