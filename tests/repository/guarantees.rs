//! Checks that every guarantee, and every listed failure of another service, refers to a test that exists.

use std::collections::BTreeSet;
use std::path::Path;

use crate::files;

/// Names in backticks that look like test names: at least three words joined by underscores.
fn tests_named_in(line: &str) -> impl Iterator<Item = &str> {
    let quoted = line.split('`').skip(1).step_by(2);
    quoted.filter(|name| {
        name.matches('_').count() >= 2
            && name.chars().all(|c| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '_')
    })
}

/// Returns a predicate for whether any Rust source file defines a test with a given name.
fn existing() -> impl Fn(&str) -> bool {
    let sources: Vec<_> = files::with_ending(".rs").iter().map(|path| files::text(path)).collect();
    move |name| sources.iter().any(|source| source.contains(&format!("fn {name}(")))
}

/// The body rows of the Markdown table whose header starts with `head`.
fn rows<'a>(text: &'a str, head: &'a str) -> impl Iterator<Item = &'a str> {
    let lines = text.lines().skip_while(move |line| !line.starts_with(head));
    lines.skip(2).take_while(|line| line.starts_with('|'))
}

/// Reports rows that list no test, and listed tests that do not exist.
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
    let text = files::text(Path::new("tests/FIELD-CASES.md"));
    files::none(&findings(rows(&text, "| Failure elsewhere |")), "failures without a test");
}

#[test]
fn every_guarantee_names_tests_that_exist() {
    let index = files::text(Path::new("tests/GUARANTEES.md"));
    files::none(&findings(rows(&index, "| Guarantee |")), "guarantees without a test");

    let page = files::text(Path::new("docs/reference/guarantees.md"));
    let promised: BTreeSet<_> =
        page.lines().filter_map(|line| Some(line.strip_prefix("- **")?.split_once(".**")?.0)).collect();
    let indexed: BTreeSet<_> =
        rows(&index, "| Guarantee |").filter_map(|row| Some(row.split('|').nth(1)?.trim())).collect();
    assert_eq!(promised, indexed, "tests/GUARANTEES.md needs one row for each guarantee of the manual");
}
