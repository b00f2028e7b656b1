//! How long a wait lasts, and what ends it.

use std::time::{Duration, Instant};

use holdfast_tests::{Attempt, Cluster, PATIENCE, eventually, let_pass};
use tokio::task::JoinSet;

const LONG_MS: u64 = 600_000;
/// How late a lease may expire or a wait may time out.
const SLACK: Duration = Duration::from_secs(1);

#[tokio::test(flavor = "multi_thread")]
async fn a_waiter_at_another_node_is_woken_by_a_release_and_by_an_expiry() {
    const TTL: Duration = Duration::from_secs(3);
    let cluster = Cluster::start(3).await;
    for (holder_at, waiter_at) in [(1, 3), (2, 1), (3, 2)] {
        let lock = format!("released-{holder_at}");
        let holder = Attempt::at(&lock).ttl_ms(LONG_MS);
        cluster.client(holder_at).acquire(&holder).await.unwrap().ok();
        let waiter = queue(&cluster, waiter_at, &lock).await;
        let released = Instant::now();
        cluster.client(holder_at).release(&holder).await.unwrap().ok();
        let took = waiter.await.unwrap() - released;
        assert!(took < SLACK, "{took:?} after the release");

        let lock = format!("expired-{holder_at}");
        let ttl_ms = u64::try_from(TTL.as_millis()).unwrap();
        let sent = Instant::now();
        cluster.client(holder_at).acquire(&Attempt::at(&lock).ttl_ms(ttl_ms)).await.unwrap().ok();
        let responded = Instant::now();
        let granted = queue(&cluster, waiter_at, &lock).await.await.unwrap();
        assert!(granted - sent >= TTL && granted - responded < TTL + SLACK, "{:?}", granted - sent);
    }
}

/// A waiter for the lock; resolves to when it was granted.
async fn queue(cluster: &Cluster, node: u64, lock: &str) -> tokio::task::JoinHandle<Instant> {
    let (client, attempt) = (cluster.client(node), Attempt::at(lock).ttl_ms(LONG_MS).wait_ms(LONG_MS));
    let waiter = tokio::spawn(async move {
        client.acquire(&attempt).await.unwrap().ok();
        Instant::now()
    });
    eventually(PATIENCE, "it waits", async || {
        (cluster.client(node).lock(lock).await.ok()?.body["queue_length"] == 1).then_some(())
    })
    .await;
    waiter
}

#[tokio::test(flavor = "multi_thread")]
async fn a_wait_times_out_on_time_while_the_lock_changes_hands() {
    const AHEAD: usize = 60;
    const EACH_HOLDS: Duration = Duration::from_millis(200);
    const TAIL_MS: u64 = 10_000;
    let cluster = Cluster::start(3).await;
    let mut ahead = JoinSet::new();
    for number in 0..AHEAD {
        let (retrying, attempt) =
            (cluster.retrying_client(number), Attempt::at("busy").ttl_ms(LONG_MS).wait_ms(LONG_MS));
        ahead.spawn(async move {
            retrying.acquire(&attempt).await.ok();
            let_pass(EACH_HOLDS).await;
            retrying.release(&attempt).await.ok();
        });
    }
    let held = Attempt::at("held").ttl_ms(LONG_MS);
    cluster.retrying_client(0).acquire(&held).await.ok();
    eventually(PATIENCE, "most of them wait", async || {
        let waiting = cluster.retrying_client(0).lock("busy").await.body["queue_length"].as_u64()?;
        (waiting >= (AHEAD - 5) as u64).then_some(())
    })
    .await;

    let mut waits = JoinSet::new();
    for node in cluster.ids() {
        waits.spawn(timed_out(cluster.client(node), "busy", TAIL_MS));
        for wait_ms in [1, 500, 1_000, 3_000] {
            waits.spawn(timed_out(cluster.client(node), "held", wait_ms));
        }
    }
    waits.join_all().await;
    assert!(!ahead.is_empty(), "the lock was busy all the time");
}

async fn timed_out(client: holdfast_tests::Client, lock: &str, wait_ms: u64) {
    let response = client.acquire(&Attempt::at(lock).wait_ms(wait_ms)).await.unwrap();
    assert_eq!(response.code(), "wait_timeout", "{response:?}");
    let wait = Duration::from_millis(wait_ms);
    assert!(response.took >= wait && response.took < wait + SLACK, "{:?} instead of {wait:?}", response.took);
}

#[tokio::test(flavor = "multi_thread")]
async fn failed_acquires_do_not_extend_a_lease() {
    const TTL: Duration = Duration::from_secs(5);
    const EVERY: Duration = Duration::from_millis(300);
    let cluster = Cluster::start(3).await;
    let sent = Instant::now();
    let dies = Attempt::at("db").owner("dies").ttl_ms(5_000);
    cluster.client(1).acquire(&dies).await.unwrap().ok();
    let responded = Instant::now();
    let mut successes = Vec::new();
    for number in 0_u64.. {
        let_pass(EVERY).await;
        let attempt = Attempt::at("db").owner("tries").ttl_ms(5_000);
        let response = cluster.client(1 + number % 3).acquire(&attempt).await.unwrap();
        match response.status {
            200 => successes.push(Instant::now()),
            _ => assert_eq!(response.code(), "held", "{response:?}"),
        }
        if responded.elapsed() > TTL + 2 * SLACK {
            break;
        }
    }
    let first = successes[0];
    assert!(first - sent >= TTL && first - responded < TTL + SLACK + EVERY, "{:?}", first - sent);
    assert_eq!(successes.len(), 1);
}
