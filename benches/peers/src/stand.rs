//! The systems under test as processes of this machine: started for their turn, and stopped after it.

mod launch;
mod process;
mod programs;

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

/// How long a system may take until it grants locks. A JVM that starts beside others needs its time.
const READY_TIMEOUT: Duration = Duration::from_secs(120);
/// How long a lock may take while nobody else wants anything.
const GRANT_TIMEOUT: Duration = Duration::from_secs(5);
const RETRY_INTERVAL: Duration = Duration::from_millis(50);

/// What can be started.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, clap::ValueEnum)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum System {
    /// Three nodes
    Holdfast,
    /// Three nodes with TLS on both ports, and clients with certificates
    HoldfastTls,
    /// Three nodes of the program that --baseline names
    Baseline,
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
    pub(crate) fn title(self) -> &'static str {
        match self {
            Self::Holdfast => "Holdfast",
            Self::HoldfastTls => "Holdfast with TLS",
            Self::Baseline => "the baseline",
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

/// Why a system is not there.
#[derive(Debug, thiserror::Error)]
pub(crate) enum StandError {
    #[error("cannot {0}: {1}")]
    Io(String, std::io::Error),
    #[error("{} does not grant locks after {} s: {last}", system.title(), READY_TIMEOUT.as_secs())]
    NotReady { system: System, last: TargetError },
}

impl StandError {
    /// For `map_err`: `what` was tried.
    fn io(what: impl Into<String>) -> impl FnOnce(std::io::Error) -> Self {
        let what = what.into();
        |error| Self::Io(what, error)
    }
}

/// A system that runs. Dropping it kills its processes and removes its data.
#[derive(Debug)]
pub(crate) struct Running {
    pub(crate) system: System,
    /// In the order of the URLs; none for the bare disk.
    pub(crate) processes: Vec<Process>,
    /// Where clients find the processes, as the system's clients write it.
    pub(crate) urls: Vec<String>,
    data: TempDir,
}

impl Running {
    /// Starts a system on free ports of loopback, with empty data folders in `folder`.
    pub(crate) fn start(system: System, programs: &Programs, folder: &Path) -> Result<Self, StandError> {
        let data = TempDir::with_prefix_in("data-", folder).map_err(StandError::io("make a data folder"))?;
        let (processes, urls) = launch::all(system, programs, data.path())?;
        Ok(Self { system, processes, urls, data })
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
pub(crate) async fn ready<T: Target>(system: System, target: &T, nodes: usize) -> Result<(), StandError> {
    let deadline = Instant::now() + READY_TIMEOUT;
    for number in 0..nodes {
        while let Err(last) = grants(target, number).await {
            if Instant::now() >= deadline {
                return Err(StandError::NotReady { system, last });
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
        // A new name each time: what became of the last attempt is nobody's business.
        client.acquire(&format!("ready.{:08x}", random()), Duration::ZERO).await?;
        client.release().await
    };
    let late = |_| TargetError::Broken("it takes too long".into());
    tokio::time::timeout(GRANT_TIMEOUT, granted).await.map_err(late)?
}

fn random() -> u32 {
    getrandom::u32().expect("the system gives random numbers")
}
