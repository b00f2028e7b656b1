//! Measures the resident memory per held lock.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use futures_util::future::try_join_all;
use serde::Serialize;

use crate::measure::run_prefix;
use crate::process::{ProcessError, resident};
use crate::target::{LockClient, Settings, Target, TargetError};

/// Longer than any measurement.
const TTL: Duration = Duration::from_secs(3_600);
/// Length of a lock's name, in bytes.
const NAME_LEN: usize = 64;
/// Length of an owner's label, in bytes.
const OWNER_LEN: usize = 32;
/// The number of locks acquired between progress reports.
const PROGRESS_LOCKS: usize = 5_000;

/// The measurement is aborted after this many failures.
const FAILURES_MAX: usize = 10_000;
/// The delay before retrying a failed acquire.
const PAUSE_AFTER_FAILURE: Duration = Duration::from_millis(100);

/// The locks to acquire and the processes to measure.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MemoryPlan {
    /// How many locks are held in the end.
    pub locks: usize,
    /// How many clients acquire them.
    pub clients: usize,
    /// The system's processes.
    pub pids: Vec<u32>,
    /// The pause before the second reading.
    pub settle: Duration,
}

/// Resident memory of one process, in bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub struct ProcessMemory {
    /// The process.
    pub pid: u32,
    /// Before the first lock.
    pub before: u64,
    /// With all locks held.
    pub after: u64,
}

/// The result of a memory measurement.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct MemoryReport {
    /// The name of the system.
    pub target: String,
    /// How many locks are held.
    pub locks: usize,
    /// How long it took to acquire them, in milliseconds.
    pub filled_in_ms: u64,
    /// The memory of each process, in the order of the plan's `pids`.
    pub processes: Vec<ProcessMemory>,
}

impl MemoryReport {
    /// The memory per lock, in bytes, of the process that grew most.
    pub fn bytes_per_lock(&self) -> u64 {
        let grown = self.processes.iter().map(|memory| memory.after.saturating_sub(memory.before));
        grown.max().unwrap_or(0) / self.locks.max(1) as u64
    }
}

/// Why a memory measurement failed.
#[derive(Debug, thiserror::Error)]
pub enum MemoryError {
    /// The locks could not be acquired.
    #[error("{0}")]
    Target(#[from] TargetError),
    /// The memory usage of a process could not be read.
    #[error(transparent)]
    Process(#[from] ProcessError),
}

/// Acquires the locks, which stay held, and reads the memory before and after. It calls `watch` with the number so far.
///
/// # Errors
/// Fails if a client cannot connect, too many acquires fail, or a process does not exist.
pub async fn fill<T: Target>(
    target: &Arc<T>,
    plan: &MemoryPlan,
    watch: impl Fn(usize),
) -> Result<MemoryReport, MemoryError> {
    let before = resident_of_each(&plan.pids)?;
    let start = tokio::time::Instant::now();
    let locks = acquire_all(target, plan, watch).await?;
    let filled_in_ms = u64::try_from(start.elapsed().as_millis()).unwrap_or(u64::MAX);
    tokio::time::sleep(plan.settle).await;
    let after = resident_of_each(&plan.pids)?;
    let processes = plan.pids.iter().zip(before.into_iter().zip(after));
    let processes = processes.map(|(&pid, (before, after))| ProcessMemory { pid, before, after }).collect();
    Ok(MemoryReport { target: target.name().into(), locks, filled_in_ms, processes })
}

/// Returns the number of acquired locks. A failed acquire is retried with a new name, because its outcome may be
/// unknown.
async fn acquire_all<T: Target>(
    target: &Arc<T>,
    plan: &MemoryPlan,
    watch: impl Fn(usize),
) -> Result<usize, TargetError> {
    let prefix = run_prefix();
    let (next, done, failures) = (AtomicUsize::new(0), AtomicUsize::new(0), AtomicUsize::new(0));
    let clients = (0..plan.clients).map(|number| {
        let (prefix, next, done, failures, watch) = (&prefix, &next, &done, &failures, &watch);
        async move {
            let mut client = target.connect(settings(number)).await?;
            while done.load(Ordering::Relaxed) < plan.locks {
                let lock = next.fetch_add(1, Ordering::Relaxed);
                if let Err(error) = client.acquire(&name(prefix, lock), Duration::ZERO).await {
                    if failures.fetch_add(1, Ordering::Relaxed) >= FAILURES_MAX {
                        return Err(error);
                    }
                    tokio::time::sleep(PAUSE_AFTER_FAILURE).await;
                    client = target.connect(settings(number)).await?;
                    continue;
                }
                let done = done.fetch_add(1, Ordering::Relaxed) + 1;
                if done.is_multiple_of(PROGRESS_LOCKS) {
                    watch(done);
                }
            }
            Ok(())
        }
    });
    try_join_all(clients).await?;
    Ok(done.into_inner())
}

fn settings(number: usize) -> Settings {
    Settings {
        number,
        owner: format!("bench-{number:0>width$}", width = OWNER_LEN - "bench-".len()),
        ttl: TTL,
    }
}

fn name(prefix: &str, lock: usize) -> String {
    format!("{prefix}.{lock:0>width$}", width = NAME_LEN - prefix.len() - 1)
}

fn resident_of_each(pids: &[u32]) -> Result<Vec<u64>, ProcessError> {
    pids.iter().map(|&pid| resident(pid)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_and_owners_have_the_documented_length() {
        assert_eq!(name(&run_prefix(), 7).len(), NAME_LEN);
        assert_eq!(settings(63).owner.len(), OWNER_LEN);
    }

    #[test]
    fn memory_per_lock_is_that_of_the_largest_process() {
        let memory = |before, after| ProcessMemory { pid: 1, before, after };
        let processes = vec![memory(1_000, 51_000), memory(9_000, 9_000), memory(500, 400)];
        let report = MemoryReport { target: "x".into(), locks: 100, filled_in_ms: 1, processes };
        assert_eq!(report.bytes_per_lock(), 500);
    }
}
