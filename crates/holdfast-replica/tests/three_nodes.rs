//! Three replicas in one process, on real folders and sockets.
#![allow(
    clippy::disallowed_methods,
    clippy::disallowed_types,
    reason = "tests of adapters to the real world"
)]
#![allow(clippy::unwrap_used, reason = "a test")]

use std::net::TcpListener;
use std::time::Duration;

use holdfast_core::{
    AttemptKey, LockName, Metadata, Owner, Rejection, Share, Ttl, VersionRange, Wait, command,
};
use holdfast_replica::backup::{BACKUPS_AT_ONCE_MAX, BackupFailure};
use holdfast_replica::requests::{Acquired, Attempt, CallFailure, Consistency};
use holdfast_replica::runtime::Timing;
use holdfast_replica::start::{self, NodeOptions, NodeReplica};
use tokio::task::JoinSet;

struct Cluster {
    nodes: Vec<NodeReplica>,
    _folders: Vec<tempfile::TempDir>,
}

async fn cluster(count: u64) -> Cluster {
    let listeners: Vec<_> = (0..count).map(|_| TcpListener::bind("127.0.0.1:0").unwrap()).collect();
    let members: Vec<_> =
        (1..).zip(&listeners).map(|(id, l)| (id, l.local_addr().unwrap().to_string())).collect();
    let (mut nodes, mut folders) = (Vec::new(), Vec::new());
    for (listener, (id, peer_addr)) in listeners.into_iter().zip(members.clone()) {
        let folder = tempfile::tempdir().unwrap();
        let options = NodeOptions {
            metric_prefixes: Default::default(),
            skip_entries: Vec::new(),
            tls: None,
            node_id: id,
            data_dir: folder.path().join("data"),
            peer_listener: listener,
            peer_addr,
            client_url: format!("http://node-{id}"),
            mode: holdfast_replica::start::StartMode::Form,
            promotion: holdfast_replica::leader::Promotion::WhenCaughtUp,
            announced: None,
            initial_cluster: members.clone(),
            timing: Timing::default(),
            version: "test".into(),
            supported_versions: VersionRange::SUPPORTED,
        };
        nodes.push(start::open(options).await.unwrap());
        folders.push(folder);
    }
    Cluster { nodes, _folders: folders }
}

fn attempt(lock: &str, token: u8, wait_ms: u64) -> Attempt {
    Attempt {
        lock: LockName::new(lock).unwrap(),
        key: AttemptKey([token; 16]),
        owner: Owner::new("tester").unwrap(),
        ttl: Ttl::from_ms(5_000).unwrap(),
        wait: Wait::from_ms(wait_ms).unwrap(),
        metadata: Metadata::default(),
        session: None,
        caller: None,
        options: holdfast_core::HoldOptions::default(),
        share: Share::Exclusive,
    }
}

