//! Two clusters that split the lock namespace, using the commands in docs/operate/several-clusters.md.

use std::process::Output;

use bytes::Bytes;
use holdfast_tests::{Attempt, Cluster, PATIENCE, Response, Setup, eventually, holdfast, new_token};
use hyper::Method;
use serde_json::json;
use tokio::process::Command;

const PAGE: &str = include_str!("../../../docs/operate/several-clusters.md");
const HOUR_MS: u64 = 3_600_000;

fn example(number: usize) -> &'static str {
    PAGE.split("```sh\n").nth(number).unwrap().split("```").next().unwrap()
}

async fn shell(script: &str, main: &Cluster, billing: &Cluster) -> Output {
    let path = format!("{}:{}", holdfast().parent().unwrap().display(), std::env::var("PATH").unwrap());
    let mut command = Command::new("sh");
    command
        .args(["-ec", script])
        .current_dir(main.directory())
        .env("PATH", path)
        .env("HOLDFAST_TIMEOUT", "60s");
    command.env("MAIN", main.client(1).url()).env("BILLING", billing.client(1).url());
    command.kill_on_drop(true).output().await.unwrap()
}

/// Retries the request while the cluster has no leader.
async fn acquire(cluster: &Cluster, node: u64, attempt: &Attempt) -> Response {
    let call = async || {
        cluster.client(node).acquire(attempt).await.ok().filter(|response| !response.has_no_outcome())
    };
    eventually(PATIENCE, "an answer", call).await
}

async fn queue_becomes(cluster: &Cluster, lock: &str, len: usize) {
    let has_len = async || (cluster.client(1).lock(lock).await.ok()?.queue().len() == len).then_some(());
    eventually(PATIENCE, "the queue has its length", has_len).await;
}

#[track_caller]
fn assert_foreign(response: &Response, lock: &str) {
    assert_eq!(
        (response.status, response.code(), response.body["name"].as_str()),
        (421, "wrong_cluster", Some(lock))
    );
}

#[tokio::test]
async fn a_prefix_moved_between_clusters_never_has_two_holders_and_its_fences_rise() {
    // The cluster that starts first has the lower fences.
    let (billing, main) = (Cluster::start(1).await, Cluster::start(3).await);
    assert!(shell(example(1), &main, &billing).await.status.success());
    let holder = Attempt::at("jobs/1").ttl_ms(HOUR_MS);
    let old_fence = acquire(&main, 2, &holder).await.fence();
    assert!(acquire(&billing, 1, &Attempt::at("billing/1")).await.fence() < old_fence);
    assert_foreign(&acquire(&main, 3, &Attempt::at("billing/1")).await, "billing/1");

    let mixed_up = shell(&example(2).replace("$MAIN", "$BILLING"), &main, &billing).await;
    assert_eq!(mixed_up.status.code(), Some(78), "{mixed_up:?}");
    let why = shell("holdfast why jobs/1 --endpoints $BILLING", &main, &billing).await;
    assert!(String::from_utf8_lossy(&why.stdout).contains("does not own"), "{why:?}");

    let too_early = shell(&example(2).replace("--wait 10m", ""), &main, &billing).await;
    assert_eq!(too_early.status.code(), Some(75), "{too_early:?}");
    assert!(String::from_utf8_lossy(&too_early.stderr).contains("\"jobs/1\""), "{too_early:?}");
    let end_of_hold = async {
        for cluster in [&main, &billing] {
            assert_foreign(&acquire(cluster, 1, &Attempt::at("jobs/1")).await, "jobs/1");
        }
        assert_eq!(main.client(3).renew(&holder).await.unwrap().fence(), old_fence);
        main.client(3).release(&holder).await.unwrap().ok();
    };
    let again = example(2).replace("--wait", "--again --wait");
    let (moved, ()) = tokio::join!(shell(&again, &main, &billing), end_of_hold);
    assert!(moved.status.success(), "{moved:?}");

    for cluster in [&main, &billing] {
        cluster.kill_all();
        cluster.start_all();
    }
    assert!(acquire(&billing, 1, &Attempt::at("jobs/1")).await.fence() > old_fence);
    assert_foreign(&acquire(&main, 2, &Attempt::at("jobs/1")).await, "jobs/1");
    acquire(&main, 2, &Attempt::at("other")).await.ok();
    main.equal_digests(&main.ids()).await;
}

