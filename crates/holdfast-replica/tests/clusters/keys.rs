//! Calls to the key space at all nodes: under contention, lost replies and full disks.

use std::future::ready;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures_util::future::join_all;
use holdfast_core::Owner;
use holdfast_core::keys::{Change, Draft, Effect, Expiry, Found, Key, KeyChange, Value};
use holdfast_replica::apply::KeyFeed;
use holdfast_replica::requests::{KeyCall, TransactFailure};
use tokio::time::Instant;

use crate::in_memory::{Node, advance, cluster};

fn key() -> Key {
    Key::new(0, b"k").unwrap()
}

async fn try_call<T: Send>(node: &Node, run: impl Fn(&mut Draft) -> T + Sync) -> Result<T, TransactFailure> {
    let call = KeyCall::new(Owner::default(), 1);
    let run = |mut draft| {
        let result = run(&mut draft);
        ready((draft, result))
    };
    node.replica.transact(&call, run).await
}

async fn call<T: Send>(node: &Node, run: impl Fn(&mut Draft) -> T + Sync) -> T {
    try_call(node, run).await.unwrap()
}

fn count(draft: &mut Draft) -> u32 {
    match draft.peek(&key()) {
        Found::Value(Value::String(bytes)) => u32::from_be_bytes(bytes[..].try_into().unwrap()),
        _ => 0,
    }
}

fn increment(draft: &mut Draft) -> u32 {
    let next = count(draft) + 1;
    draft.apply(Effect::Write(key(), Change::SetCounter(next.to_be_bytes()[..].into()))).unwrap();
    next
}

/// Takes the key for a second, if it is absent.
fn take(draft: &mut Draft) -> bool {
    let set = Effect::Write(key(), Change::Set("token".into(), Expiry::AfterMs(1_000)));
    draft.get(&key()) == Found::Absent && draft.apply(set).is_ok()
}

/// Three nodes, a millisecond apart.
async fn distant_cluster() -> Vec<Node> {
    let nodes = cluster().await;
    for node in &nodes {
        node.port.round_trip.send_replace(Duration::from_millis(1));
    }
    nodes
}

fn last_index(nodes: &[Node]) -> u64 {
    nodes[0].replica.status().applied_index
}

#[tokio::test(start_paused = true)]
async fn clients_that_increment_one_key_at_all_nodes_get_each_number_once_and_in_turn() {
    let nodes = distant_cluster().await;
    let begun = Instant::now();
    let clients = nodes.iter().cycle().take(63).map(|node| async {
        [call(node, increment).await, call(node, increment).await, call(node, increment).await]
    });
    let numbers = join_all(clients).await;
    assert!(numbers.iter().all(|numbers| numbers[0] <= 100), "a client has starved: {numbers:?}");
    let mut numbers = numbers.concat();
    numbers.sort_unstable();
    assert_eq!(numbers, Vec::from_iter(1..=189));
    assert!(begun.elapsed() < Duration::from_secs(2), "turns wait for heartbeats: {:?}", begun.elapsed());
}

#[tokio::test(start_paused = true)]
async fn a_hundred_redis_acquires_cost_one_proposal_per_node_and_refused_ones_cost_none() {
    let nodes = distant_cluster().await;
    let poll = || join_all(nodes.iter().cycle().take(100).map(|node| call(node, take)));
    let before = last_index(&nodes);
    assert_eq!(poll().await.into_iter().filter(|is_taken| *is_taken).count(), 1);
    let taken = last_index(&nodes);
    assert!(taken - before <= 3, "{} entries", taken - before);
    assert!(!poll().await.contains(&true));
    assert_eq!(last_index(&nodes), taken);
}

#[tokio::test(start_paused = true)]
async fn a_follower_shows_a_key_until_its_deadline_and_not_after() {
    let nodes = cluster().await;
    assert!(call(&nodes[0], take).await);
    advance(990).await;
    assert!(!call(&nodes[1], take).await);
    advance(10).await;
    assert_eq!(call(&nodes[2], |draft| draft.get(&key())).await, Found::Absent);
}

