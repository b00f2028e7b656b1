//! Measures the memory of a held lock.

use std::sync::Arc;

use holdfast_bench::memory::{MemoryPlan, fill};
use holdfast_bench::{Placement, Target};

use super::fixture::{FILLING_CLIENTS, Fixture, IDLE_BEFORE_READING};
use crate::clients::redis_ports;
use crate::error::RunError;
use crate::markdown::number;
use crate::record::Record;
use crate::redis::{Read, Redis};

const LOCKS: usize = 1_000_000;

pub(super) async fn locks(fixture: &Fixture, record: &mut Record) -> Result<(), RunError> {
    run(fixture, &fixture.target(Placement::Leader).await?, "locks, one a call", record).await
}

pub(super) async fn keys(fixture: &Fixture, record: &mut Record) -> Result<(), RunError> {
    let port = Arc::new(Redis(redis_ports(&fixture.cluster, Placement::Leader).await?, Read::Get));
    run(fixture, &port, "Redis keys with a TTL", record).await
}

async fn run<T: Target>(
    fixture: &Fixture,
    target: &Arc<T>,
    what: &str,
    record: &mut Record,
) -> Result<(), RunError> {
    let (locks, pids) = (fixture.count(LOCKS), fixture.cluster.pids());
    let plan = MemoryPlan { locks, clients: FILLING_CLIENTS, pids, settle: IDLE_BEFORE_READING };
    let report = fill(target, &plan, |_| {}).await?;
    let row = format!("{} {what}", number(report.locks as f64));
    record.add_growth(&row, "memory of each", format!("{} bytes", report.bytes_per_lock()));
    Ok(())
}
