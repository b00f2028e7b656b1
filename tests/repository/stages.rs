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
    let crash = "test deep ... \nfatal runtime error: stack overflow\nerror: test failed\n  process didn't exit successfully (signal: 6)";
    let output = format!(
        "running 1 test\ntest broken ... FAILED\n{failure}running 2 tests\ntest noisy ... INFO a log\nok\n{crash}"
    );
    assert_eq!(progress_of(&output), format!("{failure}{crash}\n"));
}

fn dependency_cache(command: &str, target: &Path, cache: &Path) {
    let mut script = Command::new(files::root().join("scripts/ci/dependency-cache"));
    let output = script.arg(command).env("CARGO_TARGET_DIR", target).env("DEPENDENCY_CACHE", cache).output();
    let output = output.unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
}

const DEPENDENCY: &str = "debug/build/tokio/0123456789abcdef/out/libtokio-0123456789abcdef.rlib";
const OUR_CRATE: &str =
    "debug/build/holdfast-core/0123456789abcdef/out/libholdfast_core-0123456789abcdef.rlib";

/// Saves a build, lets `change` modify the cache, and returns the libraries that are then restored.
fn restored_after(change: impl FnOnce(&Path)) -> Vec<&'static str> {
    let directory = tempfile::tempdir().unwrap();
    let [first, second, cache] = ["first", "second", "cache"].map(|name| directory.path().join(name));
    let libraries = [DEPENDENCY, OUR_CRATE];
    for library in &libraries {
        fs::create_dir_all(first.join(library).parent().unwrap()).unwrap();
        fs::write(first.join(library), "code").unwrap();
    }
    // CI saves after the build, and again at exit.
    dependency_cache("save", &first, &cache);
    dependency_cache("save", &first, &cache);
    change(&cache);
    dependency_cache("restore", &second, &cache);
    libraries.into_iter().filter(|library| second.join(library).exists()).collect()
}

#[test]
fn the_cache_keeps_the_dependencies_but_not_our_crates() {
    assert_eq!(restored_after(|_| {}), [DEPENDENCY]);
}

#[test]
fn a_damaged_cache_is_not_restored() {
    assert!(restored_after(|cache| fs::write(cache.join(DEPENDENCY), "co").unwrap()).is_empty());
}

#[test]
fn an_oversized_cache_is_not_restored() {
    let restored = restored_after(|cache| {
        fs::File::create(cache.join(DEPENDENCY)).unwrap().set_len(7 << 30).unwrap();
        // Without checksums, only the size can prevent the restore.
        fs::remove_file(cache.join("checksums")).unwrap();
    });
    assert!(restored.is_empty());
}
