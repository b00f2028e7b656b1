//! Measures several systems in alternating rounds, so that a change in the machine's speed affects all alike.

use std::collections::BTreeMap;
use std::time::Duration;

use holdfast_bench::{Measurement, Placement, Plan, Workload};
use tokio::time::timeout;

use crate::clients::{measure_variant, start_ready};
use crate::cluster::Cluster;
use crate::error::RunError;
use crate::host::CpuTime;
use crate::load::Load;
use crate::options::{Schedule, Setup};
use crate::progress::progress;
use crate::record::Record;
use crate::system::System;
use crate::variant::Variant;

/// A measurement is repeated if CPU steal exceeds this fraction.
const STOLEN_MAX: f64 = 0.03;
/// A measurement that overruns its plan by this much has failed.
const OVERRUN_MAX: Duration = Duration::from_secs(30);
/// A variant is skipped after this many failures.
const FAILURES_MAX: u32 = 2;

struct Runner<'a> {
    setup: &'a Setup,
    schedule: &'a Schedule,
    record: &'a mut Record,
    round: u32,
    repeats_left: u32,
    failures: BTreeMap<Variant, u32>,
    /// ZooKeeper runs through all rounds, because the JVM needs a long warm-up. It is not paused in between: it would
    /// elect a new leader afterwards. All other systems start with empty directories in each round.
    zookeeper: Option<Cluster>,
}

/// Runs `cases`, which must be sorted by system, and records each result or failure immediately. Returns the ZooKeeper
/// cluster if it is still running.
pub(crate) async fn run(
    cases: &[(Variant, Load)],
    setup: &Setup,
    schedule: &Schedule,
    record: &mut Record,
) -> Option<Cluster> {
    let mut by_system: Vec<_> = cases.chunk_by(|a, b| a.0.system() == b.0.system()).collect();
    let (repeats_left, failures) = (schedule.repeats, BTreeMap::new());
    let mut runner = Runner { setup, schedule, record, round: 0, repeats_left, failures, zookeeper: None };
    for round in 1..=schedule.rounds {
        runner.round = round;
        for cases in &by_system {
            runner.measure_system(cases).await;
        }
        by_system.reverse();
    }
    runner.zookeeper
}

impl Runner<'_> {
    async fn measure_system(&mut self, cases: &[(Variant, Load)]) {
        let system = cases[0].0.system();
        let mut cluster = self.zookeeper.take_if(|cluster| cluster.system == system);
        for cases in cases.chunk_by(|a, b| a.0 == b.0) {
            let variant = cases[0].0;
            if self.failures.get(&variant) == Some(&FAILURES_MAX) {
                continue;
            }
            if let Err(error) = self.measure_loads(&mut cluster, cases).await {
                self.record.add_error(format!("{variant}, round {}: {error}", self.round));
                *self.failures.entry(variant).or_default() += 1;
                cluster = None;
            }
        }
        if system == System::Zookeeper {
            self.zookeeper = cluster;
        }
    }

    async fn measure_loads(
        &mut self,
        cluster: &mut Option<Cluster>,
        cases: &[(Variant, Load)],
    ) -> Result<(), RunError> {
        let variant = cases[0].0;
        let cluster = match cluster {
            Some(cluster) => cluster,
            None => cluster.insert(start_ready(variant.system(), self.setup).await?),
        };
        if variant.system() == System::Zookeeper && cluster.warmed_up.insert(variant) {
            self.warm_up_jvm(cluster, cases).await?;
        }
        for &(_, load) in cases {
            let plan = load.plan(self.warm_up(cluster.system, load), self.schedule.seconds);
            let (run, stolen) = self.measure_undisturbed(cluster, variant, load, plan).await?;
            progress(&format!(
                "{}/{}: {load}, {variant}: {}",
                self.round,
                self.schedule.rounds,
                summary(&run)
            ));
            self.record.stolen.push(stolen);
            self.record.add_run(variant, load.placement, plan, self.round, run);
        }
        Ok(())
    }

    /// Runs each load once, so that the JVM compiles its code.
    async fn warm_up_jvm(&self, cluster: &mut Cluster, cases: &[(Variant, Load)]) -> Result<(), RunError> {
        // One client makes too few calls to trigger the compiler.
        for &(variant, load) in cases.iter().filter(|_| !self.schedule.heat_seconds.is_zero()) {
            let load = match load.workload {
                Workload::Single => Load::new(Workload::Pairs, 16, load.placement),
                _ => load,
            };
            let plan = load.plan(Duration::ZERO, self.schedule.heat_seconds);
            let run = self.measure(cluster, variant, load.placement, plan).await?;
            progress(&format!("warm-up: {load}, {variant}: {}", summary(&run)));
        }
        Ok(())
    }

    /// The waits for a hot lock reach their full length only when each client has had the lock once.
    fn warm_up(&self, system: System, load: Load) -> Duration {
        let queue_len = if load.workload == Workload::Hot { load.clients as u32 } else { 0 };
        self.schedule.warm_up_seconds + system.added_delay() * queue_len
    }

    /// Repeats a disturbed measurement once. Returns the less disturbed one, with the stolen part of its CPU time.
    async fn measure_undisturbed(
        &mut self,
        cluster: &mut Cluster,
        variant: Variant,
        load: Load,
        plan: Plan,
    ) -> Result<(Measurement, f64), RunError> {
        let mut tries = Vec::new();
        loop {
            let before = CpuTime::now()?;
            let run = self.measure(cluster, variant, load.placement, plan).await?;
            let stolen = CpuTime::now()?.stolen_since(before);
            tries.push((run, stolen));
            if stolen <= STOLEN_MAX || tries.len() == 2 || self.repeats_left == 0 {
                return Ok(tries.into_iter().min_by(|a, b| a.1.total_cmp(&b.1)).expect("there was a try"));
            }
            self.repeats_left -= 1;
            progress(&format!("the hypervisor took {:.0} % of the CPU time: repeating", stolen * 100.0));
        }
    }

    async fn measure(
        &self,
        cluster: &mut Cluster,
        variant: Variant,
        placement: Placement,
        plan: Plan,
    ) -> Result<Measurement, RunError> {
        let measured = measure_variant(variant, cluster, &self.setup.programs, placement, plan);
        let result = timeout(plan.warm_up + plan.measured + OVERRUN_MAX, measured).await;
        cluster.check_alive()?;
        let run = result??;
        let latency = run.latency.filter(|_| run.operations > 0).ok_or("no operation was completed")?;
        if plan.workload == Workload::Single
            && Duration::from_micros(latency.p50_us) < cluster.system.added_delay()
        {
            return Err("calls are faster than the added delay, so the program bypasses it".into());
        }
        Ok(run)
    }
}

pub(crate) fn summary(run: &Measurement) -> String {
    let per_operation = |us: u64| us / run.operations.max(1);
    let p99_ms = run.latency.map_or(f64::NAN, |latency| latency.p99_us as f64 / 1_000.0);
    let failures = run
        .failures
        .first
        .as_ref()
        .map(|first| format!("; {} failures, first: {first}", run.failures.count()));
    format!(
        "{:.0}/s, p99 {p99_ms:.1} ms, CPU {} µs servers + {} µs generator{}",
        run.per_second(),
        per_operation(run.cpu.system_us),
        per_operation(run.cpu.generator_us),
        failures.unwrap_or_default(),
    )
}
