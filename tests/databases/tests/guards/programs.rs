//! Runs the programs that users combine with the guards, and reads their examples from the manual.

use std::fs;
use std::io::{Seek, Write};
use std::path::{Path, PathBuf};
use std::process::{Command, Output};

pub(crate) const GUIDE: &str = "docs/guide/fencing.md";
pub(crate) const TABLES_GUIDE: &str = "docs/guide/protected-tables.md";
pub(crate) const TOOLS_GUIDE: &str = "docs/guide/fencing-tools.md";

/// The absolute path of a file in the repository.
pub(crate) fn path(file: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../..").join(file)
}

/// The text of a file in the repository.
pub(crate) fn text(file: &str) -> String {
    fs::read_to_string(path(file)).unwrap()
}

/// The first code block of a page that contains this string.
pub(crate) fn example(page: &str, containing: &str) -> String {
    let page = text(page);
    let block = page.split("```").skip(1).step_by(2).find(|block| block.contains(containing));
    block.unwrap_or_else(|| panic!("no example with {containing}")).split_once('\n').unwrap().1.to_owned()
}

/// Runs a command with this standard input.
pub(crate) fn run_with_input(command: &mut Command, input: &str) -> Output {
    let mut file = tempfile::tempfile().unwrap();
    file.write_all(input.as_bytes()).unwrap();
    file.rewind().unwrap();
    command.stdin(file).output().unwrap()
}

/// Asserts that a program succeeded, and returns its standard output.
#[track_caller]
pub(crate) fn succeeded(output: Output) -> String {
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).unwrap()
}

/// Asserts that a program failed with this string in its error output.
#[track_caller]
pub(crate) fn assert_failed(output: &Output, error: &str) {
    assert!(
        !output.status.success() && String::from_utf8_lossy(&output.stderr).contains(error),
        "{output:?}"
    );
}

/// Runs a scenario of `sqlalchemy_app.py` with Debian's Python. Returns `false` if its libraries are missing.
pub(crate) fn run_sqlalchemy_app(scenario: &str, url: &str, arguments: &[&str]) -> bool {
    let packages = Path::new("/usr/lib/python3/dist-packages");
    let is_installed = ["alembic", "psycopg2", "pymysql"].iter().all(|name| packages.join(name).is_dir());
    if !test_support::require(is_installed, "python3-alembic, python3-psycopg2 and python3-pymysql") {
        return false;
    }
    let mut python = Command::new("/usr/bin/python3");
    python.arg(path("tests/databases/tests/guards/sqlalchemy_app.py")).args([scenario, url]).args(arguments);
    succeeded(python.output().unwrap());
    true
}
