//! The CLI commands with which an operator diagnoses and fixes problems.

use std::process::{Command, Stdio};
use std::time::Duration;

use holdfast_tests::{Attempt, Cluster, PATIENCE, Setup, eventually, holdfast};
use serde_json::{Value, json};

const LONG_MS: u64 = 600_000;

/// The exit status, standard output and standard error of a command.
pub(crate) struct Typed {
    pub(crate) status: i32,
    pub(crate) text: String,
}

impl Typed {
    #[track_caller]
    pub(crate) fn ok(self) -> String {
        assert_eq!(self.status, 0, "{}", self.text);
        self.text
    }
}

pub(crate) async fn typed(endpoints: &str, line: &str) -> Typed {
    let mut command = Command::new(holdfast());
    command.args(line.split(' ')).env("HOLDFAST_ENDPOINTS", endpoints).stdin(Stdio::null());
    let output = tokio::task::spawn_blocking(move || command.output().unwrap()).await.unwrap();
    let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    Typed { status: output.status.code().unwrap(), text }
}

/// Starts a cluster with long timeouts, so that CPU load from the CLI processes does not trigger elections.
async fn three_nodes() -> Cluster {
    let args = ["--heartbeat-interval", "250ms", "--election-timeout", "2s"].map(String::from).into();
    Setup { args, ..Setup::nodes(3) }.start().await
}

#[tokio::test]
async fn every_node_reports_cluster_wide_refusals_and_all_nodes_even_after_a_restart() {
    let cluster = three_nodes().await;
    cluster.retrying_client(0).acquire(&Attempt::at("db").ttl_ms(LONG_MS)).await.ok();
    for id in cluster.ids() {
        assert_eq!(cluster.client(id).acquire(&Attempt::at("db")).await.unwrap().code(), "held");
    }
    let follower = cluster.node(cluster.others(cluster.leader().await)[0]);
    follower.kill();
    follower.start();
    cluster.ready().await;
    let backup = cluster.directory().join("backup");
    typed(cluster.client(2).url(), &format!("backup {}", backup.display())).await.ok();
    for id in cluster.ids() {
        let overview = cluster.client(id).get("/v1/overview").await.unwrap().ok().body;
        let seen =
            [&overview["totals"]["refused"], &overview["contended"][0]["refused"], &overview["complete"]];
        assert_eq!(json!(seen), json!([3, 3, true]), "node {id}");
        eventually(PATIENCE, "all three report a disk, and node 2 its backup", async || {
            let nodes = cluster.client(id).get("/v1/cluster/nodes").await.ok()?.body["nodes"].take();
            let facts = |node: &Value| {
                (node["disk_total_bytes"].as_u64() > Some(0), node["last_backup_ms_ago"].is_u64())
            };
            nodes.as_array()?.iter().map(facts).eq([(true, false), (true, true), (true, false)]).then_some(())
        })
        .await;
    }
}

#[tokio::test]
async fn force_release_all_spans_several_requests_and_ends_only_its_hosts_holds() {
    let cluster = Cluster::start(1).await;
    let client = cluster.client(1);
    for batch in 0..201 {
        let locks: Vec<_> = (0..50).map(|n| json!({"name": format!("jobs/{batch}/{n}")})).collect();
        let body = json!({"locks": locks, "owner": format!("web-1:{batch}"), "ttl_ms": LONG_MS});
        client.post("/v1/acquire", &body, Duration::ZERO).await.unwrap().ok();
    }
    for line in ["acquire other --owner web-1 --ttl 10m", "acquire jobs/z --owner web-10:1 --ttl 10m"] {
        typed(client.url(), line).await.ok();
    }
    let page = typed(client.url(), "list --owner web-1:200 --limit 2 --after jobs/200/1").await.ok();
    assert!(
        page.contains("jobs/200/10 ") && page.contains(r#"for more, pass --after "jobs/200/11""#),
        "{page}"
    );
    assert_eq!(typed(client.url(), "force-release-all web-1").await.status, 64, "it needs a reason");
    let preview = typed(client.url(), "force-release-all web-1 --reason dead --dry-run").await.ok();
    assert!(preview.contains("10051 holds and 0 waits would end"), "{preview}");
    let ended =
        typed(client.url(), "force-release-all web-1 --prefix jobs/ --reason dead --by olga").await.ok();
    assert!(ended.starts_with("ended 10050 holds"), "{ended}");
    let list = typed(client.url(), "list").await.ok();
    assert_eq!(
        list.lines().skip(1).filter_map(|row| row.split(' ').next()).collect::<Vec<_>>(),
        ["jobs/z", "other"]
    );
    assert!(typed(client.url(), "history jobs/7/7").await.ok().contains("forced, by olga: dead"));

    let session = client.post("/v1/sessions", &json!({}), Duration::ZERO).await.unwrap().ok().body;
    let end = format!("session force-end {} --reason hung", session["id"].as_str().unwrap());
    assert!(typed(client.url(), &end).await.ok().starts_with("ended session"));
    assert_eq!(typed(client.url(), &end).await.status, 76);
}

#[tokio::test]
async fn a_delayed_lock_is_listed_as_such_and_the_suggested_wait_outlasts_the_delay() {
    let cluster = Cluster::start(1).await;
    let url = cluster.client(1).url().to_owned();
    typed(&url, "acquire printer --ttl 100ms --delay 5m").await.ok();
    let is_delayed = async || typed(&url, "list").await.ok().contains("printer  delayed").then_some(());
    eventually(PATIENCE, "the lock is listed as delayed", is_delayed).await;
    let text = typed(&url, "acquire printer").await.text;
    assert!(text.contains("--wait 5m") || text.contains("--wait 6m"), "{text}");
}

#[tokio::test]
async fn messages_in_an_outage_lead_with_its_cause() {
    let cluster = three_nodes().await;
    cluster.retrying_client(0).acquire(&Attempt::at("db").owner("a").ttl_ms(LONG_MS)).await.ok();
    let dead = cluster.leader().await;
    cluster.node(dead).kill();
    let others = cluster.others(dead);
    let leader = cluster.client(cluster.leader_among(&others).await);
    let warning = eventually(PATIENCE, "the leader warns of its follower", async || {
        let report = leader.get("/readyz?verbose&format=json").await.ok()?.body;
        report["warnings"].as_array()?.iter().find(|warning| warning["name"] == "followers").cloned()
    })
    .await;
    assert!(
        warning["detail"].as_str().unwrap().starts_with(&format!("node {dead} does not respond")),
        "{warning}"
    );
    let status = typed(leader.url(), "status").await.ok();
    assert!(
        status.contains(&format!("degraded; node {dead} does not respond"))
            && !status.contains("has stored no"),
        "{status}"
    );

    cluster.node(others[0]).kill();
    let last = cluster.client(others[1]);
    let Typed { status, text } = typed(last.url(), "get db --timeout 8s").await;
    assert!(status == 69 && text.starts_with("holdfast: the cluster has no leader"), "{text}");
    assert!(text.contains("--stale") && !text.contains("may have been applied"), "{text}");
    assert!(typed(last.url(), "get db --stale").await.ok().contains("held (stale)"));
    let top = typed(last.url(), "top --interval 100ms").await.ok();
    assert!(top.contains("health down") && top.contains("may be stale"), "{top}");

    cluster.node(others[1]).kill();
    let Typed { status, text } = typed(last.url(), "get db --timeout 1s").await;
    assert!(
        status == 69 && text.starts_with("holdfast: no node can be reached. Nothing was changed"),
        "{text}"
    );
    assert!(!text.contains("--stale"), "{text}");
}
