//! Extracts metric and label names from PromQL queries.

use std::collections::{BTreeMap, BTreeSet};

/// Keywords that look like metric names.
const WORDS: [&str; 9] = ["and", "or", "unless", "offset", "bool", "inf", "nan", "start", "end"];
/// Keywords that a list of labels follows.
const GROUPING: [&str; 6] = ["by", "without", "on", "ignoring", "group_left", "group_right"];

/// The metrics and labels of a query.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Named {
    /// Each metric, with the labels that its selectors use.
    pub(crate) metrics: BTreeMap<String, BTreeSet<String>>,
    /// The grouping labels.
    pub(crate) grouping: BTreeSet<String>,
}

/// Extracts the names from a valid query.
pub(crate) fn named_in(query: &str) -> Named {
    let mut named = Named::default();
    let mut rest = query;
    while let Some(first) = rest.chars().next() {
        if first == '"' {
            rest = skip_string(rest);
        } else if first.is_ascii_digit() {
            rest = rest.trim_start_matches(|c: char| c.is_ascii_alphanumeric() || c == '.');
        } else if is_word_char(first) {
            rest = take_word(rest, &mut named);
        } else {
            rest = &rest[first.len_utf8()..];
        }
    }
    named
}

fn is_word_char(c: char) -> bool {
    c.is_ascii_alphanumeric() || c == '_' || c == ':'
}

fn word(text: &str) -> (&str, &str) {
    text.split_at(text.find(|c| !is_word_char(c)).unwrap_or(text.len()))
}

fn take_word<'a>(text: &'a str, named: &mut Named) -> &'a str {
    let (word, behind) = word(text);
    let rest = behind.trim_start();
    if GROUPING.contains(&word) {
        let (labels, rest) =
            rest.strip_prefix('(').and_then(|rest| rest.split_once(')')).unwrap_or(("", rest));
        let labels = labels.split(',').map(str::trim).filter(|label| !label.is_empty());
        named.grouping.extend(labels.map(str::to_owned));
        return rest;
    }
    let is_aggregation = ["by", "without"].contains(&self::word(rest).0);
    if rest.starts_with('(') || is_aggregation || WORDS.contains(&word) {
        return behind;
    }
    let labels = named.metrics.entry(word.to_owned()).or_default();
    rest.strip_prefix('{').map_or(behind, |matchers| take_matchers(matchers, labels))
}

fn take_matchers<'a>(mut rest: &'a str, labels: &mut BTreeSet<String>) -> &'a str {
    loop {
        rest = rest.trim_start_matches([',', ' ']);
        if let Some(rest) = rest.strip_prefix('}') {
            return rest;
        }
        let (label, behind) = word(rest);
        assert!(!label.is_empty(), "a matcher begins with a label: {rest}");
        labels.insert(label.to_owned());
        rest = skip_string(&behind[behind.find('"').expect("a matcher has a text")..]);
    }
}

/// Skips a quoted string.
fn skip_string(text: &str) -> &str {
    let mut is_escaped = false;
    for (at, c) in text.char_indices().skip(1) {
        match c {
            '"' if !is_escaped => return &text[at + 1..],
            _ => is_escaped = c == '\\' && !is_escaped,
        }
    }
    ""
}

#[test]
fn metrics_matchers_and_groupings_of_a_query_are_found() {
    let named = named_in(
        "histogram_quantile(0.9, max by (job, le) (rate(a_bucket{x=~\"by (y) {\\\"z\",u!=\"\"}[5m] offset 1h))) > 2 * b \
         unless on (job) (c{} == 0) or time() - d",
    );
    let of =
        |labels: &[&str]| -> BTreeSet<String> { labels.iter().map(|label| (*label).to_owned()).collect() };
    let metrics = [("a_bucket", of(&["x", "u"])), ("b", of(&[])), ("c", of(&[])), ("d", of(&[]))];
    assert_eq!(named.metrics, metrics.map(|(name, labels)| (name.to_owned(), labels)).into());
    assert_eq!(named.grouping, of(&["job", "le"]));
}
