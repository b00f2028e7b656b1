//! Host conditions that affect a node: resource limits, signals, blocked logs, unrelated variables and IPv6-only
//! networks.

use std::fs::{self, File, OpenOptions};
use std::net::Ipv6Addr;
use std::os::unix::fs::{OpenOptionsExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::process::Output;
use std::time::Duration;

use holdfast_tests::{
    Addresses, Attempt, Client, Cluster, Node, PATIENCE, Setup, Signal, eventually, holdfast,
};
use tempfile::TempDir;
use tokio::process::Command;
use tokio::task::JoinSet;

/// Writes a shell wrapper that runs `before` and then executes the node, with `redirected` appended.
fn wrapped(directory: &Path, before: &str, redirected: &str) -> PathBuf {
    let path = directory.join("wrapped");
    let script = format!("#!/bin/sh\n{before}\nexec '{}' \"$@\" {redirected}\n", holdfast().display());
    fs::write(&path, script).unwrap();
    fs::set_permissions(&path, fs::Permissions::from_mode(0o755)).unwrap();
    path
}

/// A cluster of one whose node was started by [`wrapped`].
async fn lone_node(setup: Setup, before: &str, redirected: &str) -> Cluster {
    let cluster = setup.make();
    cluster.node(1).start_with(&wrapped(cluster.directory(), before, redirected));
    cluster.node(1).ready(PATIENCE).await;
    cluster
}

#[tokio::test(flavor = "multi_thread")]
async fn the_soft_limit_of_open_files_is_raised_to_the_hard_one() {
    let cluster = lone_node(Setup::nodes(1), "ulimit -Sn 200; ulimit -Hn 1000", "").await;
    let limits = fs::read_to_string(format!("/proc/{}/limits", cluster.node(1).pid())).unwrap();
    let files = limits.lines().find_map(|line| line.strip_prefix("Max open files")).unwrap();
    assert_eq!(files.split_whitespace().take(2).collect::<Vec<_>>(), ["1000", "1000"]);
}

/// Of 320 descriptors the node keeps 128 for itself, and an eighth of the others for short calls: 168 are left.
#[tokio::test(flavor = "multi_thread")]
async fn short_requests_are_served_however_many_clients_wait() {
    const CLIENTS: usize = 240;
    let cluster = lone_node(Setup::nodes(1), "ulimit -n 320", "").await;
    let (client, hold) = (cluster.client(1), Attempt::at("db").ttl_ms(600_000));
    client.acquire(&hold).await.unwrap().ok();
    let mut clients = JoinSet::new();
    for _ in 0..CLIENTS {
        let url = client.url().to_owned();
        clients.spawn(async move {
            // Each client keeps its own connection and retries when it is refused.
            let client = Client::new(url);
            while client
                .acquire(&Attempt::at("db").wait_ms(600_000))
                .await
                .is_ok_and(|response| !response.is_ok())
            {
                holdfast_tests::let_pass(Duration::from_secs(1)).await; // As `Retry-After` says.
            }
        });
    }
    // Health checks and most commands come with a connection of their own.
    let other = || Client::new(client.url());
    let waiters = async || other().metric("holdfast_local_waiters").await;
    eventually(PATIENCE, "as many wait as may", async || waiters().await.filter(|count| *count >= 168.0))
        .await;
    let refused = other().acquire(&Attempt::at("db").wait_ms(60_000)).await.unwrap();
    assert_eq!((refused.status, refused.code()), (503, "no_leader"));
    for round in 0..8 {
        for path in ["/livez", "/readyz"] {
            assert_eq!(other().get(path).await.unwrap().status, 200, "{path}");
        }
        other().acquire(&Attempt::at(format!("free/{round}"))).await.unwrap().ok();
        assert_eq!(other().acquire(&Attempt::at("db")).await.unwrap().code(), "held");
        other().renew(&hold).await.unwrap().ok();
    }
    assert_eq!(waiters().await, Some(168.0));
}

#[tokio::test(flavor = "multi_thread")]
async fn log_rotation_signals_do_not_stop_a_node() {
    let cluster = Cluster::start(1).await;
    let node = cluster.node(1);
    let log = cluster.directory().join("node-1.log");
    for (signal, number) in [(Signal::Hangup, 1), (Signal::User1, 10), (Signal::User2, 12)] {
        fs::write(&log, "").unwrap(); // As `copytruncate` of logrotate does.
        node.signal(signal);
        eventually(PATIENCE, &format!("signal {number} is told of"), async || {
            node.log().contains(&format!("signal={number}")).then_some(())
        })
        .await;
    }
    assert!(!node.log().contains('\0'), "the log goes on at its beginning");
    assert!(node.is_running() && node.is_ready().await);
    assert!(node.terminate().await.success());
}

/// A node that cannot write its log stays available, counts and reports the lost lines, and still shuts down.
async fn serves_without_its_log(cluster: &Cluster) {
    let (node, client) = (cluster.node(1), cluster.client(1));
    let attempt = Attempt::at("db").ttl_ms(600_000);
    eventually(PATIENCE, "lost lines are counted", async || {
        client.acquire(&attempt).await.unwrap().ok();
        client.metric("holdfast_log_lines_dropped_total").await.filter(|lost| *lost > 0.0)
    })
    .await;
    let checks = client.get("/readyz?verbose").await.unwrap().ok().body;
    assert!(checks.as_str().unwrap().contains("[!] log_lines: "), "{checks}");
    assert!(node.terminate().await.success());
}

fn with_trace_log() -> Setup {
    Setup { log_level: "trace".into(), ..Setup::nodes(1) }
}

/// Creates a pipe and opens its read end.
fn pipe(directory: &Path) -> (PathBuf, File) {
    let path = directory.join("log");
    assert!(std::process::Command::new("mkfifo").arg(&path).status().unwrap().success());
    let reader = OpenOptions::new().read(true).custom_flags(libc::O_NONBLOCK).open(&path).unwrap();
    (path, reader)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_blocked_log_pipe_stalls_neither_calls_nor_shutdown() {
    let directory = TempDir::with_prefix("holdfast-test-").unwrap();
    let (path, _never_read) = pipe(directory.path());
    let cluster = lone_node(with_trace_log(), "", &format!("2>'{}'", path.display())).await;
    serves_without_its_log(&cluster).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_broken_log_pipe_does_not_stop_a_node() {
    let directory = TempDir::with_prefix("holdfast-test-").unwrap();
    let (path, reader) = pipe(directory.path());
    let cluster = lone_node(with_trace_log(), "", &format!("2>'{}'", path.display())).await;
    drop(reader);
    serves_without_its_log(&cluster).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_full_log_disk_does_not_stop_a_node() {
    let cluster = lone_node(Setup::nodes(1), "", "2>/dev/full").await;
    serves_without_its_log(&cluster).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn foreign_otel_variables_do_not_prevent_a_start() {
    for endpoint in ["grpc://127.0.0.1:1", "http://", "collector", "?"] {
        let cluster =
            lone_node(Setup::nodes(1), &format!("export OTEL_EXPORTER_OTLP_ENDPOINT='{endpoint}'"), "").await;
        assert!(cluster.node(1).log().contains("OTEL_EXPORTER_OTLP_ENDPOINT is ignored"), "{endpoint}");
    }
    // Variables that the exporter library reads must not prevent startup either.
    let args = vec!["--otlp-endpoint".into(), "http://127.0.0.1:1".into()];
    let others = "export OTEL_EXPORTER_OTLP_COMPRESSION=gzip OTEL_EXPORTER_OTLP_PROTOCOL=grpc OTEL_EXPORTER_OTLP_TIMEOUT=soon";
    lone_node(Setup { args, ..Setup::nodes(1) }, others, "").await;
}

/// Runs a `holdfast` command against these endpoints.
async fn run(endpoints: &str, args: &[&str]) -> Output {
    Command::new(holdfast()).args(args).env("HOLDFAST_ENDPOINTS", endpoints).output().await.unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_cluster_works_on_ipv6_alone() {
    let directory = TempDir::with_prefix("holdfast-test-").unwrap();
    let port = || test_support::reserve_port(Ipv6Addr::LOCALHOST);
    let addresses: Vec<_> = (0..3).map(|_| Addresses { client: port(), peer: port() }).collect();
    let members: Vec<_> = addresses.iter().zip(1..).map(|(at, id)| format!("{id}={}", at.peer)).collect();
    let args = vec!["--initial-cluster".to_owned(), members.join(",")];
    let nodes: Vec<_> = addresses
        .iter()
        .zip(1..)
        .map(|(at, id)| {
            let path = |ending: &str| directory.path().join(format!("{id}{ending}"));
            Node::new(id, *at, path(""), path(".log"), args.clone())
        })
        .collect();
    nodes.iter().for_each(Node::start);
    for node in &nodes {
        node.ready(PATIENCE).await;
    }
    let urls: Vec<_> = nodes.iter().map(|node| node.client().url().to_owned()).collect();
    let output = run(&urls.join(","), &["lock", "db", "--", "echo", "held"]).await;
    assert_eq!(output.stdout, b"held\n", "{}", String::from_utf8_lossy(&output.stderr));
    let cluster = nodes[2].client().get("/v1/cluster").await.unwrap().ok().body;
    for (member, url) in cluster["members"].as_array().unwrap().iter().zip(&urls) {
        assert_eq!(member["client_url"], url.as_str());
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_exit_status_reports_cluster_health() {
    let cluster = Cluster::start(3).await;
    let endpoints: Vec<_> = cluster.nodes().iter().map(|node| node.client().url().to_owned()).collect();
    let endpoints = endpoints.join(",");
    let status = async |args: &[&str]| {
        let output = run(&endpoints, &[&["cluster", "status"], args].concat()).await;
        (output.status.code().unwrap(), output.stdout.is_empty(), output.stderr.is_empty())
    };
    let becomes = async |args: &[&str], expected| {
        eventually(PATIENCE, "the status changes", async || (status(args).await == expected).then_some(()))
            .await;
    };
    becomes(&["--check"], (0, true, true)).await;
    let leader = cluster.leader().await;
    let others = cluster.others(leader);
    cluster.node(others[0]).kill();
    becomes(&["--check"], (1, true, false)).await;
    assert_eq!(status(&[]).await, (0, false, true));
    cluster.node(others[1]).kill();
    becomes(&["--check"], (69, true, false)).await;
    assert_eq!(status(&[]).await, (69, false, false));
    cluster.node(others[0]).start();
    becomes(&["--check"], (1, true, false)).await;
    assert_eq!(status(&[]).await, (0, false, true));
}
