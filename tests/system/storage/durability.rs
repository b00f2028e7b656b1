//! No write is acknowledged before it is on stable storage.

use std::collections::BTreeMap;
use std::path::Path;
use std::process::Command;

use holdfast_tests::{Attempt, Cluster};
use test_support::{require, require_program};
use tokio::task::JoinSet;

use crate::storage::strace::{Event, Trace};

fn contains(bytes: &[u8], part: &str) -> bool {
    bytes.windows(part.len()).any(|window| window == part.as_bytes())
}

fn is_log(descriptor: &str) -> bool {
    Path::new(descriptor)
        .file_name()
        .is_some_and(|name| name.to_string_lossy().starts_with("log-") && descriptor.starts_with('/'))
}

#[tokio::test(flavor = "multi_thread")]
async fn every_success_response_is_sent_after_its_fsync() {
    const CLIENTS: usize = 4;
    const LOCKS_EACH: usize = 8;
    if require_program("strace").is_none() {
        return;
    }
    let cluster = Cluster::start(1).await;
    let trace = Trace::of(cluster.node(1), cluster.directory().join("trace")).await;
    let mut clients = JoinSet::new();
    let name = |client: usize, number: usize| format!("durable-{client}-{number}-");
    for client in 0..CLIENTS {
        let retrying = cluster.retrying_client(0);
        clients.spawn(async move {
            for number in 0..LOCKS_EACH {
                let attempt = Attempt::at(name(client, number));
                retrying.acquire(&attempt).await.ok();
                retrying.renew(&attempt).await.ok();
                retrying.release(&attempt).await.ok();
            }
        });
    }
    clients.join_all().await;
    let events = trace.end();
    for lock in (0..CLIENTS).flat_map(|client| (0..LOCKS_EACH).map(move |number| name(client, number))) {
        assert_eq!(successes_after_their_sync(&events, &lock), 3, "{lock}: acquire, renew, release");
    }
}

/// Counts the successful responses for the lock. Each must follow the sync of a new log entry for that lock.
fn successes_after_their_sync(events: &[Event], lock: &str) -> usize {
    let (mut written, mut synced, mut responded) = (0, 0, 0);
    let mut syncing: BTreeMap<&str, usize> = BTreeMap::new();
    for event in events {
        match event {
            Event::Write { to, bytes } if is_log(to) && contains(bytes, lock) => written += 1,
            Event::Write { to, bytes }
                if !is_log(to) && contains(bytes, "HTTP/1.1 200") && contains(bytes, lock) =>
            {
                responded += 1;
                assert!(
                    synced >= responded,
                    "{lock}: success {responded} left after {synced} synced entries"
                );
            }
            Event::Write { .. } => {}
            Event::SyncBegun { of } => {
                syncing.insert(of, written);
            }
            Event::SyncDone { of } => synced = synced.max(syncing.remove(of.as_str()).unwrap_or(0)),
        }
    }
    responded
}

/// Kind and flags of a frame that answers a request for a vote; see `docs/internals/peer-protocol.md`.
const VOTE_RESPONSE: [u8; 2] = [2, 1];
/// The magic bytes and record kind of a vote in the log.
const VOTE_RECORD: [u8; 3] = [b'H', b'R', 2];
/// The offset of the kind and flags in a frame.
const FRAME_KIND_AT: usize = 12;

#[tokio::test(flavor = "multi_thread")]
async fn a_vote_response_is_sent_after_its_fsync() {
    if require_program("strace").is_none() {
        return;
    }
    let cluster = Cluster::start(3).await;
    let mut traces = BTreeMap::new();
    for id in 1..=3 {
        let output = cluster.directory().join(format!("trace-{id}"));
        traces.insert(id, Trace::of(cluster.node(id), output).await);
    }
    // The leader is looked up only now, because attaching strace may have caused an election.
    let leader = cluster.leader().await;
    cluster.node(leader).kill();
    traces.remove(&leader);
    cluster.leader_among(&cluster.others(leader)).await;
    let given: usize = traces.into_values().map(|trace| votes_after_their_sync(&trace.end())).sum();
    assert!(given > 0, "somebody was elected");
}

/// Counts vote responses, and checks that none is sent before the vote is synced.
fn votes_after_their_sync(events: &[Event]) -> usize {
    let (mut written, mut synced, mut given) = (0, 0, 0);
    let mut syncing: BTreeMap<&str, usize> = BTreeMap::new();
    for event in events {
        match event {
            Event::Write { to, bytes } if is_log(to) => {
                written += bytes.windows(3).filter(|window| *window == VOTE_RECORD).count();
            }
            Event::Write { bytes, .. }
                if bytes.get(FRAME_KIND_AT..FRAME_KIND_AT + 2) == Some(&VOTE_RESPONSE) =>
            {
                assert_eq!(synced, written, "a vote was given while its record was not synced");
                given += usize::from(synced > 0);
            }
            Event::Write { .. } => {}
            Event::SyncBegun { of } => {
                syncing.insert(of, written);
            }
            Event::SyncDone { of } => synced = synced.max(syncing.remove(of.as_str()).unwrap_or(0)),
        }
    }
    given
}

/// The default seed cuts the power of one node, then of all. The script exits with 77 if this machine cannot run it.
#[test]
fn acknowledged_changes_survive_power_cuts() {
    let script = Path::new(env!("CARGO_MANIFEST_DIR")).join("../scripts/chaos");
    let output = Command::new(script)
        .args(["power-cuts", "--seconds", "15", "--clients", "4", "--binary"])
        .arg(holdfast_tests::holdfast())
        .output()
        .expect("the script can be started");
    let said =
        String::from_utf8_lossy(&output.stdout).into_owned() + &String::from_utf8_lossy(&output.stderr);
    if require(output.status.code() != Some(77), &format!("a machine for power cuts: {said}")) {
        assert!(output.status.success(), "{said}");
    }
}
