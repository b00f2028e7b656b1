//! Decides whether a caller may do something.

use std::collections::BTreeSet;

use crate::credentials::{Credentials, Role};
use crate::pattern::Pattern;
use crate::policy::{ANYBODY, Permission, Policy, Section};

/// The inputs to a node's authorization decisions.
#[derive(Clone, Debug)]
pub struct Rules {
    /// The permissions that apply while no policy is enforced.
    pub baseline: Baseline,
    /// None before the first access policy.
    pub policy: Option<Policy>,
}

/// What a node allows while no access policy is enforced.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Baseline {
    /// Everybody may do everything. This is for nodes that serve plain connections.
    Open,
    /// Authenticated callers may hold and read all locks. Used by nodes that only accept TLS.
    Proven,
}

/// The permission that a request requires.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RequiredPermission<'a> {
    /// The caller is listed in the policy, or has a permission through `[anybody]`.
    Known,
    /// The caller is listed in the policy, or `[anybody]` sets `metrics = true`.
    Metrics,
    /// The caller may release locks. A certificate that the policy no longer lists still qualifies.
    Release,
    /// The given permission on one lock.
    Lock(Permission, &'a str),
    /// The given permission on all locks with this prefix.
    Prefix(Permission, &'a str),
    /// The given permission on at least one lock.
    AnyLock(Permission),
    /// The `admin` permission.
    Admin,
    /// A node certificate, or the `admin` permission.
    Join,
}

/// The result of checking a [`RequiredPermission`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Decision {
    /// The request is allowed.
    Allowed(Basis),
    /// The request is allowed only because the policy sets `enforce = false`.
    WouldRefuse,
    /// The request is denied.
    Refused,
}

/// Why a call is allowed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Basis {
    /// This line of the access policy allows it.
    Line(usize),
    /// The certificate allows it, regardless of the policy.
    Certificate,
    /// There is no policy, and the [`Baseline`] allows it.
    Baseline,
}

impl Rules {
    /// Resolves credentials to a caller.
    pub fn identify<'a>(&'a self, credentials: Credentials<'a>) -> Principal<'a> {
        let policy = self.policy.as_ref();
        let kind = match credentials {
            Credentials::None => Kind::Anonymous,
            Credentials::Invalid => Kind::Invalid,
            Credentials::Key(hash) => {
                let section = policy.and_then(|policy| Some(&policy.sections[*policy.by_key.get(&hash)?]));
                section.map_or(Kind::Invalid, Kind::Listed)
            }
            // Anyone can get a token from a public issuer, so a token that matches no section is invalid.
            Credentials::Token(token) => {
                let section = policy.and_then(|policy| {
                    let (_, index) = policy.by_token.iter().find(|(rule, _)| rule.matches(token))?;
                    Some(&policy.sections[*index])
                });
                section.map_or(Kind::Invalid, Kind::Listed)
            }
            Credentials::Certificate(certificate) => match certificate.role {
                Role::Operator => Kind::Operator(certificate.name),
                Role::Node => Kind::Node(certificate.name),
                Role::Client => {
                    let section = certificate.names.iter().find_map(|name| self.section_of_certificate(name));
                    section.map_or(Kind::Unlisted(certificate.name), Kind::Listed)
                }
            },
        };
        Principal { rules: self, kind }
    }

    /// The caller whose section has this name, or else a client with a certificate of this name.
    pub fn assume<'a>(&'a self, name: &'a str) -> Principal<'a> {
        let mut sections = self.policy.iter().flat_map(|policy| &policy.sections);
        let section =
            sections.find(|section| section.name == name).or_else(|| self.section_of_certificate(name));
        let kind = match name {
            ANYBODY => Kind::Anonymous,
            _ => section.map_or(Kind::Unlisted(name), Kind::Listed),
        };
        Principal { rules: self, kind }
    }

    /// A client with a valid certificate that the policy does not list.
    pub(crate) fn unlisted_client(&self) -> Principal<'_> {
        Principal { rules: self, kind: Kind::Unlisted("") }
    }

    /// Whether a policy is set and enforced.
    pub fn enforces_text(&self) -> bool {
        self.policy.as_ref().is_some_and(Policy::is_enforced)
    }

    fn section_of_certificate(&self, name: &str) -> Option<&Section> {
        let policy = self.policy.as_ref()?;
        Some(&policy.sections[*policy.by_certificate.get(name)?])
    }
}

