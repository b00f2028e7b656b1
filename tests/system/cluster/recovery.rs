//! Recovering a single-node cluster from one survivor after the majority is permanently lost.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

use holdfast_tests::{Attempt, Cluster, PATIENCE, eventually};
use serde_json::json;

use crate::storage::backups::{error_of, json_output, queue_of, run};

const LONG_MS: u64 = 600_000;

/// Every file below the data directory.
fn content(directory: &Path) -> BTreeMap<String, Vec<u8>> {
    let mut files = BTreeMap::new();
    for entry in fs::read_dir(directory).unwrap() {
        let path = entry.unwrap().path();
        match path.is_dir() {
            true => files.extend(content(&path)),
            false => drop(files.insert(path.display().to_string(), fs::read(&path).unwrap())),
        }
    }
    files
}

#[tokio::test(flavor = "multi_thread")]
async fn recover_makes_a_cluster_of_one_that_refuses_the_old_members() {
    let cluster = Cluster::start(3).await;
    let retrying = cluster.retrying_client(0);
    let alice = Attempt::at("db").owner("alice").ttl_ms(LONG_MS);
    let fence = retrying.acquire(&alice).await.ok().fence();
    let bob = Attempt::at("db").owner("bob").ttl_ms(LONG_MS).wait_ms(LONG_MS);
    let waiting = {
        let (retrying, bob) = (cluster.retrying_client(1), bob.clone());
        tokio::spawn(async move { retrying.acquire(&bob).await })
    };
    queue_of(&cluster, "db", &["bob"]).await;
    let last = retrying.acquire(&Attempt::at("last").ttl_ms(LONG_MS)).await.ok().fence();
    cluster.equal_digests(&cluster.ids()).await;
    let leader = cluster.leader().await;
    let survivor = cluster.others(leader)[0];
    let lost = cluster.others(survivor);
    let old_id = cluster.cluster_id(survivor).await;

    let node = cluster.node(survivor);
    let (id, directory) = (survivor.to_string(), node.data_dir().to_str().unwrap().to_owned());
    let recover = |more: &[&str]| {
        run(&[&["recover", "--data-dir", &directory, "--node-id", &id, "--json"], more].concat())
    };
    let output = recover(&["--yes"]);
    assert!(output.status.code() == Some(1) && error_of(&output).contains("in use"), "{}", error_of(&output));
    lost.iter().for_each(|id| cluster.node(*id).kill());
    node.kill();
    waiting.abort();

    let before = content(node.data_dir());
    let output = recover(&[]);
    assert!(output.status.code() == Some(64) && error_of(&output).contains("--yes"), "{}", error_of(&output));
    assert!(content(node.data_dir()) == before, "something was changed");
    let other = run(&["recover", "--data-dir", &directory, "--node-id", "77", "--yes"]);
    assert!(
        other.status.code() == Some(1) && error_of(&other).contains("belongs to node"),
        "{}",
        error_of(&other)
    );
    let config = cluster.directory().join("node.toml");
    fs::write(&config, format!("node_id = {id}\ndata_dir = '{directory}'")).unwrap();
    let recovered = json_output(&run(&["recover", "--config", config.to_str().unwrap(), "--yes", "--json"]));
    assert_eq!(recovered["members"], json!([{ "node_id": survivor, "peer_addr": node.addresses().peer }]));
    assert_eq!(recovered["from_cluster_id"], old_id);
    assert!(recovered["fences_above"].as_u64().unwrap() > last, "{recovered}");

    node.start();
    node.ready(PATIENCE).await;
    let new_id = cluster.cluster_id(survivor).await;
    assert_eq!(recovered["cluster_id"], new_id);
    let client = node.client();
    let checks = client.get("/readyz?verbose").await.unwrap().ok().body.to_string();
    assert!(checks.contains("membership") && !checks.contains("--initial-cluster"), "{checks}");
    assert_eq!(client.renew(&alice).await.unwrap().ok().fence(), fence);
    let fresh = client.acquire(&Attempt::at("new")).await.unwrap().ok().fence();
    assert!(fresh > last, "{last} {fresh}");
    let waiting = {
        let (client, bob) = (node.client(), bob.clone());
        tokio::spawn(async move { client.acquire(&bob).await.unwrap().ok().fence() })
    };
    queue_of_node(&cluster, survivor).await;
    client.release(&alice).await.unwrap().ok();
    assert!(waiting.await.unwrap() > fresh);

    // The lost nodes return anyway. They form a separate cluster and do not affect the recovered one.
    lost.iter().for_each(|id| cluster.node(*id).start());
    cluster.leader_among(&lost).await;
    eventually(PATIENCE, "the old members are refused", async || {
        lost.iter().any(|id| cluster.node(*id).log().contains("other_cluster")).then_some(())
    })
    .await;
    let view = cluster.status(survivor).await.unwrap();
    assert_eq!((view.leader_id(), view.member_ids()), (Some(survivor), vec![survivor]));
    assert_eq!(cluster.cluster_id(survivor).await, new_id);
    node.kill();
    node.start();
    node.ready(PATIENCE).await;
    assert!(client.renew(&bob).await.unwrap().ok().fence() > fresh);
}

/// Waits until the node shows Bob in the queue.
async fn queue_of_node(cluster: &Cluster, node: u64) {
    eventually(PATIENCE, "bob waits", async || {
        let lock = cluster.client(node).lock("db").await.ok()?;
        (lock.queue() == ["bob"]).then_some(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn recover_is_refused_while_another_voter_responds() {
    let cluster = Cluster::start(3).await;
    cluster.retrying_client(0).acquire(&Attempt::at("db").ttl_ms(LONG_MS)).await.ok();
    let survivor = cluster.others(cluster.leader().await)[0];
    let others = cluster.others(survivor);
    let node = cluster.node(survivor);
    node.kill();
    cluster.leader_among(&others).await;
    let (id, directory) = (survivor.to_string(), node.data_dir().to_str().unwrap());
    let recover = |more: &[&str]| {
        run(&[&["recover", "--data-dir", directory, "--node-id", &id, "--json"], more].concat())
    };
    let before = content(node.data_dir());
    let view = cluster.status(others[0]).await.unwrap();
    for args in [&["--yes"][..], &[]] {
        let output = recover(args);
        let text = error_of(&output);
        let code = if args.is_empty() { 64 } else { 1 };
        assert_eq!(output.status.code(), Some(code), "{text}");
        for other in &others {
            let peer = cluster.node(*other).addresses().peer;
            assert!(text.contains(&format!("node {other} responds at {peer}")), "{text}");
        }
        assert!(text.contains("start this node as usual"), "{text}");
    }
    let after = cluster.status(others[0]).await.unwrap();
    assert_eq!((after.leader_id(), after.term()), (view.leader_id(), view.term()));

    // A frozen node could resume at any time.
    cluster.node(others[0]).kill();
    cluster.node(others[1]).pause();
    let output = recover(&["--yes"]);
    let text = error_of(&output);
    assert!(
        output.status.code() == Some(1)
            && text.contains("but does not respond")
            && text.contains("permanently"),
        "{text}"
    );
    assert!(content(node.data_dir()) == before, "something was changed");

    cluster.node(others[1]).kill();
    assert_eq!(json_output(&recover(&["--yes"]))["recovered"], true);
    let recovered = content(node.data_dir());
    assert_eq!(json_output(&recover(&["--yes"]))["recovered"], false, "there is nothing more to recover");
    assert!(content(node.data_dir()) == recovered, "something was changed");
    node.start();
    node.ready(PATIENCE).await;
}
