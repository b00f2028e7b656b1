//! Counts lock events by metric prefix. Every node counts for the whole cluster.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, AtomicU64, Ordering};

use holdfast_core::{Cause, Event, EventKind, LockTable, Run};

use crate::apply::metric_prefixes::MetricPrefixes;
use crate::runtime::histogram::{Distribution, Histogram, Scale};

/// Upper bounds of the buckets for times, in milliseconds.
const BOUNDS_MS: [u64; 13] =
    [5, 25, 100, 500, 1_000, 5_000, 15_000, 60_000, 300_000, 900_000, 3_600_000, 21_600_000, 86_400_000];

/// The lock counters for all prefixes. Recording an event does not lock or allocate.
#[derive(Debug)]
pub(crate) struct LockCounters {
    prefixes: Arc<MetricPrefixes>,
    /// Indexed like the prefixes.
    counters: Vec<PrefixCounters>,
    /// Entries up to this index were counted before the restart.
    counted_to: u64,
}

#[derive(Debug)]
struct PrefixCounters {
    grants: AtomicU64,
    endings: [AtomicU64; Cause::ALL.len()],
    left: [AtomicU64; Cause::ALL.len()],
    held: Histogram<{ BOUNDS_MS.len() }>,
    waited: Histogram<{ BOUNDS_MS.len() }>,
    holders: AtomicI64,
    waiters: AtomicI64,
    /// In Unix milliseconds, or 0 if no completed run is known.
    last_completed_ms: AtomicU64,
}

impl Default for PrefixCounters {
    fn default() -> Self {
        Self {
            grants: AtomicU64::new(0),
            endings: Default::default(),
            left: Default::default(),
            held: Histogram::new(Scale::Thousandths, &BOUNDS_MS),
            waited: Histogram::new(Scale::Thousandths, &BOUNDS_MS),
            holders: AtomicI64::new(0),
            waiters: AtomicI64::new(0),
            last_completed_ms: AtomicU64::new(0),
        }
    }
}

/// The metrics of one prefix, for the whole cluster since this node started.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct PrefixMetrics {
    /// The prefix.
    pub group: String,
    /// Grants.
    pub grants: u64,
    /// Ended holds, by cause.
    pub endings: Vec<(Cause, u64)>,
    /// Waits that ended without a grant, by cause.
    pub left: Vec<(Cause, u64)>,
    /// How long holds lasted, in seconds.
    pub held: Distribution,
    /// Wait times of grants from the queue, in seconds.
    pub waited: Distribution,
    /// Current holders.
    pub holders: u64,
    /// Current waiters, connected or not.
    pub waiters: u64,
    /// When the last hold that completed a run ended, in Unix milliseconds by the leader's wall clock.
    pub last_completed_ms: Option<u64>,
}

impl LockCounters {
    /// `counted_to` is the last log index at start.
    pub(crate) fn new(prefixes: Arc<MetricPrefixes>, counted_to: u64) -> Self {
        let counters = prefixes.names().map(|_| PrefixCounters::default()).collect();
        Self { prefixes, counters, counted_to }
    }

    /// Counts an event of the entry at `index`, which `table` has just applied.
    pub(crate) fn count(&self, index: u64, event: &Event, table: &LockTable) {
        let group = &self.counters[self.prefixes.of(event.lock.as_str())];
        let change = event.what.change();
        group.holders.fetch_add(change.holders, Ordering::Relaxed);
        group.waiters.fetch_add(change.waiters, Ordering::Relaxed);
        // The time comes from the log, so a replay sets the same value again.
        if let Some(unix_ms) =
            event.run.filter(|run| *run == Run::Done).and_then(|_| table.wall_clock(event.at))
        {
            group.last_completed_ms.store(unix_ms, Ordering::Relaxed);
        }
        if index > self.counted_to {
            group.count(&event.what);
        }
    }

