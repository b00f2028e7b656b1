//! The container image sets `HOLDFAST_DATA_DIR`, which overrides `data_dir` in a configuration file.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Stdio;

use holdfast_tests::{LoopbackHost, PATIENCE, eventually, holdfast};
use tempfile::TempDir;
use tokio::process::Command;

use super::backups::error_of;

const IMAGE_DATA_DIR: &str = "/var/lib/holdfast";

/// A directory whose subdirectory `lib` replaces `/var/lib` for each command.
struct Container(TempDir);

impl Container {
    /// `None` if mounting is not permitted.
    fn new() -> Option<Self> {
        let may_mount = std::process::Command::new("unshare").args(["--mount", "true"]).output();
        let may_mount = may_mount.is_ok_and(|output| output.status.success());
        test_support::require(may_mount, "root, for a mount namespace").then_some(())?;
        let container = Self(TempDir::new().unwrap());
        fs::create_dir_all(container.path("lib/holdfast")).unwrap();
        Some(container)
    }

    fn path(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }

    fn command(&self, arguments: &str, in_file: &str, in_variable: &str) -> Command {
        let node = LoopbackHost::choose().reserve(1)[0];
        let (client, peer) = (node.client, node.peer);
        let text =
            format!("node_id = 1\ndata_dir = '{in_file}'\nlisten = '{client}'\npeer_listen = '{peer}'");
        fs::write(self.path("holdfast.toml"), text).unwrap();
        let mut command = Command::new("unshare");
        command.args(["--mount", "sh", "-c", r#"mount --bind lib /var/lib && exec "$@""#, "sh"]);
        command.arg(holdfast()).args(arguments.split(' ')).arg("--config=holdfast.toml");
        command.env("HOLDFAST_DATA_DIR", in_variable).current_dir(&self.0).kill_on_drop(true);
        command
    }

    /// Runs a node until it has opened its data directory.
    async fn serve(&self, in_file: &str, in_variable: &str) {
        let mut command = self.command("serve", in_file, in_variable);
        command.stdout(Stdio::null()).stderr(fs::File::create(self.path("log")).unwrap());
        let mut node = command.spawn().unwrap();
        eventually(PATIENCE, "the node serves", async || {
            let log = fs::read_to_string(self.path("log")).unwrap();
            assert!(node.try_wait().unwrap().is_none(), "{log}");
            log.contains("serving").then_some(())
        })
        .await;
        node.kill().await.unwrap();
    }

    fn has_node_in(&self, directory: impl AsRef<Path>) -> bool {
        self.0.path().join(directory).join("identity.hf").exists()
    }
}

#[tokio::test]
async fn a_new_node_is_not_put_into_the_images_directory_if_its_file_has_another() {
    let Some(container) = Container::new() else { return };
    for has_other_files in [false, true] {
        if has_other_files {
            fs::create_dir(container.path("lib/holdfast/lost+found")).unwrap();
        }
        for arguments in ["serve", "restore backup"] {
            let mut command = container.command(arguments, "volume", IMAGE_DATA_DIR);
            let output = tokio::time::timeout(PATIENCE, command.output()).await.expect(arguments).unwrap();
            assert_eq!(output.status.code(), Some(64), "{arguments}: {}", error_of(&output));
            assert!(error_of(&output).contains("which the container image sets"), "{}", error_of(&output));
        }
    }
    assert_eq!(fs::read_dir(container.path("lib/holdfast")).unwrap().count(), 1);
}

#[tokio::test]
async fn a_node_that_has_data_in_the_images_directory_keeps_starting() {
    let Some(container) = Container::new() else { return };
    container.serve(IMAGE_DATA_DIR, IMAGE_DATA_DIR).await;
    container.serve("volume", IMAGE_DATA_DIR).await;
    assert!(container.has_node_in("lib/holdfast") && !container.has_node_in("volume"));
}

#[tokio::test]
async fn another_value_of_the_variable_overrides_the_file_unless_it_is_empty() {
    let Some(container) = Container::new() else { return };
    container.serve("volume", "other").await;
    assert!(container.has_node_in("other") && !container.has_node_in("volume"));
    container.serve("volume", "").await;
    assert!(container.has_node_in("volume"));
}
