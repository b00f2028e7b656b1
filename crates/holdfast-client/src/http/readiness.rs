//! The state of the readiness probes with which a client's waiters detect a frozen node.
//!
//! A probe may need a new connection, and a node with slow TLS handshakes then looks frozen. Each failover adds more
//! handshakes, so the timeout grows when probes time out at several nodes in a row.

use std::collections::HashMap;
use std::sync::{Mutex, MutexGuard};
use std::time::Duration;

use futures_util::FutureExt;
use futures_util::future::{BoxFuture, Shared, WeakShared};
use tokio::time::Instant;

use super::retry::RetryPolicy;

/// The timeouts of a probe's requests, by the number of consecutive probes that timed out. The first probe tries twice,
/// because its connection may be stale.
const TIMEOUTS: [&[Duration]; 3] =
    [&[Duration::from_secs(1); 2], &[Duration::from_secs(2)], &[RetryPolicy::TIMEOUT_MAX]];
/// How long a probe that timed out lengthens the next one.
const MISS_EXPIRY: Duration = Duration::from_secs(10);

type Probe = BoxFuture<'static, bool>;

#[derive(Debug, Default)]
pub(crate) struct Readiness(Mutex<State>);

#[derive(Debug, Default)]
struct State {
    /// The latest probe of each endpoint. It ends when its last waiter drops it.
    probes: HashMap<usize, WeakShared<Probe>>,
    /// The number of consecutive probes that timed out, and when the last one did.
    misses: Option<(usize, Instant)>,
}

impl Readiness {
    /// Returns the probe that is in flight at endpoint `at`, or else `probe`, so that all waiters need one connection.
    pub(crate) fn share(&self, at: usize, probe: Probe) -> Shared<Probe> {
        let probes = &mut self.state().probes;
        let in_flight = probes.get(&at).and_then(WeakShared::upgrade).filter(|it| it.peek().is_none());
        let shared = in_flight.unwrap_or_else(|| probe.shared());
        probes.extend(shared.downgrade().map(|weak| (at, weak)));
        shared
    }

    /// Runs one probe. `ask` sends a request with the given timeout, and returns whether the node is ready.
    pub(crate) async fn check<F: Future<Output = bool>>(&self, ask: impl Fn(Duration) -> F) -> bool {
        let recent = self.state().misses.filter(|(_, last)| last.elapsed() < MISS_EXPIRY);
        let misses = recent.map_or(0, |(count, _)| count.min(TIMEOUTS.len() - 1));
        let mut has_timed_out = false;
        for &timeout in TIMEOUTS[misses] {
            let sent = Instant::now();
            if ask(timeout).await {
                self.state().misses = None;
                return true;
            }
            has_timed_out = sent.elapsed() >= timeout;
        }
        if has_timed_out {
            self.state().misses = Some((misses + 1, Instant::now()));
        }
        false
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().expect("the mutex is not poisoned")
    }
}

#[cfg(test)]
mod tests {
    use std::future::ready;

    use tokio::time::advance;

    use super::*;

    async fn seconds_at_frozen_node(readiness: &Readiness) -> u64 {
        let began = Instant::now();
        assert!(!readiness.check(|timeout| advance(timeout).map(|()| false)).await);
        began.elapsed().as_secs()
    }

    #[tokio::test(start_paused = true)]
    async fn only_consecutive_timeouts_lengthen_a_probe() {
        let readiness = Readiness::default();
        assert!(!readiness.check(|_| ready(false)).await);
        for expected in [2, 2, 6, 6] {
            assert_eq!(seconds_at_frozen_node(&readiness).await, expected);
        }
        assert!(readiness.check(|_| ready(true)).await);
        for expected in [2, 2] {
            assert_eq!(seconds_at_frozen_node(&readiness).await, expected);
        }
        advance(MISS_EXPIRY).await;
        assert_eq!(seconds_at_frozen_node(&readiness).await, 2);
    }

    #[tokio::test]
    async fn waiters_at_one_node_share_a_probe_until_it_ends() {
        let readiness = Readiness::default();
        let probe = |at, is_ready| readiness.share(at, ready(is_ready).boxed());
        let first = probe(0, true);
        assert!(!probe(1, false).await);
        assert!(probe(0, false).await);
        assert!(!probe(0, false).await);
        assert!(first.await);
    }
}
