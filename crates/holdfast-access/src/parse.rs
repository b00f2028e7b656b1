//! Reads an access policy. The `toml` crate parses the syntax; this module checks the fields and keeps their lines.

mod source;
mod tokens;

use std::num::NonZeroU32;

use toml::de::{DeTable, DeValue};

pub use self::source::TextError;
use self::source::{Field, Source, shown};
use crate::key::{KeyHash, find_key};
use crate::pattern::Pattern;
use crate::policy::{ANYBODY, Permission, Policy, Quotas, Rule, Section, check_caller_name};

/// The longest access policy, in bytes.
pub const TEXT_LEN_MAX: usize = 64 * 1024;

const FIELDS: &str = "certificates, keys, tokens, read, hold, operate, admin, metrics, most";
const QUOTAS: &str = "holds, waits, sessions, calls_per_s, key_bytes, subscriptions";
const PATTERNS: &str = r#"lock names and prefixes that end in *, such as ["nightly", "jobs/*"]"#;
const CERTIFICATES: &str = r#"full certificate names, such as ["billing"]"#;
const HASHES: &str = "key hashes as `holdfast access key` prints them: sha256: and 64 hexadecimal digits";

/// Reads an access policy.
///
/// # Errors
/// The first mistake in the text.
pub fn parse(text: &str) -> Result<Policy, TextError> {
    let source = Source::new(text);
    if text.len() > TEXT_LEN_MAX {
        let problem = format!("the policy is too long; at most {TEXT_LEN_MAX} bytes (64 KiB) are allowed");
        return Err(TextError { line: source.line(TEXT_LEN_MAX), field: String::new(), problem });
    }
    // Check this first, comments included, so that a key never leaks into an error, log entry or backup.
    if let Some(offset) = find_key(text) {
        let problem = format!("this line contains a secret API key; expected {HASHES}");
        return Err(TextError { line: source.line(offset), field: "keys".into(), problem });
    }
    let root = DeTable::parse(text).map_err(|error| source.syntax_error(&error))?;
    let mut policy = Policy::empty();
    for (name, field) in source.fields("", root.get_ref()) {
        match name {
            "enforce" => policy.enforce = field.flag()?,
            _ => add_section(&mut policy, name, &field)?,
        }
    }
    Ok(policy)
}

fn add_section(policy: &mut Policy, name: &str, header: &Field<'_>) -> Result<(), TextError> {
    let fields =
        header.table("is unknown here; expected `enforce` or a section for a caller, such as [billing]")?;
    check_caller_name(name).map_err(|rule| header.error(rule))?;
    let index = policy.sections.len();
    if name == ANYBODY {
        policy.anybody = Some(index);
    } else if name.eq_ignore_ascii_case(ANYBODY) {
        return Err(header.error("must be written in lower case: [anybody]"));
    }
    let mut section = Section { name: name.into(), line: header.line, ..Section::default() };
    for (key, field) in fields {
        match key {
            "certificates" | "keys" | "tokens" if name == ANYBODY => {
                return Err(field.error(
                    "is not allowed in [anybody], which needs no credentials; give the caller its own section",
                ));
            }
            "certificates" => add_certificates(policy, index, &field)?,
            "keys" => add_keys(policy, index, &field)?,
            "tokens" => {
                section.has_tokens = true;
                tokens::add_tokens(policy, index, &field)?;
            }
            "read" => section.rules.extend(rules(Permission::Read, &field)?),
            "hold" => section.rules.extend(rules(Permission::Hold, &field)?),
            "operate" => section.rules.extend(rules(Permission::Operate, &field)?),
            "admin" => section.admin = admin(&field)?.then_some(field.line),
            "metrics" => section.metrics = field.flag()?.then_some(field.line),
            "most" => section.quotas = quotas(&field)?,
            "enforce" => {
                return Err(field.error("applies to the whole policy; move it above the first section"));
            }
            _ => return Err(field.error(format!("is unknown; expected one of {FIELDS}"))),
        }
    }
    policy.sections.push(section);
    Ok(())
}

