//! `holdfast dev`: a whole cluster in this process.

use std::io::ErrorKind;
use std::net::Ipv6Addr;
use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use clap::builder::FalseyValueParser;
use holdfast_core::format_duration;
use holdfast_server::{DevCluster, DevOptions, ServeError, dev_cluster};

use super::serve;
use crate::output;
use crate::output::exit::Failure;
use crate::process::logging::{self, LogArgs};
use crate::process::runtime;
use crate::process::signals::StopSignals;

/// Hides transient warnings: the election at startup, and slow fsyncs and lost heartbeats on a busy machine.
const LOG_LEVEL: &str = "warn,openraft=error,holdfast_replica=error,holdfast_server::health::transient=error";
const OPEN_TO_EVERYBODY: &str = "This cluster has no authentication: anyone who can reach its ports can acquire, revoke and flush all locks. \
    Use it for tests only.";
/// A start that takes longer reports what blocks it.
const READY_SOON: Duration = Duration::from_secs(10);

#[derive(Debug, Args)]
pub(crate) struct DevArgs {
    /// The number of nodes
    #[arg(long, env = "HOLDFAST_NODES", value_name = "N", default_value_t = 3)]
    nodes: u16,
    /// The first node's client port; the other nodes use the next ports, and peer ports are 100 higher. 0 picks free ports
    ///
    /// Redis ports are 10200 higher, and Sentinel ports 20200 higher. If one of these is in use, a free port is chosen.
    #[arg(long, env = "HOLDFAST_BASE_PORT", value_name = "PORT", default_value_t = 7101)]
    base_port: u16,
    /// The address to listen on for clients, such as 0.0.0.0 in a container; a PORT replaces --base-port. Has no environment variable
    ///
    /// Without --secure, anyone who can reach this address can acquire, revoke and flush all locks.
    // HOLDFAST_LISTEN is meant for `serve`, and must not open a cluster without access control.
    #[arg(long, value_name = "HOST[:PORT]", default_value = "localhost", value_parser = parse_listen)]
    listen: (String, Option<u16>),
    /// Require TLS, using a temporary CA, and print the two environment variables that clients need
    #[arg(long, env = "HOLDFAST_SECURE", value_parser = FalseyValueParser::new())]
    secure: bool,
    /// Where the nodes keep their data [default: a temporary directory, removed on exit]
    #[arg(long, env = "HOLDFAST_DATA_DIR", value_name = "DIR")]
    data_dir: Option<PathBuf>,
    /// Group the lock metrics by these name prefixes: jobs/,invoices/,…
    #[arg(long, env = "HOLDFAST_METRICS_PREFIXES", value_name = "LIST")]
    metrics_prefixes: Option<String>,
    /// The lock table's memory budget, in KiB, MiB or GiB, or `off` [default: from each node's share of the memory limit]
    #[arg(long, env = "HOLDFAST_TABLE_MAX_MEMORY", value_name = "SIZE")]
    table_max_memory: Option<String>,
}

fn parse_listen(text: &str) -> Result<(String, Option<u16>), String> {
    if let Ok(address) = text.trim_matches(['[', ']']).parse::<Ipv6Addr>() {
        return Ok((format!("[{address}]"), None));
    }
    let (host, port) = text.rsplit_once(':').map_or((text, None), |(host, port)| (host, Some(port)));
    match port.map(str::parse).transpose() {
        Ok(port) if !host.is_empty() => Ok((host.into(), port)),
        _ => Err("must be HOST or HOST:PORT with a port up to 65535, like 0.0.0.0 or [::]:7101".into()),
    }
}

/// Runs a development cluster until it is told to stop.
pub(crate) fn run(args: DevArgs, log: &LogArgs) -> Result<(), Failure> {
    let log = logging::start_for_nodes(log, LOG_LEVEL)?;
    serve::raise_descriptor_limit();
    serve_all(args).map_err(|failure| log.write_failure(failure))
}

fn serve_all(args: DevArgs) -> Result<(), Failure> {
    runtime::multi_threaded()?.block_on(async {
        let stop = StopSignals::new()?;
        let (host, port) = args.listen;
        let options = DevOptions {
            nodes: args.nodes,
            host,
            base_port: port.unwrap_or(args.base_port),
            data_dir: args.data_dir.filter(|path| !path.as_os_str().is_empty()),
            metrics_prefixes: args.metrics_prefixes,
            table_max_memory: args.table_max_memory,
            secure: args.secure,
            ..DevOptions::default()
        };
        let mut cluster = dev_cluster(options).await.map_err(explain)?;
        if cluster.is_exposed() && !args.secure {
            say(OPEN_TO_EVERYBODY);
        }
        output::line(&cluster.urls().join("\n"))?;
        if let Some(certs) = cluster.operator_certs() {
            output::line(&format!("export HOLDFAST_ENDPOINTS={}", cluster.urls().join(",")))?;
            output::line(&format!("export HOLDFAST_CERTS={}", output::shell_word(&certs.to_string_lossy())))?;
        }
        let mut stop = std::pin::pin!(stop.first());
        tokio::select! {
            ready = ready(&cluster) => ready.map_err(explain)?,
            () = &mut stop => return cluster.shutdown().await.map_err(explain),
        }
        // Scripts take each line before `ready` for an HTTP URL, and may close the pipe after it.
        output::line(&format!("ready\n{}", cluster.redis_urls().join("\n")))?;
        say(&usage_hint(&cluster.urls()[0]));
        tokio::select! {
            error = cluster.failed() => Err(explain(error)),
            () = &mut stop => cluster.shutdown().await.map_err(explain),
        }
    })
}

/// Waits until the cluster serves, and says so if that takes long.
async fn ready(cluster: &DevCluster) -> Result<(), ServeError> {
    let mut ready = std::pin::pin!(cluster.ready());
    tokio::select! {
        ready = &mut ready => return ready,
        () = tokio::time::sleep(READY_SOON) => {}
    }
    let why = cluster.obstacle().unwrap_or_else(|| "not all nodes are ready".into());
    say(&format!("holdfast: still not ready after {}: {why}", format_duration(READY_SOON)));
    ready.await
}

/// The hint that is printed once the cluster is ready.
fn usage_hint(url: &str) -> String {
    let (first, endpoints) = match url {
        "http://127.0.0.1:7101" => ("Try", String::new()),
        _ if url.starts_with("https") => ("Set the two variables, and try", String::new()),
        _ => ("Try", format!(" --endpoints {url}")),
    };
    format!(
        "The console is at {url}/ui\n{first}: holdfast lock demo{endpoints} -- sleep 30\nCtrl-C stops the cluster."
    )
}

/// Prints to stderr and ignores a failed write.
fn say(what: &str) {
    let _ = output::line_on_stderr(what);
}

fn explain(error: ServeError) -> Failure {
    match error {
        ServeError::Refused(what) => Failure::usage(what),
        ServeError::Listen { ref source, .. } if source.kind() == ErrorKind::AddrInUse => Failure::other(
            format!("{error} (is another holdfast dev running? --base-port 0 picks free ports)"),
        ),
        other => Failure::other(other.to_string()),
    }
}
