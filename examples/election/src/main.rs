//! `leader work` is one worker that leads whenever it can. `leader demo` runs three of them.

#![expect(clippy::print_stdout, clippy::print_stderr, reason = "a worker reports what it does")]

mod decisions;

use std::error::Error;
use std::path::PathBuf;
use std::pin::pin;
use std::process::{Command, ExitCode};
use std::time::Duration;

use clap::{Args, Parser};
use demo_harness::{ClusterArgs, CredentialArgs, DemoError, Harness, run_demo, shutdown_signal};
use holdfast_client::{AcquireError, Leadership, LeaseState};
use tokio::task::block_in_place;

use crate::decisions::Decisions;

const ELECTION: &str = "leader:dispatch";
const TTL: Duration = Duration::from_secs(3);
const DECIDE_EVERY: Duration = Duration::from_millis(200);

/// Leader election example: one worker leads, and another takes over if it fails.
#[derive(Debug, Parser)]
#[command(name = "leader", version)]
enum Cli {
    /// Run one worker until SIGINT or SIGTERM
    Work(WorkArgs),
    /// Run three workers: the first leader is killed, and the second resigns
    Demo(ClusterArgs),
}

#[derive(Debug, Args)]
struct WorkArgs {
    /// Base URLs of the nodes, separated by commas
    #[arg(long, env = "HOLDFAST_ENDPOINTS", value_delimiter = ',', default_value = "http://127.0.0.1:7101")]
    endpoints: Vec<String>,
    #[command(flatten)]
    credentials: CredentialArgs,
    /// SQLite file with the decisions of all leaders
    #[arg(long, value_name = "FILE")]
    db: PathBuf,
    /// The worker's name
    #[arg(long, default_value_t = format!("worker-{}", std::process::id()))]
    owner: String,
}

#[tokio::main]
async fn main() -> ExitCode {
    let result = match Cli::parse() {
        Cli::Work(args) => work(&args).await,
        Cli::Demo(cluster) => return run_demo(&cluster, demo).await,
    };
    result.inspect_err(|error| eprintln!("leader: {error}")).map_or(ExitCode::FAILURE, |()| ExitCode::SUCCESS)
}

/// Campaigns, leads until the lead is lost, and campaigns again.
async fn work(args: &WorkArgs) -> Result<(), Box<dyn Error>> {
    let client = args.credentials.client(&args.endpoints)?;
    let election = client.election(ELECTION).owner(&args.owner).ttl(TTL);
    let mut decisions = block_in_place(|| Decisions::open(&args.db))?;
    let mut stop = pin!(async { shutdown_signal().await.expect("every process may handle signals") });
    loop {
        println!("campaigning in {ELECTION}");
        // Observers of the election see this value.
        let value = args.owner.as_str().into();
        let mut leadership = match election.campaign_until(value, stop.as_mut()).await {
            Ok(leadership) => leadership,
            Err(AcquireError::Stopped) => return Ok(()),
            // The grant arrived after its lease had ended.
            Err(AcquireError::Lost(_)) => continue,
            Err(error) => return Err(error.into()),
        };
        tokio::select! {
            ended = lead(&leadership, &mut decisions, &args.owner) => println!("lost leadership: {}", ended?),
            () = &mut stop => {
                leadership.resign().await?;
                println!("resigned");
                return Ok(());
            }
        }
        // This fails if the lease is over, and the lock is free either way.
        let _ = leadership.resign().await;
    }
}

/// Makes decisions until the lead is lost. Returns the reason.
async fn lead(leadership: &Leadership, decisions: &mut Decisions, owner: &str) -> rusqlite::Result<String> {
    let fence = leadership.fence();
    let mut is_first = true;
    loop {
        // This check only avoids useless work. The store's fence check rejects late decisions.
        if let LeaseState::Lost(reason) = leadership.state() {
            return Ok(reason.to_string());
        }
        if !block_in_place(|| decisions.decide(fence, owner))? {
            return Ok("the database has seen a higher fence".into());
        }
        if std::mem::take(&mut is_first) {
            println!("elected leader with fence {fence}");
        }
        tokio::time::sleep(DECIDE_EVERY).await;
    }
}

async fn demo(harness: &mut Harness, endpoints: &[String]) -> Result<(), DemoError> {
    let db = harness.directory().join("decisions.db");
    harness
        .transcript
        .chapter("Three workers elect a leader. When it crashes or resigns, another takes over.");
    let (mut workers, mut leaders) = (Vec::new(), Vec::new());
    for name in ["worker-1", "worker-2", "worker-3"] {
        let mut command = Command::new(std::env::current_exe()?);
        command.args(["work", "--endpoints", &endpoints.join(","), "--owner", name, "--db"]).arg(&db);
        workers.push(harness.start(name, command)?);
    }
    while !workers.is_empty() {
        let line = harness.first_of(&Vec::from_iter(&workers), "elected").await?;
        let at = workers.iter().position(|worker| line.is_by(worker)).expect("one of them printed it");
        let mut leader = workers.remove(at);
        if leaders.is_empty() {
            harness.transcript.print(format!(
                "killing {} (SIGKILL); the others wait for its lease to expire",
                leader.name()
            ));
            leader.kill()?;
        } else {
            leader.terminate()?;
            let status = harness.end(&mut leader).await?;
            harness
                .transcript
                .check("the leader resigned on SIGTERM and exited with status 0", status.success());
        }
        leaders.push(leader.name().to_owned());
    }
    let mut deciders = block_in_place(|| Decisions::open(&db)?.leaders()).map_err(DemoError::other)?;
    deciders.dedup();
    harness.transcript.check("no leader wrote to the database after its successor did", deciders == leaders);
    Ok(())
}
