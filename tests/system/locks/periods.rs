//! Periods that begin with the first call, on real nodes.

use std::time::Duration;

use holdfast_tests::{Attempt, Client, Cluster, PATIENCE, Response, Setup, let_pass};
use reqwest::Method;
use serde_json::json;

use crate::storage::backups::{self, back_up, json_output, restore_node};

pub(crate) const PERIOD_MS: u64 = 3_600_000;

fn job(lock: &str) -> Attempt {
    Attempt::at(lock).once_ms(PERIOD_MS)
}

async fn acquire(node: &Client, attempt: &Attempt, elapsed: &[&str]) -> Response {
    let mut headers = vec![("content-type", "application/json")];
    headers.extend(elapsed.iter().map(|value| ("holdfast-elapsed-ms", *value)));
    let (path, body) = (format!("/v1/locks/{}/acquire", attempt.lock), attempt.body().to_string());
    node.send_with(Method::POST, &path, &headers, body.into(), PATIENCE).await.unwrap()
}

/// Runs the job in a call that began `elapsed_ms` ago.
pub(crate) async fn run(node: &Client, lock: &str, elapsed_ms: u64, done: bool) {
    let attempt = job(lock);
    acquire(node, &attempt, &[&elapsed_ms.to_string()]).await.ok();
    let release = json!({"token": attempt.token, "done": done});
    node.post(&format!("/v1/locks/{lock}/release"), &release, PATIENCE).await.unwrap().ok();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_retry_does_not_move_the_next_run_and_the_history_shows_both_attempts() {
    let cluster = Cluster::start(1).await;
    let node = cluster.client(1);
    run(&node, "job", PERIOD_MS - 600_000, false).await;
    run(&node, "job", 0, true).await;

    let (timed, untimed) =
        (acquire(&node, &job("job"), &["0"]).await, acquire(&node, &job("job"), &[]).await);
    assert_eq!([timed.code(), untimed.code()], ["already_done"; 2]);
    let why = node.get("/v1/locks/job/why").await.unwrap().ok();
    assert!(timed.millis("next_in_ms") <= Duration::from_secs(600));
    assert!(why.body["done"]["next_in_ms"].as_u64().unwrap() <= 600_000);
    assert!(untimed.millis("next_in_ms") > Duration::from_secs(3_000));
    let endings = node.get("/v1/locks/job/history").await.unwrap().ok().body["endings"].clone();
    let results: Vec<_> =
        endings.as_array().unwrap().iter().map(|hold| json!([hold["ended"], hold["done"]])).collect();
    assert_eq!(results, [json!(["released", true]), json!(["released", false])]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_period_ends_during_an_outage() {
    let cluster = Cluster::start(3).await;
    let left = Duration::from_secs(3);
    run(&cluster.client(1), "job", PERIOD_MS - left.as_millis() as u64, true).await;
    cluster.kill_all();
    let_pass(left).await;
    cluster.start_all();
    cluster.ready().await;
    let follower = cluster.client(cluster.others(cluster.leader().await)[0]);
    acquire(&follower, &job("job"), &["0"]).await.ok();
    assert_eq!(acquire(&follower, &job("job"), &[]).await.code(), "already_done");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_run_in_a_backup_does_not_delay_the_next_run_after_a_restore() {
    let old = Cluster::start(1).await;
    let (left, file) = (Duration::from_secs(3), old.directory().join("backup"));
    run(&old.client(1), "job", PERIOD_MS - left.as_millis() as u64, true).await;
    json_output(&back_up(old.client(1).url(), &file));
    old.kill_all();
    let_pass(left).await;
    let new = Setup::nodes(1).make();
    restore_node(&file, &new, 1, &[]);
    new.start_all();
    new.ready().await;
    acquire(&new.client(1), &job("job"), &["0"]).await.ok();
    assert_eq!(acquire(&new.client(1), &job("job"), &[]).await.code(), "already_done");
}

#[tokio::test(flavor = "multi_thread")]
async fn below_version_9_the_duration_is_ignored() {
    let cluster = Setup { args: vec!["--max-cluster-version=8".into()], ..Setup::nodes(1) }.start().await;
    let node = cluster.client(1);
    run(&node, "job", PERIOD_MS, true).await;
    assert!(acquire(&node, &job("job"), &["0"]).await.millis("next_in_ms") > Duration::from_secs(3_000));
}

#[tokio::test(flavor = "multi_thread")]
async fn the_command_shows_each_result_and_who_last_did_the_job() {
    let cluster = Cluster::start(1).await;
    let node = cluster.client(1);
    run(&node, "job", PERIOD_MS, false).await;
    run(&node, "job", PERIOD_MS, true).await;
    let output = |command| {
        String::from_utf8(backups::run(&[command, "job", "--endpoints", node.url()]).stdout).unwrap()
    };
    let (history, why) = (output("history"), output("why"));
    let rows: Vec<_> = history.lines().skip(1).collect();
    assert!(rows[0].contains("released, run completed"), "{history}");
    assert!(rows[1].contains("released, run incomplete"), "{history}");
    assert!(why.contains("The job was last done by") && !why.contains("next run"), "{why}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_malformed_duration_is_rejected_and_a_huge_one_is_not() {
    let cluster = Cluster::start(1).await;
    let node = cluster.client(1);
    for values in
        [&[""][..], &["-1"], &["+1"], &["1.5"], &["1s"], &["1, 2"], &["1", "2"], &["18446744073709551616"]]
    {
        let response = acquire(&node, &job("job"), values).await;
        assert_eq!(response.code(), "invalid_argument", "{values:?}");
        assert!(response.detail().contains("Holdfast-Elapsed-Ms"), "{}", response.detail());
    }
    run(&node, "job", u64::MAX, true).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn clearing_a_prefix_also_clears_the_periods_of_failed_attempts() {
    let cluster = Cluster::start(1).await;
    let node = cluster.client(1);
    run(&node, "job", PERIOD_MS - 600_000, false).await;
    let clear = json!({"prefix": "jo", "max_fence": 1_u64 << 52, "reason": "a leak"});
    assert_eq!(node.post("/v1/runs/clear", &clear, PATIENCE).await.unwrap().ok().body["cleared"], 0);
    run(&node, "job", 0, true).await;
    assert!(acquire(&node, &job("job"), &["0"]).await.millis("next_in_ms") > Duration::from_secs(3_000));
}
