//! Probes a cluster at a fixed rate. Each probe is a new client that takes one lock.

use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use holdfast_bench::{Failures, LockClient, Settings, Target, TargetError};
use tokio::task::JoinSet;
use tokio::time::{Instant, interval};

const TTL: Duration = Duration::from_secs(120);
/// The time between probes, and so the resolution of gaps.
const INTERVAL: Duration = Duration::from_millis(10);
/// A cluster is steady after this time without a gap.
const STEADY: Duration = Duration::from_secs(1);
/// The shortest pause between grants that counts as a gap.
const GAP: Duration = Duration::from_millis(250);

/// Dropping it stops the probes.
pub(super) struct Probes {
    results: Arc<Mutex<Results>>,
    _spawner: JoinSet<()>,
}

/// The grants and failures of all probes.
#[derive(Clone, Debug, Default)]
pub(super) struct Results {
    /// When locks were granted, in order.
    grants: Vec<Instant>,
    pub(super) failures: Failures,
}

impl Probes {
    pub(super) fn start<T: Target>(target: Arc<T>) -> Self {
        let results = Arc::new(Mutex::new(Results::default()));
        let mut spawner = JoinSet::new();
        spawner.spawn(spawn_probes(target, results.clone()));
        Self { results, _spawner: spawner }
    }

    fn results(&self) -> MutexGuard<'_, Results> {
        lock(&self.results)
    }

    /// Waits until locks have been granted without a gap for a while after `moment`.
    pub(super) async fn steady_since(&self, moment: Instant) {
        while !self.results().is_steady_since(moment, Instant::now()) {
            tokio::time::sleep(INTERVAL).await;
        }
    }

    pub(super) fn end(self) -> Results {
        self.results().clone()
    }
}

/// Starts probes in an open loop.
async fn spawn_probes<T: Target>(target: Arc<T>, results: Arc<Mutex<Results>>) {
    let mut moments = interval(INTERVAL);
    let mut clients = JoinSet::new();
    for number in 0..=usize::MAX {
        moments.tick().await;
        let (target, results) = (target.clone(), results.clone());
        clients.spawn(async move {
            if let Err(error) = probe(&*target, number, &results).await {
                lock(&results).failures.count_one(&error);
            }
        });
        while clients.try_join_next().is_some() {}
    }
}

/// Records the grant before the release, which the fault may delay.
async fn probe<T: Target>(target: &T, number: usize, results: &Mutex<Results>) -> Result<(), TargetError> {
    let mut client = target.connect(settings(number)).await?;
    client.acquire(&name("probe"), Duration::ZERO).await?;
    lock(results).grants.push(Instant::now());
    client.release().await
}

fn lock(results: &Mutex<Results>) -> MutexGuard<'_, Results> {
    results.lock().expect("the mutex is not poisoned")
}

pub(super) fn settings(number: usize) -> Settings {
    Settings { number, owner: "failover".into(), ttl: TTL }
}

/// A unique lock name.
pub(super) fn name(what: &str) -> String {
    format!("{what}.{:016x}", getrandom::u64().expect("the system gives random numbers"))
}

impl Results {
    fn is_steady_since(&self, moment: Instant, now: Instant) -> bool {
        let from = now - STEADY;
        let recent = self.grants.iter().copied().filter(|&at| at >= from);
        let mut last = from;
        from >= moment
            && recent.chain([now]).all(|at| at.duration_since(std::mem::replace(&mut last, at)) < GAP)
    }

    /// The longest gap between grants that ended after `moment`. A gap that is still open counts until `now`.
    pub(super) fn longest_gap_ms(&self, moment: Instant, now: Instant) -> u64 {
        let ends = self.grants.iter().skip(1).copied().chain([now]);
        let gaps = self.grants.iter().zip(ends).filter(|(_, end)| *end >= moment);
        let longest = gaps.map(|(start, end)| end.duration_since(*start)).max().unwrap_or_default();
        u64::try_from(longest.as_millis()).unwrap_or(u64::MAX)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(start: Instant, all_ms: &[u64]) -> Results {
        let grants = all_ms.iter().map(|&ms| start + Duration::from_millis(ms)).collect();
        Results { grants, failures: Failures::default() }
    }

    #[test]
    fn the_longest_gap_is_measured_from_the_fault_onwards() {
        let start = Instant::now();
        let after = |ms| start + Duration::from_millis(ms);
        let results = at(start, &[0, 900, 910, 1_300, 1_310]);
        assert_eq!(results.longest_gap_ms(after(905), after(1_320)), 390);
        assert_eq!(results.longest_gap_ms(start, after(1_320)), 900);
        assert_eq!(results.longest_gap_ms(after(1_315), after(9_310)), 8_000);
    }

    #[test]
    fn a_cluster_is_steady_after_a_second_without_a_gap() {
        let start = Instant::now();
        let after = |ms| start + Duration::from_millis(ms);
        let grants: Vec<u64> = (20..=30).map(|number| number * 100).collect();
        let results = at(start, &grants);
        assert!(!results.is_steady_since(start, after(2_500)), "there was nothing in the first two seconds");
        assert!(results.is_steady_since(start, after(3_000)));
        assert!(!results.is_steady_since(after(2_500), after(3_000)), "that is not long ago");
    }
}
