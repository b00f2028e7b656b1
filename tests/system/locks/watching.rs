//! Watchers get every event in order from any node, or a reset if events are missing.

use std::time::Duration;

use holdfast_client::api::LockEvent;
use holdfast_client::{Client, Watch, WatchItem};
use holdfast_core::EVENTS_KEPT;
use holdfast_tests::{Attempt, Cluster, PATIENCE};
use hyper::Method;
use serde_json::json;

fn client_of(cluster: &Cluster, nodes: &[u64]) -> Client {
    let endpoints = nodes.iter().map(|id| cluster.client(*id).url().to_owned());
    Client::builder().endpoints(endpoints).build().unwrap()
}

async fn next(watch: &mut Watch) -> WatchItem {
    tokio::time::timeout(PATIENCE, watch.next()).await.expect("something happens").unwrap()
}

async fn next_event(watch: &mut Watch) -> (String, LockEvent) {
    match next(watch).await {
        WatchItem::Event { kind, event, .. } => (kind, *event),
        WatchItem::Reset(reset) => panic!("a hole: {reset:?}"),
    }
}

/// Collects events up to the first event of the lock `last`.
async fn until(watch: &mut Watch, last: &str) -> Vec<LockEvent> {
    let mut events = Vec::new();
    loop {
        let (_, event) = next_event(watch).await;
        let is_last = event.name == last;
        events.push(event);
        if is_last {
            return events;
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_watcher_gets_every_event_once_across_failover_and_restart() {
    const WORKERS: usize = 6;
    let cluster = Cluster::start(3).await;
    let mut watch = client_of(&cluster, &cluster.ids()).watch("", Some(0));
    let mut workers = tokio::task::JoinSet::new();
    for worker in 0..WORKERS {
        let retrying = cluster.retrying_client(worker);
        workers.spawn(async move {
            for round in 0..40 {
                let attempt = Attempt::at(format!("job-{}", (worker + round) % 4)).wait_ms(60_000);
                retrying.acquire(&attempt).await.ok();
                retrying.release(&attempt).await.ok();
            }
        });
    }
    let watching = tokio::spawn(async move { until(&mut watch, "the end").await });
    let leader = cluster.leader().await;
    cluster.node(leader).kill();
    cluster.leader_among(&cluster.others(leader)).await;
    cluster.node(leader).start();
    cluster.kill_all();
    cluster.start_all();
    workers.join_all().await;
    cluster.retrying_client(0).acquire(&Attempt::at("the end")).await.ok();

    let told = watching.await.unwrap();
    let numbers: Vec<_> = told.iter().map(|event| event.seq).collect();
    assert_eq!(numbers, (1..=told.len() as u64).collect::<Vec<_>>());
    // Every node returns the same events.
    for node in cluster.ids() {
        cluster.node(node).ready(PATIENCE).await;
        let mut again = client_of(&cluster, &[node]).watch("", Some(0));
        assert_eq!(until(&mut again, "the end").await, told);
    }
}

/// A watcher that resumes at one node after another, including a lagging one, sees the commit order.
#[tokio::test(flavor = "multi_thread")]
async fn a_watcher_that_changes_nodes_gets_events_once_and_in_order() {
    const ROUNDS: u64 = 60;
    let cluster = Cluster::start(3).await;
    let leader = cluster.leader().await;
    let slow = cluster.others(leader)[0];
    let retrying = cluster.retrying_client(0);
    let changing = tokio::spawn(async move {
        for _ in 0..ROUNDS {
            let attempt = Attempt::at("job");
            retrying.acquire(&attempt).await.ok();
            retrying.release(&attempt).await.ok();
        }
    });
    let (mut seen, mut hops) = (Vec::new(), cluster.ids().into_iter().cycle());
    while seen.last().is_none_or(|last| *last < 2 * ROUNDS) {
        cluster.node(slow).pause();
        let node = hops.next().unwrap();
        let since = seen.last().copied().unwrap_or(0);
        let mut watch = client_of(&cluster, &[node]).watch("", Some(since));
        // Resume the lagging node and query it immediately.
        cluster.node(slow).resume();
        for _ in 0..5 {
            if seen.last() == Some(&(2 * ROUNDS)) {
                break;
            }
            let (_, event) = next_event(&mut watch).await;
            assert_eq!(watch.seq(), Some(event.seq));
            seen.push(event.seq);
        }
    }
    changing.await.unwrap();
    assert_eq!(seen, (1..=2 * ROUNDS).collect::<Vec<_>>());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_filtered_watcher_gets_only_its_locks_with_end_causes() {
    let cluster = Cluster::start(3).await;
    let list = cluster.client(1).get("/v1/locks?prefix=jobs/").await.unwrap().ok();
    let mut watch = client_of(&cluster, &[2]).watch("jobs/", list.body["seq"].as_u64());
    let holder = Attempt::at("jobs/a").owner("alice");
    let waiter = Attempt::at("jobs/a").owner("bob").wait_ms(60_000);
    let fence = cluster.client(1).acquire(&holder).await.unwrap().ok().fence();
    cluster.client(2).acquire(&Attempt::at("other")).await.unwrap().ok();
    let (client, waits) = (cluster.client(3), waiter.clone());
    let waiting = tokio::spawn(async move { client.acquire(&waits).await.unwrap().ok().fence() });
    let short = |(kind, event): (String, LockEvent)| {
        (kind, event.name, event.owner, event.fence, event.cause.unwrap_or_default())
    };
    let row = |kind: &str, owner: &str, fence: Option<u64>, cause: &str| {
        (kind.to_owned(), "jobs/a".to_owned(), owner.to_owned(), fence, cause.to_owned())
    };
    let granted = next_event(&mut watch).await;
    assert_eq!(granted.1.waited_ms, None);
    assert_eq!(short(granted), row("acquired", "alice", Some(fence), ""));
    assert_eq!(short(next_event(&mut watch).await), row("queued", "bob", None, ""));
    let force = json!({"fence": fence, "reason": "it hangs", "by": "olga"});
    cluster.client(1).post("/v1/locks/jobs%2Fa/force-release", &force, Duration::ZERO).await.unwrap().ok();
    let next_fence = waiting.await.unwrap();
    let (kind, event) = next_event(&mut watch).await;
    assert_eq!((event.by.as_deref(), event.reason.as_deref()), (Some("olga"), Some("it hangs")));
    assert_eq!(short((kind, event)), row("forced", "alice", Some(fence), "forced"));
    let granted = next_event(&mut watch).await;
    assert!(granted.1.waited_ms.is_some_and(|ms| ms < 60_000), "{granted:?}");
    assert_eq!(short(granted), row("acquired", "bob", Some(next_fence), ""));
    cluster.client(2).release(&waiter).await.unwrap().ok();
    assert_eq!(short(next_event(&mut watch).await), row("released", "bob", Some(next_fence), "released"));
    let brief = Attempt::at("jobs/b").owner("carol").ttl_ms(100);
    let fence = cluster.client(1).acquire(&brief).await.unwrap().ok().fence();
    assert_eq!(next_event(&mut watch).await.0, "acquired");
    let (kind, event) = next_event(&mut watch).await;
    assert_eq!(
        (kind.as_str(), event.fence, event.cause.as_deref()),
        ("expired", Some(fence), Some("expired"))
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn missing_events_cause_a_reset() {
    let cluster = Cluster::start(3).await;
    let client = client_of(&cluster, &cluster.ids());
    let mut ahead = client.watch("", Some(1_000_000));
    let WatchItem::Reset(reset) = next(&mut ahead).await else { panic!("there is no such number yet") };
    assert_eq!(reset.seq, 0);
    // The stream continues from there.
    cluster.client(1).acquire(&Attempt::at("a")).await.unwrap().ok();
    assert_eq!(next_event(&mut ahead).await.1.seq, 1);

    let locks: Vec<_> = (0..64).map(|n| json!({"name": format!("many-{n}")})).collect();
    for round in 0..=EVENTS_KEPT / 128 {
        let token = format!("token-of-round-{round:06}");
        let acquire = json!({"locks": locks, "token": token});
        cluster.client(1).post("/v1/acquire", &acquire, Duration::ZERO).await.unwrap().ok();
        cluster.client(1).post("/v1/release", &json!({"token": token}), Duration::ZERO).await.unwrap().ok();
    }
    let seq = cluster.client(2).lock("a").await.unwrap().ok().body["seq"].as_u64().unwrap();
    let oldest = seq - EVENTS_KEPT as u64;
    for node in cluster.ids() {
        let client = client_of(&cluster, &[node]);
        let mut late = client.watch("", Some(oldest - 1));
        assert_eq!(next(&mut late).await, WatchItem::Reset(reset_of(seq, &mut late)));
        let mut in_time = client.watch("", Some(oldest));
        assert_eq!(next_event(&mut in_time).await.1.seq, oldest + 1);
    }
}

/// Asserts that the watch is at `seq`, and returns the expected reset event.
fn reset_of(seq: u64, watch: &mut Watch) -> holdfast_client::api::EventReset {
    assert_eq!(watch.seq(), Some(seq));
    holdfast_client::api::EventReset {
        event: "reset".into(),
        seq,
        reason: "the requested events are no longer retained".into(),
    }
}

/// A client without a library: it reads the stream as it is, and resumes it with the last id.
#[tokio::test(flavor = "multi_thread")]
async fn the_stream_is_server_sent_events_with_keep_alives() {
    use http_body_util::BodyExt;
    use hyper_util::rt::TokioIo;

    let cluster = Cluster::start(3).await;
    let fence = cluster.client(1).acquire(&Attempt::at("a").owner("alice")).await.unwrap().ok().fence();
    let address = cluster.client(2).url().trim_start_matches("http://").to_owned();
    let stream = tokio::net::TcpStream::connect(&address).await.unwrap();
    let (mut sender, connection) = hyper::client::conn::http1::handshake(TokioIo::new(stream)).await.unwrap();
    let connection = tokio::spawn(connection);
    let request =
        hyper::Request::get("/v1/events?since=9").header("host", &address).header("last-event-id", "0");
    let response = sender.send_request(request.body(http_body_util::Empty::<bytes::Bytes>::new()).unwrap());
    let mut response = response.await.unwrap();
    assert_eq!(response.headers()["content-type"], "text/event-stream");
    assert_eq!(response.headers()["holdfast-seq"], "0");
    let mut text = String::new();
    while !text.ends_with("\n\n:\nid: 1\n\n") {
        let frame = tokio::time::timeout(Duration::from_secs(20), response.frame()).await.expect("it lives");
        text.push_str(&String::from_utf8_lossy(&frame.unwrap().unwrap().into_data().unwrap()));
    }
    let (head, data) = text.split_once("data: ").unwrap();
    assert_eq!(head, ":\nid: 0\n\nevent: acquired\nid: 1\n");
    let event: LockEvent = serde_json::from_str(data.lines().next().unwrap()).unwrap();
    assert_eq!(
        (event.seq, event.name.as_str(), event.owner.as_str(), event.fence),
        (1, "a", "alice", Some(fence))
    );
    drop((response, sender));
    connection.await.unwrap().unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_long_poll_returns_when_its_lock_changes() {
    let cluster = Cluster::start(3).await;
    let attempt = Attempt::at("a");
    cluster.client(1).acquire(&attempt).await.unwrap().ok();
    let seq = cluster.client(2).lock("a").await.unwrap().ok().body["seq"].clone();
    let poll = |since: serde_json::Value, wait_ms: u64| {
        let (client, path) = (cluster.client(2), format!("/v1/locks/a?since={since}&wait_ms={wait_ms}"));
        async move {
            let wait = Duration::from_millis(wait_ms);
            client.send(Method::GET, &path, None, bytes::Bytes::new(), wait).await
        }
    };
    let polling = tokio::spawn(poll(seq.clone(), 60_000));
    // Events of other locks do not end the wait.
    cluster.client(1).acquire(&Attempt::at("ab")).await.unwrap().ok();
    cluster.client(3).release(&attempt).await.unwrap().ok();
    let response = polling.await.unwrap().unwrap().ok();
    assert_eq!(response.body["state"], "free");
    assert!(response.body["seq"].as_u64() > seq.as_u64());
    // A past event is returned immediately. Without an event, the wait times out.
    assert_eq!(poll(seq, 60_000).await.unwrap().ok().body["state"], "free");
    let begun = std::time::Instant::now();
    poll(response.body["seq"].clone(), 300).await.unwrap().ok();
    assert!(begun.elapsed() >= Duration::from_millis(300));
    let bad = cluster.client(1).get("/v1/locks/a?wait_ms=600001").await.unwrap();
    assert_eq!((bad.status, bad.code()), (400, "invalid_argument"));
    assert!(bad.detail().contains("wait_ms") && bad.detail().contains("600000"), "{}", bad.detail());
}

/// A node closes its streams when it shuts down, and the clients resume at other nodes.
#[tokio::test(flavor = "multi_thread")]
async fn event_streams_do_not_delay_a_shutdown() {
    let cluster = Cluster::start(3).await;
    let leader = cluster.leader().await;
    let others = cluster.others(leader);
    let mut watch = client_of(&cluster, &[leader, others[0], others[1]]).watch("", Some(0));
    cluster.client(leader).acquire(&Attempt::at("first")).await.unwrap().ok();
    until(&mut watch, "first").await;
    let stopped = tokio::time::timeout(PATIENCE, cluster.node(leader).terminate()).await;
    assert!(stopped.expect("it stops").success());
    cluster.retrying_client(0).acquire(&Attempt::at("last")).await.ok();
    assert_eq!(until(&mut watch, "last").await.len(), 1);
}
