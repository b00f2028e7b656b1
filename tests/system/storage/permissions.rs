//! Who may read the files in a data directory that the operator has created.

use std::fs::{self, Permissions};
use std::os::unix::fs::{MetadataExt, PermissionsExt, chown, symlink};
use std::path::{Path, PathBuf};
use std::process::Command;

use holdfast_tests::{Attempt, Cluster, Setup, holdfast};

const WARNING: &str = "other users may be able to read the data files";

fn mode(path: &Path) -> u32 {
    fs::metadata(path).unwrap().mode() & 0o777
}

#[tokio::test]
async fn other_users_cannot_read_the_data_and_the_umask_decides_about_the_group() {
    for umask in [0o002, 0o022] {
        let cluster = Setup::nodes(1).make();
        let (node, directory) = (cluster.node(1), cluster.node(1).data_dir());
        fs::create_dir_all(directory).unwrap();
        fs::set_permissions(directory, Permissions::from_mode(0o755)).unwrap();
        node.spawn(
            Command::new("sh").args(["-c", &format!(r#"umask {umask:03o}; exec "$0" "$@""#)]).arg(holdfast()),
        );
        cluster.ready().await;
        cluster.retrying_client(0).acquire(&Attempt::at("db")).await.ok();
        assert!(node.terminate().await.success());

        assert_eq!(mode(directory), 0o755);
        assert_eq!(mode(&directory.join("node-store")), 0o770 & !umask);
        let mut names: Vec<_> = fs::read_dir(directory)
            .unwrap()
            .map(|it| it.unwrap().file_name().into_string().unwrap())
            .collect();
        names.retain(|name| !["node-store", "lock", "witness.hf"].contains(&name.as_str()));
        assert!(names.iter().any(|name| name.starts_with("log-")), "{names:?}");
        for name in names {
            assert_eq!(mode(&directory.join(&name)), 0o660 & !umask, "{name}");
        }
    }
}

/// A stopped node with the modes that 0.14.0 left under a umask of 002. Also returns its data files and its node store.
async fn with_open_files() -> (Cluster, Vec<PathBuf>) {
    let cluster = Cluster::start(1).await;
    let directory = cluster.node(1).data_dir();
    assert!(cluster.node(1).terminate().await.success());
    let mut paths: Vec<_> = fs::read_dir(directory).unwrap().map(|it| it.unwrap().path()).collect();
    paths.retain(|path| !path.ends_with("lock") && !path.ends_with("witness.hf"));
    for path in &paths {
        fs::set_permissions(path, Permissions::from_mode(if path.is_dir() { 0o775 } else { 0o664 })).unwrap();
    }
    fs::set_permissions(directory, Permissions::from_mode(0o755)).unwrap();
    (cluster, paths)
}

#[tokio::test]
async fn a_starting_node_closes_only_its_own_old_files_to_other_users() {
    let (cluster, paths) = with_open_files().await;
    let (node, directory) = (cluster.node(1), cluster.node(1).data_dir());
    let foreign = [directory.join("notes.txt"), cluster.directory().join("linked")];
    for path in &foreign {
        fs::write(path, "").unwrap();
        fs::set_permissions(path, Permissions::from_mode(0o644)).unwrap();
    }
    symlink(&foreign[1], directory.join("link.hf")).unwrap();
    node.start();
    cluster.ready().await;

    let log = paths.iter().find(|path| path.to_str().unwrap().contains("/log-")).unwrap();
    assert_eq!([mode(log), mode(&directory.join("node-store")), mode(directory)], [0o660, 0o770, 0o755]);
    for path in &paths {
        assert_eq!(mode(path) & 0o007, 0, "{}", path.display());
    }
    assert_eq!(foreign.map(|path| mode(&path)), [0o644; 2]);
    assert!(!node.log().contains(WARNING));
}

#[tokio::test]
async fn files_that_root_owns_in_another_users_directory_stay_open_with_one_warning() {
    const NOBODY: u32 = 65_534;
    let (cluster, _) = with_open_files().await;
    let (node, directory) = (cluster.node(1), cluster.node(1).data_dir());
    if !test_support::require(chown(directory, Some(NOBODY), None).is_ok(), "root, to change an owner") {
        return;
    }
    node.start();
    cluster.ready().await;
    assert_eq!(mode(&directory.join("node-store")), 0o775);
    assert_eq!(node.log().matches(WARNING).count(), 1);
}
