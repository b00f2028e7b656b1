//! Rules that map identity tokens to callers.

use std::fmt;

use serde_json::Value;

use crate::pattern::Pattern;
use crate::token::{IdentityToken, elements};

/// One entry of `tokens` in a section.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct TokenRule {
    pub(crate) issuer: String,
    pub(crate) audience: String,
    /// All of them must match. They are sorted.
    pub(crate) claims: Vec<ClaimRule>,
}

/// The values that one claim may have.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct ClaimRule {
    /// The name of the claim, and the names within it if it is an object.
    pub(crate) path: Vec<String>,
    /// One of them must match. They are sorted.
    pub(crate) values: Vec<Pattern>,
}

impl TokenRule {
    pub(crate) fn matches(&self, token: &IdentityToken) -> bool {
        self.has_issuer_and_audience_of(token) && self.claims.iter().all(|claim| claim.matches(token))
    }

    pub(crate) fn has_issuer_and_audience_of(&self, token: &IdentityToken) -> bool {
        token.issuer() == Some(&self.issuer) && token.audiences().any(|audience| audience == self.audience)
    }
}

impl ClaimRule {
    /// A list matches if one of its elements does. Numbers and flags are compared as text, because issuers differ in
    /// whether they quote them.
    fn matches(&self, token: &IdentityToken) -> bool {
        let outer = self.path.first().and_then(|name| token.claims.get(name));
        let claim = self.path.iter().skip(1).fold(outer, |claim, name| claim?.get(name));
        let is_allowed = |text: &str| self.values.iter().any(|pattern| pattern.matches(text));
        claim.into_iter().flat_map(elements).any(|value| match value {
            Value::String(text) => is_allowed(text),
            Value::Number(_) | Value::Bool(_) => is_allowed(&value.to_string()),
            Value::Null | Value::Array(_) | Value::Object(_) => false,
        })
    }
}

impl fmt::Display for TokenRule {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "of {:?} for {:?}", self.issuer, self.audience)?;
        for ClaimRule { path, values } in &self.claims {
            let path: Vec<_> = path.iter().map(|name| format!("{name:?}")).collect();
            let values: Vec<_> = values.iter().map(|value| format!("{:?}", value.to_string())).collect();
            write!(f, ", {} = {}", path.join("."), values.join(" or "))?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use crate::fuzz::unsigned;
    use crate::{Baseline, Credentials, Permission, RequiredPermission, Rules, parse};

    const TEXT: &str = r#"
        enforce = false
        [[deploy.tokens]]
        issuer = "https://ci.example"
        audience = "holdfast"
        claims = { project_id = 7, ref = ["main", "release/*"], protected = true }
        [ci]
        tokens = [{ issuer = "https://ci.example", audience = "holdfast", claims.project_id = "7" }]
        [pods.tokens]
        issuer = "k8s"
        audience = "holdfast"
        claims."kubernetes.io".namespace = "billing"
        claims.groups = "jobs"
    "#;

    #[test]
    fn a_token_authenticates_as_the_first_section_whose_issuer_audience_and_claims_match() {
        let rules = Rules { baseline: Baseline::Proven, policy: Some(parse(TEXT).unwrap()) };
        let ci = json!({"iss": "https://ci.example", "aud": "holdfast", "project_id": "7", "ref": "main", "protected": "true"});
        let pod = json!({"iss": "k8s", "aud": ["api", "holdfast"], "kubernetes.io": {"namespace": "billing"}, "groups": ["a", "jobs"]});
        for (base, claim, value, caller) in [
            (&ci, "ref", json!("release/1"), Some("deploy")),
            (&ci, "project_id", json!(7), Some("deploy")),
            (&ci, "ref", json!("main-2"), Some("ci")),
            (&ci, "protected", json!(null), Some("ci")),
            (&ci, "project_id", json!("77"), None),
            (&ci, "aud", json!("holdfast-2"), None),
            (&ci, "iss", json!("k8s"), None),
            (&pod, "sub", json!("any"), Some("pods")),
            (&pod, "kubernetes.io", json!("billing"), None),
            (&pod, "groups", json!([]), None),
        ] {
            let mut claims = base.clone();
            claims[claim] = value;
            let token = unsigned("ES256", &claims);
            let principal = rules.identify(Credentials::Token(&token));
            assert_eq!(principal.name(), caller, "{claims}");
            assert_eq!(
                principal.may(RequiredPermission::Lock(Permission::Hold, "a")),
                caller.is_some(),
                "{claims}"
            );
        }
    }
}
