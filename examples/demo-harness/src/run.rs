//! Runs a demo and prints its verdict.

use std::process::ExitCode;

use crate::cluster::{Cluster, ClusterArgs};
use crate::error::DemoError;
use crate::harness::Harness;
use crate::signals::shutdown_signal;

/// The shell's conventional exit status for an interrupted process.
const INTERRUPTED: u8 = 130;

/// Opens a harness and a cluster, runs `demo`, stops the cluster and prints the verdict.
///
/// Workers that still run at the end, or when the demo is interrupted, are killed.
pub async fn run_demo(
    args: &ClusterArgs,
    demo: impl AsyncFnOnce(&mut Harness, &[String]) -> Result<(), DemoError>,
) -> ExitCode {
    let mut harness = match Harness::open() {
        Ok(harness) => harness,
        Err(error) => return crate::transcript::Transcript::begin().abort(error),
    };
    let result = tokio::select! {
        result = run(&mut harness, args, demo) => Some(result),
        _ = shutdown_signal() => None,
    };
    match result {
        Some(Ok(())) => harness.transcript.verdict(),
        Some(Err(error)) => harness.transcript.abort(error),
        None => {
            let _ = harness.transcript.abort("interrupted");
            ExitCode::from(INTERRUPTED)
        }
    }
}

async fn run(
    harness: &mut Harness,
    args: &ClusterArgs,
    demo: impl AsyncFnOnce(&mut Harness, &[String]) -> Result<(), DemoError>,
) -> Result<(), DemoError> {
    let cluster = Cluster::open(harness, args).await?;
    demo(harness, cluster.endpoints()).await?;
    cluster.close(harness).await
}
