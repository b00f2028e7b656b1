//! A variant is a system with one client and one way of locking.

use std::fmt;
use std::process::Command;
use std::sync::Arc;

use holdfast_bench::{Measurement, Placement, Plan, Target, Workload, measure};
use serde::{Deserialize, Serialize};

use crate::args::Setup;
use crate::cluster::{Cluster, Programs, System, ready};
use crate::etcd::{self, EtcdLockApi, EtcdTransactions, Members};
use crate::limits::measure_disk;
use crate::load::Load;
use crate::official::OfficialClient;
use crate::placement::select_nodes;
use crate::redis::{Redis, Redlock};
use crate::zookeeper::{self, Ensemble, ZookeeperNode, ZookeeperRecipe};

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Variant {
    Holdfast,
    HoldfastTls,
    FiveNodes,
    Link10ms,
    Link50ms,
    Fsync10ms,
    EtcdTransactions,
    EtcdLockApi,
    EtcdGo,
    ZookeeperNode,
    ZookeeperRecipe,
    ZookeeperCurator,
    Redis,
    Redlock,
    OneNode,
    TwoNodes,
    Echo,
    Disk,
}

/// Why a measurement failed. It is only ever reported.
pub(crate) type RunError = Box<dyn std::error::Error>;

impl Variant {
    /// In the order of a round. The variants that goals compare with run close to Holdfast.
    pub(crate) const ALL: [Self; 18] = [
        Self::ZookeeperNode,
        Self::ZookeeperRecipe,
        Self::ZookeeperCurator,
        Self::Redlock,
        Self::OneNode,
        Self::Holdfast,
        Self::HoldfastTls,
        Self::FiveNodes,
        Self::Link10ms,
        Self::Link50ms,
        Self::Fsync10ms,
        Self::EtcdTransactions,
        Self::EtcdLockApi,
        Self::EtcdGo,
        Self::TwoNodes,
        Self::Redis,
        Self::Echo,
        Self::Disk,
    ];

    pub(crate) fn system(self) -> System {
        match self {
            Self::Holdfast => System::Holdfast,
            Self::HoldfastTls => System::HoldfastTls,
            Self::FiveNodes => System::FiveNodes,
            Self::Link10ms => System::Link10ms,
            Self::Link50ms => System::Link50ms,
            Self::Fsync10ms => System::Fsync10ms,
            Self::EtcdTransactions | Self::EtcdLockApi | Self::EtcdGo => System::Etcd,
            Self::ZookeeperNode | Self::ZookeeperRecipe | Self::ZookeeperCurator => System::Zookeeper,
            Self::Redis => System::Redis,
            Self::Redlock => System::Redlock,
            Self::OneNode => System::OneNode,
            Self::TwoNodes => System::TwoNodes,
            Self::Echo => System::Echo,
            Self::Disk => System::Disk,
        }
    }

    /// The loads that the goals need, and a few that show what bounds them. `pairs` is first, so that `single` does not
    /// measure a new, empty log.
    pub(crate) fn default_loads(self) -> Vec<Load> {
        let loads = match self {
            Self::Holdfast => "pairs,pairs:256,single,hot,renew,reads",
            Self::EtcdTransactions | Self::OneNode | Self::TwoNodes => "pairs,pairs:256,single,hot,renew",
            Self::EtcdLockApi => "pairs,pairs:256,single,hot",
            Self::FiveNodes | Self::Link10ms | Self::Link50ms | Self::Fsync10ms => "pairs,single,hot,renew",
            Self::HoldfastTls => "pairs,hot,renew",
            // All waiters of a bare node wake at every release, so `hot` is measured with the recipe.
            Self::ZookeeperNode => "pairs,pairs:256,single,renew",
            Self::EtcdGo | Self::ZookeeperRecipe | Self::ZookeeperCurator => "pairs,hot",
            Self::Redlock => "pairs,pairs:256,single",
            Self::Echo => "pairs,single",
            Self::Redis => "pairs",
            Self::Disk => "single",
        };
        loads.split(',').map(|load| load.parse().expect("these are valid")).collect()
    }

    pub(crate) fn has_program(self, programs: &Programs) -> bool {
        match self {
            Self::EtcdGo => programs.etcd_client.is_some(),
            Self::ZookeeperCurator => programs.curator.is_some(),
            _ => true,
        }
    }

    /// Only Holdfast is measured through a follower.
    pub(crate) fn supports(self, load: Load) -> bool {
        use Workload::{Hot, Mix, Pairs, Reads, Renew, Single};
        if load.placement == Placement::Follower {
            return self == Self::Holdfast;
        }
        match self {
            Self::Holdfast
            | Self::HoldfastTls
            | Self::FiveNodes
            | Self::Link10ms
            | Self::Link50ms
            | Self::Fsync10ms
            | Self::EtcdTransactions
            | Self::Redis => true,
            // Renewals and reads are the same calls as with transactions.
            Self::EtcdLockApi => !matches!(load.workload, Renew | Reads),
            Self::ZookeeperNode => load.workload != Mix,
            // A renewal is the same call as with the bare node.
            Self::ZookeeperRecipe => !matches!(load.workload, Renew | Mix),
            Self::EtcdGo | Self::ZookeeperCurator => {
                load.placement == Placement::Leader && matches!(load.workload, Single | Pairs | Hot)
            }
            Self::Redlock | Self::OneNode | Self::TwoNodes => !matches!(load.workload, Reads | Mix),
            Self::Echo | Self::Disk => matches!(load.workload, Single | Pairs),
        }
    }

