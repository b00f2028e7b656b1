//! Man pages: one for each command, without formatter warnings.

use std::collections::BTreeSet;
use std::process::Command;

use crate::tools::{holdfast, is_installed, succeeds};

fn pages() -> (tempfile::TempDir, BTreeSet<String>) {
    let directory = tempfile::tempdir().unwrap();
    succeeds(holdfast().arg("man").arg(directory.path()));
    let names = std::fs::read_dir(directory.path()).unwrap();
    let names = names.map(|entry| entry.unwrap().file_name().into_string().unwrap()).collect();
    (directory, names)
}

/// The commands that a help text lists, under one heading or several.
fn commands_in(help: &str) -> impl Iterator<Item = &str> {
    let sections = help.split("\n\n").filter_map(|section| section.split_once(":\n"));
    let lists = sections.take_while(|(heading, _)| !["Arguments", "Options"].contains(heading));
    let listed = lists.flat_map(|(_, list)| list.lines()).filter_map(|line| line.split_whitespace().next());
    listed.filter(|name| *name != "help")
}

#[test]
fn the_man_pages_match_the_list_of_commands() {
    let mut expected = BTreeSet::from(["holdfast.1".to_owned()]);
    for command in commands_in(&succeeds(holdfast().arg("--help"))) {
        expected.insert(format!("holdfast-{command}.1"));
        for inner in commands_in(&succeeds(holdfast().args([command, "--help"]))) {
            expected.insert(format!("holdfast-{command}-{inner}.1"));
        }
    }
    assert!(expected.len() > 20 && expected.contains("holdfast-cluster-status.1"), "{expected:?}");
    assert_eq!(pages().1, expected);
}

#[test]
fn the_man_pages_pass_groff_and_mandoc_checks() {
    let (directory, names) = pages();
    let paths = || names.iter().map(|name| directory.path().join(name));
    if is_installed("groff") {
        for path in paths() {
            let said = succeeds(Command::new("groff").args(["-k", "-man", "-ww", "-z"]).arg(&path));
            assert_eq!(said, "", "{}", path.display());
        }
    }
    if is_installed("mandoc") {
        succeeds(Command::new("mandoc").args(["-T", "lint", "-W", "error,stop"]).args(paths()));
    }
}

#[test]
fn the_serve_man_page_lists_options_with_their_variables() {
    let (directory, _) = pages();
    let page = std::fs::read_to_string(directory.path().join("holdfast-serve.1")).unwrap();
    for word in ["data\\-dir", "HOLDFAST_DATA_DIR", ":7101"] {
        assert!(page.contains(word), "{word}");
    }
}
