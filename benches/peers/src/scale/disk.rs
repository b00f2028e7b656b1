//! How large the nodes' folders get where the same locks are taken again and again.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use futures_util::future::try_join_all;
use holdfast_bench::holdfast::{Holdfast, HoldfastClient};
use holdfast_bench::{LockClient, Placement, Settings, Target, TargetError};

use super::{FILLING_CLIENTS, Fixture};
use crate::outcome::{Bound, Outcome};
use crate::progress;
use crate::variant::RunError;

/// An acquire and a release count as two operations.
const OPERATIONS: usize = 10_000_000;
const LOCKS: usize = 1_000;
const TTL: Duration = Duration::from_secs(60);
const PAUSE_AFTER_FAILURE: Duration = Duration::from_millis(100);
const SAMPLE_INTERVAL: Duration = Duration::from_secs(1);
const MIB: f64 = 1_048_576.0;

pub(super) async fn run(fixture: &Fixture) -> Result<Vec<Outcome>, RunError> {
    let pairs = fixture.count(OPERATIONS) / 2;
    let target = fixture.target(Placement::Leader).await?;
    let done = AtomicUsize::new(0);
    let work = try_join_all((0..FILLING_CLIENTS).map(|number| work(&target, number, pairs, &done)));
    tokio::pin!(work);
    let (mut early, mut late) = (0, 0);
    loop {
        let is_over = tokio::select! {
            result = &mut work => result.map(|_| true)?,
            () = tokio::time::sleep(SAMPLE_INTERVAL) => false,
        };
        let so_far = done.load(Ordering::Relaxed);
        let largest = if so_far < pairs / 2 { &mut early } else { &mut late };
        *largest = (*largest).max(largest_folder(fixture));
        if is_over {
            break;
        }
        progress(&format!("{} of {pairs} pairs, {:.0} MiB", so_far.min(pairs), early.max(late) as f64 / MIB));
    }
    let what = format!("largest data folder during {} operations on {LOCKS} locks", 2 * pairs);
    Ok(vec![
        Outcome {
            what: what.clone(),
            value: early.max(late) as f64 / MIB,
            unit: "MiB".into(),
            bound: Bound::AtMost(512.0),
        },
        Outcome {
            what: format!("{what}, second half"),
            value: late as f64 / early as f64,
            unit: "× the first half's".into(),
            bound: Bound::AtMost(1.1),
        },
    ])
}

/// Acquires and releases the locks that are this client's share.
async fn work(
    target: &Arc<Holdfast>,
    number: usize,
    pairs: usize,
    done: &AtomicUsize,
) -> Result<(), TargetError> {
    let settings = || Settings { number, owner: format!("disk-{number}"), ttl: TTL };
    let mut client = target.connect(settings()).await?;
    let locks = (number..LOCKS).step_by(FILLING_CLIENTS).cycle();
    for lock in locks {
        if done.fetch_add(1, Ordering::Relaxed) >= pairs {
            break;
        }
        if pair(&mut client, &format!("disk.{lock}")).await.is_err() {
            // The lock's state is unknown. The client goes on with its next lock.
            tokio::time::sleep(PAUSE_AFTER_FAILURE).await;
            client = target.connect(settings()).await?;
        }
    }
    Ok(())
}

async fn pair(client: &mut HoldfastClient, name: &str) -> Result<(), TargetError> {
    client.acquire(name, Duration::ZERO).await?;
    client.release().await
}

/// In bytes.
fn largest_folder(fixture: &Fixture) -> u64 {
    let nodes = 0..fixture.cluster.urls.len();
    nodes.map(|node| size(&fixture.cluster.data().join(node.to_string()))).max().unwrap_or(0)
}

/// Files that are deleted during the scan count as empty.
fn size(path: &Path) -> u64 {
    let Ok(entries) = std::fs::read_dir(path) else { return 0 };
    let sizes = entries.flatten().map(|entry| match entry.metadata() {
        Ok(of) if of.is_dir() => size(&entry.path()),
        Ok(of) => of.len(),
        Err(_) => 0,
    });
    sizes.sum()
}