#[tokio::test(start_paused = true)]
async fn an_increment_whose_reply_is_lost_counts_once() {
    let nodes = cluster().await;
    nodes[0].port.delays_replies.send_replace(true);
    let depose = async {
        advance(100).await;
        assert_eq!(nodes[0].replica.state().0, nodes[1].replica.state().0, "it is committed");
        nodes[0].port.is_cut_off.send_replace(true);
    };
    assert_eq!(tokio::join!(call(&nodes[1], increment), depose).0, 1);
    assert_eq!(call(&nodes[2], count).await, 1);
    assert!(try_call(&nodes[0], count).await.is_err(), "the old leader answers no read");
}

#[tokio::test(start_paused = true)]
async fn a_redis_acquire_dropped_while_it_waits_for_a_leader_is_not_proposed() {
    let nodes = cluster().await;
    nodes[1].port.is_cut_off.send_replace(true);
    advance(5_000).await;
    assert!(tokio::time::timeout(Duration::from_millis(100), call(&nodes[1], take)).await.is_err());
    nodes[1].port.is_cut_off.send_replace(false);
    for _ in 0..10 {
        advance(300).await;
        assert_eq!(call(&nodes[0], |draft| draft.get(&key())).await, Found::Absent);
    }
}

#[tokio::test(start_paused = true)]
async fn time_advances_without_new_log_entries() {
    let nodes = cluster().await;
    let (first, index) = (call(&nodes[1], Draft::now_unix_ms).await, last_index(&nodes));
    advance(300).await;
    assert!((300..310).contains(&(call(&nodes[2], Draft::now_unix_ms).await - first)));
    assert_eq!(last_index(&nodes), index);
}

#[tokio::test(start_paused = true)]
async fn the_time_of_an_idle_cluster_does_not_go_back_with_a_new_leader() {
    let nodes = cluster().await;
    advance(60_000).await;
    call(&nodes[0], Draft::now_unix_ms).await;
    advance(500).await;
    let last = call(&nodes[0], Draft::now_unix_ms).await;
    nodes[0].port.is_cut_off.send_replace(true);
    assert!(call(&nodes[1], Draft::now_unix_ms).await >= last);
}

#[tokio::test(start_paused = true)]
async fn a_follower_with_a_full_disk_reads_and_deletes_but_creates_no_redis_lock() {
    let nodes = cluster().await;
    nodes[1].disk.set_capacity(Some(0));
    for _ in 0..60 {
        call(&nodes[0], increment).await;
        advance(200).await;
    }
    assert_eq!(call(&nodes[1], count).await, 60);
    call(&nodes[1], |draft| draft.apply(Effect::Write(key(), Change::Delete))).await.unwrap();
    assert!(try_call(&nodes[1], take).await.unwrap_err().to_string().contains("low on disk space"));
    assert!(call(&nodes[2], take).await);
}

#[tokio::test(start_paused = true)]
async fn every_node_receives_a_published_message_once() {
    let (nodes, heard) = (cluster().await, Arc::new(Mutex::new(Vec::new())));
    for node in &nodes {
        let heard = heard.clone();
        node.replica.on_key_changes(Arc::new(move |feed| {
            if let KeyFeed::Changes(changes) = feed {
                heard.lock().unwrap().extend(changes.iter().map(|(_, change)| change.clone()));
            }
        }));
    }
    let publish = Effect::Publish { channel: "c".into(), message: "m".into() };
    call(&nodes[1], |draft| draft.apply(publish.clone())).await.unwrap();
    advance(1_000).await;
    assert_eq!(
        *heard.lock().unwrap(),
        vec![KeyChange::Message { channel: "c".into(), message: "m".into() }; 3]
    );
}