fn add_certificates(policy: &mut Policy, section: usize, field: &Field<'_>) -> Result<(), TextError> {
    for (name, line) in field.strings(CERTIFICATES)? {
        if name.is_empty() || name.ends_with('*') || name.contains(char::is_control) {
            return Err(field.error_at(
                line,
                format!("\"{}\" is not a valid name; expected {CERTIFICATES}", shown(name)),
            ));
        }
        if let Some(other) =
            policy.by_certificate.insert(name.into(), section).filter(|other| *other != section)
        {
            return Err(field.error_at(line, policy.sections[other].taken(&format!("\"{}\"", shown(name)))));
        }
    }
    Ok(())
}

fn add_keys(policy: &mut Policy, section: usize, field: &Field<'_>) -> Result<(), TextError> {
    for (text, line) in field.strings(HASHES)? {
        let hash = KeyHash::parse(text).ok_or_else(|| {
            field.error_at(line, format!("has an entry that is not a hash; expected {HASHES}"))
        })?;
        if let Some(other) = policy.by_key.insert(hash, section).filter(|other| *other != section) {
            return Err(field.error_at(line, policy.sections[other].taken("this key")));
        }
    }
    Ok(())
}

fn rules(permission: Permission, field: &Field<'_>) -> Result<Vec<Rule>, TextError> {
    let rule = |(text, line)| match Pattern::parse(text) {
        Ok(pattern) => Ok(Rule { permission, pattern, line }),
        Err(problem) => {
            Err(field.error_at(line, format!("\"{}\" {problem}; expected {PATTERNS}", shown(text))))
        }
    };
    field.strings(PATTERNS)?.into_iter().map(rule).collect()
}