async fn grant(node: &NodeReplica, attempt: Attempt) -> u64 {
    match node.acquire(attempt).await {
        Ok((Acquired::Granted(grant), delivery)) => {
            delivery.delivered();
            grant.fence.0
        }
        other => panic!("not granted: {other:?}"),
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_node_takes_calls_and_the_queue_passes_over_nodes() {
    let cluster = cluster(3).await;
    let [a, b, c] = &cluster.nodes[..] else { unreachable!() };
    let first = grant(a, attempt("db", 1, 0)).await;
    let refused = b.acquire(attempt("db", 2, 0)).await.map(|(acquired, _)| acquired);
    assert!(matches!(refused, Err(CallFailure::Rejected(Rejection::Held { .. }))), "{refused:?}");
    let waiting = {
        let c = c.clone();
        tokio::spawn(async move { grant(&c, attempt("db", 3, 10_000)).await })
    };
    let name = LockName::new("db").unwrap();
    while b.read(Consistency::Linearizable, |t, now| t.view(&name, now).queue_length).await.unwrap() == 0 {}
    let released = b.propose(command::Release::new(name.clone(), AttemptKey([1; 16]))).await.unwrap();
    assert_eq!(released.fence.map(|fence| fence.0), Some(first));
    let second = tokio::time::timeout(Duration::from_secs(2), waiting).await.unwrap().unwrap();
    assert!(second > first);
    let view = a.read(Consistency::Linearizable, |t, now| t.view(&name, now)).await.unwrap();
    assert_eq!(view.holders[0].fence.0, second);
    for node in &cluster.nodes {
        node.shutdown().await;
    }
}

async fn queue_len_is(node: &NodeReplica, len: u64) {
    let name = LockName::new("db").unwrap();
    while node.read(Consistency::Linearizable, |t, now| t.view(&name, now).queue_length).await.unwrap() != len
    {
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_waiter_that_hangs_up_and_asks_again_at_once_keeps_its_place() {
    let cluster = cluster(3).await;
    // One of them leads. Each attempt has a token of its own.
    for (node, token) in cluster.nodes.iter().zip([10, 20, 30]) {
        let [holder, waiter, next] = [token, token + 1, token + 2];
        grant(node, attempt("db", holder, 0)).await;
        let wait = |token| {
            let node = node.clone();
            tokio::spawn(async move { grant(&node, attempt("db", token, 10_000)).await })
        };
        let hangs_up = wait(waiter);
        queue_len_is(node, 1).await;
        let behind = wait(next);
        queue_len_is(node, 2).await;
        hangs_up.abort();
        assert!(hangs_up.await.unwrap_err().is_cancelled());
        let again = wait(waiter);
        let name = LockName::new("db").unwrap();
        node.propose(command::Release::new(name.clone(), AttemptKey([holder; 16]))).await.unwrap();
        let first = again.await.unwrap();
        node.propose(command::Release::new(name.clone(), AttemptKey([waiter; 16]))).await.unwrap();
        assert!(behind.await.unwrap() > first);
        node.propose(command::Release::new(name, AttemptKey([next; 16]))).await.unwrap();
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_takes_so_many_backups_at_the_same_time_and_no_more() {
    let cluster = cluster(1).await;
    let [node] = &cluster.nodes[..] else { unreachable!() };
    node.formed().await;
    let fence = grant(node, attempt("db", 1, 0)).await;
    let mut taken = Vec::new();
    for _ in 0..BACKUPS_AT_ONCE_MAX {
        taken.push(node.backup().await.unwrap());
    }
    assert_eq!(node.backup().await.unwrap_err(), BackupFailure::Busy);
    // One whose reader is slow counts until it is given up.
    assert!(taken[0].next_piece().is_some());
    assert_eq!(node.backup().await.unwrap_err(), BackupFailure::Busy);
    drop(taken.pop());
    assert_eq!(node.backup().await.unwrap().header().last_fence, fence);
    node.shutdown().await;
}

// One thread, as on a two-core machine: the task that was woken last runs first.
#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn clients_that_were_answered_together_come_back_in_one_group() {
    let cluster = cluster(1).await;
    let [node] = &cluster.nodes[..] else { unreachable!() };
    node.formed().await;
    let before = node.status();
    let mut clients = JoinSet::new();
    for number in 0..8 {
        let node = node.clone();
        clients.spawn(async move {
            let name = format!("of-{number}");
            // Each attempt has a token of its own.
            for token in (number..200).step_by(8) {
                grant(&node, attempt(&name, token, 0)).await;
                node.propose(command::Release::new(LockName::new(&name).unwrap(), AttemptKey([token; 16])))
                    .await
                    .unwrap();
            }
        });
    }
    clients.join_all().await;
    let after = node.status();
    let commands = after.commands_proposed - before.commands_proposed;
    let groups = after.batches_proposed - before.batches_proposed;
    assert!(commands >= 400 && commands > 3 * groups, "{commands} commands in {groups} groups");
    node.shutdown().await;
}
