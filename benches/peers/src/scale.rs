//! Measures how Holdfast scales with locks, waiters, nodes and latency.

mod connections;
mod disk;
mod expiry;
mod held;
mod lock_growth;
mod memory;
mod metrics;
mod restart;
mod waiter_growth;
mod waiters;

use std::sync::Arc;
use std::time::Duration;

use holdfast_bench::holdfast::Holdfast;
use holdfast_bench::memory::{MemoryPlan, MemoryReport, fill};
use holdfast_bench::process::resident;
use holdfast_bench::{Placement, Report, TargetError, Workload, measure};

pub(crate) use self::waiters::{WaitArgs, wait};
use crate::args::{ScaleArgs, Schedule};
use crate::cluster::{Cluster, System};
use crate::load::Load;
use crate::record::Record;
use crate::variant::{RunError, Variant, start_ready};
use crate::{failover, markdown, progress, rounds};

/// Clients that fill the cluster with locks.
const FILLING_CLIENTS: usize = 64;
/// The pause before the nodes' memory is read.
const IDLE_BEFORE_READING: Duration = Duration::from_secs(5);

/// What to measure.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub(crate) enum Task {
    /// Memory, pairs and restart time with 1,000,000 and 10,000,000 held locks
    LockGrowth,
    /// Memory, pairs and idle CPU time with 10,000 and 100,000 waiters
    WaiterGrowth,
    /// Five nodes, slow links and a slow disk, beside three plain nodes
    Topologies,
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

/// The cluster of one task, and the size of the task.
pub(crate) struct Fixture {
    cluster: Cluster,
    divisor: usize,
    schedule: Schedule,
}

pub(crate) async fn run(task: Task, args: &ScaleArgs, record: &mut Record) -> Result<(), RunError> {
    let (plain, tls) =
        (|| Fixture::start(System::Holdfast, args), || Fixture::start(System::HoldfastTls, args));
    let outcomes = match task {
        Task::LockGrowth => return lock_growth::run(&mut plain().await?, args, record).await,
        Task::WaiterGrowth => return waiter_growth::run(&plain().await?, record).await,
        Task::Topologies => {
            rounds::run(&topology_cases(), &args.setup, &args.schedule, record).await;
            return Ok(());
        }
        Task::Memory => memory::run(&plain().await?).await,
        Task::Held => held::run(&mut plain().await?).await,
        Task::Expiry => expiry::run(&plain().await?).await,
        Task::Connections => connections::run(&plain().await?).await,
        Task::ConnectionsTls => connections::run(&tls().await?).await,
        Task::Waiters => waiters::run(&plain().await?).await,
        Task::WaitersTls => waiters::run(&tls().await?).await,
        Task::Restart => restart::run(&mut plain().await?).await,
        Task::Disk => disk::run(&plain().await?).await,
    };
    record.add_outcomes(outcomes?);
    Ok(())
}

fn topology_cases() -> Vec<(Variant, Load)> {
    let loads = Variant::FiveNodes.default_loads();
    let is_measured =
        |variant: &Variant| *variant == Variant::Holdfast || System::TOPOLOGIES.contains(&variant.system());
    let variants = Variant::ALL.into_iter().filter(is_measured);
    variants.flat_map(|variant| loads.iter().map(move |&load| (variant, load))).collect()
}

impl Fixture {
    async fn start(system: System, args: &ScaleArgs) -> Result<Self, RunError> {
        let cluster = start_ready(system, &args.setup).await?;
        Ok(Self { cluster, divisor: args.divisor as usize, schedule: args.schedule.clone() })
    }

    async fn leader(&self) -> Result<usize, TargetError> {
        failover::leader(&self.cluster).await
    }

    /// Measures the pairs of 64 clients. Returns rate and p99 as a table shows them.
    async fn pairs(&self) -> Result<String, RunError> {
        let load = Load::new(Workload::Pairs, 64, Placement::Leader);
        let plan = load.plan(self.schedule.warm_up_seconds, self.schedule.seconds);
        let mut runs = Vec::new();
        for _ in 0..self.schedule.rounds {
            let run =
                measure(&self.target(load.placement).await?, plan, &self.cluster.pids(), |_| {}).await?;
            progress(&format!("{load}: {}", rounds::summary(&run)));
            runs.push(run);
        }
        Ok(markdown::rate_and_p99(&Report { target: self.cluster.system.title().into(), plan, runs }))
    }

    /// Applies `--divisor` to a size.
    fn count(&self, full: usize) -> usize {
        (full / self.divisor).max(1)
    }

    async fn target(&self, placement: Placement) -> Result<Arc<Holdfast>, TargetError> {
        self.cluster.holdfast(placement).await.map(Arc::new)
    }

    /// The end of an outcome's description.
    fn with_tls(&self) -> &'static str {
        if self.cluster.system == System::HoldfastTls { " with TLS" } else { "" }
    }

    /// Resident memory of all nodes, in bytes.
    fn resident(&self) -> Result<u64, RunError> {
        Ok(self.cluster.pids().into_iter().map(resident).sum::<Result<u64, _>>()?)
    }

    /// Fills the cluster with locks that stay held.
    async fn fill(&self, full: usize) -> Result<MemoryReport, RunError> {
        let locks = self.count(full);
        progress(&format!("acquiring {locks} locks"));
        let pids = self.cluster.pids();
        let plan = MemoryPlan { locks, clients: FILLING_CLIENTS, pids, settle: IDLE_BEFORE_READING };
        let target = self.target(Placement::Leader).await?;
        let report = fill(&target, &plan, |_| {}).await?;
        progress(&format!("they took {} ms", report.filled_in_ms));
        Ok(report)
    }
}
