//! What commands and scripts report about a cluster that is at risk, or that they cannot reach.

use std::process::Command;

use holdfast_tests::{Cluster, Setup, holdfast};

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

#[tokio::test]
async fn a_rolling_restart_fails_with_a_reason_if_it_can_restart_nothing() {
    let never_started = Setup::nodes(1).make();
    for (args, expected, why) in [
        (&["--command", "true", "--patience", "0"][..], 1, "its status cannot be read"),
        (&["--command", "true", "--patience", "2m"], 64, "must be a number of seconds"),
        (&["--command", " "], 64, "usage:"),
        (&["--kubernetes", "scaled-to-zero"], 1, "has no pods"),
    ] {
        let mut script = Command::new(ROLLING_RESTART);
        script
            .args(args)
            .env("HOLDFAST_TIMEOUT", "200ms")
            .env("BASH_FUNC_kubectl%%", "() { echo default 0; }");
        let (status, out, err) = run(&mut script, never_started.client(1).url());
        assert_eq!((status, out.as_str()), (Some(expected), ""), "{args:?}: {err}");
        assert!(err.contains(why) && !err.contains("Traceback"), "{args:?}: {err}");
    }
}
