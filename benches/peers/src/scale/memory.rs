//! Measures the memory of a held lock.

use holdfast_bench::Placement;
use holdfast_bench::memory::{MemoryPlan, fill};

use super::fixture::{FILLING_CLIENTS, Fixture, IDLE_BEFORE_READING};
use crate::error::RunError;
use crate::markdown::number;
use crate::record::Record;

const LOCKS: usize = 1_000_000;

pub(super) async fn run(fixture: &Fixture, record: &mut Record) -> Result<(), RunError> {
    let (locks, pids) = (fixture.count(LOCKS), fixture.cluster.pids());
    let plan = MemoryPlan { locks, clients: FILLING_CLIENTS, pids, settle: IDLE_BEFORE_READING };
    let report = fill(&fixture.target(Placement::Leader).await?, &plan, |_| {}).await?;
    let row = format!("{} locks, one a call", number(report.locks as f64));
    record.add_growth(&row, "memory of each", format!("{} bytes", report.bytes_per_lock()));
    Ok(())
}
