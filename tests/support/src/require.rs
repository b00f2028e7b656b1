//! Handles a missing tool or privilege: the test fails in CI, and is skipped and reported elsewhere.

use std::env;
use std::fs::OpenOptions;
use std::io::Write;
use std::path::{Path, PathBuf};

/// Returns `is_there`. A test that gets `false` returns, or leaves out the part that needs `what`.
///
/// The skip is printed, and appended to the file in `TEST_SKIPS_FILE`, which `scripts/test` reports.
///
/// # Panics
/// If `what` is missing and `CI=true`.
#[must_use]
pub fn require(is_there: bool, what: &str) -> bool {
    if !is_there {
        let is_ci = env::var("CI").as_deref() == Ok("true");
        skip(what, is_ci, env::var_os("TEST_SKIPS_FILE").as_deref().map(Path::new));
    }
    is_there
}

/// Finds a program in `PATH` or among the system's tools, and [requires](require) it.
#[must_use]
pub fn require_program(name: &str) -> Option<PathBuf> {
    let path = env::var_os("PATH").unwrap_or_default();
    let directories = env::split_paths(&path).chain(["/usr/local/bin".into(), "/usr/sbin".into()]);
    let found = directories.map(|directory| directory.join(name)).find(|path| path.is_file());
    require(found.is_some(), name).then_some(found?)
}

fn skip(what: &str, is_ci: bool, skips_file: Option<&Path>) {
    let thread = std::thread::current();
    let test = env::var("NEXTEST_TEST_NAME").unwrap_or_else(|_| thread.name().unwrap_or("a test").to_owned());
    let line = format!("{test} needs {}\n", what.trim().replace('\n', " "));
    assert!(!is_ci, "{line}With CI=true no test is skipped. Run scripts/install-deps, and test as root.");
    eprint!("SKIPPED: {line}");
    if let Some(path) = skips_file {
        let file = OpenOptions::new().create(true).append(true).open(path);
        file.and_then(|mut file| file.write_all(line.as_bytes())).expect("TEST_SKIPS_FILE is writable");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    #[should_panic(expected = "needs strace")]
    fn a_missing_tool_fails_in_ci() {
        skip("strace", true, None);
    }

    #[test]
    fn each_skip_is_one_line_with_the_name_of_its_test() {
        let path = env::temp_dir().join(format!("holdfast-skips-{}", std::process::id()));
        skip("root", false, Some(&path));
        skip("two\nlines\n", false, Some(&path));
        let skips = std::fs::read_to_string(&path).unwrap();
        std::fs::remove_file(&path).unwrap();
        let test = "require::tests::each_skip_is_one_line_with_the_name_of_its_test";
        assert_eq!(skips, format!("{test} needs root\n{test} needs two lines\n"));
    }
}
