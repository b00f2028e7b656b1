//! Runs one plan once.

use std::sync::Arc;
use std::time::Duration;

use tokio::task::JoinSet;
use tokio::time::Instant;

use crate::counters::{Counters, Phase};
use crate::pace::Pace;
use crate::plan::Plan;
use crate::process::{Cpu, ProcessError};
use crate::report::{Measurement, Served};
use crate::target::{Settings, Target, TargetError};
use crate::worker::Worker;

/// Longer than a measurement, so that no workload needs extra renewals.
const TTL: Duration = Duration::from_secs(120);
/// How long clients may take to finish their last operation, including the waiters of a long queue.
const FINISH_TIMEOUT: Duration = Duration::from_secs(5);
const PROGRESS_INTERVAL: Duration = Duration::from_secs(1);

/// Why a measurement failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum MeasureError {
    /// A client could not connect.
    #[error("client {number} of {target}: {source}")]
    Connect {
        /// The system.
        target: String,
        /// The client's zero-based index.
        number: usize,
        /// What went wrong.
        source: TargetError,
    },
    /// Every operation in the measured phase failed.
    #[error("{target} completed no `{workload}` operations; first failure: {first_failure}")]
    Nothing {
        /// The system.
        target: String,
        /// The workload.
        workload: &'static str,
        /// What went wrong first.
        first_failure: String,
    },
    /// The CPU time of a process could not be read.
    #[error(transparent)]
    Process(#[from] ProcessError),
}

/// The progress of a running measurement.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Progress {
    /// The time since the clients started, including the warm-up.
    pub elapsed: Duration,
    /// The measured operations so far.
    pub operations: u64,
    /// The failed requests so far.
    pub failures: u64,
}

/// Connects the clients and runs the plan. It calls `watch` once a second, and measures the CPU time of the local
/// processes `pids`.
///
/// # Errors
/// Fails if a client cannot connect initially, or if every operation fails. Other failures are only counted.
pub async fn measure<T: Target>(
    target: &Arc<T>,
    plan: Plan,
    pids: &[u32],
    watch: impl Fn(Progress),
) -> Result<Measurement, MeasureError> {
    let counters = Arc::new(Counters::new(plan.clients));
    let workers = connect(target, plan, &counters).await?;
    let start = Instant::now();
    let mut clients = JoinSet::new();
    for (number, worker) in workers.into_iter().enumerate() {
        clients.spawn(worker.run(plan.workload, Pace::new(&plan, number, start)));
    }
    let (elapsed, cpu) = count(plan, start, &counters, pids, watch).await?;
    finish(clients).await;
    let failures = counters.failures();
    if let Some(first_failure) = &failures.first
        && counters.operations() == 0
    {
        return Err(MeasureError::Nothing {
            target: target.name().into(),
            workload: plan.workload.name(),
            first_failure: first_failure.clone(),
        });
    }
    Ok(Measurement {
        operations: counters.operations(),
        elapsed,
        latency: counters.latency(),
        served: Served {
            least: counters.served().min().unwrap_or(0),
            most: counters.served().max().unwrap_or(0),
        },
        failures,
        cpu,
    })
}

async fn connect<T: Target>(
    target: &Arc<T>,
    plan: Plan,
    counters: &Arc<Counters>,
) -> Result<Vec<Worker<T>>, MeasureError> {
    let prefix: Arc<str> = run_prefix().into();
    let mut workers = Vec::with_capacity(plan.clients);
    for number in 0..plan.clients {
        let settings = Settings { number, owner: format!("bench-{number}"), ttl: TTL };
        let worker = Worker::connect(target.clone(), settings, counters.clone(), prefix.clone());
        let failed = |source| MeasureError::Connect { target: target.name().into(), number, source };
        workers.push(worker.await.map_err(failed)?);
    }
    Ok(workers)
}

/// A random prefix for lock names, so that runs do not contend.
pub(crate) fn run_prefix() -> String {
    format!("bench.{:08x}", getrandom::u32().expect("the system gives random numbers"))
}

/// Steps through the phases. Returns the duration and the CPU time of the measured one.
async fn count(
    plan: Plan,
    start: Instant,
    counters: &Counters,
    pids: &[u32],
    watch: impl Fn(Progress),
) -> Result<(Duration, Cpu), ProcessError> {
    let report = || {
        watch(Progress {
            elapsed: start.elapsed(),
            operations: counters.operations(),
            failures: counters.failures().count(),
        });
    };
    wait_until(start + plan.warm_up, report).await;
    let cpu_before = Cpu::taken(pids)?;
    counters.enter(Phase::Measured);
    let measured_from = Instant::now();
    wait_until(measured_from + plan.measured, report).await;
    counters.enter(Phase::Over);
    Ok((measured_from.elapsed(), Cpu::taken(pids)?.since(cpu_before)))
}

async fn wait_until(deadline: Instant, report: impl Fn()) {
    while Instant::now() < deadline {
        tokio::time::sleep_until(deadline.min(Instant::now() + PROGRESS_INTERVAL)).await;
        report();
    }
}

/// Waits for the clients to finish, and aborts those that time out.
async fn finish(mut clients: JoinSet<()>) {
    let all_done = async { while clients.join_next().await.is_some() {} };
    // Aborting a stuck client closes its connection.
    let _ = tokio::time::timeout(FINISH_TIMEOUT, all_done).await;
    clients.shutdown().await;
}
