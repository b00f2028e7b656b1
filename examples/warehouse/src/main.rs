//! `warehouse sync` is one worker with one event. `warehouse demo` gives two workers the same event.

#![expect(clippy::print_stdout, clippy::print_stderr, reason = "a worker reports what it does")]

mod stock;

use std::error::Error;
use std::path::PathBuf;
use std::process::{Command, ExitCode};
use std::time::Duration;

use clap::{Args, Parser};
use demo_harness::{ClusterArgs, CredentialArgs, DemoError, Harness, run_demo};
use holdfast_client::api::parse_duration;
use holdfast_client::{AcquireError, Client, Guard};
use tokio::task::block_in_place;

use crate::stock::{Applied, Change, Event, Stock};

const LOCK: &str = "stock-sync:warehouse-42";
const TTL: Duration = Duration::from_secs(30);
/// `EX_TEMPFAIL`: the sender should deliver the event again later.
const EXIT_BUSY: u8 = 75;

/// Workers sync the stock of a warehouse, one at a time.
#[derive(Debug, Parser)]
#[command(name = "warehouse", version)]
enum Cli {
    /// Apply one event. Exits with 75 if the lock was held at every retry
    Sync(SyncArgs),
    /// Give two workers the same event
    Demo(ClusterArgs),
}

#[derive(Debug, Args)]
struct SyncArgs {
    /// Base URLs of the nodes, separated by commas
    #[arg(long, env = "HOLDFAST_ENDPOINTS", value_delimiter = ',', default_value = "http://127.0.0.1:7101")]
    endpoints: Vec<String>,
    #[command(flatten)]
    credentials: CredentialArgs,
    /// SQLite file with the stock
    #[arg(long, value_name = "FILE")]
    db: PathBuf,
    /// The event's id. An event is applied once, however often it is delivered
    #[arg(long, value_name = "ID")]
    event: String,
    /// What the event changes, like bolts=40 or nuts=-3; may be repeated
    #[arg(long, value_name = "ITEM=DELTA")]
    change: Vec<Change>,
    /// Number of retries while the lock is held
    #[arg(long, value_name = "N", default_value_t = 5)]
    retries: u32,
    /// The longest pause before a retry
    #[arg(long, value_name = "DURATION", default_value = "60s", value_parser = parse_duration)]
    retry_at_most: Duration,
    /// Simulated processing time
    #[arg(long, value_name = "DURATION", default_value = "0s", value_parser = parse_duration)]
    work: Duration,
}

#[tokio::main]
async fn main() -> ExitCode {
    match Cli::parse() {
        Cli::Sync(args) => sync(args).await.unwrap_or_else(|error| {
            eprintln!("warehouse: {error}");
            ExitCode::FAILURE
        }),
        Cli::Demo(cluster) => run_demo(&cluster, demo).await,
    }
}

async fn sync(args: SyncArgs) -> Result<ExitCode, Box<dyn Error>> {
    let client = args.credentials.client(&args.endpoints)?;
    let Some(mut guard) = acquire_with_retries(&client, &args).await? else {
        eprintln!(
            "warehouse: the lock is still held and the retry limit ({}) was reached; send the event again later",
            args.retries
        );
        return Ok(ExitCode::from(EXIT_BUSY));
    };
    println!("acquired {LOCK} with fence {}", guard.fence());
    tokio::time::sleep(args.work).await;
    let event = Event { id: args.event, changes: args.change };
    let applied = block_in_place(|| Stock::open(&args.db)?.apply(&event));
    if let Err(error) = guard.release().await {
        // Another worker may have done the same work meanwhile. That is safe, because events are idempotent.
        println!("could not release the lock: {error}");
    }
    match applied? {
        Applied::Now => println!("applied {}", event.id),
        Applied::Before => println!("skipped {}: the event has already been applied", event.id),
    }
    Ok(ExitCode::SUCCESS)
}

/// Returns `None` if the lock was held each time. A place in the queue (`.wait(…)`) would be quicker, but between
/// retries a worker can do something else.
async fn acquire_with_retries(client: &Client, args: &SyncArgs) -> Result<Option<Guard>, AcquireError> {
    let request = client.lock(LOCK).ttl(TTL);
    let mut retries = 1..=args.retries;
    loop {
        let holder = match request.acquire().await {
            Err(AcquireError::Busy { holder, .. }) => holder,
            other => return other.map(Some),
        };
        let Some(retry) = retries.next() else { return Ok(None) };
        // After a crash, the lock stays held for the rest of the lease. The jitter keeps workers from retrying together.
        let lease_left = holder.map_or(TTL, |holder| Duration::from_millis(holder.expires_in_ms));
        let pause = lease_left.min(args.retry_at_most).mul_f64(rand::random_range(0.5..=1.0));
        println!("busy: retry {retry} of {} in {} ms", args.retries, pause.as_millis());
        tokio::time::sleep(pause).await;
    }
}

async fn demo(harness: &mut Harness, endpoints: &[String]) -> Result<(), DemoError> {
    let db = harness.directory().join("stock.db");
    harness.transcript.chapter("Two workers receive the same event, which adds 40 bolts to the stock.");
    let mut workers = Vec::new();
    for name in ["worker-1", "worker-2"] {
        let mut command = Command::new(std::env::current_exe()?);
        command.args(["sync", "--endpoints", &endpoints.join(","), "--event=evt-1001", "--change=bolts=40"]);
        command.args(["--work=1s", "--retries=20", "--retry-at-most=1s", "--db"]).arg(&db);
        workers.push(harness.start(name, command)?);
    }
    for worker in &mut workers {
        let status = harness.end(worker).await?;
        harness.transcript.check(format!("{} exited with status 0", worker.name()), status.success());
    }
    let stock = block_in_place(|| Stock::open(&db)?.quantities()).map_err(DemoError::other)?;
    harness
        .transcript
        .check("the event was applied exactly once: 40 bolts are in stock", stock == [("bolts".into(), 40)]);
    Ok(())
}
