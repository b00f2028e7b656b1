//! The parsed access policy.

use std::collections::{BTreeSet, HashMap};
use std::num::NonZeroU32;

use crate::key::KeyHash;
use crate::pattern::Pattern;
use crate::token::IdentityToken;
use crate::token_rule::TokenRule;

/// The section whose permissions apply to all callers, including unauthenticated ones.
pub const ANYBODY: &str = "anybody";
const CALLER_LEN_MAX: usize = 64;

/// A valid access policy.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Policy {
    pub(crate) enforce: bool,
    pub(crate) sections: Vec<Section>,
    /// The values of these four are indexes into `sections`.
    pub(crate) by_certificate: HashMap<String, usize>,
    pub(crate) by_key: HashMap<KeyHash, usize>,
    /// In the order of the text.
    pub(crate) by_token: Vec<(TokenRule, usize)>,
    pub(crate) anybody: Option<usize>,
    pub(crate) issuers: BTreeSet<String>,
}

impl Policy {
    /// The policy of an empty text: it is enforced and allows nothing.
    pub fn empty() -> Self {
        Self {
            enforce: true,
            sections: Vec::new(),
            by_certificate: HashMap::new(),
            by_key: HashMap::new(),
            by_token: Vec::new(),
            anybody: None,
            issuers: BTreeSet::new(),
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

    /// The issuers of identity tokens that it names.
    pub fn issuers(&self) -> impl Iterator<Item = &str> {
        self.issuers.iter().map(String::as_str)
    }

    /// Whether it names the token's issuer together with one of the token's audiences.
    pub fn has_audience_of(&self, token: &IdentityToken) -> bool {
        self.by_token.iter().any(|(rule, _)| rule.has_issuer_and_audience_of(token))
    }

    /// Whether a section has the field `tokens`, even an empty one. Binaries before cluster version 3 cannot read it.
    pub fn has_tokens(&self) -> bool {
        self.sections.iter().any(|section| section.has_tokens)
    }

    /// Whether it limits bytes of keys or subscriptions, which binaries before cluster version 4 cannot read.
    pub fn has_redis_quotas(&self) -> bool {
        self.sections
            .iter()
            .any(|section| section.quotas.key_bytes.or(section.quotas.subscriptions).is_some())
    }
}

/// Checks the name of a section.
///
/// # Errors
/// The rule for names.
pub fn check_caller_name(name: &str) -> Result<(), &'static str> {
    let is_allowed = |c: char| c.is_alphanumeric() || "-_.@".contains(c);
    match (1..=CALLER_LEN_MAX).contains(&name.len()) && name.chars().all(is_allowed) {
        true => Ok(()),
        false => Err("a caller name must be 1 to 64 bytes of letters, digits and - _ . @"),
    }
}

/// One caller and its permissions.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Section {
    /// The name of the caller.
    pub name: String,
    /// The quotas set in the `most` table.
    pub quotas: Quotas,
    pub(crate) line: usize,
    pub(crate) rules: Vec<Rule>,
    /// The line of `admin = true`.
    pub(crate) admin: Option<usize>,
    /// The line of `metrics = true`.
    pub(crate) metrics: Option<usize>,
    pub(crate) has_tokens: bool,
}

impl Section {
    /// The error for a credential that belongs to this section and appears again in a later one.
    pub(crate) fn taken(&self, what: &str) -> String {
        format!(
            "{what} already belongs to [{}] on line {}; it may appear in only one section",
            self.name, self.line
        )
    }

    /// The rules that grant this permission.
    pub(crate) fn rules_for(&self, permission: Permission) -> impl Iterator<Item = &Rule> {
        self.rules.iter().filter(move |rule| rule.permission == permission || permission == Permission::Read)
    }
}

/// One permission for one pattern.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Rule {
    pub(crate) permission: Permission,
    pub(crate) pattern: Pattern,
    pub(crate) line: usize,
}

/// What a caller may do with a lock.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Permission {
    /// See its holders, waiters, events and history.
    Read,
    /// Acquire and renew it. Includes `Read`.
    Hold,
    /// End the holds and waits of others, and change its limit. Includes `Read`.
    Operate,
}

impl Permission {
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
    /// Bytes of Redis keys in the whole cluster.
    pub key_bytes: Option<u32>,
    /// Subscriptions at each node.
    pub subscriptions: Option<u32>,
    /// Calls per second at each node.
    pub calls_per_s: Option<NonZeroU32>,
}
