//! What the scripts of CI print and keep.

use std::fs;
use std::path::Path;
use std::process::Command;

use crate::files;

fn progress_of(output: &str) -> String {
    let script = r#"source scripts/ci/stages.sh; show_progress <<<"$1""#;
    let shown = Command::new("bash").args(["-c", script, "bash", output]).current_dir(files::root()).output();
    String::from_utf8(shown.unwrap().stdout).unwrap()
}

#[test]
fn passing_tests_are_only_counted() {
    let tests = "test quiet ... ok\ntest noisy ... INFO the log of a node\nok\n".repeat(60);
    let output = format!("Running the tests.\nrunning 120 tests\n{tests}\ntest result: ok. 120 passed");
    assert_eq!(progress_of(&output), "Running the tests.\n100 tests have passed.\n");
}

#[test]
fn failures_and_crashes_are_shown() {
    let failure = "failures:\n\n---- broken stdout ----\nassertion failed\ntest result: FAILED. 0 passed\n";
    let crash = "error: test failed\n  process didn't exit successfully (signal: 6)";
    let output =
        format!("running 1 test\ntest broken ... FAILED\n{failure}running 2 tests\nINFO a log\n{crash}");
    assert_eq!(progress_of(&output), format!("{failure}{crash}\n"));
}

fn dependency_cache(command: &str, target: &Path, cache: &Path) {
    let mut script = Command::new(files::root().join("scripts/ci/dependency-cache"));
    let output = script.arg(command).env("CARGO_TARGET_DIR", target).env("DEPENDENCY_CACHE", cache).output();
    let output = output.unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
}

#[test]
fn the_cache_keeps_the_dependencies_but_not_our_crates() {
    let directory = tempfile::tempdir().unwrap();
    let [first, second, cache] = ["first", "second", "cache"].map(|name| directory.path().join(name));
    let libraries =
        ["tokio", "holdfast_core"].map(|name| format!("debug/deps/lib{name}-0123456789abcdef.rlib"));
    for name in [".fingerprint", "build", "deps"] {
        fs::create_dir_all(first.join("debug").join(name)).unwrap();
    }
    for library in &libraries {
        fs::write(first.join(library), "").unwrap();
    }
    // CI saves after the build, and again at exit.
    dependency_cache("save", &first, &cache);
    dependency_cache("save", &first, &cache);
    dependency_cache("restore", &second, &cache);
    assert_eq!(libraries.map(|library| second.join(library).exists()), [true, false]);
}
