//! Finding and clearing completed `once` runs.

use std::process::Output;
use std::time::Duration;

use futures_util::{StreamExt, stream};
use holdfast_tests::{Attempt, Cluster, Response};
use serde_json::{Value, json};

use crate::storage::backups::{error_of, json_output, run};

const PERIOD_MS: u64 = 86_400_000;

async fn post(cluster: &Cluster, path: &str, body: Value) -> Response {
    cluster.retrying_client(0).post(path, &body, Duration::ZERO).await
}

/// Runs a job, and returns its fence.
async fn complete(cluster: &Cluster, lock: &str, owner: &str) -> u64 {
    let attempt = Attempt::at(lock).owner(owner).once_ms(PERIOD_MS);
    let fence = cluster.retrying_client(0).acquire(&attempt).await.ok().fence();
    let body = json!({"token": attempt.token, "done": true});
    post(cluster, &format!("/v1/locks/-/release?name={lock}"), body).await.ok();
    fence
}

fn command(cluster: &Cluster, line: &str) -> Output {
    let line = format!("{line} --json --timeout 60s --endpoints {}", cluster.client(1).url());
    run(&line.split(' ').collect::<Vec<_>>())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_cleared_job_runs_again_and_a_retry_does_not_clear_the_newer_run() {
    let cluster = Cluster::start(3).await;
    let fence = complete(&cluster, "nightly", "cron").await;
    assert_eq!(json_output(&command(&cluster, "clear-run nightly --dry-run"))["runs"][0]["fence"], fence);
    assert_eq!(json_output(&command(&cluster, "clear-run nightly --reason rerun"))["fence"], fence);
    assert_eq!(command(&cluster, "clear-run nightly --reason rerun").status.code(), Some(76));

    let newer = complete(&cluster, "nightly", "cron").await;
    let retry =
        post(&cluster, "/v1/locks/nightly/clear-run", json!({"fence": fence, "reason": "rerun"})).await;
    assert_eq!(retry.code(), "not_holder");
    let bulk = json!({"prefix": "night", "max_fence": fence, "reason": "rerun"});
    assert_eq!(post(&cluster, "/v1/runs/clear", bulk).await.ok().body["cleared"], 0);
    assert_eq!(json_output(&command(&cluster, "runs"))["runs"][0]["fence"], newer);
    cluster.equal_digests(&cluster.ids()).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn leaked_runs_are_found_and_cleared_across_pages_without_touching_others() {
    const LEAKED: u64 = 1_010;
    let cluster = &Cluster::start(1).await;
    let leak = |number| async move {
        complete(cluster, &format!("mail/sent-{number}"), &format!("web-1:{number}")).await;
    };
    stream::iter(0..LEAKED).for_each_concurrent(32, leak).await;
    for (lock, owner) in [("billing/daily", "web-10"), ("mailbox", "web-1"), ("mail/weekly", "cron")] {
        complete(cluster, lock, owner).await;
    }
    let json = |line| json_output(&command(cluster, line));
    let all = json("runs");
    assert_eq!(all["prefixes"][0], json!({"prefix": "mail/", "runs": LEAKED + 1}));
    assert_eq!(all["owners"][0], json!({"owner": "web-1", "runs": LEAKED + 1}));
    assert_eq!(json("runs mail/")["prefixes"], json!([{"prefix": "mail/sent-", "runs": LEAKED}]));

    assert_eq!(json("clear-run --prefix mail/ --owner web-1 --dry-run")["total"], LEAKED);
    assert_eq!(json("clear-run --prefix mail/ --owner web-1 --reason leak")["cleared"], LEAKED);
    assert_eq!(json("clear-run --prefix mail/ --reason leak")["cleared"], 1);
    assert_eq!(json("clear-run --owner web-1 --reason leak")["cleared"], 1);
    assert_eq!(json("runs")["owners"], json!([{"owner": "web-10", "runs": 1}]));
}

#[tokio::test(flavor = "multi_thread")]
async fn nothing_is_cleared_without_a_selection_and_a_reason() {
    let cluster = Cluster::start(1).await;
    let fence = complete(&cluster, "a", "cron").await;
    for arguments in
        ["a", "--reason x", "--prefix= --reason x", "--owner= --reason x", "a --prefix a --reason x"]
    {
        let output = command(&cluster, &format!("clear-run {arguments}"));
        assert_eq!(output.status.code(), Some(64), "{arguments}: {}", error_of(&output));
    }
    for prefix in [Value::Null, json!("")] {
        let body = json!({"prefix": prefix, "max_fence": fence, "reason": "x"});
        assert_eq!(post(&cluster, "/v1/runs/clear", body).await.code(), "invalid_argument");
    }
    assert_eq!(json_output(&command(&cluster, "runs"))["total"], 1);
}
