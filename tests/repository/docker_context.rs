//! The Docker build context has the files that cargo needs, and leaves out those that users edit.

use std::fs;
use std::path::Path;
use std::process::Command;

use crate::files;

/// The paths that `.dockerignore` lets into the context.
fn included_paths() -> Vec<String> {
    let text = files::text(Path::new(".dockerignore"));
    assert_eq!(text.lines().find(|line| !line.starts_with('#')), Some("*"));
    text.lines().filter_map(|line| line.strip_prefix('!')).map(str::to_owned).collect()
}

#[test]
fn cargo_can_load_the_workspace_from_the_context() {
    let context = tempfile::tempdir().unwrap();
    let mut copy = Command::new("cp");
    copy.args(["--recursive", "--parents"]).args(included_paths()).arg(context.path());
    assert!(copy.current_dir(files::root()).status().unwrap().success());
    for member in fs::read_dir(context.path().join("crates")).unwrap() {
        let member = member.unwrap().path();
        for excluded in ["examples", "tests"].map(|name| member.join(name)) {
            if excluded.exists() {
                fs::remove_dir_all(excluded).unwrap();
            }
        }
    }
    let tree = Command::new(env!("CARGO")).args(["tree", "--frozen"]).current_dir(&context).output().unwrap();
    let error = String::from_utf8_lossy(&tree.stderr);
    assert!(tree.status.success(), "add the new workspace member or target to .dockerignore: {error}");
}

#[test]
fn settings_and_documentation_stay_out_of_the_context() {
    for path in [".env", "docker-compose.yml", "certs/client", "docs/README.md", "tests/system/main.rs"] {
        assert!(!included_paths().iter().any(|included| Path::new(path).starts_with(included)), "{path}");
    }
}