#[tokio::test]
async fn every_granting_route_rejects_a_foreign_name_and_waiters_are_notified() {
    let cluster = Setup { args: vec!["--audit=security".into()], ..Setup::nodes(1) }.start().await;
    let client = cluster.client(1);
    acquire(&cluster, 1, &Attempt::at("us").ttl_ms(HOUR_MS)).await.ok();
    let calls = [
        ("/v1/locks/us/acquire", json!({"wait_ms": 600_000})),
        ("/v1/elections/us/campaign", json!({"wait_ms": 600_000})),
        (
            "/v1/acquire",
            json!({"token": new_token(), "locks": [{"name": "eu/1"}, {"name": "us"}], "wait_ms": 600_000}),
        ),
    ];
    let call_all =
        || futures_util::future::join_all(calls.iter().map(|(path, body)| client.post(path, body, PATIENCE)));
    let change = async {
        queue_becomes(&cluster, "us", calls.len()).await;
        shell("holdfast prefixes set 'eu/*' --endpoints $MAIN", &cluster, &cluster).await
    };
    let (waited, changed) = tokio::join!(call_all(), change);
    assert!(String::from_utf8_lossy(&changed.stdout).contains("\"us\""), "{changed:?}");
    assert_eq!(changed.status.code(), Some(75), "{changed:?}");
    let json = [("content-type", "application/json")];
    let lock = Method::from_bytes(b"LOCK").unwrap();
    let terraform =
        client.send_with(lock, "/v1/terraform/us", &json, Bytes::from(r#"{"ID":"1"}"#), PATIENCE).await;
    for response in waited.into_iter().chain(call_all().await).chain([terraform]) {
        assert_foreign(&response.unwrap(), "us");
    }
    let locked = shell("holdfast lock us --endpoints $MAIN -- true", &cluster, &cluster).await;
    assert_eq!(locked.status.code(), Some(78), "{locked:?}");
    cluster.node(1).wait_for_log(r#""own":["eu/*"]"#).await;
    cluster.node(1).wait_for_log(r#""answer":"wrong_cluster""#).await;
}

#[tokio::test]
async fn new_redis_locks_on_a_foreign_name_are_rejected_and_existing_ones_delay_the_prefix_change() {
    let cluster = Setup::nodes(1).with_redis().start().await;
    acquire(&cluster, 1, &Attempt::at("ready")).await.ok();
    let mut redis = cluster.node(1).redis().await;
    assert_eq!(redis.ask("SET us:held t NX PX 3600000").await, "OK");
    let remove =
        async || shell("holdfast prefixes remove us: --again --endpoints $MAIN", &cluster, &cluster).await;
    let too_early = remove().await;
    assert_eq!(too_early.status.code(), Some(75), "{too_early:?}");
    for take in [
        "SET us:1 t NX PX 60000",
        "SETNX us:1 t",
        "MSETNX eu:1 t us:1 t",
        "EVAL return(redis.call('set','us:1','t','NX')) 0",
    ] {
        redis.ask(take).await.has("WRONGCLUSTER");
    }
    redis.pipeline(&["SELECT 1", "SETNX us:1 t", "SELECT 0"]).await.has("[OK, -WRONGCLUSTER");
    let allowed = ["SETNX eu:1 t", "PEXPIRE us:held 3600000", "DELEX us:held IFEQ t"];
    assert_eq!(redis.pipeline(&allowed).await, "[1, 1, 1]");
    assert!(remove().await.status.success());
}

#[tokio::test]
async fn the_command_that_remove_advises_clears_a_completed_run() {
    let cluster = Cluster::start(1).await;
    let run = async |script: &str| shell(script, &cluster, &cluster).await;
    assert!(
        run(r#"holdfast lock "ann's jobs/1" --once 24h --endpoints $MAIN -- true"#).await.status.success()
    );
    let remove = r#"holdfast prefixes remove "ann's jobs/*" --again --endpoints $MAIN"#;
    let error = String::from_utf8(run(remove).await.stderr).unwrap();
    let advised = error.split('`').nth(1).expect(&error);
    assert!(advised.starts_with("holdfast clear-run --prefix") && error.contains("can run again"), "{error}");
    let cleared = run(&format!("{advised}; {remove}")).await;
    assert!(cleared.status.success(), "{cleared:?}");
}

#[tokio::test]
async fn an_invalid_prefix_change_is_rejected_with_its_field_and_changes_nothing() {
    let cluster = Cluster::start(1).await;
    let (client, json) = (cluster.client(1), [("content-type", "application/json")]);
    for (body, status, cause) in [
        (json!({"own": [""], "replaces": 0}), 400, "`own` has a prefix that must not be empty"),
        (json!({"own": ["*"], "except": ["a*b"], "replaces": 0}), 400, "`except` has a prefix that has a *"),
        (json!({"own": ["a"], "except": ["a*"], "replaces": 0}), 400, "also an exception"),
        (json!({"own": ["a"], "replaces": 0, "fences_above": 1_u64 << 53}), 400, "`fences_above`"),
        (json!({"own": ["a"], "replaces": 7}), 409, "at revision 0"),
    ] {
        let response = client
            .send_with(Method::PUT, "/v1/prefixes", &json, body.to_string().into(), PATIENCE)
            .await
            .unwrap();
        assert!(response.status == status && response.detail().contains(cause), "{}", response.body);
    }
    let shown = client.get("/v1/prefixes").await.unwrap().ok().body;
    assert_eq!((&shown["revision"], &shown["own"]), (&json!(0), &json!(["*"])));
}

#[tokio::test]
async fn a_restored_cluster_has_the_prefixes_of_its_backup() {
    let (cluster, restored) = (Cluster::start(1).await, Setup::nodes(1).make());
    let node = restored.node(1);
    let script = format!(
        "export HOLDFAST_ENDPOINTS=$MAIN; holdfast prefixes remove us; holdfast cluster backup file
         holdfast restore file --node-id 1 --data-dir {} --initial-cluster 1={}",
        node.data_dir().display(),
        node.addresses().peer
    );
    let output = shell(&script, &cluster, &restored).await;
    assert!(output.status.success(), "{output:?}");
    node.start();
    assert_foreign(&acquire(&restored, 1, &Attempt::at("us")).await, "us");
    acquire(&restored, 1, &Attempt::at("eu")).await.ok();
}
