//! Clusters that would grant the same locks.

use std::net::TcpListener;
use std::time::Duration;

use holdfast_core::command::{Release, Renew};
use holdfast_core::{AttemptKey, LockName, VersionRange, Wait};
use holdfast_replica::requests::{Attempt, Consistency, HealthStatus, WaitOutcome};
use holdfast_replica::start::NodeReplica;

use crate::locks::{attempt, hold};
use crate::machines::{Machines, end, eventually, is_ready, stop};

/// Machines whose nodes each ran as a separate single-node cluster, and are now stopped.
async fn started_alone(count: u64) -> Machines {
    let mut machines = Machines::of(count);
    let all = machines.members.clone();
    for member in &all {
        machines.members = vec![*member];
        let node = start(&machines, member.0).await;
        hold(&node, "held").await;
        end(node).await;
    }
    machines.members = all;
    machines
}

async fn start(machines: &Machines, id: u64) -> NodeReplica {
    machines.start(id, VersionRange::SUPPORTED).await.unwrap()
}

async fn refusal(node: &NodeReplica, lock: &str) -> Option<String> {
    let refused = node.acquire(attempt(lock)).await.err()?;
    Some(refused.to_string()).filter(|why| why.contains("split brain"))
}

fn warning(node: &NodeReplica) -> String {
    let mut warnings = node.status().warnings.into_iter();
    warnings
        .find(|warning| warning.about.name() == "other_clusters")
        .map(|warning| warning.detail)
        .unwrap_or_default()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn single_node_clusters_with_the_same_member_list_grant_no_new_locks() {
    let machines = started_alone(3).await;
    let first = start(&machines, 1).await;
    hold(&first, "while the others are down").await;
    let mut others = Vec::new();
    for id in [2, 3] {
        others.push(start(&machines, id).await);
        assert!(refusal(others.last().unwrap(), "db").await.is_some(), "node {id} grants its first call");
    }
    eventually("the first node knows", async || refusal(&first, "db").await).await;
    for node in others.iter().chain([&first]) {
        is_ready(node).await;
        assert_eq!(node.cluster().await.health.status, HealthStatus::Degraded);
        let held = LockName::new("held").unwrap();
        node.propose(Renew { lock: held.clone(), key: AttemptKey([1; 16]), ttl: None }).await.unwrap();
        node.propose(Release::new(held, AttemptKey([1; 16]))).await.unwrap();
    }
    stop(others).await;
    let new = || Attempt { key: AttemptKey([2; 16]), ..attempt("new") };
    eventually("it grants again", async || first.acquire(new()).await.ok().map(drop)).await;
    end(first).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_waiter_gets_no_grant_during_a_split_brain() {
    let machines = started_alone(2).await;
    let (first, held) = (start(&machines, 1).await, LockName::new("held").unwrap());
    let waiter =
        Attempt { key: AttemptKey([2; 16]), wait: Wait::from_ms(120_000).unwrap(), ..attempt("held") };
    let mut waiting = tokio::spawn(first.acquire(waiter));
    let queued = async || first.read(Consistency::Linearizable, |table, now| table.view(&held, now)).await;
    eventually("it waits", async || queued().await.ok().filter(|view| view.queue_length == 1)).await;
    let second = start(&machines, 2).await;
    eventually("the first node knows", async || refusal(&first, "db").await).await;
    first.propose(Release::new(held, AttemptKey([1; 16]))).await.unwrap();
    assert!(tokio::time::timeout(Duration::from_secs(1), &mut waiting).await.is_err());
    end(second).await;
    assert!(matches!(waiting.await.unwrap(), Ok((WaitOutcome::Granted(_), _))));
    end(first).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_listed_node_that_hangs_does_not_keep_a_cluster_of_one_from_serving() {
    let machines = started_alone(2).await;
    let _never_accepts = TcpListener::bind(machines.members[1].1).unwrap();
    let node = start(&machines, 1).await;
    hold(&node, "db").await;
    end(node).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_moved_cluster_notices_its_old_machines_even_after_a_restart() {
    let (old, mut new) = (Machines::of(3), Machines::of(3));
    stop(old.start_all().await).await;
    test_support::copy_dir(old.directory.path(), new.directory.path());
    new.announces = true;
    let moved = new.start_all().await;
    for node in &moved {
        eventually("the new addresses are stored", async || {
            let stored = node.cluster().await.members.into_iter().map(|member| member.peer_addr);
            stored.eq(new.members.iter().map(|(_, addr)| addr.to_string())).then_some(())
        })
        .await;
    }
    stop(moved).await;
    let moved = new.start_all().await;
    for node in &moved {
        assert_eq!(warning(node), "");
    }

    let left_behind = vec![start(&old, 2).await, start(&old, 3).await];
    for node in &moved {
        let place = format!("node 2's data directory runs at its former address {}", old.members[1].1);
        eventually("a moved node knows", async || warning(node).contains(&place).then_some(())).await;
        // During an election, the status is `Down`.
        let health = eventually("it has a leader", async || {
            Some(node.cluster().await.health).filter(|health| health.status != HealthStatus::Down)
        });
        assert_eq!(health.await.status, HealthStatus::Degraded);
    }
    for node in &left_behind {
        eventually("an old node knows", async || warning(node).contains("split brain").then_some(())).await;
    }
    hold(&moved[0], "db").await;
    stop(left_behind).await;
    stop(moved).await;
}
