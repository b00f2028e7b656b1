//! Selects and connects the right client for each system.

use std::process::Command;
use std::sync::Arc;

use holdfast_bench::{Measurement, Placement, Plan, Target, TargetError, holdfast, measure};

use crate::cluster::{Cluster, ready};
use crate::error::RunError;
use crate::etcd::{self, EtcdTransactions, Members};
use crate::official::OfficialClient;
use crate::options::{Programs, Setup};
use crate::placement::select_nodes;
use crate::redis::{Pipelined, Read, Redis, Redlock};
use crate::system::System;
use crate::variant::Variant;
use crate::zookeeper::{self, Ensemble, ZookeeperNode};

/// Runs a plan once, with the client of this variant.
pub(crate) async fn measure_variant(
    variant: Variant,
    cluster: &mut Cluster,
    programs: &Programs,
    placement: Placement,
    plan: Plan,
) -> Result<Measurement, RunError> {
    let urls = &cluster.urls;
    match variant {
        Variant::Holdfast
        | Variant::HoldfastTls
        | Variant::FiveNodes
        | Variant::Link10ms
        | Variant::Link50ms
        | Variant::Fsync10ms => run(cluster, plan, cluster.holdfast(placement).await?).await,
        Variant::EtcdTransactions => {
            run(cluster, plan, EtcdTransactions(Members::open(urls, placement).await?)).await
        }
        Variant::ZookeeperNode => {
            run(cluster, plan, ZookeeperNode(Ensemble::open(urls, placement).await?)).await
        }
        Variant::EtcdGo => {
            let nodes = select_nodes(urls, placement, etcd::leads).await?;
            let command = Command::new(programs.etcd_client.as_ref().expect("it has a program"));
            run_official(cluster, plan, command, &nodes).await
        }
        Variant::ZookeeperCurator => {
            let nodes = select_nodes(urls, placement, zookeeper::leads).await?;
            let command =
                zookeeper::java(programs.curator.as_ref().expect("it has a program"), "CuratorLoad");
            run_official(cluster, plan, command, &nodes).await
        }
        Variant::HoldfastRedis => {
            run(cluster, plan, Redis(redis_ports(cluster, placement).await?, Read::Get)).await
        }
        Variant::HoldfastRedisRefused => {
            run(cluster, plan, Redis(redis_ports(cluster, placement).await?, Read::RefusedTake)).await
        }
        Variant::HoldfastRedisPipelined => {
            run(cluster, plan, Pipelined(redis_ports(cluster, placement).await?)).await
        }
        Variant::Redis => run(cluster, plan, Redis(urls[..].into(), Read::Get)).await,
        Variant::RedisPipelined => run(cluster, plan, Pipelined(urls[..].into())).await,
        Variant::Redlock => run(cluster, plan, Redlock(urls.clone())).await,
    }
}

async fn run<T: Target>(cluster: &Cluster, plan: Plan, target: T) -> Result<Measurement, RunError> {
    Ok(measure(&Arc::new(target), plan, &cluster.pids(), |_| {}).await?)
}

async fn run_official(
    cluster: &mut Cluster,
    plan: Plan,
    command: Command,
    addresses: &[String],
) -> Result<Measurement, RunError> {
    let servers = cluster.pids();
    let client = match &mut cluster.official_client {
        Some(client) => client,
        none => none.insert(OfficialClient::start(command)?),
    };
    client.measure(addresses, plan, &servers).await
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
        | System::Fsync10ms => {
            ready(cluster, &cluster.holdfast(all).await?, urls.len()).await?;
        }
        System::Etcd => {
            ready(cluster, &EtcdTransactions(Members::open(urls, all).await?), urls.len()).await?
        }
        System::Zookeeper => {
            ready(cluster, &ZookeeperNode(Ensemble::open(urls, all).await?), urls.len()).await?
        }
        System::HoldfastRedis => {
            ready(cluster, &cluster.holdfast(all).await?, urls.len()).await?;
            ready(cluster, &Redis(redis_ports(cluster, all).await?, Read::Get), urls.len()).await?;
        }
        System::Redis => ready(cluster, &Redis(urls[..].into(), Read::Get), 1).await?,
        System::Redlock => ready(cluster, &Redlock(urls.clone()), 1).await?,
    }
    Ok(())
}

/// The URLs of some of Holdfast's Redis ports.
pub(crate) async fn redis_ports(
    cluster: &Cluster,
    placement: Placement,
) -> Result<Arc<[String]>, TargetError> {
    let of_leader = &cluster.redis_urls[leader(cluster).await?];
    select_nodes(&cluster.redis_urls, placement, async |url| Ok(url == of_leader)).await
}

/// Returns the index of the first node that reports being the leader.
pub(crate) async fn leader(cluster: &Cluster) -> Result<usize, TargetError> {
    for (at, url) in cluster.urls.iter().enumerate() {
        let leads = match cluster.system {
            System::Etcd => etcd::leads(url).await?,
            System::Zookeeper => zookeeper::leads(url).await?,
            _ => holdfast::leads(url, &cluster.credentials()).await?,
        };
        if leads {
            return Ok(at);
        }
    }
    Err(TargetError::Refused("there is no leader".into()))
}
