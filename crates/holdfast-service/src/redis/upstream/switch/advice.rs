//! What an operator is told before a take-over. No decision depends on it.

use std::collections::{BTreeMap, BTreeSet};

use holdfast_core::ClusterVersion;
use holdfast_core::keys::Blob;
use holdfast_core::upstream::UpstreamState;
use holdfast_redis::glob_matches;

use crate::redis::upstream::server::name_some;

/// The number of distinct words at one position that justifies a wildcard.
const WORDS_MIN: usize = 8;
/// The minimum number of digits in a hexadecimal id.
const ID_LEN_MIN: usize = 8;
/// The number of leading name parts in which words can become wildcards.
const PARTS_MAX: usize = 16;
/// The maximum number of wildcard patterns used to eliminate redundant names.
const COMPARED_MAX: usize = 32;
const UUID: &str = "????????-????-????-????-????????????";

/// Returns notes for the operator about a take-over's side effects and limitations.
pub(super) fn notes(state: &UpstreamState, version: ClusterVersion) -> Vec<String> {
    let channels = name_some(&state.extras.reach.channels).map(|channels| {
        format!(
            "clients PUBLISH through the Redis port, on {channels}. After the take-over, these messages \
             reach only subscribers at the Redis port, not those at the old Redis. Point a channel's \
             publishers and subscribers at the same address"
        )
    });
    let no_record = (version < ClusterVersion::MIGRATION_RECORDS).then(|| {
        "below cluster version 5 a take-over keeps no record, so a hand-back cannot tell which store has changed a key".into()
    });
    channels.into_iter().chain(no_record).collect()
}

/// Patterns for these names. Each has wildcards only where its names differ, so `order:17:lock` never leads to `order:*`.
pub(super) fn patterns_for<'a>(names: impl IntoIterator<Item = &'a Blob>) -> BTreeSet<String> {
    let mut by_shape: BTreeMap<Vec<String>, Vec<Vec<&[u8]>>> = BTreeMap::new();
    for name in names {
        let parts = parts_of(name);
        let shape = parts.iter().map(|part| wildcard_of_id(part).unwrap_or_else(|| literal(part))).collect();
        by_shape.entry(shape).or_default().push(parts);
    }
    let mut patterns: BTreeSet<_> =
        by_shape.into_iter().flat_map(|(shape, names)| merge_ids(shape, &names)).collect();
    for at in 0..PARTS_MAX {
        patterns = merge_words(patterns, at);
    }
    let mut patterns: BTreeSet<_> = patterns.iter().map(|parts| parts.concat()).collect();
    let with_star =
        Vec::from_iter(patterns.iter().filter(|pattern| pattern.contains('*')).take(COMPARED_MAX).cloned());
    let is_covered =
        |name: &str| with_star.iter().any(|pattern| glob_matches(pattern.as_bytes(), name.as_bytes()));
    patterns.retain(|pattern| pattern.contains(['*', '?', '[', '\\']) || !is_covered(pattern));
    patterns
}

/// Splits a name into UUIDs, hexadecimal ids, numbers, words and marks. A word can have digits, as `9s6XKz` has.
fn parts_of(mut rest: &[u8]) -> Vec<&[u8]> {
    let mut parts = Vec::new();
    while let Some(first) = rest.first() {
        let run = |fits: fn(&u8) -> bool| rest.iter().take_while(|byte| fits(byte)).count();
        let word = &rest[..run(u8::is_ascii_alphanumeric)];
        let is_mixed = word.iter().skip_while(|byte| byte.is_ascii_alphabetic()).any(u8::is_ascii_alphabetic);
        let len = match run(u8::is_ascii_hexdigit) {
            _ if begins_with_uuid(rest) => UUID.len(),
            _ if is_mixed => word.len(),
            len if len >= ID_LEN_MIN => len,
            _ if first.is_ascii_digit() => run(u8::is_ascii_digit),
            _ => run(|byte| byte.is_ascii_alphabetic() || !byte.is_ascii()).max(1),
        };
        parts.extend(rest.split_off(..len));
    }
    parts
}

fn begins_with_uuid(bytes: &[u8]) -> bool {
    let fits =
        |(place, byte): (u8, &u8)| if place == b'-' { *byte == b'-' } else { byte.is_ascii_hexdigit() };
    bytes.len() >= UUID.len() && UUID.bytes().zip(bytes).all(fits)
}

