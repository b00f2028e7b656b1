//! Calls to replicas on real disks and sockets.

use holdfast_core::{AttemptKey, LockName, Rejection, Wait, command};
use holdfast_replica::backup::{BACKUPS_AT_ONCE_MAX, BackupFailure};
use holdfast_replica::requests::{Attempt, CallFailure, Consistency};
use holdfast_replica::start::NodeReplica;
use tokio::task::{JoinHandle, JoinSet};

use crate::locks::{attempt, grant, hold, holder};
use crate::machines::{Machines, eventually, stop};

fn with_token(lock: &str, token: u8) -> Attempt {
    Attempt { key: AttemptKey([token; 16]), ..attempt(lock) }
}

/// Waits for `db` in a task, which returns the fence.
fn wait(node: &NodeReplica, token: u8) -> JoinHandle<u64> {
    let (node, wait) = (node.clone(), Wait::from_ms(60_000).unwrap());
    tokio::spawn(async move { grant(&node, Attempt { wait, ..with_token("db", token) }).await })
}

/// Returns the released fence.
async fn release(node: &NodeReplica, lock: &str, token: u8) -> Option<u64> {
    let release = command::Release::new(LockName::new(lock).unwrap(), AttemptKey([token; 16]));
    node.propose(release).await.unwrap().fence.map(|fence| fence.0)
}

async fn queue_len_is(node: &NodeReplica, len: u64) {
    let name = LockName::new("db").unwrap();
    let read = || node.read(Consistency::Linearizable, |table, now| table.view(&name, now).queue_length);
    eventually("the queue has its length", async || (read().await.unwrap() == len).then_some(())).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_node_accepts_calls_and_the_queue_spans_nodes() {
    let machines = Machines::of(3);
    let nodes = machines.start_all().await;
    let [a, b, c] = &nodes[..] else { unreachable!() };
    let first = hold(a, "db").await;
    let refused = b.acquire(with_token("db", 2)).await.map(|(acquired, _)| acquired);
    assert!(matches!(refused, Err(CallFailure::Rejected(Rejection::Held { .. }))), "{refused:?}");
    let waiting = wait(c, 3);
    queue_len_is(b, 1).await;
    assert_eq!(release(b, "db", 1).await, Some(first));
    let second = waiting.await.unwrap();
    assert!(second > first);
    assert_eq!(holder(a, "db").await, Some(second));
    stop(nodes).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_waiter_that_reconnects_immediately_keeps_its_place() {
    let machines = Machines::of(3);
    let nodes = machines.start_all().await;
    // Covers the leader and both followers. Each attempt has its own token.
    for (node, token) in nodes.iter().zip([10, 20, 30]) {
        let [holder, waiter, next] = [token, token + 1, token + 2];
        grant(node, with_token("db", holder)).await;
        let hangs_up = wait(node, waiter);
        queue_len_is(node, 1).await;
        let behind = wait(node, next);
        queue_len_is(node, 2).await;
        hangs_up.abort();
        assert!(hangs_up.await.unwrap_err().is_cancelled());
        let again = wait(node, waiter);
        release(node, "db", holder).await;
        let first = again.await.unwrap();
        release(node, "db", waiter).await;
        assert!(behind.await.unwrap() > first);
        release(node, "db", next).await;
    }
    stop(nodes).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn concurrent_backups_are_limited() {
    let machines = Machines::of(1);
    let node = machines.start_all().await.remove(0);
    let fence = hold(&node, "db").await;
    let mut taken = Vec::new();
    for _ in 0..BACKUPS_AT_ONCE_MAX {
        taken.push(node.backup().await.unwrap());
    }
    assert_eq!(node.backup().await.unwrap_err(), BackupFailure::Busy);
    // A backup with a slow reader counts towards the limit until it is dropped.
    assert!(taken[0].next_piece().is_some());
    assert_eq!(node.backup().await.unwrap_err(), BackupFailure::Busy);
    drop(taken.pop());
    assert_eq!(node.backup().await.unwrap().header().last_fence, fence);
    node.shutdown().await;
}

// One thread, as on a two-core machine: the task that was woken last runs first.
#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn clients_that_got_their_responses_together_share_the_next_batch() {
    let machines = Machines::of(1);
    let node = machines.start_all().await.remove(0);
    let before = node.status();
    let mut clients = JoinSet::new();
    for number in 0..8 {
        let node = node.clone();
        clients.spawn(async move {
            let name = format!("of-{number}");
            for token in (number..200).step_by(8) {
                grant(&node, with_token(&name, token)).await;
                release(&node, &name, token).await;
            }
        });
    }
    clients.join_all().await;
    let after = node.status();
    let commands = after.commands_proposed - before.commands_proposed;
    let batches = after.batches_proposed - before.batches_proposed;
    assert!(commands >= 400 && commands > 3 * batches, "{commands} commands in {batches} batches");
    node.shutdown().await;
}
