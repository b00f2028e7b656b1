//! Leadership transfers, both manual and during a rolling restart.

use std::path::Path;
use std::process::Command;
use std::time::Duration;

use holdfast_client::Client;
use holdfast_tests::{Cluster, PATIENCE, Setup, eventually, holdfast};
use serde_json::json;

use super::load::Load;
use super::{leader_and_term, sees, transfer};
use crate::storage::backups::run;

#[tokio::test(flavor = "multi_thread")]
async fn a_leader_transfer_returns_once_the_target_leads() {
    let cluster = Cluster::start(3).await;
    let urls: Vec<_> = cluster.nodes().iter().map(|node| node.client().url().to_owned()).collect();
    let load = Load::start("load", &urls, 3).await;
    for to in [1, 2, 3, 1, 3, 2, 1] {
        let through = cluster.others(to)[usize::try_from(to).unwrap() % 2];
        let response = transfer(&cluster, through, to).await.ok();
        assert_eq!(response.body["leader_id"], to);
        assert_eq!(cluster.status(through).await.unwrap().leader_id(), Some(to));
    }
    let before = cluster.leader().await;
    let response = cluster.client(1).post("/v1/cluster/transfer", &json!({}), PATIENCE).await.unwrap().ok();
    assert_ne!(response.body["leader_id"], before);
    let gap = load.stop().await;
    assert!(gap < Duration::from_secs(1), "{gap:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_leader_transfer_to_an_unfit_node_is_refused() {
    let cluster = Cluster::start(3).await;
    let learner = cluster.joiner(4, &[1], &["--learner"]);
    learner.start();
    learner.ready(PATIENCE).await;
    let before = leader_and_term(&cluster).await;
    let away = cluster.others(before.0)[0];

    let unknown = transfer(&cluster, 1, 9).await;
    assert_eq!((unknown.status, unknown.code()), (404, "not_found"));
    let no_vote = transfer(&cluster, 1, 4).await;
    assert_eq!((no_vote.status, no_vote.code()), (400, "invalid_argument"));
    assert!(no_vote.detail().contains("learner"), "{}", no_vote.detail());
    transfer(&cluster, 1, before.0).await.ok(); // It leads already.
    cluster.node(away).pause();
    let silent = transfer(&cluster, before.0, away).await;
    assert_eq!((silent.status, silent.code()), (409, "unsafe"));
    cluster.node(away).resume();
    assert_eq!(leader_and_term(&cluster).await, before);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_rolling_restart_fails_no_call_of_the_rust_client() {
    let cluster = Cluster::start(3).await;
    let urls: Vec<_> = cluster.nodes().iter().map(|node| node.client().url().to_owned()).collect();
    let load = Load::start("load", &urls, 3).await;
    let client = Client::builder().endpoints(urls.clone()).build().unwrap();
    let mut guard = client.lock("kept").ttl(Duration::from_secs(5)).acquire().await.unwrap();
    let (stop, stopped) = tokio::sync::watch::channel(false);
    let calls = tokio::spawn(async move {
        let mut done = 0_u32;
        while !*stopped.borrow() {
            let mut guard = client.lock("busy").acquire().await.expect("no call fails");
            guard.release().await.expect("no call fails");
            done += 1;
        }
        done
    });
    roll(&cluster, &urls).await;
    stop.send_replace(true);
    assert!(calls.await.unwrap() > 10);
    guard.release().await.unwrap();
    let gap = load.stop().await;
    assert!(gap < Duration::from_secs(1), "{gap:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_voter_of_the_highest_priority_leads_also_after_a_rolling_restart() {
    // With a long election timeout, a busy machine neither changes the leader nor makes a voter unfit.
    let timeout = "--election-timeout=2s";
    let mut cluster = Setup { args: vec![timeout.into()], ..Setup::nodes(1) }.start().await;
    let learner = ["--leader-priority", "9", "--learner"];
    for (id, args) in
        [(2, &["--leader-priority", "-1", timeout]), (3, &["--leader-priority", "5", timeout]), (4, &learner)]
    {
        let node = cluster.joiner(id, &[1], args);
        node.start();
        node.ready(PATIENCE).await;
        cluster.adopt(node);
    }
    sees(&cluster, 1, "that node 3 leads", |view| view.leader_id() == Some(3)).await;

    transfer(&cluster, 1, 2).await.ok();
    let urls: Vec<_> = cluster.nodes().iter().map(|node| node.client().url().to_owned()).collect();
    eventually(PATIENCE, "the status shows the priorities and the operator's choice", async || {
        let status = String::from_utf8(run(&["cluster", "status", "--endpoints", &urls[0]]).stdout).unwrap();
        let last_words: Vec<_> = status.lines().filter_map(|line| line.split_whitespace().last()).collect();
        let has_priorities = last_words.ends_with(&["PRIORITY", "0", "-1", "5", "9"]);
        (has_priorities && status.contains("2, pinned by a transfer")).then_some(())
    })
    .await;

    transfer(&cluster, 1, 3).await.ok();
    let status = String::from_utf8(run(&["cluster", "status", "--endpoints", &urls[2]]).stdout).unwrap();
    assert!(status.contains("PRIORITY") && !status.contains("pinned"), "{status}");
    roll(&cluster, &urls).await;
    assert_eq!(cluster.leader().await, 3);
}

/// Runs `scripts/rolling-restart`, and restarts a node whenever the script requests it through a file.
async fn roll(cluster: &Cluster, urls: &[String]) {
    let script = Path::new(env!("CARGO_MANIFEST_DIR")).join("../scripts/rolling-restart");
    let directory = cluster.directory().display();
    let command =
        format!("touch {directory}/wanted-{{id}}; until [ -e {directory}/done-{{id}} ]; do sleep 0.05; done");
    let mut script = Command::new(script)
        .args(["--skip-comparison", "--command", &command, "--endpoints", &urls.join(",")])
        .env("HOLDFAST_BIN", holdfast())
        .spawn()
        .unwrap();
    let mut left = cluster.ids();
    let status = eventually(PATIENCE * 2, "all nodes are restarted", async || {
        if let Some(at) = left.iter().position(|id| cluster.directory().join(format!("wanted-{id}")).exists())
        {
            let id = left.swap_remove(at);
            assert!(cluster.node(id).terminate().await.success());
            cluster.node(id).start();
            std::fs::write(cluster.directory().join(format!("done-{id}")), "").unwrap();
        }
        script.try_wait().unwrap()
    })
    .await;
    assert!(status.success() && left.is_empty(), "{status}, not restarted: {left:?}");
}