fn wildcard_of_id(part: &[u8]) -> Option<String> {
    if begins_with_uuid(part) {
        Some(UUID.into())
    } else if part.iter().all(u8::is_ascii_digit) {
        Some("*".into())
    } else {
        (part.len() >= ID_LEN_MIN && part.iter().all(u8::is_ascii_hexdigit)).then(|| "?".repeat(part.len()))
    }
}

/// The patterns for names that differ only in their ids.
fn merge_ids(mut shape: Vec<String>, names: &[Vec<&[u8]>]) -> Vec<Vec<String>> {
    if shape == ["*"] && names.len() > 1 {
        return names.iter().map(|parts| vec!["[0-9]".repeat(parts[0].len())]).collect();
    }
    let len = shape.len();
    for (at, pattern) in shape.iter_mut().enumerate() {
        if names.iter().all(|parts| parts[at] == names[0][at]) {
            *pattern = literal(names[0][at]);
        } else if pattern == "*" && at + 1 == len {
            *pattern = "*[0-9]".into();
        } else if pattern == "*" && at == 0 {
            *pattern = "[0-9]*".into();
        }
    }
    vec![shape]
}

/// Merges many patterns that differ only in the part `at`, if a word remains that they share.
fn merge_words(patterns: BTreeSet<Vec<String>>, at: usize) -> BTreeSet<Vec<String>> {
    let mut by_merged: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for pattern in patterns {
        let mut merged = pattern.clone();
        if let Some(part) = merged.get_mut(at) {
            *part = "*".into();
        }
        by_merged.entry(merged).or_default().push(pattern);
    }
    let choose = |(merged, patterns): (Vec<String>, Vec<_>)| {
        let has_word = merged.iter().any(|part| part.contains(char::is_alphabetic));
        if has_word && patterns.len() >= WORDS_MIN { vec![merged] } else { patterns }
    };
    by_merged.into_iter().flat_map(choose).collect()
}

/// Escapes bytes as a glob pattern. Bytes that are unsafe in a terminal or in shell quotes become `?`.
fn literal(bytes: &[u8]) -> String {
    let mut pattern = String::new();
    for chunk in bytes.utf8_chunks() {
        for letter in chunk.valid().chars() {
            match letter {
                '*' | '?' | '[' | '\\' => pattern.extend(['\\', letter]),
                _ if letter == '\'' || letter.is_control() || letter.is_whitespace() => {
                    pattern += &"?".repeat(letter.len_utf8())
                }
                _ => pattern.push(letter),
            }
        }
        pattern += &"?".repeat(chunk.invalid().len());
    }
    pattern
}

#[cfg(test)]
mod tests {
    use super::*;

    fn advice(names: impl IntoIterator<Item = impl AsRef<[u8]>>) -> String {
        let names = Vec::from_iter(names.into_iter().map(|name| Blob::new(name.as_ref())));
        let patterns = Vec::from_iter(patterns_for(&names));
        assert!(
            names.iter().all(|name| patterns.iter().any(|pattern| glob_matches(pattern.as_bytes(), name)))
        );
        patterns.join(" ")
    }

    #[test]
    fn suggested_patterns_have_a_wildcard_only_where_the_names_differ() {
        assert_eq!(advice(["order:17:lock"]), "order:17:lock");
        assert_eq!(advice(["v2:order:17:lock", "v2:order:180:lock", "fence"]), "fence v2:order:*:lock");
        assert_eq!(advice(["job-17", "job-18"]), "job-*[0-9]");
        assert_eq!(advice(["lock:a", "lock:b"]), "lock:a lock:b");
        assert_eq!(advice(('a'..='z').map(|tenant| format!("{tenant}:lock"))), "*:lock");
        let ids = ["9s6X", "aB3x", "Zq7", "k2k2", "77a", "Qrst", "x1y", "0aa0", "m4Mm"];
        assert_eq!(advice(ids.map(|id| format!("user:{id}:lock"))), "user:*:lock");
    }

    #[test]
    fn names_without_a_common_word_never_lead_to_a_lone_star() {
        assert_eq!(advice((10..50).map(|id| format!("{id}3e4567-e89b-12d3-a456-426614174000"))), UUID);
        assert_eq!(advice((5..50).map(|id| id.to_string())), "[0-9] [0-9][0-9]");
        assert!(!advice(('a'..='z').map(String::from)).contains('*'));
    }

    #[test]
    fn suggested_patterns_escape_glob_characters_and_match_binary_names() {
        assert_eq!(advice([&b"a*[\\'\n\xff"[..]]), r"a\*\[\\???");
    }
}
