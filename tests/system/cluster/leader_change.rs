//! Graceful leader shutdowns, frozen leaders and returning followers.

use std::time::{Duration, Instant};

use holdfast_tests::{
    Attempt, Client, Cluster, NoResponse, PATIENCE, Response, RetryingClient, Signal, eventually, let_pass,
    median,
};
use tokio::task::JoinSet;

#[tokio::test(flavor = "multi_thread")]
async fn a_terminated_leader_hands_over_and_responds_to_requests_in_flight() {
    const ROUNDS: usize = 5;
    let cluster = Cluster::start(3).await;
    let mut gaps = Vec::new();
    for round in 0..ROUNDS {
        let leader = cluster.leader().await;
        let lock = format!("busy-{round}");
        let holder = Attempt::at(&lock).owner("holder").ttl_ms(600_000);
        let fence = cluster.client(leader).acquire(&holder).await.unwrap().ok().fence();
        let in_flight = requests_in_flight(&cluster, leader, &lock).await;

        let told = Instant::now();
        cluster.node(leader).signal(Signal::Term);
        let others: Vec<_> = cluster.others(leader).iter().map(|id| cluster.client(*id)).collect();
        let others = RetryingClient::new(others, round);
        others.acquire(&Attempt::at(format!("next-{round}"))).await.ok();
        gaps.push(told.elapsed());

        assert!(cluster.node(leader).exited(PATIENCE).await.success(), "the leader ends with status 0");
        for last in in_flight.join_all().await {
            match last {
                Ok(response) => assert!(matches!(response.status, 200 | 409 | 503 | 504), "{response:?}"),
                // The node may close an idle connection while the next request is on its way. It never reads that one.
                Err(request_error) => assert_eq!(others.lock(&request_error).await.held_fence(), None),
            }
        }
        assert_eq!(others.lock(&lock).await.held_fence(), Some(fence));
        cluster.start_all();
        cluster.ready().await;
    }
    let gap = median(&gaps);
    assert!(gap < Duration::from_millis(300), "median {gap:?} of {gaps:?}");
}

/// A client's last response, or the lock whose acquire got none.
type LastCall = Result<Response, String>;

/// Clients that wait at the leader, and clients that acquire there without a pause.
async fn requests_in_flight(cluster: &Cluster, leader: u64, lock: &str) -> JoinSet<LastCall> {
    const WAITERS: usize = 10;
    const BUSY: usize = 5;
    let mut calls = JoinSet::new();
    for number in 0..WAITERS {
        let (client, attempt) = (cluster.client(leader), Attempt::at(lock).wait_ms(60_000));
        let attempt = attempt.owner(format!("waiter-{number}"));
        calls.spawn(
            async move { Ok(client.acquire(&attempt).await.expect("a request in flight is answered")) },
        );
    }
    for number in 0..BUSY {
        calls.spawn(acquire_until_refused(cluster.client(leader), format!("{lock}-{number}")));
    }
    let retrying = cluster.retrying_client(0);
    eventually(PATIENCE, "all of them wait", async || {
        (retrying.lock(lock).await.queue().len() == WAITERS).then_some(())
    })
    .await;
    calls
}

/// Acquires one lock after the other until the node shuts down.
async fn acquire_until_refused(client: Client, prefix: String) -> LastCall {
    let mut number = 0;
    loop {
        let lock = format!("{prefix}-{number}");
        match client.acquire(&Attempt::at(&lock).ttl_ms(600_000)).await {
            Ok(response) if response.is_ok() => number += 1,
            Ok(response) => return Ok(response),
            Err(NoResponse::Broken(_)) => return Err(lock),
            Err(NoResponse::Silent(span)) => panic!("no answer for {span:?}"),
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_leader_paused_beyond_a_lease_gives_no_stale_success() {
    const TTL_MS: u64 = 2_000;
    let cluster = Cluster::start(3).await;
    let frozen = cluster.leader().await;
    let first = Attempt::at("db").owner("first").ttl_ms(TTL_MS);
    let fence = cluster.client(frozen).acquire(&first).await.unwrap().ok().fence();
    let others = cluster.others(frozen);
    let second = Attempt::at("db").owner("second").ttl_ms(600_000).wait_ms(60_000);
    let (waiting, attempt) = (cluster.client(others[0]), second.clone());
    let waiting = tokio::spawn(async move { waiting.acquire(&attempt).await });
    eventually(PATIENCE, "the second one waits", async || {
        (cluster.client(others[0]).lock("db").await.ok()?.queue() == ["second"]).then_some(())
    })
    .await;

    cluster.node(frozen).pause();
    let late = call_paused_node(&cluster.client(frozen), &first);
    let granted = waiting.await.unwrap().unwrap().ok();
    assert!(granted.fence() > fence);
    cluster.node(frozen).resume();

    for response in late.join_all().await {
        // The response must be a rejection or the new state, never the old state.
        let is_true = match response.status {
            200 => response.held_fence() == Some(granted.fence()),
            409 => response.code() == "lease_expired",
            _ => false,
        };
        assert!(is_true, "{response:?}");
    }
    cluster.ready().await;
    for id in cluster.ids() {
        let refused = cluster.client(id).renew(&first).await.unwrap();
        assert_eq!(refused.code(), "lease_expired", "node {id}");
        let lock = cluster.client(id).lock("db").await.unwrap().ok();
        assert_eq!(lock.held_fence(), Some(granted.fence()), "node {id}");
    }
}

/// Sends requests that stay in the frozen node's sockets until it resumes.
fn call_paused_node(client: &Client, first: &Attempt) -> JoinSet<Response> {
    const EACH: usize = 5;
    let mut calls = JoinSet::new();
    for _ in 0..EACH {
        // A request that times out is sent again.
        let alone = || RetryingClient::new(vec![Client::new(client.url())], 0);
        let (retrying, attempt) = (alone(), first.clone());
        calls.spawn(async move { retrying.renew(&attempt).await });
        let retrying = alone();
        calls.spawn(async move { retrying.lock("db").await });
    }
    calls
}

#[tokio::test(flavor = "multi_thread")]
async fn a_returning_follower_does_not_depose_the_leader() {
    const AWAY: Duration = Duration::from_secs(10);
    let cluster = Cluster::start(3).await;
    let leader = cluster.leader().await;
    let term = cluster.status(leader).await.unwrap().term();
    let follower = cluster.node(cluster.others(leader)[0]);
    let hold = Attempt::at("db").ttl_ms(600_000);
    let fence = cluster.client(leader).acquire(&hold).await.unwrap().ok().fence();

    follower.pause();
    let_pass(AWAY).await;
    follower.resume();
    check_leadership(&cluster, leader, term, &hold, fence).await;

    follower.kill();
    follower.start();
    check_leadership(&cluster, leader, term, &hold, fence).await;

    follower.kill();
    let_pass(AWAY).await;
    follower.start();
    check_leadership(&cluster, leader, term, &hold, fence).await;
}

/// Checks that leader and term are unchanged once all nodes have caught up.
async fn check_leadership(cluster: &Cluster, leader: u64, term: u64, hold: &Attempt, fence: u64) {
    cluster.ready().await;
    assert_eq!(cluster.client(leader).renew(hold).await.unwrap().ok().fence(), fence);
    cluster.equal_digests(&cluster.ids()).await;
    for id in cluster.ids() {
        let status = cluster.status(id).await.expect("the node answers");
        assert_eq!((status.leader_id(), status.term()), (Some(leader), term), "as node {id} sees it");
    }
}
