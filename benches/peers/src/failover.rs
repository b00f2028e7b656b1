//! How long nobody gets a lock when the leader goes.

mod probes;

use std::fmt;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use holdfast_bench::holdfast::{self, Holdfast};
use holdfast_bench::{Failures, LockClient, Placement, Settings, Target, TargetError};
use serde::{Deserialize, Serialize};
use tokio::time::Instant;

use self::probes::Probes;
use crate::contestant::{ContestError, until_ready};
use crate::etcd::{self, EtcdTransactions, Members};
use crate::say;
use crate::stand::{Programs, Running, Signal, System};
use crate::zookeeper::{self, Ensemble, ZookeeperNode};

/// Locks that are held while the leader goes.
const HOLDERS: usize = 10;
const TTL: Duration = Duration::from_secs(120);

/// How the leader goes.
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
    /// The longest time in which nobody got a lock, of each round.
    pub(crate) without_grants_ms: Vec<u64>,
    /// Requests to the other nodes that failed.
    pub(crate) failures: Failures,
    /// Locks that were held before, and not any more.
    pub(crate) lost_holds: usize,
}

/// Lets the leader go again and again, in every way in turns.
pub(crate) async fn run(
    system: System,
    programs: &Programs,
    folder: &Path,
    rounds: u32,
) -> Result<Vec<Failover>, ContestError> {
    let mut running = Running::start(system, programs, folder)?;
    until_ready(&running).await?;
    let mut failovers = Fault::ALL.map(|fault| Failover::new(system, fault));
    let credentials = running.credentials();
    let open_holdfast = async |urls: &[String]| Holdfast::open_with(urls, Placement::All, &credentials).await;
    for round in 1..=rounds {
        for failover in &mut failovers {
            match system {
                System::Etcd => failover.round(&mut running, open_etcd).await?,
                System::Zookeeper => failover.round(&mut running, open_zookeeper).await?,
                _ => failover.round(&mut running, &open_holdfast).await?,
            }
            let gap_ms = failover.without_grants_ms.last().copied().unwrap_or_default();
            let (title, fault) = (system.title(), failover.fault);
            say(&format!("{round}/{rounds}: {title}, leader {fault}: {gap_ms} ms without grants"));
        }
    }
    Ok(failovers.into())
}

async fn open_etcd(urls: &[String]) -> Result<EtcdTransactions, TargetError> {
    Members::open(urls, Placement::All).await.map(EtcdTransactions)
}

async fn open_zookeeper(urls: &[String]) -> Result<ZookeeperNode, TargetError> {
    Ensemble::open(urls, Placement::All).await.map(ZookeeperNode)
}

/// The first node that says that it leads.
async fn leader(running: &Running) -> Result<usize, TargetError> {
    for (at, url) in running.urls.iter().enumerate() {
        let leads = match running.system {
            System::Etcd => etcd::leads(url).await?,
            System::Zookeeper => zookeeper::leads(url).await?,
            _ => holdfast::leads(url, &running.credentials()).await?,
        };
        if leads {
            return Ok(at);
        }
    }
    Err(TargetError::Refused("nobody leads".into()))
}

impl Failover {
    fn new(system: System, fault: Fault) -> Self {
        let failures = Failures::default();
        Self { system, fault, without_grants_ms: Vec::new(), failures, lost_holds: 0 }
    }

    async fn round<T: Target>(
        &mut self,
        running: &mut Running,
        open: impl AsyncFn(&[String]) -> Result<T, TargetError>,
    ) -> Result<(), ContestError> {
        let leader = leader(running).await?;
        let mut others = running.urls.clone();
        others.remove(leader);
        let target = Arc::new(open(&others).await?);
        let mut holders = hold(&*target).await?;

        let probes = Probes::start(target);
        probes.calm_since(Instant::now()).await;
        let fault_at = Instant::now();
        running.processes[leader].signal(self.fault.signal());
        probes.calm_since(fault_at).await;
        let seen = probes.end();
        self.without_grants_ms.push(seen.longest_gap_ms(fault_at, Instant::now()));
        self.failures.add(&seen.failures);

        // Thawed or not, it starts anew: as a follower that has missed something.
        running.processes[leader].start_again()?;
        until_ready(running).await?;
        for holder in &mut holders {
            self.lost_holds += usize::from(holder.read().await.is_err());
            // What is lost cannot be given back.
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

/// Of a lock that nobody else wants.
fn name(what: &str) -> String {
    format!("{what}.{:016x}", getrandom::u64().expect("the system gives random numbers"))
}
