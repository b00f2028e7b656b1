//! What `scripts/release` agrees to publish.

use std::fs;
use std::os::unix::fs::symlink;
use std::process::{Command, Output};

use crate::files;

/// Publishes version 1.1.0 of a project with this changelog section. Its `docker` and `gh` only print their arguments.
fn publish(section: &str) -> Output {
    let project = tempfile::tempdir().unwrap();
    let path = |name: &str| project.path().join(name);
    for directory in ["scripts", "tools", "target/release-files/1.1.0"] {
        fs::create_dir_all(path(directory)).unwrap();
    }
    symlink(files::root().join("scripts/release"), path("scripts/release")).unwrap();
    for tool in ["tools/docker", "tools/gh"] {
        symlink("/bin/echo", path(tool)).unwrap();
    }
    fs::write(path("Cargo.toml"), "version = \"1.1.0\"\n").unwrap();
    fs::write(path("CHANGELOG.md"), format!("{section}\n## 1.0.0\n\nReleased on 2027-01-01.\n")).unwrap();
    fs::write(path("target/release-files/1.1.0/holdfast.tar.gz"), "").unwrap();
    Command::new(path("scripts/release"))
        .args(["v1.1.0", "sums", "publish"])
        .env("PATH", format!("{}:{}", path("tools").display(), std::env::var("PATH").unwrap()))
        .env_remove("CARGO_TARGET_DIR")
        .output()
        .unwrap()
}

#[test]
fn a_dated_section_is_published() {
    let output = publish("## 1.1.0\n\nReleased on 2027-02-01. Supports cluster versions 1 to 7.\n");
    assert!(output.status.success(), "{output:?}");
    assert!(String::from_utf8_lossy(&output.stdout).contains("release create v1.1.0"), "{output:?}");
}

#[test]
fn nothing_is_pushed_without_a_dated_section() {
    for section in ["## 1.1.0\n\nNot released yet.\n", ""] {
        let output = publish(section);
        assert_eq!(output.status.code(), Some(1), "{output:?}");
        assert!(String::from_utf8_lossy(&output.stderr).contains("no dated section for 1.1.0"), "{output:?}");
        assert!(String::from_utf8_lossy(&output.stdout).ends_with("release: publish\n"), "{output:?}");
    }
}
