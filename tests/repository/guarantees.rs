//! Every promise, and every failure of other services, names a test that is there.

use std::path::Path;

use crate::files;

/// Names in backticks that look like those of tests: words with underscores, at least three of them.
fn tests_named_in(line: &str) -> impl Iterator<Item = &str> {
    let quoted = line.split('`').skip(1).step_by(2);
    quoted.filter(|name| {
        name.matches('_').count() >= 2
            && name.chars().all(|c| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '_')
    })
}

/// Whether a test of this name stands in any of our sources.
fn existing() -> impl Fn(&str) -> bool {
    let sources: Vec<_> = files::with_ending(".rs").iter().map(|path| files::text(path)).collect();
    move |name| sources.iter().any(|source| source.contains(&format!("fn {name}(")))
}

/// The rows of a table, without its head: what stands behind a line that begins so.
fn rows<'a>(text: &'a str, head: &'a str) -> impl Iterator<Item = &'a str> {
    let lines = text.lines().skip_while(move |line| !line.starts_with(head));
    lines.skip(2).take_while(|line| line.starts_with('|'))
}

/// Rows that name no test, and tests that are not there.
fn findings<'a>(rows: impl Iterator<Item = &'a str>) -> Vec<String> {
    let exists = existing();
    let mut findings = Vec::new();
    let mut count = 0;
    for row in rows {
        count += 1;
        let named: Vec<_> = tests_named_in(row).collect();
        if named.is_empty() {
            findings.push(format!("no test: {row}"));
        }
        findings
            .extend(named.iter().filter(|name| !exists(name)).map(|name| format!("no such test: {name}")));
    }
    assert!(count > 0, "the document has no such table");
    findings
}

#[test]
fn every_failure_of_other_services_names_tests_that_exist() {
    let text = files::text(Path::new("docs/internals/testing.md"));
    files::none(
        &findings(rows(&text, "| failure elsewhere |")),
        "failures of docs/internals/testing.md without a test",
    );
}

#[test]
fn every_promise_names_a_test_that_exists() {
    let text = files::text(Path::new("docs/reference/guarantees.md"));
    files::none(
        &findings(rows(&text, "| promise |")),
        "promises of docs/reference/guarantees.md that no test shows",
    );
}
