//! Runs tests of this binary in a child process, for settings that a test cannot change in its own process.

use std::process::Command;

/// Appends the test binary and `arguments` to `wrapper`, runs it, and checks that exactly `count` tests passed. The exit
/// status is not enough, because the binary also succeeds if its filter matches no test.
pub(crate) fn assert_passes(mut wrapper: Command, arguments: &[&str], count: usize) {
    let output = wrapper.arg(std::env::current_exe().unwrap()).args(arguments).output().unwrap();
    let (stdout, stderr) = (String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr));
    let has_passed = output.status.success() && stdout.contains(&format!("test result: ok. {count} passed"));
    assert!(has_passed, "expected {count} tests to pass:\n{stdout}\n{stderr}");
}
