//! `holdfast dev`: a whole cluster in this process.

use std::io::{ErrorKind, IsTerminal, Write};
use std::time::Duration;

use holdfast_server::{DevCluster, DevOptions, ServeError, dev_cluster};

use crate::args::{DevArgs, LogArgs};
use crate::exit::Failure;
use crate::stop::StopSignals;
use crate::{logging, output, runtime, serve};

/// Hides election messages, because every start has an election.
const LOG_LEVEL: &str = "warn,openraft=error";
/// A start that takes longer reports what blocks it.
const READY_SOON: Duration = Duration::from_secs(10);

/// Runs a development cluster until it is told to stop.
pub(crate) fn run(args: DevArgs, log: &LogArgs) -> Result<(), Failure> {
    let log = logging::start_for_nodes(log, LOG_LEVEL)?;
    serve::raise_descriptor_limit();
    serve_all(args).map_err(|failure| log.write_failure(failure))
}

fn serve_all(args: DevArgs) -> Result<(), Failure> {
    runtime::multi_threaded()?.block_on(async {
        let stop = StopSignals::new()?;
        let options = DevOptions {
            nodes: args.nodes,
            base_port: args.base_port,
            data_dir: args.data_dir.filter(|path| !path.as_os_str().is_empty()),
            metrics_prefixes: args.metrics_prefixes,
            secure: args.secure,
            ..DevOptions::default()
        };
        let mut cluster = dev_cluster(options).await.map_err(explain)?;
        output::line(&cluster.urls().join("\n"))?;
        if let Some(certs) = cluster.operator_certs() {
            output::line(&format!("export HOLDFAST_ENDPOINTS={}", cluster.urls().join(",")))?;
            output::line(&format!("export HOLDFAST_CERTS={}", shell_word(&certs.to_string_lossy())))?;
        }
        let mut stop = std::pin::pin!(stop.first());
        tokio::select! {
            ready = ready(&cluster) => ready.map_err(explain)?,
            () = &mut stop => return cluster.shutdown().await.map_err(explain),
        }
        output::line("ready")?;
        if std::io::stderr().is_terminal() {
            say(&usage_hint(&cluster.urls()[0]));
        }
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
    let why = cluster.obstacle().unwrap_or_else(|| "not every node serves".into());
    say(&format!("holdfast: still not ready after {} s: {why}", READY_SOON.as_secs()));
    ready.await
}

/// The hint that is printed once the cluster is ready.
fn usage_hint(url: &str) -> String {
    match url {
        "http://127.0.0.1:7101" => "Ctrl-C ends it; try: holdfast acquire db".into(),
        _ if url.starts_with("https") => {
            "Ctrl-C ends it; set the two variables, and try: holdfast acquire db".into()
        }
        _ => format!("Ctrl-C ends it; try: holdfast acquire db --endpoints {url}"),
    }
}

/// Quotes a text for a POSIX shell, if it needs that.
fn shell_word(text: &str) -> String {
    match text.chars().all(|c| c.is_ascii_alphanumeric() || "/._-".contains(c)) {
        true => text.to_owned(),
        false => format!("'{}'", text.replace('\'', r"'\''")),
    }
}

/// Prints to stderr and ignores a failed write.
fn say(what: &str) {
    let _ = writeln!(std::io::stderr(), "{what}");
}

fn explain(error: ServeError) -> Failure {
    match error {
        ServeError::Refused(what) => Failure::usage(what),
        ServeError::Listen { ref source, .. } if source.kind() == ErrorKind::AddrInUse => {
            Failure::other(format!("{error} (another holdfast dev? --base-port 0 takes free ports)"))
        }
        other => Failure::other(other.to_string()),
    }
}
