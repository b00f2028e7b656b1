//! Goals that concern Holdfast alone: many locks, many waiters, many leases that end at once.

mod connections;
mod disk;
mod expiry;
mod held;
mod memory;
mod metrics;
mod restart;
mod waiters;

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use holdfast_bench::holdfast::Holdfast;
use holdfast_bench::memory::{MemoryPlan, MemoryReport, fill};
use holdfast_bench::process::resident;
use holdfast_bench::{Placement, TargetError};

pub(crate) use self::waiters::{WaitArgs, wait};
use crate::contestant::until_ready;
use crate::outcome::Outcome;
use crate::say;
use crate::stand::{Programs, Running, System};

/// Clients that fill the cluster with locks.
const FILLING_CLIENTS: usize = 64;
/// How long the nodes may come to rest before they are weighed.
const SETTLE: Duration = Duration::from_secs(5);

/// What to look at.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub(crate) enum Task {
    /// Memory of a held lock, with 1,000,000 of them
    Memory,
    /// p99 of acquires beside 1,000,000 held locks, also while a snapshot is made and sent
    Held,
    /// 100,000 leases that end in the same second, beside 10,000 holders that renew
    Expiry,
    /// 50,000 waiting clients of 1,000 locks: their memory, and the CPU time of waiting
    Waiters,
    /// The same with TLS, and a tenth of the clients
    WaitersTls,
    /// 10,000 clients that connect to one node, as after the death of theirs: how fast, and their memory when idle
    Connections,
    /// The same with TLS
    ConnectionsTls,
    /// Restart of a node with 1,000,000 held locks
    Restart,
    /// Size of the data folders during 10,000,000 operations on 1,000 locks
    Disk,
}

/// Why it could not be looked at.
pub(crate) type ScaleError = Box<dyn std::error::Error>;

/// A cluster of its own for each task, and how much smaller everything is than it should be.
pub(crate) struct Stage {
    running: Running,
    divisor: usize,
}

pub(crate) async fn run(
    task: Task,
    programs: &Programs,
    folder: &Path,
    divisor: usize,
) -> Result<Vec<Outcome>, ScaleError> {
    let has_tls = matches!(task, Task::WaitersTls | Task::ConnectionsTls);
    let running =
        Running::start(if has_tls { System::HoldfastTls } else { System::Holdfast }, programs, folder)?;
    until_ready(&running).await?;
    let mut stage = Stage { running, divisor };
    match task {
        Task::Memory => memory::run(&stage).await,
        Task::Held => held::run(&mut stage).await,
        Task::Expiry => expiry::run(&stage).await,
        Task::Connections | Task::ConnectionsTls => connections::run(&stage).await,
        Task::Waiters | Task::WaitersTls => waiters::run(&stage).await,
        Task::Restart => restart::run(&mut stage).await,
        Task::Disk => disk::run(&stage).await,
    }
}

impl Stage {
    /// So many, or fewer in a trial.
    fn count(&self, full: usize) -> usize {
        (full / self.divisor).max(1)
    }

    async fn target(&self, placement: Placement) -> Result<Arc<Holdfast>, TargetError> {
        self.running.holdfast(placement).await.map(Arc::new)
    }

    /// The end of an outcome's description.
    fn with_tls(&self) -> &'static str {
        if self.running.system == System::HoldfastTls { " with TLS" } else { "" }
    }

    /// Resident memory of all nodes, in bytes.
    fn resident(&self) -> Result<u64, ScaleError> {
        Ok(self.running.pids().into_iter().map(resident).sum::<Result<u64, _>>()?)
    }

    /// Fills the cluster with locks that stay held.
    async fn fill(&self, full: usize) -> Result<MemoryReport, ScaleError> {
        let locks = self.count(full);
        say(&format!("acquiring {locks} locks"));
        let pids = self.running.pids();
        let plan = MemoryPlan { locks, clients: FILLING_CLIENTS, pids, settle: SETTLE };
        let target = self.target(Placement::Leader).await?;
        let report = fill(&target, &plan, |_| {}).await?;
        say(&format!("they took {} ms", report.filled_in_ms));
        Ok(report)
    }
}
