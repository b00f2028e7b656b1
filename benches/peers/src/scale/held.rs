//! Measures acquires beside many held locks, and during snapshots.

use std::time::Duration;

use holdfast_bench::{Placement, Plan, Workload, measure, median};

use super::{Fixture, metrics};
use crate::outcome::{Bound, Outcome};
use crate::progress;
use crate::variant::RunError;

const LOCKS: usize = 1_000_000;
const REPETITIONS: usize = 5;
/// The task gives up after so many repetitions without a sent snapshot.
const REPETITIONS_MAX: usize = 360;

/// Snapshots that are made while the follower is away. The log is kept for a while behind the newest one.
const SNAPSHOTS_MISSED: u32 = 3;

const SENT: &str = "holdfast_snapshot_duration_seconds_count{work=\"send\"}";
const INDEX: &str = "holdfast_snapshot_index";

pub(super) async fn run(fixture: &mut Fixture) -> Result<Vec<Outcome>, RunError> {
    let empty_us = median_p99_us(fixture).await?;
    let locks = fixture.fill(LOCKS).await?.locks;
    let full_us = median_p99_us(fixture).await?;
    let busy_us = p99_us_with_snapshots(fixture).await?;
    let outcome = |when: &str, p99_us: f64| Outcome {
        what: format!("p99 of acquires, 64 clients, {locks} locks held{when}"),
        value: p99_us / empty_us,
        unit: "× that of an empty cluster".into(),
        bound: Bound::AtMost(1.5),
    };
    Ok(vec![outcome("", full_us), outcome(", while snapshots are made and one is sent", busy_us)])
}

async fn median_p99_us(fixture: &Fixture) -> Result<f64, RunError> {
    let mut all = Vec::new();
    for _ in 0..REPETITIONS {
        all.push(p99_us(fixture).await?);
    }
    let p99_us = median(all).ok_or("nothing was acquired")?;
    progress(&format!("p99: {p99_us} µs"));
    Ok(p99_us)
}

async fn p99_us(fixture: &Fixture) -> Result<f64, RunError> {
    let (warm_up, measured) = (Duration::from_millis(500), Duration::from_secs(5));
    let plan = Plan { workload: Workload::Pairs, clients: 64, rate: None, warm_up, measured };
    let run = measure(&fixture.target(Placement::Leader).await?, plan, &[], |_| {}).await?;
    Ok(run.latency.ok_or("nothing was acquired")?.p99_us as f64)
}

/// Stops a follower until it needs a snapshot. Returns the median p99 from then until it has received one.
async fn p99_us_with_snapshots(fixture: &mut Fixture) -> Result<f64, RunError> {
    let leader = fixture.leader().await?;
    let follower = (leader + 1) % fixture.cluster.urls.len();
    let url = fixture.cluster.urls[leader].clone();
    let (sent, mut index) = (metrics::value(&url, SENT).await?, metrics::value(&url, INDEX).await?);
    fixture.cluster.processes[follower].kill();
    let mut all = Vec::new();
    let mut made = 0;
    for _ in 0..REPETITIONS_MAX {
        all.push(p99_us(fixture).await?);
        let newest = metrics::value(&url, INDEX).await?;
        if newest > index {
            (index, made) = (newest, made + 1);
            if made == SNAPSHOTS_MISSED {
                progress("the follower comes back");
                fixture.cluster.processes[follower].restart()?;
            }
        }
        if metrics::value(&url, SENT).await? > sent {
            progress("the follower has received a snapshot");
            return Ok(median(all).ok_or("nothing was measured")?);
        }
    }
    Err("no snapshot was sent in time".into())
}
