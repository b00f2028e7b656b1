//! Measures the time without grants after a leader fails.

mod probes;

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use holdfast_bench::holdfast::{self, Holdfast};
use holdfast_bench::{Failures, LockClient, Placement, Settings, Target, TargetError};
use serde::{Deserialize, Serialize};
use tokio::time::{Instant, timeout};

use self::probes::Probes;
use crate::cluster::{Cluster, Signal, System};
use crate::etcd::{self, EtcdTransactions, Members};
use crate::progress;
use crate::record::Record;
use crate::variant::{RunError, until_ready};
use crate::zookeeper::{self, Ensemble, ZookeeperNode};

/// So many locks are held during the fault.
const HOLDERS: usize = 10;
const ROUND_TIMEOUT: Duration = Duration::from_secs(60);
const TTL: Duration = Duration::from_secs(120);

/// How the leader fails.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Fault {
    /// By SIGKILL
    Killed,
    /// By SIGSTOP: its connections stay open, and nothing answers
    Frozen,
    /// By SIGTERM: it is asked to stop
    Stopped,
}

impl Fault {
    const ALL: [Self; 3] = [Self::Killed, Self::Frozen, Self::Stopped];

    fn signal(self) -> Signal {
        match self {
            Self::Killed => Signal::KILL,
            Self::Frozen => Signal::STOP,
            Self::Stopped => Signal::TERM,
        }
    }
}

impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Killed => "killed",
            Self::Frozen => "frozen",
            Self::Stopped => "stopped",
        })
    }
}

/// What one fault did to one system, in all rounds.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Failover {
    pub(crate) system: System,
    pub(crate) fault: Fault,
    /// The longest gap between grants in each round.
    pub(crate) without_grants_ms: Vec<u64>,
    /// Requests to the other nodes that failed.
    pub(crate) failures: Failures,
    /// Holds that did not survive the fault.
    pub(crate) lost_holds: usize,
}

/// Applies each fault to the leader once a round, and records each result at once.
pub(crate) async fn run(mut cluster: Cluster, rounds: u32, record: &mut Record) -> Result<(), RunError> {
    let system = cluster.system;
    let mut failovers = Fault::ALL.map(|fault| Failover::new(system, fault));
    let credentials = cluster.credentials();
    let open_holdfast = async |urls: &[String]| Holdfast::open_with(urls, Placement::All, &credentials).await;
    for round in 1..=rounds {
        for failover in &mut failovers {
            let measured = async {
                match system {
                    System::Etcd => failover.round(&mut cluster, open_etcd).await,
                    System::Zookeeper => failover.round(&mut cluster, open_zookeeper).await,
                    _ => failover.round(&mut cluster, &open_holdfast).await,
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

/// The first node that says that it leads.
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

impl Failover {
    fn new(system: System, fault: Fault) -> Self {
        let failures = Failures::default();
        Self { system, fault, without_grants_ms: Vec::new(), failures, lost_holds: 0 }
    }

    async fn round<T: Target>(
        &mut self,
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
        cluster.processes[leader].signal(self.fault.signal());
        probes.steady_since(fault_at).await;
        let results = probes.end();
        self.without_grants_ms.push(results.longest_gap_ms(fault_at, Instant::now()));
        self.failures.add(&results.failures);

        // The old leader rejoins as a follower.
        cluster.processes[leader].restart()?;
        until_ready(cluster).await?;
        for holder in &mut holders {
            self.lost_holds += usize::from(holder.read().await.is_err());
            // Releasing a lost lock fails, which is already counted.
            let _ = holder.release().await;
        }
        Ok(())
    }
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

fn settings(number: usize) -> Settings {
    Settings { number, owner: "failover".into(), ttl: TTL }
}

/// A unique lock name.
fn name(what: &str) -> String {
    format!("{what}.{:016x}", getrandom::u64().expect("the system gives random numbers"))
}
