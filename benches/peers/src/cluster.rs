//! Runs a system under test as local processes.

mod launch;
mod process;
mod programs;

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::time::Duration;

use holdfast_bench::holdfast::Holdfast;
use holdfast_bench::{LockClient, Placement, Settings, Target, TargetError};
use holdfast_client::{Certificates, Credentials};
use serde::{Deserialize, Serialize};
use tempfile::TempDir;
use tokio::time::Instant;

pub(crate) use self::process::{Process, Signal};
pub(crate) use self::programs::Programs;
use crate::official::OfficialClient;
use crate::variant::Variant;

/// A started system must grant locks within this time.
const READY_TIMEOUT: Duration = Duration::from_secs(120);
/// The timeout of one readiness check.
const GRANT_TIMEOUT: Duration = Duration::from_secs(5);
const LOG_LINES_SHOWN: usize = 10;
const RETRY_INTERVAL: Duration = Duration::from_millis(50);

/// A system under test.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, clap::ValueEnum)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum System {
    /// Three nodes
    Holdfast,
    /// Three nodes with TLS on both ports, and clients with certificates
    HoldfastTls,
    /// Five nodes
    FiveNodes,
    /// Three nodes with a round trip of 10 ms between them
    Link10ms,
    /// Three nodes with a round trip of 50 ms between them
    Link50ms,
    /// Three nodes whose syncs take 10 ms longer
    Fsync10ms,
    /// Three members
    Etcd,
    /// Three servers
    Zookeeper,
    /// One server that syncs its append-only file at every write
    Redis,
    /// Three masters that keep all in memory
    Redlock,
    /// A limit: one process that syncs each request's record before it answers over HTTP
    OneNode,
    /// A limit: the same, with a second process that syncs the record at the same time
    TwoNodes,
    /// A limit: one process that answers over HTTP at once
    Echo,
    /// A limit: one writer that appends and syncs, without any network
    Disk,
}

impl System {
    /// The variations of Holdfast's cluster that `scale` measures.
    pub(crate) const TOPOLOGIES: [Self; 4] =
        [Self::FiveNodes, Self::Link10ms, Self::Link50ms, Self::Fsync10ms];

    /// The time that slow links or a slow disk add to each commit.
    pub(crate) fn added_delay(self) -> Duration {
        match self {
            Self::Link10ms | Self::Fsync10ms => Duration::from_millis(10),
            Self::Link50ms => Duration::from_millis(50),
            _ => Duration::ZERO,
        }
    }

    pub(crate) fn title(self) -> &'static str {
        match self {
            Self::Holdfast => "Holdfast",
            Self::HoldfastTls => "Holdfast with TLS",
            Self::FiveNodes => "Holdfast, 5 nodes",
            Self::Link10ms => "Holdfast, 10 ms round trip",
            Self::Link50ms => "Holdfast, 50 ms round trip",
            Self::Fsync10ms => "Holdfast, 10 ms fsync",
            Self::Etcd => "etcd",
            Self::Zookeeper => "ZooKeeper",
            Self::Redis => "Redis",
            Self::Redlock => "Redlock",
            Self::OneNode => "the one-node limit",
            Self::TwoNodes => "the two-node limit",
            Self::Echo => "the echo limit",
            Self::Disk => "the disk",
        }
    }
}

/// Why a system does not run.
#[derive(Debug, thiserror::Error)]
pub(crate) enum StartError {
    #[error("cannot {0}: {1}")]
    Io(String, std::io::Error),
    #[error("{} does not grant locks after {} s: {last}", system.title(), READY_TIMEOUT.as_secs())]
    NotReady { system: System, last: TargetError },
    #[error("process {number} has exited; its log ends with: {log}")]
    Exited { number: usize, log: String },
}

impl StartError {
    /// For `map_err`: `what` was tried.
    fn io(what: impl Into<String>) -> impl FnOnce(std::io::Error) -> Self {
        let what = what.into();
        |error| Self::Io(what, error)
    }
}

