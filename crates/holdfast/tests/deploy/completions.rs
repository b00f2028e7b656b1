//! Shell completions: the scripts load and work in real shells.

use std::process::Command;

use crate::tools::{holdfast, is_installed, succeeds};

fn script(shell: &str) -> (tempfile::TempDir, std::path::PathBuf) {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("_holdfast");
    std::fs::write(&path, succeeds(holdfast().args(["completions", shell]))).unwrap();
    (directory, path)
}

#[test]
fn bash_completes_commands_options_and_values() {
    let (_directory, path) = script("bash");
    let completed = |words: &str| {
        // What bash does when the tab key is pressed behind the last word.
        let line = format!(
            "source '{}'; COMP_WORDS=({words}); COMP_CWORD=$((${{#COMP_WORDS[@]}} - 1)); \
             _holdfast holdfast \"${{COMP_WORDS[COMP_CWORD]}}\" \"${{COMP_WORDS[COMP_CWORD - 1]}}\"; \
             printf '%s\\n' \"${{COMPREPLY[@]}}\"",
            path.display()
        );
        let said = succeeds(Command::new("bash").args(["-eu", "-c", &line]));
        said.lines().map(str::to_owned).collect::<Vec<_>>()
    };
    assert_eq!(completed("holdfast clu"), ["cluster"]);
    assert_eq!(completed("holdfast cluster st"), ["status"]);
    assert_eq!(completed("holdfast serve --data"), ["--data-dir"]);
    assert_eq!(completed("holdfast completions fi"), ["fish"]);
}

#[test]
fn zsh_and_fish_completions_have_valid_syntax() {
    for shell in ["zsh", "fish"] {
        let (_directory, path) = script(shell);
        if is_installed(shell) {
            assert_eq!(succeeds(Command::new(shell).arg("-n").arg(path)), "", "{shell}");
        }
    }
}

#[test]
fn fish_completes_a_command() {
    let (_directory, path) = script("fish");
    if is_installed("fish") {
        let line = format!("source '{}'; complete --do-complete 'holdfast cluster st'", path.display());
        let said = succeeds(Command::new("fish").args(["--no-config", "-c", &line]));
        assert!(said.starts_with("status"), "{said}");
    }
}
