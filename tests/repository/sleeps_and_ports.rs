//! Tests must not use sleeps or fixed ports.

use std::path::{Path, PathBuf};

use crate::files;

/// The helpers that may sleep. Tests call them, or `eventually` and `let_pass`.
const MAY_SLEEP: [&str; 9] = [
    // These poll until a deadline.
    "tests/support/src/eventually.rs",
    "tests/harness/retrying_client.rs",
    "tests/databases/src/server.rs",
    "crates/holdfast/tests/cli/processes.rs",
    "crates/holdfast-replica/tests/clusters/machines.rs",
    "crates/holdfast-replica/src/start/compatibility_tests.rs",
    // This helper simulates a slow server.
    "crates/holdfast-client/tests/client/fake.rs",
    // These have no real clock.
    "crates/holdfast-replica/tests/clusters/in_memory.rs",
    "tests/simulation",
];

fn is_test(path: &Path) -> bool {
    let path = path.to_string_lossy();
    path.contains("/tests/") || path.starts_with("tests/") || path.ends_with("tests.rs")
}

fn lines_of_tests() -> Vec<(PathBuf, usize, String)> {
    let mut lines = Vec::new();
    for path in files::with_ending(".rs") {
        if !is_test(&path) || path.starts_with("tests/repository") {
            continue;
        }
        for (number, line) in (1..).zip(files::text(&path).lines()) {
            lines.push((path.clone(), number, line.to_owned()));
        }
    }
    lines
}

/// Whether a line calls a function `sleep` or `sleep_until`, however it was imported. Methods belong to fake clocks.
fn sleeps(line: &str) -> bool {
    let code = line.split("//").next().unwrap();
    let mut calls = code.match_indices("sleep(").chain(code.match_indices("sleep_until("));
    calls.any(|(at, _)| !code[..at].ends_with(['.', '_']) && !code[..at].ends_with("fn "))
}

#[test]
fn no_test_sleeps_to_wait() {
    let mut findings = Vec::new();
    for (path, number, line) in lines_of_tests() {
        let is_allowed = || {
            MAY_SLEEP.iter().any(|allowed| path.starts_with(allowed))
                || files::text(&path).contains("start_paused = true")
        };
        if sleeps(&line) && !is_allowed() {
            findings.push(format!("{}:{number}: {}", path.display(), line.trim()));
        }
    }
    files::none(&findings, "tests that sleep: use `eventually`, or `let_pass` where time itself is tested");
}

#[test]
fn an_imported_or_commented_sleep_is_found() {
    assert!(sleeps("sleep(PAUSE).await;") && sleeps("std::thread::sleep(PAUSE); // It is needed."));
    assert!(!sleeps("clock.sleep_until(end).await;") && !sleeps(r#"script("sleep 5"); // sleep(5)"#));
}

#[test]
fn no_test_skips_itself_without_require() {
    let lines = lines_of_tests().into_iter().filter(|(path, ..)| !path.starts_with("tests/support"));
    let skips = lines.filter(|(.., line)| line.contains("*** SKIPPED") || line.contains(r#"var("CI")"#));
    let findings: Vec<_> = skips.map(|(path, number, _)| format!("{}:{number}", path.display())).collect();
    files::none(&findings, "tests with a skip of their own: use `test_support::require`");
}

#[test]
fn no_test_uses_a_fixed_port() {
    let mut findings = Vec::new();
    // The addresses in that file are data of the fixtures.
    let lines = lines_of_tests().into_iter().filter(|(path, ..)| !path.ends_with("compatibility_tests.rs"));
    for (path, number, line) in lines {
        let code = line.split("//").next().unwrap();
        for host in ["127.0.0.1:", "localhost:", "[::1]:"] {
            let after = code.split(host).skip(1).filter_map(|rest| {
                let digits: String = rest.chars().take_while(char::is_ascii_digit).collect();
                digits.parse::<u32>().ok()
            });
            // Tests use ports below 10 when they need an address where nothing listens.
            if after.into_iter().any(|port| port >= 10) {
                findings.push(format!("{}:{number}: {}", path.display(), line.trim()));
            }
        }
    }
    files::none(&findings, "tests with a fixed port");
}