    pub(crate) async fn measure(
        self,
        cluster: &mut Cluster,
        programs: &Programs,
        placement: Placement,
        plan: Plan,
    ) -> Result<Measurement, RunError> {
        let urls = &cluster.urls;
        match self {
            Self::Holdfast
            | Self::HoldfastTls
            | Self::FiveNodes
            | Self::Link10ms
            | Self::Link50ms
            | Self::Fsync10ms => run(cluster, plan, cluster.holdfast(placement).await?).await,
            Self::EtcdTransactions => {
                run(cluster, plan, EtcdTransactions(Members::open(urls, placement).await?)).await
            }
            Self::EtcdLockApi => run(cluster, plan, EtcdLockApi(Members::open(urls, placement).await?)).await,
            Self::ZookeeperNode => {
                run(cluster, plan, ZookeeperNode(Ensemble::open(urls, placement).await?)).await
            }
            Self::ZookeeperRecipe => {
                run(cluster, plan, ZookeeperRecipe(Ensemble::open(urls, placement).await?)).await
            }
            Self::EtcdGo => {
                let nodes = select_nodes(urls, placement, etcd::leads).await?;
                let command = Command::new(programs.etcd_client.as_ref().expect("it has a program"));
                run_official(cluster, plan, command, &nodes[0]).await
            }
            Self::ZookeeperCurator => {
                let nodes = select_nodes(urls, placement, zookeeper::leads).await?;
                let command =
                    zookeeper::java(programs.curator.as_ref().expect("it has a program"), "CuratorLoad");
                run_official(cluster, plan, command, &nodes[0]).await
            }
            Self::Redis => run(cluster, plan, Redis(urls[0].clone())).await,
            Self::Redlock => run(cluster, plan, Redlock(urls.clone())).await,
            // The limits have no leader to look up.
            Self::OneNode | Self::TwoNodes | Self::Echo => {
                run(cluster, plan, cluster.holdfast(Placement::All).await?).await
            }
            Self::Disk => Ok(measure_disk(cluster.data(), &plan)?),
        }
    }
}

async fn run<T: Target>(cluster: &Cluster, plan: Plan, target: T) -> Result<Measurement, RunError> {
    Ok(measure(&Arc::new(target), plan, &cluster.pids(), |_| {}).await?)
}

async fn run_official(
    cluster: &mut Cluster,
    plan: Plan,
    command: Command,
    address: &str,
) -> Result<Measurement, RunError> {
    let servers = cluster.pids();
    let client = match &mut cluster.official_client {
        Some(client) => client,
        none => none.insert(OfficialClient::start(command)?),
    };
    client.measure(address, plan, &servers).await
}

/// Starts a system and waits until it is ready.
pub(crate) async fn start_ready(system: System, setup: &Setup) -> Result<Cluster, RunError> {
    let cluster = Cluster::start(system, &setup.programs, &setup.folder)?;
    until_ready(&cluster).await?;
    Ok(cluster)
}

/// Waits until a system grants locks through each of its nodes.
pub(crate) async fn until_ready(cluster: &Cluster) -> Result<(), RunError> {
    let (system, urls) = (cluster.system, &cluster.urls);
    let all = Placement::All;
    match system {
        System::Holdfast
        | System::HoldfastTls
        | System::FiveNodes
        | System::Link10ms
        | System::Link50ms
        | System::Fsync10ms
        | System::OneNode
        | System::TwoNodes
        | System::Echo => {
            ready(cluster, &cluster.holdfast(all).await?, urls.len()).await?;
        }
        System::Etcd => {
            ready(cluster, &EtcdTransactions(Members::open(urls, all).await?), urls.len()).await?
        }
        System::Zookeeper => {
            ready(cluster, &ZookeeperNode(Ensemble::open(urls, all).await?), urls.len()).await?
        }
        System::Redis => ready(cluster, &Redis(urls[0].clone()), 1).await?,
        System::Redlock => ready(cluster, &Redlock(urls.clone()), 1).await?,
        System::Disk => {}
    }
    Ok(())
}

impl fmt::Display for Variant {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Holdfast => "Holdfast",
            Self::HoldfastTls => "Holdfast with TLS",
            Self::EtcdTransactions => "etcd, transactions",
            Self::EtcdLockApi => "etcd, lock API",
            Self::ZookeeperNode => "ZooKeeper, bare node",
            Self::ZookeeperRecipe => "ZooKeeper, lock recipe",
            Self::EtcdGo => "etcd, Go client",
            Self::ZookeeperCurator => "ZooKeeper, Curator",
            Self::FiveNodes | Self::Link10ms | Self::Link50ms | Self::Fsync10ms => self.system().title(),
            Self::Redis => "Redis, synced",
            Self::Redlock => "Redlock",
            Self::OneNode => "limit: one node",
            Self::TwoNodes => "limit: two nodes",
            Self::Echo => "limit: echo",
            Self::Disk => "limit: disk",
        })
    }
}
