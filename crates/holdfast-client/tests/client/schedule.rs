//! Jobs on a schedule whose ticks jitter, against the real state machine.

use std::collections::BTreeMap;
use std::time::Duration;

use holdfast_client::schedule_period;
use holdfast_core::{
    Acquire, AcquireWithOptions, AttemptKey, Batch, BatchEncoder, ClusterTime, CommandOutput, EncodedOp,
    HoldOptions, LockName, LockTable, Metadata, Op, Origin, Outcome, Owner, Share, Ttl, Wait,
};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};

const SECOND: u64 = 1_000;
const HOUR: u64 = 3_600 * SECOND;
const DAY: u64 = 24 * HOUR;
const INTERVALS: u64 = 60;

/// Builds a job's hold options from a period in milliseconds.
type Ask = fn(u64) -> HoldOptions;

fn once(period_ms: u64) -> HoldOptions {
    HoldOptions::new(0, 0, None, Some(period_ms)).unwrap()
}

fn min_hold(period_ms: u64) -> HoldOptions {
    HoldOptions::new(0, period_ms, None, None).unwrap()
}

fn period_ms(interval_ms: u64) -> u64 {
    u64::try_from(schedule_period(Duration::from_millis(interval_ms)).as_millis()).unwrap()
}

/// The state machine, with jobs that finish immediately.
#[derive(Default)]
struct Service {
    table: LockTable,
    jobs: u32,
}

impl Service {
    fn apply(&mut self, at_ms: u64, op: &Op) -> Outcome {
        let mut encoder = BatchEncoder::new(ClusterTime(at_ms));
        encoder.push(&EncodedOp::new(op));
        self.table.apply(&Batch::decode(&encoder.finish()).unwrap()).outcomes.remove(0)
    }

    /// Simulates one scheduler tick, and returns whether the job ran.
    fn runs(&mut self, at_ms: u64, options: HoldOptions) -> bool {
        self.jobs += 1;
        let lock = LockName::new("nightly").unwrap();
        let key = AttemptKey(u128::from(self.jobs).to_be_bytes());
        let acquire = Acquire {
            lock: lock.clone(),
            key,
            owner: Owner::new("job").unwrap(),
            ttl: Ttl::from_ms(60_000).unwrap(),
            wait: Wait::from_ms(0).unwrap(),
            metadata: Metadata::default(),
            origin: Origin { node: 1, boot: 1, call: self.jobs },
        };
        let op = AcquireWithOptions { acquire, share: Share::Exclusive, session: None, options };
        let is_granted =
            matches!(self.apply(at_ms, &Op::AcquireWithOptions(Box::new(op))), Ok(CommandOutput::Granted(_)));
        if is_granted {
            self.apply(at_ms, &Op::ReleaseDone { lock, key }).unwrap();
        }
        is_granted
    }
}

/// How many runs each interval has, where each machine's tick of each interval is late by up to `jitter_ms`.
fn runs(interval_ms: u64, jitter_ms: u64, machines: u64, seed: u64, options: HoldOptions) -> Vec<u64> {
    let mut random = StdRng::seed_from_u64(seed);
    let mut ticks = BTreeMap::new();
    for interval in 1..=INTERVALS {
        for machine in 0..machines {
            let late_ms = random.random_range(0..=jitter_ms);
            ticks.insert((interval * interval_ms + late_ms, machine), interval);
        }
    }
    let mut service = Service::default();
    let mut runs = vec![0; usize::try_from(INTERVALS).unwrap()];
    for ((at_ms, _), interval) in ticks {
        runs[usize::try_from(interval - 1).unwrap()] += u64::from(service.runs(at_ms, options));
    }
    runs
}

#[test]
fn each_interval_has_one_run_despite_jitter_on_many_machines() {
    let schedules = [
        (5 * SECOND, SECOND),
        (60 * SECOND, 15 * SECOND),
        (5 * 60 * SECOND, 60 * SECOND), // What systemd's timers allow themselves.
        (HOUR, 5 * 60 * SECOND),
        (DAY, 2 * HOUR), // RandomizedDelaySec=2h
    ];
    for (interval_ms, jitter_ms) in schedules {
        for (machines, seed) in
            [1, 3, 10].into_iter().flat_map(|machines| (0..20).map(move |seed| (machines, seed)))
        {
            for ask in [once as Ask, min_hold] {
                let runs = runs(interval_ms, jitter_ms, machines, seed, ask(period_ms(interval_ms)));
                assert!(
                    runs.iter().all(|runs| *runs == 1),
                    "{machines} machines, every {interval_ms} ms, seed {seed}: {runs:?}"
                );
            }
        }
    }
}

/// Shows why the tolerance is needed.
#[test]
fn a_period_as_long_as_the_interval_skips_runs() {
    for ask in [once as Ask, min_hold] {
        let runs = runs(DAY, SECOND, 1, 1, ask(DAY));
        assert!(runs.contains(&0), "{runs:?}");
    }
}

#[test]
fn daylight_saving_time_and_short_months_skip_no_run() {
    let mut days = Service::default();
    assert!([0, DAY, 2 * DAY - HOUR, 3 * DAY - HOUR].iter().all(|at| days.runs(*at, once(period_ms(DAY)))));
    let mut months = Service::default();
    let starts = [0, 31, 59, 90, 120].map(|day| day * DAY); // 1 January, 1 February and so on.
    assert!(starts.iter().all(|at| months.runs(*at, once(period_ms(31 * DAY)))));
}

#[test]
fn a_second_start_within_the_same_interval_does_not_run() {
    for (interval_ms, again_ms) in [(5 * SECOND, 3 * SECOND), (HOUR, 50 * 60 * SECOND), (DAY, 21 * HOUR)] {
        let mut service = Service::default();
        let options = once(period_ms(interval_ms));
        assert!(service.runs(0, options) && !service.runs(again_ms, options), "every {interval_ms} ms");
    }
}
