//! The cluster of one task.

use std::sync::Arc;
use std::time::Duration;

use holdfast_bench::holdfast::Holdfast;
use holdfast_bench::process::resident;
use holdfast_bench::{Placement, Report, TargetError, Workload, measure};

use super::args::ScaleArgs;
use crate::clients::{leader, start_ready};
use crate::cluster::Cluster;
use crate::error::RunError;
use crate::load::Load;
use crate::options::Schedule;
use crate::progress::progress;
use crate::system::System;
use crate::{markdown, rounds};

/// Clients that fill the cluster with locks.
pub(super) const FILLING_CLIENTS: usize = 64;
/// The pause before the nodes' memory is read.
pub(super) const IDLE_BEFORE_READING: Duration = Duration::from_secs(5);

/// The cluster of one task, and the size of the task.
pub(super) struct Fixture {
    pub(super) cluster: Cluster,
    divisor: usize,
    schedule: Schedule,
}

impl Fixture {
    pub(super) async fn start(system: System, args: &ScaleArgs) -> Result<Self, RunError> {
        let cluster = start_ready(system, &args.setup).await?;
        Ok(Self { cluster, divisor: args.divisor as usize, schedule: args.schedule.clone() })
    }

    pub(super) async fn leader(&self) -> Result<usize, TargetError> {
        leader(&self.cluster).await
    }

    /// Measures acquire/release pairs with 64 clients. Returns the throughput and p99 latency, formatted for a table.
    pub(super) async fn pairs(&self) -> Result<String, RunError> {
        let load = Load::new(Workload::Pairs, 64, Placement::Leader);
        let plan = load.plan(self.schedule.warm_up_seconds, self.schedule.seconds);
        let mut runs = Vec::new();
        for _ in 0..self.schedule.rounds {
            let run =
                measure(&self.target(load.placement).await?, plan, &self.cluster.pids(), |_| {}).await?;
            progress(&format!("{load}: {}", rounds::summary(&run)));
            runs.push(run);
        }
        Ok(markdown::rate_and_p99(&Report { target: self.cluster.system.title().into(), plan, runs }, 1))
    }

    /// Applies `--divisor` to a size.
    pub(super) fn count(&self, full: usize) -> usize {
        (full / self.divisor).max(1)
    }

    pub(super) async fn target(&self, placement: Placement) -> Result<Arc<Holdfast>, TargetError> {
        self.cluster.holdfast(placement).await.map(Arc::new)
    }

    /// The suffix for a row label if the cluster uses TLS.
    pub(super) fn with_tls(&self) -> &'static str {
        if self.cluster.system == System::HoldfastTls { " with TLS" } else { "" }
    }

    /// Resident memory of all nodes, in bytes.
    pub(super) fn resident(&self) -> Result<u64, RunError> {
        Ok(self.cluster.pids().into_iter().map(resident).sum::<Result<u64, _>>()?)
    }
}
