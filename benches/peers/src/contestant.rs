//! Who is measured: a system, in one way of using it.

use std::fmt;
use std::sync::Arc;

use holdfast_bench::{MeasureError, Measurement, Placement, Plan, Target, TargetError, Workload, measure};
use serde::{Deserialize, Serialize};

use crate::etcd::{EtcdLockApi, EtcdTransactions, Members};
use crate::limits::measure_disk;
use crate::load::Load;
use crate::redis::{Redis, Redlock};
use crate::stand::{Running, StandError, System, ready};
use crate::zookeeper::{Ensemble, ZookeeperNode, ZookeeperRecipe};

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Contestant {
    Baseline,
    Holdfast,
    HoldfastTls,
    EtcdTransactions,
    EtcdLockApi,
    ZookeeperNode,
    ZookeeperRecipe,
    Redis,
    Redlock,
    OneNode,
    TwoNodes,
    Echo,
    Disk,
}

/// Why there is no measurement.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ContestError {
    #[error(transparent)]
    Stand(#[from] StandError),
    #[error(transparent)]
    Target(#[from] TargetError),
    #[error(transparent)]
    Measure(#[from] MeasureError),
    #[error("the disk: {0}")]
    Disk(#[from] std::io::Error),
    #[error("how much time the host steals cannot be told: {0}")]
    Host(std::io::Error),
}

impl Contestant {
    pub(crate) const ALL: [Self; 13] = [
        Self::Baseline,
        Self::Holdfast,
        Self::HoldfastTls,
        Self::EtcdTransactions,
        Self::EtcdLockApi,
        Self::ZookeeperNode,
        Self::ZookeeperRecipe,
        Self::Redis,
        Self::Redlock,
        Self::OneNode,
        Self::TwoNodes,
        Self::Echo,
        Self::Disk,
    ];

    pub(crate) fn system(self) -> System {
        match self {
            Self::Holdfast => System::Holdfast,
            Self::HoldfastTls => System::HoldfastTls,
            Self::Baseline => System::Baseline,
            Self::EtcdTransactions | Self::EtcdLockApi => System::Etcd,
            Self::ZookeeperNode | Self::ZookeeperRecipe => System::Zookeeper,
            Self::Redis => System::Redis,
            Self::Redlock => System::Redlock,
            Self::OneNode => System::OneNode,
            Self::TwoNodes => System::TwoNodes,
            Self::Echo => System::Echo,
            Self::Disk => System::Disk,
        }
    }

    /// What goes through a follower is there to compare Holdfast with itself.
    pub(crate) fn takes_part_in(self, load: Load) -> bool {
        if load.placement == Placement::Follower {
            return self == Self::Holdfast;
        }
        match (self, load.workload) {
            (
                Self::Holdfast | Self::HoldfastTls | Self::Baseline | Self::EtcdTransactions | Self::Redis,
                _,
            ) => true,
            // Keeping a lease alive and reading a key are the same calls in both ways of using etcd.
            (Self::EtcdLockApi, workload) => !matches!(workload, Workload::Renew | Workload::Reads),
            (Self::ZookeeperNode, workload) => workload != Workload::Mix,
            // A renewal is the same call in both ways of using ZooKeeper.
            (Self::ZookeeperRecipe, workload) => !matches!(workload, Workload::Renew | Workload::Mix),
            (Self::Redlock | Self::OneNode | Self::TwoNodes, workload) => {
                !matches!(workload, Workload::Reads | Workload::Mix)
            }
            (Self::Echo | Self::Disk, workload) => matches!(workload, Workload::Single | Workload::Pairs),
        }
    }

    pub(crate) async fn measure(
        self,
        running: &Running,
        placement: Placement,
        plan: Plan,
    ) -> Result<Measurement, ContestError> {
        let urls = &running.urls;
        match self {
            Self::Holdfast | Self::HoldfastTls | Self::Baseline => {
                run(running, plan, running.holdfast(placement).await?).await
            }
            Self::EtcdTransactions => {
                run(running, plan, EtcdTransactions(Members::open(urls, placement).await?)).await
            }
            Self::EtcdLockApi => run(running, plan, EtcdLockApi(Members::open(urls, placement).await?)).await,
            Self::ZookeeperNode => {
                run(running, plan, ZookeeperNode(Ensemble::open(urls, placement).await?)).await
            }
            Self::ZookeeperRecipe => {
                run(running, plan, ZookeeperRecipe(Ensemble::open(urls, placement).await?)).await
            }
            Self::Redis => run(running, plan, Redis(urls[0].clone())).await,
            Self::Redlock => run(running, plan, Redlock(urls.clone())).await,
            // They have no cluster that could be asked who leads.
            Self::OneNode | Self::TwoNodes | Self::Echo => {
                run(running, plan, running.holdfast(Placement::All).await?).await
            }
            Self::Disk => Ok(measure_disk(running.data(), &plan)?),
        }
    }
}

async fn run<T: Target>(running: &Running, plan: Plan, target: T) -> Result<Measurement, ContestError> {
    Ok(measure(&Arc::new(target), plan, &running.pids(), |_| {}).await?)
}

/// Waits until a system that was just started grants locks through each of its nodes.
pub(crate) async fn until_ready(running: &Running) -> Result<(), ContestError> {
    let (system, urls) = (running.system, &running.urls);
    let all = Placement::All;
    match system {
        System::Holdfast
        | System::HoldfastTls
        | System::Baseline
        | System::OneNode
        | System::TwoNodes
        | System::Echo => {
            ready(system, &running.holdfast(all).await?, urls.len()).await?;
        }
        System::Etcd => ready(system, &EtcdTransactions(Members::open(urls, all).await?), urls.len()).await?,
        System::Zookeeper => {
            ready(system, &ZookeeperNode(Ensemble::open(urls, all).await?), urls.len()).await?
        }
        System::Redis => ready(system, &Redis(urls[0].clone()), 1).await?,
        System::Redlock => ready(system, &Redlock(urls.clone()), 1).await?,
        System::Disk => {}
    }
    Ok(())
}

impl fmt::Display for Contestant {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Holdfast => "Holdfast",
            Self::HoldfastTls => "Holdfast with TLS",
            Self::Baseline => "Holdfast, baseline",
            Self::EtcdTransactions => "etcd, transactions",
            Self::EtcdLockApi => "etcd, lock API",
            Self::ZookeeperNode => "ZooKeeper, bare node",
            Self::ZookeeperRecipe => "ZooKeeper, lock recipe",
            Self::Redis => "Redis, synced",
            Self::Redlock => "Redlock",
            Self::OneNode => "limit: one node",
            Self::TwoNodes => "limit: two nodes",
            Self::Echo => "limit: echo",
            Self::Disk => "limit: disk",
        })
    }
}
