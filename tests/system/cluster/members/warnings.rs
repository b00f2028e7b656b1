//! What commands and scripts report about a cluster that is at risk, or that they cannot reach.

use std::process::Command;

use holdfast_tests::{Cluster, holdfast};

use super::sees;

const ROLLING_RESTART: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../scripts/rolling-restart");

/// Runs a command against one node, and returns its exit status, standard output and standard error.
fn run(command: &mut Command, url: &str) -> (Option<i32>, String, String) {
    let output = command.env("HOLDFAST_BIN", holdfast()).env("HOLDFAST_ENDPOINTS", url).output().unwrap();
    (
        output.status.code(),
        String::from_utf8(output.stdout).unwrap(),
        String::from_utf8(output.stderr).unwrap(),
    )
}

#[tokio::test(flavor = "multi_thread")]
async fn two_voters_cause_warnings_but_stop_no_command() {
    const WARNING: &str = "the cluster has only two voters";
    let cluster = Cluster::start(3).await;
    let leader = cluster.leader().await;
    let (client, removed) = (cluster.client(leader), cluster.others(leader)[0].to_string());

    let (status, out, err) =
        run(Command::new(holdfast()).args(["cluster", "remove", &removed]), client.url());
    assert_eq!((status, out), (Some(0), format!("removed node {removed}\n")), "{err}");
    assert!(err.contains(WARNING), "{err}");
    sees(&cluster, leader, "the hint", |view| view.0["hints"].to_string().contains(WARNING)).await;

    // The failing command ends the script at its first restart.
    let (_, out, err) = run(Command::new(ROLLING_RESTART).args(["--command", "false"]), client.url());
    assert!(out.contains("restarting node") && err.contains(WARNING), "{out}{err}");
}
