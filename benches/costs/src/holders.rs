//! Holders with a TTL of 3 s at both ports of every node. They have a thread of their own, so the load cannot delay them.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::JoinHandle;
use std::time::Duration;

use futures_util::future::join_all;
use holdfast_tests::{Attempt, Client, RedisConnection, new_token};
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep_until};

use crate::input::Ports;

const HOLDERS: u32 = 120;
const TTL_MS: u64 = 3_000;
const RENEW_EVERY: Duration = Duration::from_millis(TTL_MS / 3);
const RENEW: &str =
    "return redis.call('get', KEYS[1]) == 't' and redis.call('pexpire', KEYS[1], ARGV[1]) or 0";

pub(crate) struct Holders {
    is_stopped: Arc<AtomicBool>,
    thread: JoinHandle<Renewals>,
}

#[derive(Default)]
pub(crate) struct Renewals {
    /// From the time when each was due, sorted.
    pub(crate) latencies: Vec<Duration>,
    /// The holders with a failed renewal.
    pub(crate) failed: usize,
}

enum Holder {
    Http(Box<Client>, Attempt),
    Redis(RedisConnection, String),
}

impl Holders {
    /// Returns once all hold their locks.
    pub(crate) async fn start(nodes: &[Ports]) -> Self {
        let nodes: Vec<_> = nodes.iter().map(|node| (node.http.url().to_owned(), node.redis)).collect();
        let is_stopped = Arc::new(AtomicBool::new(false));
        let (all_hold, holding) = oneshot::channel();
        let stop = is_stopped.clone();
        let thread = std::thread::spawn(move || hold_all(&nodes, all_hold, &stop));
        holding.await.expect("the holders get their locks");
        Self { is_stopped, thread }
    }

    pub(crate) fn stop(self) -> Renewals {
        self.is_stopped.store(true, Ordering::Relaxed);
        self.thread.join().expect("no holder panics")
    }
}

#[tokio::main(flavor = "current_thread")]
async fn hold_all(
    nodes: &[(String, SocketAddr)],
    all_hold: oneshot::Sender<()>,
    is_stopped: &AtomicBool,
) -> Renewals {
    let places = (0..HOLDERS).zip(nodes.iter().cycle());
    let holders =
        join_all(places.map(|(number, (url, redis))| Holder::acquire(url, *redis, number % 2 == 0))).await;
    all_hold.send(()).expect("the benchmark waits");
    let renewing =
        (0..).zip(holders).map(|(number, holder)| holder.keep(RENEW_EVERY * number / HOLDERS, is_stopped));
    let mut all = Renewals::default();
    for renewals in join_all(renewing).await {
        all.latencies.extend(renewals.latencies);
        all.failed += renewals.failed;
    }
    all.latencies.sort_unstable();
    all
}

impl Holder {
    async fn acquire(url: &str, redis: SocketAddr, uses_http: bool) -> Self {
        let name = format!("holder/{}", new_token());
        if uses_http {
            let (client, attempt) = (Client::new(url), Attempt::at(name).ttl_ms(TTL_MS));
            client.acquire(&attempt).await.expect("the node answers").ok();
            return Self::Http(Box::new(client), attempt);
        }
        let mut redis = RedisConnection::open(redis).await;
        assert_eq!(redis.ask(&format!("SET {name} t NX PX {TTL_MS}")).await, "OK");
        Self::Redis(redis, name)
    }

    async fn keep(mut self, first: Duration, is_stopped: &AtomicBool) -> Renewals {
        let mut renewals = Renewals::default();
        let mut due = Instant::now() + first;
        while renewals.failed == 0 && !is_stopped.load(Ordering::Relaxed) {
            sleep_until(due).await;
            renewals.failed += usize::from(!self.renew().await);
            renewals.latencies.push(due.elapsed());
            due += RENEW_EVERY;
        }
        renewals
    }

    async fn renew(&mut self) -> bool {
        match self {
            Self::Http(client, attempt) => client.renew(attempt).await.is_ok_and(|answer| answer.is_ok()),
            Self::Redis(redis, name) => {
                redis.call(&["EVAL", RENEW, "1", name, &TTL_MS.to_string()]).await == "1"
            }
        }
    }
}
