//! The quick tests reuse what `cargo run -p holdfast` has compiled.

use std::collections::BTreeSet;
use std::path::Path;
use std::process::Command;

use crate::files;

/// The packages of the quick stage, as bash expands them.
const QUICK_PACKAGES: &str = "--package=holdfast{,-core,-model,-server,-client,-tests}";

/// Each crate that cargo builds for this selection, with its features.
fn crates_of(selection: &str) -> BTreeSet<String> {
    let tree =
        format!("\"$0\" tree --frozen --color never --prefix none --format '{{p}} [{{f}}]' {selection}");
    let output =
        Command::new("bash").args(["-c", &tree, env!("CARGO")]).current_dir(files::root()).output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    let lines = String::from_utf8(output.stdout).unwrap();
    lines.lines().map(|line| line.trim_end_matches(" (*)").to_owned()).collect()
}

#[test]
fn the_quick_tests_add_no_feature_to_a_dependency_of_the_program() {
    assert!(files::text(Path::new("scripts/test")).contains(QUICK_PACKAGES));
    let program = crates_of("--package=holdfast --edges no-dev");
    let built_again: Vec<_> = program.difference(&crates_of(QUICK_PACKAGES)).cloned().collect();
    files::none(
        &built_again,
        "the tests add features to these crates, so add them to `share-test-build` too",
    );
}
