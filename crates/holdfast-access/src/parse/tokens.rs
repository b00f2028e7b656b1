//! Reads the field `tokens` of a section.

use toml::de::DeValue;

use super::source::{Field, TextError, shown};
use crate::pattern::Pattern;
use crate::policy::Policy;
use crate::token_rule::{ClaimRule, TokenRule};

/// Limited because every node fetches the keys of every issuer.
const ISSUERS_MAX: usize = 32;
const NAME_LEN_MAX: usize = 512;
/// These claims do not identify a caller: all users of an issuer share them, or can choose them freely.
const COMMON_CLAIMS: [&str; 2] = ["iss", "aud"];

const ENTRY: &str = r#"must be a list of tables such as { issuer = "https://…", audience = "holdfast", claims = { sub = "…" } }"#;
const VALUES: &str = "a string, a prefix that ends in *, an integer, a boolean, or a list of these";

pub(super) fn add_tokens(policy: &mut Policy, section: usize, field: &Field<'_>) -> Result<(), TextError> {
    for entry in field.elements() {
        let rule = token_rule(&entry)?;
        if let Some((_, other)) =
            policy.by_token.iter().find(|(known, other)| *known == rule && *other != section)
        {
            return Err(entry.error(policy.sections[*other].taken("this entry")));
        }
        policy.issuers.insert(rule.issuer.clone());
        if policy.issuers.len() > ISSUERS_MAX {
            return Err(entry.error(format!("has too many issuers; a policy may have at most {ISSUERS_MAX}")));
        }
        policy.by_token.push((rule, section));
    }
    Ok(())
}

fn token_rule(entry: &Field<'_>) -> Result<TokenRule, TextError> {
    let (mut issuer, mut audience, mut claims) = (None, None, Vec::new());
    for (key, field) in entry.table(ENTRY)? {
        match key {
            "issuer" => issuer = Some(exact_text(&field, "iss")?),
            "audience" => audience = Some(exact_text(&field, "aud")?),
            "claims" => add_claims(&mut claims, &[], &field)?,
            _ => return Err(field.error("is unknown; expected one of issuer, audience, claims")),
        }
    }
    let issuer =
        issuer.ok_or_else(|| entry.error("needs `issuer`, which must match the tokens' iss claim"))?;
    let audience = audience.ok_or_else(|| entry.error(r#"needs `audience`, such as "holdfast""#))?;
    let narrows = |claim: &ClaimRule| {
        !COMMON_CLAIMS.contains(&&*claim.path[0]) && !claim.values.contains(&Pattern::ALL)
    };
    if !claims.iter().any(narrows) {
        let problem = "needs `claims` that restrict whose tokens are accepted, such as { sub = \"…\" }, because any user of \
                       the issuer can get a token for this audience";
        return Err(entry.error(problem));
    }
    claims.sort();
    Ok(TokenRule { issuer, audience, claims })
}

fn exact_text(field: &Field<'_>, claim: &str) -> Result<String, TextError> {
    let is_valid = |text: &&str| {
        (1..=NAME_LEN_MAX).contains(&text.len()) && !text.contains(|c: char| c == '*' || c.is_control())
    };
    field.value.as_str().filter(is_valid).map(Into::into).ok_or_else(|| {
        field.error(format!(
            "must be a string of 1 to {NAME_LEN_MAX} bytes without *, exactly as in the {claim} claim"
        ))
    })
}

/// The TOML parser limits nesting, which bounds this recursion.
fn add_claims(claims: &mut Vec<ClaimRule>, parent: &[String], table: &Field<'_>) -> Result<(), TextError> {
    for (name, field) in table.table(r#"must be a table such as { sub = "…" }"#)? {
        let path = [parent, &[name.into()]].concat();
        if field.value.as_table().is_some_and(|inner| !inner.is_empty()) {
            add_claims(claims, &path, &field)?;
            continue;
        }
        let mut values = field.elements().iter().map(claim_value).collect::<Result<Vec<_>, _>>()?;
        if values.is_empty() {
            return Err(field.error(format!("is an empty list; expected {VALUES}")));
        }
        values.sort();
        claims.push(ClaimRule { path, values });
    }
    Ok(())
}

fn claim_value(field: &Field<'_>) -> Result<Pattern, TextError> {
    let exact = match field.value {
        DeValue::String(text) => {
            let wrong = |problem| field.error(format!("\"{}\" {problem}; expected {VALUES}", shown(text)));
            return Pattern::parse(text).map_err(wrong);
        }
        DeValue::Boolean(flag) => Some(flag.to_string()),
        DeValue::Integer(number) => {
            i64::from_str_radix(number.as_str(), number.radix()).ok().map(|it| it.to_string())
        }
        _ => None,
    };
    exact.map(Pattern::Exact).ok_or_else(|| field.error(format!("has the wrong type; expected {VALUES}")))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::parse;

    #[test]
    fn a_token_rule_needs_an_issuer_an_audience_and_a_restrictive_claim() {
        let entry = |rest: &str| format!("[[a.tokens]]\nissuer = 'i'\naudience = 'h'\n{rest}\n");
        let issuers = (0..=ISSUERS_MAX).map(|n| entry("claims.sub = 's'").replace("'i'", &format!("'{n}'")));
        for (text, line, field, problem) in [
            ("[a]\ntokens = ['eyJ.secret']".into(), 2, "a.tokens", "list of tables"),
            ("[a]\ntokens = [{ audience = 'h', claims.sub = 's' }]".into(), 2, "a.tokens", "`issuer`"),
            ("[a]\ntokens = [{ issuer = 'i', claims.sub = 's' }]".into(), 2, "a.tokens", "`audience`"),
            ("[a]\ntokens = [{ issuer = 'i', audience = '*' }]".into(), 2, "a.tokens.audience", "without *"),
            ("[anybody]\ntokens = []".into(), 2, "anybody.tokens", "its own section"),
            (entry(""), 1, "a.tokens", "whose tokens"),
            (entry("claims = { sub = ['s', '*'], aud = 'h' }"), 1, "a.tokens", "whose tokens"),
            (entry("claims.sub = 'repo:*:main'"), 4, "a.tokens.claims.sub", "not at the end"),
            (entry("claims.sub = []"), 4, "a.tokens.claims.sub", "empty list"),
            (entry("claims = { sub = 's', pod = {} }"), 4, "a.tokens.claims.pod", "wrong type"),
            (entry("subject = 's'"), 4, "a.tokens.subject", "issuer, audience, claims"),
            (
                entry("claims.sub = 's'") + &entry("claims.sub = 's'").replace("[a.", "[b."),
                5,
                "b.tokens",
                "[a] on line 1",
            ),
            (issuers.collect(), 4 * ISSUERS_MAX + 1, "a.tokens", "too many"),
        ] {
            let error = parse(&text).unwrap_err();
            assert_eq!((error.line, error.field.as_str()), (line, field), "{error}");
            assert!(error.problem.contains(problem) && !error.problem.contains("secret"), "{error}");
        }
    }
}
