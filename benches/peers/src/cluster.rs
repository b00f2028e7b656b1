//! Runs a system under test as local processes.

mod launch;
mod process;

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::time::Duration;

use holdfast_bench::holdfast::Holdfast;
use holdfast_bench::{LockClient, Placement, Settings, Target, TargetError};
use holdfast_client::{Certificates, Credentials};
use tempfile::TempDir;
use tokio::time::Instant;

use self::launch::Launched;
pub(crate) use self::process::Process;
use crate::error::StartError;
use crate::official::OfficialClient;
use crate::options::Programs;
use crate::system::System;
use crate::variant::Variant;

/// A started system must grant locks within this time.
const READY_TIMEOUT: Duration = Duration::from_secs(120);
/// The timeout of one readiness check.
const GRANT_TIMEOUT: Duration = Duration::from_secs(5);
const LOG_LINES_SHOWN: usize = 10;
const RETRY_INTERVAL: Duration = Duration::from_millis(50);

/// A running system. Dropping it kills its processes and removes its data.
#[derive(Debug)]
pub(crate) struct Cluster {
    pub(crate) system: System,
    /// The load generator lives as long as the cluster, so that its JVM stays warm.
    pub(crate) official_client: Option<OfficialClient>,
    /// The variants that have had their JVM warm-up.
    pub(crate) warmed_up: BTreeSet<Variant>,
    /// The nodes in the order of the URLs, then helpers such as proxies.
    pub(crate) processes: Vec<Process>,
    /// The client addresses, in the notation of the system's library.
    pub(crate) urls: Vec<String>,
    /// Holdfast's Redis ports, in the same order, if they are open.
    pub(crate) redis_urls: Vec<String>,
    data: TempDir,
}

impl Cluster {
    /// Starts a system on free ports of loopback, with empty data directories in `directory`.
    pub(crate) fn start(system: System, programs: &Programs, directory: &Path) -> Result<Self, StartError> {
        let data =
            TempDir::with_prefix_in("data-", directory).map_err(StartError::io("create a data directory"))?;
        let Launched { processes, urls, redis_urls } = launch::all(system, programs, data.path())?;
        Ok(Self {
            system,
            official_client: None,
            warmed_up: BTreeSet::new(),
            processes,
            urls,
            redis_urls,
            data,
        })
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

    /// The clients' certificate directory, if the system uses TLS.
    pub(crate) fn client_certs(&self) -> Option<PathBuf> {
        (self.system == System::HoldfastTls).then(|| self.data().join(launch::CLIENT))
    }

    pub(crate) fn credentials(&self) -> Credentials {
        credentials(self.client_certs().as_deref())
    }

    /// A client of some of Holdfast's nodes.
    pub(crate) async fn holdfast(&self, placement: Placement) -> Result<Holdfast, TargetError> {
        Holdfast::open_with(&self.urls, placement, &self.credentials()).await
    }

    pub(crate) fn pids(&self) -> Vec<u32> {
        self.processes.iter().filter_map(Process::pid).collect()
    }
}

pub(crate) fn credentials(certs: Option<&Path>) -> Credentials {
    let open = |directory| Certificates::open(directory).expect("this run has made the folder");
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
                return Err(StartError::NotReady {
                    system: cluster.system,
                    seconds: READY_TIMEOUT.as_secs(),
                    last,
                });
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
    let late = |_| TargetError::Broken("timed out".into());
    tokio::time::timeout(GRANT_TIMEOUT, granted).await.map_err(late)?
}

fn random() -> u32 {
    getrandom::u32().expect("the system gives random numbers")
}