    /// Recomputes the gauges after a snapshot was installed.
    pub(crate) fn recount(&self, table: &LockTable) {
        let mut occupancy = vec![(0, 0); self.counters.len()];
        for (lock, holders, waiters) in table.occupancy() {
            let gauge = &mut occupancy[self.prefixes.of(lock)];
            *gauge = (gauge.0 + holders, gauge.1 + waiters);
        }
        for (group, (holders, waiters)) in self.counters.iter().zip(occupancy) {
            group.holders.store(holders.cast_signed(), Ordering::Relaxed);
            group.waiters.store(waiters.cast_signed(), Ordering::Relaxed);
        }
        let mut last_completed = vec![None; self.counters.len()];
        for (lock, at) in table.completions() {
            let last = &mut last_completed[self.prefixes.of(lock.as_str())];
            *last = Some(at).max(*last);
        }
        let wall_clock = table.wall_clock_samples();
        for (group, at) in self.counters.iter().zip(last_completed) {
            let unix_ms = at.and_then(|at| wall_clock.sampled_at(at));
            group.last_completed_ms.fetch_max(unix_ms.unwrap_or(0), Ordering::Relaxed);
        }
    }

    pub(crate) fn prefixes(&self) -> &Arc<MetricPrefixes> {
        &self.prefixes
    }

    pub(crate) fn grants(&self) -> u64 {
        self.counters.iter().map(|group| group.grants.load(Ordering::Relaxed)).sum()
    }

    /// Ended holds by cause, over all prefixes. Omits zeros.
    pub(crate) fn endings(&self) -> BTreeMap<&'static str, u64> {
        let sum = |cause: Cause| {
            self.counters.iter().map(|group| group.endings[cause as usize].load(Ordering::Relaxed)).sum()
        };
        let sums = Cause::ALL.into_iter().map(|cause| (cause.as_str(), sum(cause)));
        sums.filter(|(_, count)| *count > 0).collect()
    }

    pub(crate) fn read(&self) -> Vec<PrefixMetrics> {
        self.prefixes.names().zip(&self.counters).map(|(name, group)| group.read(name)).collect()
    }
}

impl PrefixCounters {
    fn count(&self, what: &EventKind) {
        match what {
            EventKind::Acquired { waited_ms, .. } => {
                self.grants.fetch_add(1, Ordering::Relaxed);
                waited_ms.iter().for_each(|ms| self.waited.count(*ms));
            }
            EventKind::Ended { cause, held_ms, .. } => {
                self.endings[*cause as usize].fetch_add(1, Ordering::Relaxed);
                self.held.count(*held_ms);
            }
            EventKind::Left(cause) => {
                self.left[*cause as usize].fetch_add(1, Ordering::Relaxed);
            }
            EventKind::Queued | EventKind::Changed { .. } => {}
        }
    }

    fn read(&self, name: &str) -> PrefixMetrics {
        let of = |counts: &[AtomicU64], is_shown: fn(Cause) -> bool| {
            let causes = Cause::ALL.into_iter().filter(|cause| is_shown(*cause));
            causes.map(|cause| (cause, counts[cause as usize].load(Ordering::Relaxed))).collect()
        };
        let now = |gauge: &AtomicI64| u64::try_from(gauge.load(Ordering::Relaxed)).unwrap_or(0);
        PrefixMetrics {
            group: name.into(),
            grants: self.grants.load(Ordering::Relaxed),
            endings: of(&self.endings, Cause::ends_holds),
            left: of(&self.left, Cause::ends_waits),
            held: self.held.read(),
            waited: self.waited.read(),
            holders: now(&self.holders),
            waiters: now(&self.waiters),
            last_completed_ms: Some(self.last_completed_ms.load(Ordering::Relaxed)).filter(|ms| *ms > 0),
        }
    }
}

#[cfg(test)]
mod tests {
    use holdfast_core::{
        Acquire, AcquireWithOptions, AttemptKey, Batch, ClusterTime, ClusterVersion, Fence, HoldOptions,
        LockName, Metadata, Op, Origin, Owner, Share, Ttl, Wait,
    };
    use proptest::prelude::*;

    use super::*;

    const LOCKS: [&str; 4] = ["jobs/1", "jobs/2", "invoices/1", "else"];

    fn prefixes() -> Arc<MetricPrefixes> {
        Arc::new(MetricPrefixes::new(["jobs/", "invoices/"]).unwrap())
    }

    fn acquire(n: u8, wait_ms: u64) -> Op {
        Op::Acquire(Acquire {
            lock: lock_of(n),
            key: AttemptKey([n; 16]),
            owner: Owner::default(),
            ttl: Ttl::from_ms(1_000).unwrap(),
            wait: Wait::from_ms(wait_ms).unwrap(),
            metadata: Metadata::default(),
            origin: origin(n),
        })
    }

    fn lock_of(n: u8) -> LockName {
        LockName::new(LOCKS[usize::from(n) % LOCKS.len()]).unwrap()
    }

