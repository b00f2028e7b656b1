//! Nodes that have the same log, but different lock tables.

use std::path::Path;
use std::process::Stdio;
use std::sync::Arc;

use holdfast_core::{Batch, Op, SnapshotReader, StorageId, VersionRange};
use holdfast_replica::storage::disk::DirectoryDisk;
use holdfast_replica::storage::snapshot_files::SnapshotFiles;
use holdfast_tests::{Attempt, Cluster, PATIENCE, eventually, holdfast};
use serde_json::json;
use tokio::process::Command;

/// Applies a command that is not in the log to a stopped node's snapshot. All checksums stay valid.
async fn alter_snapshot(data_dir: &Path) {
    let (files, _) = SnapshotFiles::open(Arc::new(DirectoryDisk::open(data_dir).unwrap())).await.unwrap();
    let original = files.newest().unwrap();
    let mut reader = SnapshotReader::supporting(VersionRange::SUPPORTED);
    reader.push(&original.read_chunk(0).await.unwrap()).unwrap();
    let mut table = reader.finish().unwrap();
    table.apply(&Batch { now: table.now(), ops: vec![Op::Register { node: 99, storage: StorageId(99) }] });
    std::fs::remove_file(data_dir.join(original.file())).unwrap();
    let mut writer = files.create(original.point().clone(), original.meta().clone()).await.unwrap();
    writer.write_chunk(table.snapshot().next_piece().unwrap().into()).await.unwrap();
    writer.finish().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn every_node_reports_a_mismatch_and_keeps_serving() {
    let cluster = Cluster::start(3).await;
    cluster.kill_all();
    alter_snapshot(cluster.node(1).data_dir()).await;
    cluster.start_all();
    cluster.ready().await;

    for node in cluster.nodes() {
        // After an election, an idle node waits up to a minute before it hashes again.
        let status = eventually(3 * PATIENCE, "the status says which nodes agree", async || {
            let status = cluster.status(node.id()).await?.0;
            let reasons = status["health"]["reasons"].to_string();
            let parts =
                ["(also node 2, node 3): the replicas differ", "node 1 has digest", "nodes 2 and 3 agree"];
            let is_reported = parts.iter().all(|part| reasons.contains(part));
            (is_reported && status["health"]["status"] == "degraded").then_some(status)
        })
        .await;
        assert!(status["restart_blockers"].to_string().contains("Do not restart any node"), "{status}");
        node.wait_for_log("the replicas differ at log index").await;
        let (client, other) = (node.client(), if node.id() == 1 { 2 } else { 1 });
        assert_eq!(client.metric(r#"holdfast_warning{about="replicas"}"#).await, Some(1.0));
        assert!(client.metric("holdfast_replica_mismatches_total").await >= Some(1.0));
        let age = format!(r#"holdfast_replica_comparison_age_seconds{{node="{other}"}}"#);
        assert!(client.metric(&age).await.is_some());
        node.ready(PATIENCE).await;
    }
    assert_eq!(cluster.status(2).await.unwrap().0["replica_matches"], json!({"1": false, "3": true}));
    cluster.retrying_client(0).acquire(&Attempt::at("db")).await.ok();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_rolling_restart_stops_after_the_first_node_if_its_table_has_changed() {
    let cluster = Cluster::start(3).await;
    let path = |name| cluster.directory().join(name);
    let restarted = || std::fs::read_to_string(path("restarted")).unwrap_or_default();
    let command = "touch down; echo {id} >>restarted; while [ -e down ] && [ ! -e up ]; do sleep 0.05; done";
    // The only endpoint is the leader, so the script has to find the first node's address itself.
    let script = Command::new(super::rolling_restart::SCRIPT)
        .args(["--command", command, "--endpoints", cluster.client(cluster.leader().await).url()])
        .env("HOLDFAST_BIN", holdfast())
        .current_dir(cluster.directory())
        .stderr(Stdio::piped())
        .kill_on_drop(true)
        .spawn()
        .unwrap();

    let id = eventually(PATIENCE, "the first restart", async || restarted().trim().parse().ok()).await;
    cluster.node(id).kill();
    alter_snapshot(cluster.node(id).data_dir()).await;
    cluster.node(id).start();
    std::fs::write(path("up"), "").unwrap();

    let output = script.wait_with_output().await.unwrap();
    assert!(String::from_utf8_lossy(&output.stderr).contains("the replicas differ"), "{output:?}");
    assert_eq!((output.status.code(), restarted()), (Some(1), format!("{id}\n")));
}