/// An identified caller, together with the rules that authorize its requests.
#[derive(Clone, Copy, Debug)]
pub struct Principal<'a> {
    rules: &'a Rules,
    kind: Kind<'a>,
}

#[derive(Clone, Copy, Debug)]
enum Kind<'a> {
    Anonymous,
    /// The credentials are invalid. `[anybody]` does not apply, so that a wrong key is noticed.
    Invalid,
    Listed(&'a Section),
    /// The client certificate is valid, but the policy does not list it.
    Unlisted(&'a str),
    Node(&'a str),
    Operator(&'a str),
}

impl<'a> Principal<'a> {
    /// Checks one permission. With `enforce = false`, a request is allowed if either the policy or the
    /// baseline allows it.
    pub fn decide(&self, required: RequiredPermission<'_>) -> Decision {
        if self.certificate_allows(required) {
            return Decision::Allowed(Basis::Certificate);
        }
        if let Some(line) = self.line_that_allows(required) {
            return Decision::Allowed(Basis::Line(line));
        }
        if self.rules.enforces_text() || !self.baseline_allows(required) {
            return Decision::Refused;
        }
        match self.rules.policy {
            Some(_) => Decision::WouldRefuse,
            None => Decision::Allowed(Basis::Baseline),
        }
    }

    /// Whether a request that requires this permission is allowed.
    pub fn may(&self, required: RequiredPermission<'_>) -> bool {
        self.decide(required) != Decision::Refused
    }

    /// The authenticated name.
    pub fn name(&self) -> Option<&'a str> {
        match self.kind {
            Kind::Anonymous | Kind::Invalid => None,
            Kind::Listed(section) => Some(&section.name),
            Kind::Unlisted(name) | Kind::Node(name) | Kind::Operator(name) => Some(name),
        }
    }

    /// The section whose quotas apply: the caller's own, or else `[anybody]`. Operators and nodes have none.
    pub fn quota_section(&self) -> Option<&'a Section> {
        match self.kind {
            Kind::Operator(_) | Kind::Node(_) => None,
            _ => self.sections().next(),
        }
    }

    /// The patterns of the locks on which the caller has this permission.
    pub fn patterns(&self, permission: Permission) -> Vec<Pattern> {
        if self.may(RequiredPermission::Prefix(permission, "")) {
            return vec![Pattern::ALL];
        }
        let rules = self.sections().flat_map(|section| section.rules_for(permission));
        rules.map(|rule| &rule.pattern).collect::<BTreeSet<_>>().into_iter().cloned().collect()
    }

    fn certificate_allows(&self, required: RequiredPermission<'_>) -> bool {
        match self.kind {
            Kind::Operator(_) => true,
            Kind::Node(_) => matches!(
                required,
                RequiredPermission::Known
                    | RequiredPermission::Metrics
                    | RequiredPermission::Release
                    | RequiredPermission::Join
            ),
            Kind::Unlisted(_) => required == RequiredPermission::Release,
            Kind::Anonymous | Kind::Invalid | Kind::Listed(_) => false,
        }
    }

    fn line_that_allows(&self, required: RequiredPermission<'_>) -> Option<usize> {
        if let (
            Kind::Listed(section),
            RequiredPermission::Known | RequiredPermission::Metrics | RequiredPermission::Release,
        ) = (self.kind, required)
        {
            return Some(section.line);
        }
        self.sections().find_map(|section| line_in(section, required))
    }

    fn baseline_allows(&self, required: RequiredPermission<'_>) -> bool {
        let is_for_clients = match required {
            RequiredPermission::Known | RequiredPermission::Metrics | RequiredPermission::Release => true,
            RequiredPermission::Lock(permission, _)
            | RequiredPermission::Prefix(permission, _)
            | RequiredPermission::AnyLock(permission) => permission != Permission::Operate,
            RequiredPermission::Admin | RequiredPermission::Join => false,
        };
        match self.rules.baseline {
            Baseline::Open => true,
            Baseline::Proven => is_for_clients && self.name().is_some(),
        }
    }

    /// The caller's own section, then `[anybody]`.
    fn sections(&self) -> impl Iterator<Item = &'a Section> + use<'a> {
        let anybody = self.rules.policy.as_ref().and_then(|policy| Some(&policy.sections[policy.anybody?]));
        let sections = match self.kind {
            Kind::Invalid => [None, None],
            Kind::Listed(own) => [Some(own), anybody],
            Kind::Anonymous | Kind::Unlisted(_) | Kind::Node(_) | Kind::Operator(_) => [None, anybody],
        };
        sections.into_iter().flatten()
    }
}

/// The first line of a section that meets a need.
fn line_in(section: &Section, required: RequiredPermission<'_>) -> Option<usize> {
    let rule = match required {
        RequiredPermission::Admin | RequiredPermission::Join => return section.admin,
        RequiredPermission::Metrics => return section.metrics,
        RequiredPermission::Known => return section.rules.first().map(|rule| rule.line).or(section.admin),
        RequiredPermission::Release => section.rules.iter().find(|rule| rule.permission != Permission::Read),
        RequiredPermission::AnyLock(permission) => section.rules_for(permission).next(),
        RequiredPermission::Lock(permission, lock) => {
            section.rules_for(permission).find(|rule| rule.pattern.matches(lock))
        }
        RequiredPermission::Prefix(permission, prefix) => {
            section.rules_for(permission).find(|rule| rule.pattern.covers(prefix))
        }
    };
    rule.map(|rule| rule.line)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::credentials::Certificate;
    use crate::key::ApiKey;
    use crate::parse::parse;

    const TEXT: &str = "[billing]\ncertificates = ['spiffe://prod/b']\nhold = ['invoices/*',\n'nightly']\n\
                        operate = ['jobs/*']\n[anybody]\nread = ['public/*']";

    fn rules(baseline: Baseline, text: &str) -> Rules {
        Rules { baseline, policy: Some(parse(text).unwrap()) }
    }

    #[test]
    fn an_allow_decision_reports_the_policy_line_that_matched() {
        let rules = rules(Baseline::Open, TEXT);
        let decide =
            |permission, lock| rules.assume("billing").decide(RequiredPermission::Lock(permission, lock));
        for (lock, line) in [("invoices/7", 3), ("nightly", 4), ("jobs/1", 5), ("public/1", 7)] {
            assert_eq!(decide(Permission::Read, lock), Decision::Allowed(Basis::Line(line)));
        }
        assert_eq!(decide(Permission::Hold, "jobs/1"), Decision::Refused);
        assert_eq!(decide(Permission::Operate, "nightly"), Decision::Refused);
    }

    #[test]
    fn a_certificate_gets_a_section_only_through_its_list_of_certificates() {
        let rules = rules(Baseline::Proven, TEXT);
        let may_hold = |role, names: &[String]| {
            let certificate = Certificate { role, name: "billing", names };
            rules
                .identify(Credentials::Certificate(certificate))
                .may(RequiredPermission::Lock(Permission::Hold, "nightly"))
        };
        assert!(may_hold(Role::Client, &["b.prod".into(), "spiffe://prod/b".into()]));
        assert!(!may_hold(Role::Client, &["billing".into()]));
        assert!(!may_hold(Role::Node, &["spiffe://prod/b".into()]));
    }

    #[test]
    fn an_unknown_key_does_not_get_the_anonymous_permissions() {
        let (rules, required) =
            (rules(Baseline::Open, TEXT), RequiredPermission::Lock(Permission::Read, "public/1"));
        assert!(rules.identify(Credentials::None).may(required));
        assert!(!rules.identify(Credentials::Key(ApiKey::from_random([1; 32]).hash())).may(required));
    }

    #[test]
    fn an_unenforced_policy_does_not_open_up_a_secured_cluster() {
        let (text, hold) =
            (format!("enforce = false\n{TEXT}"), RequiredPermission::Lock(Permission::Hold, "other"));
        let secured = rules(Baseline::Proven, &text);
        assert_eq!(secured.assume("billing").decide(hold), Decision::WouldRefuse);
        assert_eq!(secured.assume("billing").decide(RequiredPermission::Admin), Decision::Refused);
        assert_eq!(secured.assume(ANYBODY).decide(hold), Decision::Refused);
        assert_eq!(
            rules(Baseline::Open, &text).assume(ANYBODY).decide(RequiredPermission::Admin),
            Decision::WouldRefuse
        );
    }
}