    fn origin(n: u8) -> Origin {
        Origin { node: 1, boot: 1, call: n.into() }
    }

    fn op() -> impl Strategy<Value = Op> {
        prop_oneof![
            4 => (1..20_u8, prop_oneof![Just(0), Just(700), Just(60_000)]).prop_map(|(n, wait)| acquire(n, wait)),
            2 => (1..20_u8).prop_map(|n| Op::Release { lock: lock_of(n), key: AttemptKey([n; 16]) }),
            1 => (1..20_u8).prop_map(|n| Op::Abandon { lock: lock_of(n), key: AttemptKey([n; 16]), origin: origin(n) }),
            1 => (1..4_u8, 1..60_u64).prop_map(|(n, fence)| Op::Unclaim { lock: lock_of(n), fence: Fence(fence) }),
            1 => Just(Op::NodeHeartbeat { node: 1, boot: 1 }),
        ]
    }

    proptest! {
        #[test]
        fn the_numbers_of_holders_and_waiters_never_drift(
            script in prop::collection::vec((0..900_u64, op()), 1..120),
        ) {
            let mut table = LockTable::default();
            let counters = LockCounters::new(prefixes(), 0);
            let mut now = 0;
            for (index, (later, op)) in (1..).zip(script) {
                now += later;
                let applied = table.apply(&Batch { now: ClusterTime(now), ops: vec![op] });
                applied.events.iter().for_each(|event| counters.count(index, event, &table));
                let anew = LockCounters::new(prefixes(), 0);
                anew.recount(&table);
                for (counted, there) in counters.read().iter().zip(anew.read()) {
                    prop_assert_eq!((counted.holders, counted.waiters), (there.holders, there.waiters));
                    let ended: u64 = counted.endings.iter().map(|(_, count)| count).sum();
                    prop_assert_eq!(counted.grants, ended + counted.holders);
                    prop_assert_eq!(ended, counted.held.count());
                }
            }
        }
    }

    #[test]
    fn the_last_completion_has_the_same_time_after_a_replay_and_after_a_snapshot() {
        let Op::Acquire(acquire) = acquire(4, 0) else { unreachable!() };
        let done = Op::ReleaseDone { lock: acquire.lock.clone(), key: acquire.key };
        let options = HoldOptions::new(0, 0, None, Some(100)).unwrap();
        let run = AcquireWithOptions { acquire, share: Share::Exclusive, session: None, options };
        let clock = |unix_ms| Op::RecordWallClock { unix_ms };
        // An outage of an hour follows the run, and then its period ends.
        let entries = [
            (0, clock(5_000)),
            (10, Op::AcquireWithOptions(Box::new(run))),
            (20, done),
            (900, clock(3_605_900)),
        ];
        let mut table = LockTable::default().at_version(ClusterVersion::CALL_TIMES);
        let (replayed, loaded) = (LockCounters::new(prefixes(), 9), LockCounters::new(prefixes(), 9));
        for (index, (now, op)) in (1..).zip(entries) {
            let applied = table.apply(&Batch { now: ClusterTime(now), ops: vec![op] });
            applied.events.iter().for_each(|event| replayed.count(index, event, &table));
        }
        loaded.recount(&table);
        for counters in [replayed, loaded] {
            let times: Vec<_> = counters.read().into_iter().map(|group| group.last_completed_ms).collect();
            assert_eq!(times, [None, Some(5_020), None]);
        }
    }

    #[test]
    fn replayed_events_move_gauges_but_not_counters() {
        let mut table = LockTable::default();
        let counters = LockCounters::new(prefixes(), 2);
        let ops = [
            acquire(1, 0),
            Op::Release { lock: lock_of(1), key: AttemptKey([1; 16]) },
            acquire(2, 0),
            acquire(5, 0),
        ];
        for (index, op) in (1..).zip(ops) {
            let applied = table.apply(&Batch { now: ClusterTime(10), ops: vec![op] });
            applied.events.iter().for_each(|event| counters.count(index, event, &table));
        }
        let all = counters.read();
        let of = |name: &str| all.iter().find(|group| group.group == name).unwrap();
        let other = of("jobs/");
        assert_eq!((of("invoices/").holders, of("invoices/").grants), (1, 1));
        assert_eq!((other.holders, other.grants, other.held.count()), (1, 1, 0), "{other:?}");
        assert_eq!((counters.grants(), counters.endings().len()), (2, 0));
    }
}
