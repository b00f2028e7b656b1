//! What clients cost that wait.
//!
//! Each has a connection of its own, more than one process may have: they are spread over as many processes as there are
//! nodes.

use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::time::Duration;

use futures_util::future::join_all;
use holdfast_bench::holdfast::{Holdfast, get};
use holdfast_bench::process::Cpu;
use holdfast_bench::{LockClient, Placement, Settings, Target, TargetError};
use tokio::time::Instant;

use super::{SETTLE, ScaleError, Stage};
use crate::outcome::{Bound, Outcome};
use crate::say;
use crate::stand::{Process, Running, credentials};

const LOCKS: usize = 1_000;
const WAITERS: usize = 50_000;
/// The longest that a request may ask for.
const WAIT: Duration = Duration::from_secs(600);
const TTL: Duration = Duration::from_secs(3_600);
/// How long the nodes are watched doing nothing.
const IDLE: Duration = Duration::from_secs(10);
/// Between two clients that come to a node.
const EVERY: Duration = Duration::from_micros(500);
const PREFIX: &str = "wanted.";

pub(super) async fn run(stage: &Stage) -> Result<Vec<Outcome>, ScaleError> {
    let locks = stage.count(LOCKS);
    let target = stage.target(Placement::All).await?;
    let mut holder = target.connect(settings(0)).await?;
    for lock in 0..locks {
        holder.acquire(&format!("{PREFIX}{lock}"), Duration::ZERO).await?;
    }
    tokio::time::sleep(SETTLE).await;
    let before = stage.resident()?;

    let nodes = stage.running.urls.len();
    let each = stage
        .count(if stage.running.client_certs().is_some() { WAITERS / 10 } else { WAITERS })
        .div_ceil(nodes);
    let crowds = stage.running.urls.iter().map(|url| crowd(stage, url, each, locks));
    let crowds = crowds.collect::<Result<Vec<_>, _>>()?;
    until_queued(&stage.running, each * nodes).await?;
    tokio::time::sleep(SETTLE).await;
    let grown = stage.resident()?.saturating_sub(before);

    let cpu = Cpu::taken(&stage.running.pids())?;
    tokio::time::sleep(IDLE).await;
    let idle_us = Cpu::taken(&stage.running.pids())?.since(cpu).system_us;
    drop(crowds);
    let of = format!("{} clients that wait for {locks} locks{}", each * nodes, stage.with_tls());
    Ok(vec![
        Outcome {
            what: format!("resident memory of each of {of}, all nodes together"),
            value: grown as f64 / (each * nodes) as f64 / 1_024.0,
            unit: "KiB".into(),
            bound: Bound::AtMost(if stage.running.client_certs().is_some() { 24.0 } else { 8.0 }),
        },
        Outcome {
            what: format!("CPU time of all nodes while there is nothing to do for {of}"),
            value: 100.0 * idle_us as f64 / IDLE.as_micros() as f64,
            unit: "% of a core".into(),
            bound: Bound::AtMost(5.0),
        },
    ])
}

/// This program itself, with `wait`.
fn crowd(stage: &Stage, url: &str, count: usize, locks: usize) -> Result<Process, ScaleError> {
    let mut command = Command::new(std::env::current_exe()?);
    command.args(["wait", "--url", url, "--count", &count.to_string(), "--locks", &locks.to_string()]);
    if let Some(certs) = stage.running.client_certs() {
        command.arg("--certs").arg(certs);
    }
    command.stdin(Stdio::null());
    Ok(Process::start(command)?)
}

/// Waits until the queues are as long as that, all together.
async fn until_queued(running: &Running, waiters: usize) -> Result<(), ScaleError> {
    let deadline = Instant::now() + WAIT / 2;
    loop {
        let page = get(
            &running.urls[0],
            &format!("/v1/locks?prefix={PREFIX}&limit={LOCKS}"),
            &running.credentials(),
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
        say(&format!("{queued} of {waiters} clients wait"));
        tokio::time::sleep(Duration::from_secs(2)).await;
    }
}

/// Of a process that waits.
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
    /// The clients' certificate folder
    #[arg(long)]
    certs: Option<PathBuf>,
}

/// Waits with many clients, each on a connection of its own, until the process is stopped. They come one after the other,
/// and ask as soon as they are connected.
pub(crate) async fn wait(args: &WaitArgs) -> Result<(), TargetError> {
    // Two cores manage about 1,000 TLS handshakes a second.
    let every = if args.certs.is_some() { 10 * EVERY } else { EVERY };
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