/// A system that runs. Dropping it kills its processes and removes its data.
#[derive(Debug)]
pub(crate) struct Cluster {
    pub(crate) system: System,
    /// It lives as long as the cluster, so that its JVM stays warm.
    pub(crate) official_client: Option<OfficialClient>,
    /// The variants that have had their JVM warm-up.
    pub(crate) warmed_up: BTreeSet<Variant>,
    /// The nodes in the order of the URLs, then helpers such as proxies.
    pub(crate) processes: Vec<Process>,
    /// The client addresses, in the notation of the system's library.
    pub(crate) urls: Vec<String>,
    data: TempDir,
}

impl Cluster {
    /// Starts a system on free ports of loopback, with empty data folders in `folder`.
    pub(crate) fn start(system: System, programs: &Programs, folder: &Path) -> Result<Self, StartError> {
        let data = TempDir::with_prefix_in("data-", folder).map_err(StartError::io("make a data folder"))?;
        let (processes, urls) = launch::all(system, programs, data.path())?;
        Ok(Self { system, official_client: None, warmed_up: BTreeSet::new(), processes, urls, data })
    }

    pub(crate) fn check_alive(&self) -> Result<(), StartError> {
        let Some(number) = self.processes.iter().position(Process::has_exited) else { return Ok(()) };
        let log = std::fs::read_to_string(self.data().join(format!("{number}.log"))).unwrap_or_default();
        let lines: Vec<&str> = log.lines().collect();
        Err(StartError::Exited {
            number,
            log: lines[lines.len().saturating_sub(LOG_LINES_SHOWN)..].join("\n"),
        })
    }

    pub(crate) fn data(&self) -> &Path {
        self.data.path()
    }

    /// The clients' certificate folder, if the system uses TLS.
    pub(crate) fn client_certs(&self) -> Option<PathBuf> {
        (self.system == System::HoldfastTls).then(|| self.data().join(launch::CLIENT))
    }

    pub(crate) fn credentials(&self) -> Credentials {
        credentials(self.client_certs().as_deref())
    }

    /// A client of some nodes of a system that has Holdfast's API.
    pub(crate) async fn holdfast(&self, placement: Placement) -> Result<Holdfast, TargetError> {
        Holdfast::open_with(&self.urls, placement, &self.credentials()).await
    }

    pub(crate) fn pids(&self) -> Vec<u32> {
        self.processes.iter().filter_map(Process::pid).collect()
    }
}

pub(crate) fn credentials(certs: Option<&Path>) -> Credentials {
    let open = |folder| Certificates::open(folder).expect("this run has made the folder");
    let mut credentials = Credentials::default();
    credentials.certificates = certs.map(open);
    credentials
}

/// Waits until `target` grants a lock to a client of each of its nodes.
pub(crate) async fn ready<T: Target>(cluster: &Cluster, target: &T, nodes: usize) -> Result<(), StartError> {
    let deadline = Instant::now() + READY_TIMEOUT;
    for number in 0..nodes {
        while let Err(last) = grants(target, number).await {
            cluster.check_alive()?;
            if Instant::now() >= deadline {
                return Err(StartError::NotReady { system: cluster.system, last });
            }
            tokio::time::sleep(RETRY_INTERVAL).await;
        }
    }
    Ok(())
}

async fn grants<T: Target>(target: &T, number: usize) -> Result<(), TargetError> {
    let settings = Settings { number, owner: "ready".into(), ttl: Duration::from_secs(10) };
    let granted = async {
        let mut client = target.connect(settings).await?;
        // Each try uses a new name, because the outcome of the previous one may be unknown.
        client.acquire(&format!("ready.{:08x}", random()), Duration::ZERO).await?;
        client.release().await
    };
    let late = |_| TargetError::Broken("it takes too long".into());
    tokio::time::timeout(GRANT_TIMEOUT, granted).await.map_err(late)?
}

fn random() -> u32 {
    getrandom::u32().expect("the system gives random numbers")
}
