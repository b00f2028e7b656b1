//! Who may read the files in a data directory that the operator has created.

use std::fs::{self, Permissions};
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::Path;
use std::process::Command;

use holdfast_tests::{Attempt, Setup, holdfast};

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
