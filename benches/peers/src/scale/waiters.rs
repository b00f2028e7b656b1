//! Measures memory and CPU time of waiters that have a connection each. They run in one process for each node, to
//! stay below the limit of descriptors.

use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::time::Duration;

use futures_util::future::join_all;
use holdfast_bench::holdfast::{Holdfast, get};
use holdfast_bench::process::Cpu;
use holdfast_bench::{LockClient, Placement, Settings, Target, TargetError};
use tokio::time::Instant;

use super::fixture::{Fixture, IDLE_BEFORE_READING};
use crate::cluster::{Cluster, Process, credentials};
use crate::error::RunError;
use crate::markdown::number;
use crate::progress::progress;
use crate::record::Record;

const LOCKS: usize = 1_000;
const WAITERS: usize = 50_000;
/// The longest wait that the API allows.
const WAIT: Duration = Duration::from_secs(600);
const TTL: Duration = Duration::from_secs(3_600);
/// Idle CPU time is measured for this long.
const IDLE: Duration = Duration::from_secs(5);
/// The time between two new waiters at one node.
const ARRIVAL_INTERVAL: Duration = Duration::from_micros(500);
const PREFIX: &str = "wanted.";

pub(super) async fn run(fixture: &Fixture, record: &mut Record) -> Result<(), RunError> {
    let locks = hold_locks(fixture).await?;
    let before = fixture.resident()?;

    let nodes = fixture.cluster.urls.len();
    let each = fixture
        .count(if fixture.cluster.client_certs().is_some() { WAITERS / 10 } else { WAITERS })
        .div_ceil(nodes);
    let processes = fixture.cluster.urls.iter().map(|url| start_waiters(fixture, url, each, locks));
    let processes = processes.collect::<Result<Vec<_>, _>>()?;
    until_queued(&fixture.cluster, each * nodes).await?;
    tokio::time::sleep(IDLE_BEFORE_READING).await;
    let grown = fixture.resident()?.saturating_sub(before);

    let idle_percent = idle_cpu_percent(fixture).await?;
    drop(processes);
    let waiters = (each * nodes) as f64;
    let row = format!("{} waiters{}, HTTP/1", number(waiters), fixture.with_tls());
    record.add_growth(&row, "memory of each", format!("{:.2} KiB", grown as f64 / waiters / 1_024.0));
    record.add_growth(&row, "idle CPU", format!("{idle_percent:.1} % of a core"));
    Ok(())
}

/// Acquires the locks that the waiters will want. Returns their number.
async fn hold_locks(fixture: &Fixture) -> Result<usize, RunError> {
    let locks = fixture.count(LOCKS);
    let target = fixture.target(Placement::All).await?;
    let mut holder = target.connect(settings(0)).await?;
    for lock in 0..locks {
        holder.acquire(&format!("{PREFIX}{lock}"), Duration::ZERO).await?;
    }
    tokio::time::sleep(IDLE_BEFORE_READING).await;
    Ok(locks)
}

/// The CPU time of all nodes without requests, in percent of a core.
async fn idle_cpu_percent(fixture: &Fixture) -> Result<f64, RunError> {
    let before = Cpu::taken(&fixture.cluster.pids())?;
    tokio::time::sleep(IDLE).await;
    Ok(100.0 * Cpu::taken(&fixture.cluster.pids())?.since(before).system_us as f64 / IDLE.as_micros() as f64)
}

/// Starts this program's subcommand `wait`.
fn start_waiters(fixture: &Fixture, url: &str, count: usize, locks: usize) -> Result<Process, RunError> {
    let mut command = Command::new(std::env::current_exe()?);
    command.args(["wait", "--url", url, "--count", &count.to_string(), "--locks", &locks.to_string()]);
    if let Some(certs) = fixture.cluster.client_certs() {
        command.arg("--certs").arg(certs);
    }
    command.stdin(Stdio::null());
    Ok(Process::start(command)?)
}

/// Waits until the queues have so many waiters in total.
async fn until_queued(cluster: &Cluster, waiters: usize) -> Result<(), RunError> {
    let deadline = Instant::now() + WAIT / 10;
    loop {
        let page = get(
            &cluster.urls[0],
            &format!("/v1/locks?prefix={PREFIX}&limit={LOCKS}"),
            &cluster.credentials(),
        )
        .await?;
        let page: serde_json::Value = serde_json::from_slice(&page)?;
        let locks = page["locks"].as_array().ok_or("a list of locks has `locks`")?;
        let queued: u64 = locks.iter().filter_map(|lock| lock["queue_length"].as_u64()).sum();
        if queued == waiters as u64 {
            return Ok(());
        }
        if Instant::now() >= deadline {
            return Err(format!("only {queued} of {waiters} clients wait").into());
        }
        progress(&format!("{queued} of {waiters} clients wait"));
        tokio::time::sleep(Duration::from_secs(2)).await;
    }
}

/// The options of a process of waiters.
#[derive(Debug, clap::Args)]
pub(crate) struct WaitArgs {
    /// The node
    #[arg(long)]
    url: String,
    /// How many clients
    #[arg(long)]
    count: usize,
    /// How many locks they wait for, in turns
    #[arg(long)]
    locks: usize,
    /// The clients' certificate directory
    #[arg(long)]
    certs: Option<PathBuf>,
}

/// Connects the waiters at a fixed rate. They wait until the process is stopped.
pub(crate) async fn wait(args: &WaitArgs) -> Result<(), TargetError> {
    // Two cores manage about 1,000 TLS handshakes a second.
    let every = if args.certs.is_some() { 10 * ARRIVAL_INTERVAL } else { ARRIVAL_INTERVAL };
    let credentials = credentials(args.certs.as_deref());
    let target = Holdfast::open_with(std::slice::from_ref(&args.url), Placement::All, &credentials).await?;
    let target = &target;
    let waits = (0..args.count).map(|number| async move {
        tokio::time::sleep(every * u32::try_from(number).unwrap_or(u32::MAX)).await;
        let mut client = target.connect(settings(number)).await?;
        client.acquire(&format!("{PREFIX}{}", number % args.locks), WAIT).await
    });
    for result in join_all(waits).await {
        result?;
    }
    Ok(())
}

fn settings(number: usize) -> Settings {
    Settings { number, owner: format!("waiter-{number}"), ttl: TTL }
}
