//! Event streams on a real node.

use futures_util::FutureExt;
use holdfast_core::{Batch, EVENTS_KEPT, Op, Owner, Share, Ttl, Wait};
use tempfile::TempDir;

use super::*;
use crate::node::NodeOptions;
use crate::{AcquireResult, AuditConfig, AuditLog, Authorization, Client, Protocol};

struct Node {
    service: Service,
    _directory: TempDir,
}

impl Node {
    async fn start() -> Self {
        let directory = TempDir::new().unwrap();
        let peer_listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let options = NodeOptions::for_tests(1, directory.path().join("data"), peer_listener);
        let service =
            Service::open(options, AuditLog::open(1, &AuditConfig::default()).unwrap()).await.unwrap();
        service.ready().await;
        Self { service, _directory: directory }
    }

    /// Causes `count` events, each at a new lock with this prefix.
    async fn acquire(&self, prefix: &str, count: usize) {
        let locks: Vec<_> =
            (0..count).map(|n| (LockName::new(&format!("{prefix}{n}")).unwrap(), Share::Exclusive)).collect();
        for locks in locks.chunks(64) {
            let client = Client {
                protocol: Protocol::Http,
                address: None,
                certificate: None,
                authorization: Authorization::Absent,
            };
            let context = self.service.context(client, "test".into(), None);
            let request =
                (locks.to_vec(), None, Owner::default(), Ttl::from_ms(3_600_000).unwrap(), Wait::NONE);
            let Ok(AcquireResult::Granted(granted)) = self.service.acquire_many(&context, request).await
            else {
                panic!("the locks are free")
            };
            granted.delivery.delivered();
        }
    }

    /// A watcher that sleeps, and sends a heartbeat only when the test asks for one.
    async fn watch(&self, prefix: &str) -> Watcher {
        let mut events = self.service.replica.watch(prefix, None).await.unwrap();
        assert!(events.next().now_or_never().is_none());
        let day = Duration::from_hours(24);
        let heartbeat = tokio::time::interval_at(Instant::now() + day, day);
        Watcher { events, heartbeat, begun: None, pacing: self.service.stream_pacing.clone() }
    }
}

async fn heartbeat(watcher: &mut Watcher) -> u64 {
    watcher.heartbeat.reset_at(Instant::now() - HEARTBEAT);
    match watcher.next().await {
        Some(Update::Position(seq)) => seq,
        other => panic!("not a heartbeat: {other:?}"),
    }
}

async fn next_events(watcher: &mut Watcher) -> Vec<LockEvent> {
    match watcher.next().await {
        Some(Update::Events(events)) => events,
        other => panic!("no events: {other:?}"),
    }
}

#[tokio::test]
async fn a_heartbeat_passes_unrelated_events_but_no_undelivered_one() {
    let node = Node::start().await;
    let mut watcher = node.watch("mine").await;
    node.acquire("before", 3).await;
    assert_eq!(heartbeat(&mut watcher).await, 3);
    node.acquire("mine", 1).await;
    node.acquire("after", 2).await;
    assert_eq!(heartbeat(&mut watcher).await, 3);
    assert_eq!(next_events(&mut watcher).await[0].seq, 4);
    assert_eq!(heartbeat(&mut watcher).await, 6);
}

#[tokio::test]
async fn only_a_watcher_that_missed_matching_events_is_woken_and_reset() {
    let node = Node::start().await;
    let (mut idle, mut behind) = (node.watch("mine").await, node.watch("other").await);
    node.acquire("other", EVENTS_KEPT + 1).await;
    assert!(idle.events.readable().now_or_never().is_none());
    assert!(matches!(behind.next().await, Some(Update::Reset(_))));
    node.acquire("mine", 1).await;
    assert_eq!(next_events(&mut idle).await[0].name, "mine0");
}

#[tokio::test]
async fn a_watcher_from_position_0_gets_the_retained_events_after_its_reset_even_on_a_busy_node() {
    let node = Node::start().await;
    let mut watcher = node.watch("").await;
    node.acquire("old", EVENTS_KEPT + 5).await;
    assert!(matches!(watcher.next().await, Some(Update::Reset(EventReset { seq: 5, .. }))));
    node.acquire("new", 3).await;
    assert_eq!(heartbeat(&mut watcher).await, 5);
    let first = next_events(&mut watcher).await;
    assert_eq!(first[0].seq, 6);
    assert_eq!(next_events(&mut watcher).await[0].seq, 6 + first.len() as u64);
}

#[tokio::test]
async fn a_backlog_arrives_in_small_updates_without_gaps_or_pauses() {
    let node = Node::start().await;
    let mut watcher = node.watch("").await;
    node.acquire("short", 300).await;
    node.acquire(&"long".repeat(120), 100).await;
    let mut received = Vec::new();
    while received.len() < 400 {
        assert!(watcher.events.readable().now_or_never().is_some());
        let events = next_events(&mut watcher).await;
        assert!(serde_json::to_vec(&events).unwrap().len() <= 16 << 10);
        received.extend(events.iter().map(|event| event.seq));
        assert_eq!(heartbeat(&mut watcher).await, received.len() as u64);
    }
    assert_eq!(received, Vec::from_iter(1..=400));
}

#[tokio::test]
async fn a_stream_with_a_backlog_knows_the_newest_event_of_any_lock() {
    let node = Node::start().await;
    let mut watcher = node.watch("mine").await;
    node.acquire("mine", 300).await;
    node.acquire("other", 5).await;
    assert!(next_events(&mut watcher).await.len() < 300);
    assert_eq!(watcher.events.newest_seq(), 305);
}

#[tokio::test]
async fn a_shutdown_ends_a_sleeping_stream() {
    let node = Node::start().await;
    let mut watcher = node.watch("").await;
    let (update, ()) = tokio::join!(biased; watcher.next(), node.service.drain());
    assert!(update.is_none());
}

#[test]
fn the_age_of_an_event_includes_an_outage() {
    let mut table = LockTable::default();
    for (now, unix_ms) in [(0, 1_000_000), (2_000, 1_062_000)] {
        table.apply(&Batch { now: ClusterTime(now), ops: vec![Op::RecordWallClock { unix_ms }] });
    }
    let start = StreamStart::of(&table, ClusterTime(3_000));
    assert_eq!([1_000, 2_500, 4_000].map(|at| start.age_ms(ClusterTime(at))), [62_000, 500, 0]);
}
