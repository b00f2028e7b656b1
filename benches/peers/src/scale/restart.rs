//! Measures the restart time of a node.

use std::fs;
use std::time::Duration;

use holdfast_bench::Placement;
use holdfast_bench::holdfast::{Holdfast, get};
use tokio::time::Instant;

use super::fixture::Fixture;
use super::metrics;
use crate::cluster::ready;
use crate::error::RunError;
use crate::progress::progress;

const REPLAY_TIMEOUT: Duration = Duration::from_secs(120);
const SNAPSHOT_TIMEOUT: Duration = Duration::from_secs(300);
const RETRY_INTERVAL: Duration = Duration::from_millis(50);

/// Kills and starts a node. Returns the seconds from its start until it grants a lock and answers a read.
pub(super) async fn time(fixture: &mut Fixture, node: usize) -> Result<f64, RunError> {
    let target = Holdfast::open(&fixture.cluster.urls[node..=node], Placement::All).await?;
    fixture.cluster.processes[node].restart()?;
    let start = Instant::now();
    ready(&fixture.cluster, &target, 1).await?;
    // A grant can be forwarded. A read shows that the node has replayed its own log.
    while let Err(error) = get(&fixture.cluster.urls[node], "/v1/locks/restart", &Default::default()).await {
        if start.elapsed() > REPLAY_TIMEOUT {
            return Err(error.into());
        }
        tokio::time::sleep(RETRY_INTERVAL).await;
    }
    progress(&format!("node {} was back after {} ms", node + 1, start.elapsed().as_millis()));
    Ok(start.elapsed().as_secs_f64())
}

/// Makes a node write a snapshot of all that it has applied, so that its next restart replays almost no log.
///
/// No call asks for a snapshot, but a node replaces one whose file is removed.
pub(super) async fn take_snapshot(fixture: &Fixture, node: usize) -> Result<(), RunError> {
    let (url, start) = (&fixture.cluster.urls[node], Instant::now());
    let applied = metrics::value(url, "holdfast_log_applied_index").await?;
    while start.elapsed() < SNAPSHOT_TIMEOUT {
        let index = metrics::value(url, "holdfast_snapshot_index").await?;
        if index >= applied {
            return Ok(());
        }
        let prefix = format!("snap-{:020}-", index as u64);
        for file in fs::read_dir(fixture.cluster.data().join(node.to_string()))? {
            let file = file?;
            if file.file_name().to_string_lossy().starts_with(&prefix) {
                fs::remove_file(file.path())?;
            }
        }
        tokio::time::sleep(Duration::from_secs(1)).await;
    }
    Err(format!("node {} wrote no snapshot within {} s", node + 1, SNAPSHOT_TIMEOUT.as_secs()).into())
}
