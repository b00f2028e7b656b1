//! Clients that renew locks through all nodes and record the gaps between renewals.

use std::sync::Arc;
use std::time::{Duration, Instant};

use holdfast_tests::{Attempt, Client, RetryingClient};
use tokio::sync::watch;
use tokio::task::JoinSet;

/// Some holders that renew until they are told to stop.
pub(super) struct Load {
    holders: JoinSet<(String, u64, Duration)>,
    stop: watch::Sender<bool>,
    retrying: RetryingClient,
}

/// The leases are short enough to expire if renewals fail for a while.
const TTL_MS: u64 = 5_000;
const BETWEEN: Duration = Duration::from_millis(20);

impl Load {
    /// Starts holders that use the nodes at these URLs.
    pub(super) async fn start(name: &str, urls: &[String], holders: usize) -> Self {
        let (stop, _) = watch::channel(false);
        let urls = Arc::new(urls.to_vec());
        let retrying = |first| RetryingClient::new(urls.iter().map(Client::new).collect(), first);
        let mut all = JoinSet::new();
        for number in 0..holders {
            let (retrying, attempt) =
                (retrying(number), Attempt::at(format!("{name}-{number}")).ttl_ms(TTL_MS));
            let fence = retrying.acquire(&attempt).await.ok().fence();
            let stopped = stop.subscribe();
            all.spawn(renew_until(stopped, retrying, attempt, fence));
        }
        Self { holders: all, stop, retrying: retrying(0) }
    }

    /// Stops the load, checks that no lock was lost, and returns the longest gap between renewals.
    pub(super) async fn stop(self) -> Duration {
        self.stop.send_replace(true);
        let mut longest = Duration::ZERO;
        for (lock, fence, gap) in self.holders.join_all().await {
            assert_eq!(self.retrying.lock(&lock).await.held_fence(), Some(fence), "{lock}");
            longest = longest.max(gap);
        }
        longest
    }
}

async fn renew_until(
    stopped: watch::Receiver<bool>,
    retrying: RetryingClient,
    attempt: Attempt,
    fence: u64,
) -> (String, u64, Duration) {
    let (mut last, mut longest) = (Instant::now(), Duration::ZERO);
    while !*stopped.borrow() {
        assert_eq!(retrying.renew(&attempt).await.ok().fence(), fence, "{}", attempt.lock);
        longest = longest.max(last.elapsed());
        last = Instant::now();
        holdfast_tests::let_pass(BETWEEN).await;
    }
    (attempt.lock, fence, longest)
}