/// `admin` is a flag, but it may be written like the other permissions.
fn admin(field: &Field<'_>) -> Result<bool, TextError> {
    match field.value {
        DeValue::Boolean(flag) => Ok(*flag),
        DeValue::Array(list) if list.iter().all(|item| item.get_ref().as_str() == Some("*")) => {
            Ok(!list.is_empty())
        }
        _ => Err(field.error(r#"applies to the whole cluster; expected true, false or ["*"]"#)),
    }
}

fn quotas(most: &Field<'_>) -> Result<Quotas, TextError> {
    let mut quotas = Quotas::default();
    for (key, field) in
        most.table(&format!("must be a table such as {{ holds = 100 }}; valid fields are {QUOTAS}"))?
    {
        match key {
            "holds" => quotas.holds = Some(field.count(0)?),
            "waits" => quotas.waits = Some(field.count(0)?),
            "key_bytes" => quotas.key_bytes = Some(field.count(0)?),
            "subscriptions" => quotas.subscriptions = Some(field.count(0)?),
            "sessions" => quotas.sessions = Some(field.count(0)?),
            "calls_per_s" => quotas.calls_per_s = NonZeroU32::new(field.count(1)?),
            _ => return Err(field.error(format!("is unknown; expected one of {QUOTAS}"))),
        }
    }
    Ok(quotas)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::key::ApiKey;

    #[test]
    fn a_parse_error_reports_the_line_the_field_and_the_allowed_values() {
        let hash = ApiKey::from_random([1; 32]).hash();
        let cases = [
            ("[a]\nholds = []", 2, "a.holds", FIELDS),
            ("[a]\nhold = 'x'", 2, "a.hold", PATTERNS),
            ("[a]\nread = [\n'x',\n'a*b']", 4, "a.read", "not at the end"),
            ("[a]\nread = ['']", 2, "a.read", "is empty"),
            (&format!("[a]\nread = ['{}']", "x".repeat(513)), 2, "a.read", "512"),
            ("[a]\noperate = [1]", 2, "a.operate", PATTERNS),
            ("[a]\nadmin = ['jobs/*']", 2, "a.admin", "whole cluster"),
            ("[a]\nkeys = ['sha256:12']", 2, "a.keys", HASHES),
            ("[a]\ncertificates = ['*']", 2, "a.certificates", CERTIFICATES),
            ("[b]\ncertificates = ['x']\n[a]\ncertificates = ['x']", 4, "a.certificates", "[b] on line 1"),
            (&format!("[a]\nkeys = ['{hash}']\n[b]\nkeys = ['{hash}']"), 4, "b.keys", "[a] on line 1"),
            ("[a]\nmost = { holds = -1 }", 2, "a.most.holds", "from 0 to"),
            ("[a]\nmost = { calls_per_s = 0 }", 2, "a.most.calls_per_s", "from 1 to"),
            ("[a]\n[a.most]\nlocks = 1", 3, "a.most.locks", QUOTAS),
            ("[a]\nenforce = false", 2, "a.enforce", "above the first section"),
            ("enforce = 'false'", 1, "enforce", "true or false"),
            ("\nhold = ['x']", 2, "hold", "section"),
            ("[anybody]\nkeys = []", 2, "anybody.keys", "its own section"),
            ("[Anybody]", 1, "Anybody", "lower case"),
            ("['a b']", 1, "a b", "letters"),
            ("[a]\n[a]", 2, "a", "duplicate"),
            ("[a]\nhold = [jobs]", 2, "hold", "TOML"),
            ("[a]\nhold =\u{a0}['x']", 2, "hold", "a no-break space (U+00A0)"),
            ("[a]\nhold = [\n\u{a0} 'x',\n]", 3, "", "a no-break space (U+00A0)"),
            ("[a]\n\u{200b}hold = ['x']", 2, "", "an invisible character (U+200B)"),
            ("[a]\nhold = [\u{201c}x\u{201d}]", 2, "hold", "a typographic quote (U+201C)"),
            (&"#".repeat(TEXT_LEN_MAX + 1), 1, "", "65536"),
        ];
        for (text, line, field, allowed) in cases {
            let error = parse(text).unwrap_err();
            assert_eq!((error.line, error.field.as_str()), (line, field), "{error}");
            assert!(error.problem.contains(allowed), "{error}");
        }
    }

    #[test]
    fn a_syntax_error_reads_as_a_sentence_with_or_without_a_field() {
        for (text, start) in [
            ("= 1", "line 1: the policy is not valid TOML: "),
            ("hold = [", "line 1: hold: the policy is not valid TOML: "),
        ] {
            let error = parse(text).unwrap_err().to_string();
            assert!(error.starts_with(start), "{error}");
        }
    }

    #[test]
    fn a_policy_with_a_bom_and_crlf_line_endings_parses_the_same() {
        let text = "enforce = false\n\n[a] # b\nhold = [\n  'x',\n]\nmost = { holds = 1_000 }\n";
        assert_eq!(parse(&format!("\u{feff}{}", text.replace('\n', "\r\n"))), parse(text));
        assert_eq!(parse(text).unwrap().sections[0].quotas.holds, Some(1_000));
    }

    #[test]
    fn a_key_in_the_text_is_refused_and_not_repeated() {
        let key = ApiKey::from_random([0xab; 32]);
        for line in ["keys = ['KEY']", "# KEY", "KEY = 1", "hold = ['*KEY']", "KEY"] {
            let error = parse(&format!("[a]\n{}", line.replace("KEY", key.expose()))).unwrap_err();
            assert!(error.line == 2 && !error.to_string().contains("abab"), "{error}");
        }
    }

    #[test]
    fn deep_nesting_is_an_error_and_no_stack_overflow() {
        for text in [format!("a = {}", "[".repeat(60_000)), format!("{}a = 1", "a.".repeat(30_000))] {
            assert!(parse(&text).is_err());
        }
    }
}
