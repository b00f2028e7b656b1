//! Holders of every kind, with a TTL of 3 s, at both ports of every node.
//!
//! They have a thread of their own, so the load cannot delay them.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::JoinHandle;
use std::time::Duration;

use futures_util::future::join_all;
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep_until};

use crate::holder::{Holder, Kind, TTL_MS};
use crate::input::Ports;

const HOLDERS: u32 = 120;
const RENEW_EVERY: Duration = Duration::from_millis(TTL_MS / 3);

pub(crate) struct Holders {
    is_stopped: Arc<AtomicBool>,
    thread: JoinHandle<Renewals>,
}

#[derive(Default)]
pub(crate) struct Renewals {
    /// Sorted latencies, measured from when each renewal was due.
    pub(crate) latencies: Vec<Duration>,
    /// The number of holders that had a failed renewal.
    pub(crate) failed: usize,
}

impl Holders {
    /// Starts the holders, and waits until all of them have acquired their locks.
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
        self.thread.join().expect("the mutex is not poisoned")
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
        join_all(places.map(|(number, (url, redis))| {
            Holder::acquire(url, *redis, kind_of(number as usize / nodes.len()))
        }))
        .await;
    all_hold.send(()).expect("the benchmark waits");
    let renewing =
        (0..).zip(holders).map(|(number, holder)| keep(holder, RENEW_EVERY * number / HOLDERS, is_stopped));
    let mut all = Renewals::default();
    for renewals in join_all(renewing).await {
        all.latencies.extend(renewals.latencies);
        all.failed += renewals.failed;
    }
    all.latencies.sort_unstable();
    all
}

/// Each node has one holder of each large kind.
fn kind_of(number_at_node: usize) -> Kind {
    const LARGE: [Kind; 3] = [Kind::ManyLocks, Kind::Transaction, Kind::LargeScript];
    const SMALL: [Kind; 4] = [Kind::Lock, Kind::Script, Kind::Session, Kind::Script];
    *LARGE.get(number_at_node).unwrap_or(&SMALL[number_at_node % SMALL.len()])
}

async fn keep(mut holder: Holder, first: Duration, is_stopped: &AtomicBool) -> Renewals {
    let mut renewals = Renewals::default();
    let mut due = Instant::now() + first;
    while renewals.failed == 0 && !is_stopped.load(Ordering::Relaxed) {
        sleep_until(due).await;
        renewals.failed += usize::from(!holder.renew().await);
        renewals.latencies.push(due.elapsed());
        due += RENEW_EVERY;
    }
    renewals
}
