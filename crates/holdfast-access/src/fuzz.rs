//! Seeded mutation fuzzing of the access policy, the key header, tokens and key sets. `HOLDFAST_FUZZ_CASES` makes a run longer.

use base64::Engine;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use serde_json::{Value, json};
use test_issuer::{SigningKey, key_set, tokens_line};

use crate::{
    ANYBODY, ApiKey, Baseline, Basis, Decision, IdentityToken, IssuerKey, KeyHash, Permission,
    RequiredPermission, Rules, basic_password, bearer_secret, parse,
};

const PIECES: [&str; 16] = [
    "*",
    "\"",
    "[",
    "]",
    "\n",
    "\r\n",
    "\u{feff}",
    "é",
    "=",
    " ",
    ":",
    "#",
    "99999999999",
    "\\u001b",
    "hfk_",
    "\n[anybody]\n",
];

/// A token without a signature.
pub(crate) fn unsigned(algorithm: &str, claims: &Value) -> IdentityToken {
    let [header, claims] =
        [&json!({"alg": algorithm}), claims].map(|part| URL_SAFE_NO_PAD.encode(part.to_string()));
    IdentityToken::parse(format!("{header}.{claims}.").as_bytes()).unwrap()
}

fn mutations(valid: &str) -> impl Iterator<Item = Vec<u8>> {
    let cases = std::env::var("HOLDFAST_FUZZ_CASES").map_or(3_000, |cases| cases.parse().unwrap());
    let mut rng = StdRng::seed_from_u64(1);
    (0..cases).map(move |_: u64| {
        let mut bytes = valid.as_bytes().to_vec();
        for _ in 0..rng.random_range(1..4) {
            let start = rng.random_range(0..=bytes.len());
            let end = bytes.len().min(start + rng.random_range(0..4));
            let replacement = match rng.random_range(0..4) {
                0 => Vec::new(),
                1 => vec![rng.random()],
                2 => bytes[rng.random_range(0..=start)..end].to_vec(),
                _ => PIECES[rng.random_range(0..PIECES.len())].into(),
            };
            bytes.splice(start..end, replacement);
        }
        bytes
    })
}

#[test]
fn a_mutated_policy_is_rejected_with_a_line_number_or_allows_only_what_it_states() {
    let valid = format!(
        "enforce = true\n[billing] # Invoices\ncertificates = [\"b\"]\nkeys = [\"{}\"]\nhold = [\"invoices/*\", \"nightly\"]\n\
         admin = false\nmost = {{ holds = 10, calls_per_s = 5 }}\n{}\n[anybody]\nmetrics = true\n",
        ApiKey::from_random([1; 32]).hash(),
        tokens_line("https://ci.example", "repo:a/*"),
    );
    let (mut allowed, mut refused) = (0, 0);
    for bytes in mutations(&valid) {
        let text = String::from_utf8_lossy(&bytes);
        let lines: Vec<_> = text.split('\n').collect();
        match parse(&text) {
            Ok(policy) => {
                let rules = Rules { baseline: Baseline::Proven, policy: Some(policy) };
                assert!(!rules.assume(ANYBODY).may(RequiredPermission::Admin), "{text:?}");
                let decision = rules
                    .assume("billing")
                    .decide(RequiredPermission::Lock(Permission::Hold, "invoices/7/x"));
                if let Decision::Allowed(Basis::Line(line)) = decision {
                    assert!(lines[line - 1].contains('*'), "{text:?}");
                    allowed += 1;
                }
            }
            Err(error) => {
                assert!((1..=lines.len()).contains(&error.line), "{text:?}");
                assert!(!error.to_string().contains(char::is_control), "{error:?}");
                refused += 1;
            }
        }
    }
    assert!(allowed > 0 && refused > 0);
}

#[test]
fn a_mutated_header_authenticates_only_if_it_still_contains_the_whole_key() {
    let key = ApiKey::from_random(std::array::from_fn(|index| index as u8));
    let basic = format!("Basic {}", STANDARD.encode(format!("user:{}", key.expose())));
    for valid in [format!("Bearer {}", key.expose()), basic] {
        let proves = |header: &Vec<u8>| {
            let secret = bearer_secret(header).map(Vec::from).or_else(|| basic_password(header));
            secret.and_then(|secret| KeyHash::from_secret(&secret)) == Some(key.hash())
        };
        let accepted: Vec<_> = mutations(&valid).filter(proves).collect();
        assert!(!accepted.is_empty());
        for header in accepted {
            let parameter = header.trim_ascii().rsplit(u8::is_ascii_whitespace).next().unwrap();
            let plain = STANDARD.decode(parameter).unwrap_or(parameter.to_vec());
            assert!(plain.trim_ascii().ends_with(key.expose().as_bytes()), "{header:?}");
        }
    }
}

#[test]
fn a_damaged_token_is_never_verified() {
    let key = SigningKey::new("1");
    let (valid, keys) = (key.token("i", "s", 60), IssuerKey::parse_set(key_set(&[&key]).as_bytes()).unwrap());
    for text in mutations(&valid) {
        let token = IdentityToken::parse(&text);
        let is_verified = token.is_some_and(|token| token.check_form().is_ok() && keys[0].has_signed(&token));
        assert_eq!(is_verified, text.trim_ascii() == valid.as_bytes(), "{text:?}");
    }
}

#[test]
fn a_damaged_key_set_verifies_no_token_of_another_key() {
    let token = IdentityToken::parse(SigningKey::new("1").token("i", "s", 60).as_bytes()).unwrap();
    let valid = key_set(&[&SigningKey::new("1")]);
    let keys: Vec<_> =
        mutations(&valid).flat_map(|document| IssuerKey::parse_set(&document).unwrap_or_default()).collect();
    assert!(!keys.is_empty() && !keys.iter().any(|key| key.has_signed(&token)));
}
