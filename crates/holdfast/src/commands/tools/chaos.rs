//! `holdfast chaos`: random, unreliable clients that record a history.

mod call;
mod client;
mod connection;
mod marks;
mod reachability;
mod recorder;
mod redis;
mod response;
mod workload;

use std::fs::File;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use clap::Args;
use clap::builder::FalseyValueParser;
use holdfast_bench::holdfast::Endpoint;
use holdfast_client::fresh_token;
use tokio::task::JoinSet;
use tokio::time::Instant;

use self::client::{Client, RedisClient, Run};
use self::reachability::Reachability;
use self::recorder::{Recorder, clock_name};
use crate::api::{self, ConnectionArgs};
use crate::output;
use crate::output::exit::Failure;
use crate::process::runtime;
use crate::process::signals::StopSignals;

/// How long to wait for requests in flight when the run ends. After that, their outcome is unknown.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(2);

const AFTER_HELP: &str = "\
The clients acquire, wait, renew, read, release, disconnect and retry through every endpoint, and record a history
(docs/internals/history-format.md). Of every five locks, two are exclusive, one is read-write, one has permits and one is an election.
The clients also use sessions, several locks at once, delays, minimum and maximum holds, limit changes and forced releases.
List each node as an endpoint, not a proxy. Inject faults with your own tools, then run `holdfast check FILE`.

With --redis-endpoints, additional clients acquire, extend and delete the same names through the Redis port.

With --marks, each line of standard input is recorded in the history. Send `fault TEXT` before you inject a fault,
`healthy TEXT` once all faults are healed and a leader is ready, and `note TEXT` for a comment.

A failed connection is recorded as a refused read, so it counts towards an outage. The exit status is 69 if the clients
never reached a node.";

#[derive(Debug, Args)]
#[command(after_help = AFTER_HELP)]
pub(crate) struct ChaosArgs {
    #[command(flatten)]
    connection: ConnectionArgs,
    /// The file to write; an existing one is overwritten
    #[arg(long, env = "HOLDFAST_HISTORY", value_name = "FILE")]
    history: PathBuf,
    /// How long to run; SIGINT or SIGTERM ends it earlier
    #[arg(long, env = "HOLDFAST_SECONDS", value_name = "N", default_value_t = 60)]
    seconds: u64,
    /// The number of clients
    #[arg(long, env = "HOLDFAST_CLIENTS", value_name = "N", default_value_t = 12)]
    clients: u64,
    /// The Redis port of each node: redis://HOST:PORT, or rediss:// with TLS
    #[arg(long, env = "HOLDFAST_REDIS_ENDPOINTS", value_name = "URL,...", value_delimiter = ',')]
    redis_endpoints: Vec<String>,
    /// The number of additional Redis clients, with --redis-endpoints
    #[arg(long, env = "HOLDFAST_REDIS_CLIENTS", value_name = "N", default_value_t = 6)]
    redis_clients: u64,
    /// The number of locks that the clients share
    #[arg(long, env = "HOLDFAST_LOCKS", value_name = "N", default_value_t = 5, value_parser = clap::value_parser!(u64).range(1..))]
    locks: u64,
    /// The seed of the clients' random choices
    #[arg(long, env = "HOLDFAST_SEED", value_name = "N", default_value_t = 1)]
    seed: u64,
    /// Record each line of standard input as a mark
    #[arg(long, env = "HOLDFAST_MARKS", value_parser = FalseyValueParser::new())]
    marks: bool,
}

/// Runs the clients for the configured duration.
pub(crate) fn run(args: &ChaosArgs) -> Result<(), Failure> {
    let (urls, credentials) = api::checked_connection(&args.connection, "chaos-access")?;
    let endpoints = urls.iter().map(|url| Endpoint::parse(url, &credentials));
    let endpoints =
        endpoints.collect::<Result<Vec<_>, _>>().map_err(|error| Failure::usage(error.to_string()))?;
    let redis_endpoints = args.redis_endpoints.iter().map(|url| redis::endpoint(url.trim(), &credentials));
    let redis_endpoints = redis_endpoints.collect::<Result<Arc<[_]>, _>>().map_err(Failure::usage)?;
    let path = args.history.display();
    let cannot = |error: std::io::Error| Failure::other(format!("cannot write {path}: {error}"));
    let file = File::create(&args.history).map_err(cannot)?;
    let mut about =
        format!("holdfast chaos --seed {} --clients {} --locks {}", args.seed, args.clients, args.locks);
    if !redis_endpoints.is_empty() {
        about += &format!(" --redis-clients {}", args.redis_clients);
    }
    let only_records_marks = args.marks && args.clients == 0 && redis_endpoints.is_empty();
    let recorder = Recorder::begin(file, clock_name(), about).map_err(cannot)?;
    let recorder = Arc::new(recorder);
    let runtime = runtime::single_threaded()?;
    let reachability = runtime.block_on(run_clients(args, endpoints.into(), redis_endpoints, &recorder));
    // The thread that reads standard input may be blocked.
    runtime.shutdown_background();
    let reachability = reachability?;
    let counts = recorder.finish().map_err(cannot)?;
    output::line(&format!("{counts}, in {path}"))?;
    if only_records_marks { Ok(()) } else { reachability.report() }
}

async fn run_clients(
    args: &ChaosArgs,
    endpoints: Arc<[Endpoint]>,
    redis_endpoints: Arc<[Endpoint]>,
    recorder: &Arc<Recorder>,
) -> Result<Arc<Reachability>, Failure> {
    let signals = StopSignals::new()?;
    let end = Instant::now() + Duration::from_secs(args.seconds);
    let locks = workload::locks(&fresh_token().expose()[..8], args.locks);
    let run = Run { endpoints, locks, recorder: recorder.clone(), reachability: Arc::default(), end };
    let mut clients = JoinSet::new();
    for number in 1..=args.clients {
        clients.spawn(Client::new(number, args.seed, run.clone()).run());
    }
    let redis_clients = if redis_endpoints.is_empty() { 0 } else { args.redis_clients };
    for number in 1..=redis_clients {
        let client = Client::new(args.clients + number, args.seed, run.clone());
        clients.spawn(RedisClient::new(client, redis_endpoints.clone()).run());
    }
    let mut marking = JoinSet::new();
    if args.marks {
        let recorder = recorder.clone();
        marking.spawn_blocking(move || marks::read(std::io::stdin().lock(), &recorder));
    }
    tokio::select! {
        () = signals.first() => {}
        () = tokio::time::sleep_until(end) => {}
    }
    let ended = async { while clients.join_next().await.is_some() {} };
    // Clients that are still running after that are aborted.
    let _ = tokio::time::timeout(DRAIN_TIMEOUT, ended).await;
    Ok(run.reachability)
}
