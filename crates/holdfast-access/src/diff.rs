//! Compares what two access policies say. Comments, order and layout make no difference.

use std::collections::BTreeSet;
use std::fmt;

use crate::policy::{Permission, Policy, Quotas};
use crate::rules::{Baseline, RequiredPermission, Rules};

/// What a [`Baseline`] can allow, as a statement and as the request that tests for it.
const DEFAULTS: [(&str, RequiredPermission<'static>); 5] = [
    (r#"read "*""#, RequiredPermission::Prefix(Permission::Read, "")),
    (r#"hold "*""#, RequiredPermission::Prefix(Permission::Hold, "")),
    (r#"operate "*""#, RequiredPermission::Prefix(Permission::Operate, "")),
    ("admin", RequiredPermission::Admin),
    ("metrics", RequiredPermission::Metrics),
];

/// A statement that appears in only one of two policies, such as `[billing] hold "jobs/*"`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Change {
    /// Appears only in the old policy.
    Removed(String),
    /// Appears only in the new policy.
    Added(String),
}

impl fmt::Display for Change {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Removed(statement) => write!(f, "- {statement}"),
            Self::Added(statement) => write!(f, "+ {statement}"),
        }
    }
}

/// The changes from `old` to `new`, sorted by caller. `old` is `None` if no policy has been set.
pub fn diff(old: Option<&Policy>, new: &Policy) -> Vec<Change> {
    let (old, new) = (old.map(statements).unwrap_or_default(), statements(new));
    let change = |statement: &String| match new.contains(statement) {
        true => Change::Added(statement.clone()),
        false => Change::Removed(statement.clone()),
    };
    old.symmetric_difference(&new).map(change).collect()
}

/// The default permissions that are removed when enforcement starts, or that return when it stops.
///
/// No policy states these permissions, so [`diff`] cannot show them. Those that `[anybody]` keeps are left out.
pub fn diff_defaults(baseline: Baseline, old: Option<&Policy>, new: &Policy) -> Vec<Change> {
    if old.is_some_and(Policy::is_enforced) == new.is_enforced() {
        return Vec::new();
    }
    let clients = match baseline {
        Baseline::Open => "every client",
        Baseline::Proven => "every client certificate or key",
    };
    let (before, after) =
        (Rules { baseline, policy: old.cloned() }, Rules { baseline, policy: Some(new.clone()) });
    let change = |(permission, required): (&str, RequiredPermission<'_>)| {
        let statement = format!("default for {clients}: {permission}");
        match (before.unlisted_client().may(required), after.unlisted_client().may(required)) {
            (true, false) => Some(Change::Removed(statement)),
            (false, true) => Some(Change::Added(statement)),
            (true, true) | (false, false) => None,
        }
    };
    DEFAULTS.into_iter().filter_map(change).collect()
}

fn statements(policy: &Policy) -> BTreeSet<String> {
    let mut all = BTreeSet::from([format!("enforce = {}", policy.enforce)]);
    let caller = |index: &usize| &policy.sections[*index].name;
    all.extend(
        policy.by_certificate.iter().map(|(name, index)| format!("[{}] certificate {name:?}", caller(index))),
    );
    all.extend(policy.by_key.iter().map(|(hash, index)| format!("[{}] key {hash}", caller(index))));
    all.extend(policy.by_token.iter().map(|(rule, index)| format!("[{}] token {rule}", caller(index))));
    for section in &policy.sections {
        let name = &section.name;
        for rule in &section.rules {
            all.insert(format!("[{name}] {} {:?}", rule.permission.as_str(), rule.pattern.to_string()));
        }
        all.extend(section.admin.map(|_| format!("[{name}] admin")));
        all.extend(section.metrics.map(|_| format!("[{name}] metrics")));
        let Quotas { holds, waits, sessions, key_bytes, subscriptions, calls_per_s } = section.quotas;
        let calls_per_s = calls_per_s.map(u32::from);
        for (which, limit) in [
            ("holds", holds),
            ("waits", waits),
            ("sessions", sessions),
            ("key_bytes", key_bytes),
            ("subscriptions", subscriptions),
            ("calls_per_s", calls_per_s),
        ] {
            all.extend(limit.map(|limit| format!("[{name}] most.{which} = {limit}")));
        }
    }
    all
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::parse::parse;

    #[test]
    fn a_diff_reports_only_semantic_changes() {
        let old = parse("[a]\nhold = ['x', 'y']\nread = ['r']\nadmin = true").unwrap();
        let new = parse("# New\n[a]\nadmin = ['*']\nhold = ['y', 'x', 'z*']\nmost.waits = 2").unwrap();
        let lines: Vec<_> = diff(Some(&old), &new).iter().map(Change::to_string).collect();
        assert_eq!(lines, [r#"+ [a] hold "z*""#, "+ [a] most.waits = 2", r#"- [a] read "r""#]);
    }

    fn defaults(baseline: Baseline, old: Option<&str>, new: &str) -> Vec<String> {
        let old = old.map(|text| parse(text).unwrap());
        diff_defaults(baseline, old.as_ref(), &parse(new).unwrap()).iter().map(Change::to_string).collect()
    }

    #[test]
    fn enforcing_a_policy_removes_the_default_permissions() {
        let removed = [r#"read "*""#, r#"hold "*""#, "metrics"]
            .map(|permission| format!("- default for every client certificate or key: {permission}"));
        for old in [None, Some("enforce = false")] {
            assert_eq!(defaults(Baseline::Proven, old, "[a]\nhold = ['*']"), removed);
        }
        assert_eq!(
            defaults(Baseline::Open, None, "[anybody]\nhold = ['*']\nmetrics = true"),
            [r#"- default for every client: operate "*""#, "- default for every client: admin"]
        );
    }

    #[test]
    fn the_default_permissions_change_only_when_enforcement_does() {
        assert!(defaults(Baseline::Proven, None, "enforce = false").is_empty());
        assert!(defaults(Baseline::Proven, Some("[anybody]\nmetrics = true"), "[b]").is_empty());
        assert_eq!(
            defaults(Baseline::Proven, Some("[anybody]\nread = ['*']\nmetrics = true"), "enforce = false"),
            [r#"+ default for every client certificate or key: hold "*""#]
        );
    }

    #[test]
    fn a_diff_shows_the_issuer_the_audience_and_the_claims_of_tokens() {
        let new = parse("[a.tokens]\nissuer = 'i'\naudience = 'h'\nclaims = { sub = ['y', 'x*'], k.n = 1 }")
            .unwrap();
        let line = r#"+ [a] token of "i" for "h", "k"."n" = "1", "sub" = "x*" or "y""#;
        assert_eq!(
            diff(Some(&Policy::empty()), &new).iter().map(Change::to_string).collect::<Vec<_>>(),
            [line]
        );
    }
}
