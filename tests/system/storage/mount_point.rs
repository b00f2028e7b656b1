//! A data directory that is the mount point of a new ext4 volume, as in docs/operate/data-directory.md.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::os::unix::process::CommandExt;
use std::path::PathBuf;
use std::process::Command;

use holdfast_tests::{Attempt, LoopbackHost, Setup, holdfast};
use tempfile::TempDir;

use super::backups::{back_up, error_of, json_output, restore_node, run};

const PAGE: &str = include_str!("../../../docs/operate/data-directory.md");
const NOBODY: u32 = 65_534;

/// An ext4 file system in a sparse file, unmounted when it is dropped.
struct Volume {
    mount_point: PathBuf,
    directory: TempDir,
}

impl Volume {
    /// `None` if mounting is not permitted. A container without loop devices gets a tmpfs with the same content.
    fn mount() -> Option<Self> {
        let directory = TempDir::with_prefix("holdfast-test-volume-").unwrap();
        fs::set_permissions(&directory, Permissions::from_mode(0o755)).unwrap();
        let script =
            "mkdir data && truncate -s 512M image && { mkfs.ext4 -q image && mount -o loop image data ||
            { mount -t tmpfs -o size=512m,mode=755 tmpfs data && mkdir -m 700 data/lost+found; }; }";
        let output = Command::new("sh").args(["-c", script]).current_dir(&directory).output().unwrap();
        test_support::require(output.status.success(), "root, to mount a volume")
            .then(|| Self { mount_point: directory.path().join("data"), directory })
    }

    fn path(&self) -> &str {
        self.mount_point.to_str().unwrap()
    }

    /// Runs the first code block of a section of the page on this volume.
    fn follow(&self, heading: &str) {
        let block =
            PAGE.split_once(heading).unwrap().1.split_once("```sh\n").unwrap().1.split_once("```").unwrap().0;
        let script = block.replace("/var/lib/holdfast", self.path());
        assert!(Command::new("sh").args(["-ec", &script]).status().unwrap().success(), "{script}");
    }

    /// The error of a node that cannot start on this volume.
    fn error_of_serve(&self, mut holdfast: Command) -> String {
        let node = LoopbackHost::choose().reserve(1)[0];
        holdfast.args(["serve", "--node-id", "1", "--data-dir", self.path()]);
        holdfast.args(["--listen", &node.client.to_string(), "--peer-listen", &node.peer.to_string()]);
        error_of(&holdfast.output().unwrap())
    }
}

impl Drop for Volume {
    fn drop(&mut self) {
        // Unmount lazily, because the node may still be exiting.
        let _ = Command::new("umount").arg("-l").arg(&self.mount_point).status();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_on_a_new_volume_is_backed_up_restored_and_recovered() {
    let Some(volume) = Volume::mount() else { return };
    let cluster = Setup { data_dirs: vec![volume.mount_point.clone()], ..Setup::nodes(1) }.start().await;
    let attempt = Attempt::at("db").ttl_ms(600_000);
    let fence = cluster.retrying_client(0).acquire(&attempt).await.ok().fence();
    let backup = volume.directory.path().join("locks.hfbackup");
    json_output(&back_up(cluster.client(1).url(), &backup));

    cluster.kill_all();
    volume.follow("## Empty a data directory");
    restore_node(&backup, &cluster, 1, &[]);
    cluster.start_all();
    cluster.ready().await;
    assert_eq!(cluster.retrying_client(0).renew(&attempt).await.ok().fence(), fence);

    cluster.kill_all();
    volume.follow("## Copy a data directory");
    json_output(&run(&["recover", "--data-dir", volume.path(), "--node-id", "1", "--yes", "--json"]));
    cluster.start_all();
    cluster.ready().await;
    cluster.retrying_client(0).renew(&attempt).await.ok();
    assert!(volume.mount_point.join("lost+found").is_dir());
}

#[test]
fn a_node_on_a_read_only_volume_reports_the_line_that_the_unit_needs() {
    let Some(volume) = Volume::mount() else { return };
    assert!(Command::new("mount").args(["-o", "remount,ro", volume.path()]).status().unwrap().success());
    let error = volume.error_of_serve(Command::new(holdfast()));
    assert!(error.contains(&format!("ReadWritePaths={}", volume.path())), "{error}");
}

#[test]
fn a_node_on_a_volume_that_belongs_to_root_reports_how_to_change_the_owner() {
    let Some(volume) = Volume::mount() else { return };
    // Another user may not be able to reach the build directory.
    let binary = volume.directory.path().join("holdfast");
    assert!(Command::new("install").arg(holdfast()).arg(&binary).status().unwrap().success());
    let mut unprivileged = Command::new(binary);
    unprivileged.uid(NOBODY).gid(NOBODY);
    let error = volume.error_of_serve(unprivileged);
    assert!(error.contains(&format!("chown -R holdfast:holdfast {}", volume.path())), "{error}");
}
