//! Measures the time without grants after a leader fails.

mod probes;

use std::sync::Arc;
use std::time::Duration;

use holdfast_bench::holdfast::Holdfast;
use holdfast_bench::{LockClient, Placement, Target, TargetError};
use tokio::time::{Instant, timeout};

use self::probes::{Probes, name, settings};
use crate::clients::{leader, until_ready};
use crate::cluster::Cluster;
use crate::error::RunError;
use crate::etcd::{EtcdTransactions, Members};
use crate::fault::{Failover, Fault};
use crate::progress::progress;
use crate::record::Record;
use crate::system::System;
use crate::zookeeper::{Ensemble, ZookeeperNode};

/// The number of locks held during the fault.
const HOLDERS: usize = 10;
const ROUND_TIMEOUT: Duration = Duration::from_secs(60);

/// Applies each fault to the leader once per round, and records each result immediately.
pub(crate) async fn run(mut cluster: Cluster, rounds: u32, record: &mut Record) -> Result<(), RunError> {
    let system = cluster.system;
    let mut failovers = Fault::ALL.map(|fault| Failover::new(system, fault));
    let credentials = cluster.credentials();
    let open_holdfast = async |urls: &[String]| Holdfast::open_with(urls, Placement::All, &credentials).await;
    for round in 1..=rounds {
        for failover in &mut failovers {
            let measured = async {
                match system {
                    System::Etcd => run_round(failover, &mut cluster, open_etcd).await,
                    System::Zookeeper => run_round(failover, &mut cluster, open_zookeeper).await,
                    _ => run_round(failover, &mut cluster, &open_holdfast).await,
                }
            };
            timeout(ROUND_TIMEOUT, measured).await??;
            record.set_failover(failover.clone());
            let gap_ms = failover.without_grants_ms.last().copied().unwrap_or_default();
            let (title, fault) = (system.title(), failover.fault);
            progress(&format!("{round}/{rounds}: {title}, leader {fault}: {gap_ms} ms without grants"));
        }
    }
    Ok(())
}

async fn open_etcd(urls: &[String]) -> Result<EtcdTransactions, TargetError> {
    Members::open(urls, Placement::All).await.map(EtcdTransactions)
}

async fn open_zookeeper(urls: &[String]) -> Result<ZookeeperNode, TargetError> {
    Ensemble::open(urls, Placement::All).await.map(ZookeeperNode)
}

async fn run_round<T: Target>(
    failover: &mut Failover,
    cluster: &mut Cluster,
    open: impl AsyncFn(&[String]) -> Result<T, TargetError>,
) -> Result<(), RunError> {
    let leader = leader(cluster).await?;
    let mut others = cluster.urls.clone();
    others.remove(leader);
    let target = Arc::new(open(&others).await?);
    let mut holders = hold(&*target).await?;

    let probes = Probes::start(target);
    probes.steady_since(Instant::now()).await;
    let fault_at = Instant::now();
    cluster.processes[leader].signal(failover.fault.signal());
    probes.steady_since(fault_at).await;
    let results = probes.end();
    failover.without_grants_ms.push(results.longest_gap_ms(fault_at, Instant::now()));
    failover.failures.add(&results.failures);

    // The old leader rejoins as a follower.
    cluster.processes[leader].restart()?;
    until_ready(cluster).await?;
    for holder in &mut holders {
        failover.lost_holds += usize::from(holder.read().await.is_err());
        // Releasing a lost lock fails, which is already counted.
        let _ = holder.release().await;
    }
    Ok(())
}

async fn hold<T: Target>(target: &T) -> Result<Vec<T::Client>, TargetError> {
    let mut holders = Vec::new();
    for number in 0..HOLDERS {
        let mut client = target.connect(settings(number)).await?;
        client.acquire(&name("held"), Duration::ZERO).await?;
        holders.push(client);
    }
    Ok(holders)
}
