//! Whether acquires get slower where many locks are held, and where so much state is written down and sent.

use std::time::Duration;

use holdfast_bench::holdfast::leads;
use holdfast_bench::{Placement, Plan, Workload, measure, median};

use super::{ScaleError, Stage, metrics};
use crate::outcome::{Bound, Outcome};
use crate::say;

const LOCKS: usize = 1_000_000;
const REPETITIONS: usize = 5;
/// Repetitions until a snapshot was made and sent, at most: some half an hour.
const PATIENCE: usize = 360;

/// Snapshots that are made while the follower is away. The log is kept for a while behind the newest one.
const MADE_MEANWHILE: u32 = 3;

const SENT: &str = "holdfast_snapshot_duration_seconds_count{work=\"send\"}";
const INDEX: &str = "holdfast_snapshot_index";

pub(super) async fn run(stage: &mut Stage) -> Result<Vec<Outcome>, ScaleError> {
    let empty_us = typical_p99_us(stage).await?;
    let locks = stage.fill(LOCKS).await?.locks;
    let full_us = typical_p99_us(stage).await?;
    let busy_us = p99_us_with_snapshots(stage).await?;
    let outcome = |when: &str, p99_us: f64| Outcome {
        what: format!("p99 of acquires, 64 clients, {locks} locks held{when}"),
        value: p99_us / empty_us,
        unit: "x that of an empty cluster".into(),
        bound: Bound::AtMost(1.5),
    };
    Ok(vec![outcome("", full_us), outcome(", while snapshots are made and one is sent", busy_us)])
}

async fn typical_p99_us(stage: &Stage) -> Result<f64, ScaleError> {
    let mut all = Vec::new();
    for _ in 0..REPETITIONS {
        all.push(p99_us(stage).await?);
    }
    let typical = median(all).ok_or("nothing was acquired")?;
    say(&format!("p99: {typical} µs"));
    Ok(typical)
}

async fn p99_us(stage: &Stage) -> Result<f64, ScaleError> {
    let (warm_up, measured) = (Duration::from_millis(500), Duration::from_secs(5));
    let plan = Plan { workload: Workload::Pairs, clients: 64, rate: None, warm_up, measured };
    let run = measure(&stage.target(Placement::Leader).await?, plan, &[], |_| {}).await?;
    Ok(run.latency.ok_or("nothing was acquired")?.p99_us as f64)
}

/// The median of the repetitions from when a follower is gone until it was sent a snapshot, since the log does not reach
/// back to what it knows. The others make theirs meanwhile.
async fn p99_us_with_snapshots(stage: &mut Stage) -> Result<f64, ScaleError> {
    let mut leader = 0;
    while !leads(&stage.running.urls[leader], &stage.running.credentials()).await? {
        leader += 1;
    }
    let follower = (leader + 1) % stage.running.urls.len();
    let url = stage.running.urls[leader].clone();
    let (sent, mut index) = (metrics::value(&url, SENT).await?, metrics::value(&url, INDEX).await?);
    stage.running.processes[follower].end();
    let mut all = Vec::new();
    let mut made = 0;
    for _ in 0..PATIENCE {
        all.push(p99_us(stage).await?);
        let newest = metrics::value(&url, INDEX).await?;
        if newest > index {
            (index, made) = (newest, made + 1);
            if made == MADE_MEANWHILE {
                say("the follower comes back");
                stage.running.processes[follower].start_again()?;
            }
        }
        if metrics::value(&url, SENT).await? > sent {
            say("and was sent it");
            return Ok(median(all).ok_or("nothing was measured")?);
        }
    }
    Err("no snapshot was sent in time".into())
}
