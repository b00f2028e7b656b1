//! The disk alone: one writer appends and syncs, again and again.

use std::fs::File;
use std::io;
use std::path::Path;
use std::time::Instant;

use holdfast_bench::process::Cpu;
use holdfast_bench::{Failures, Latency, Measurement, Plan, Served};

use super::log::append;

/// The approximate size of a request's log record.
const RECORD_LEN: usize = 200;
/// An acquire and a release.
const RECORDS_OF_A_PAIR: u64 = 2;

/// Each write has one record for each client. An operation is two records. The latency is that of a write with its
/// sync.
pub(crate) fn measure_disk(folder: &Path, plan: &Plan) -> io::Result<Measurement> {
    let mut file = File::create(folder.join("disk"))?;
    let batch = vec![0; RECORD_LEN * plan.clients];
    let start = Instant::now();
    while start.elapsed() < plan.warm_up {
        append(&mut file, &batch)?;
    }
    let mut latencies_us = Vec::new();
    let start = Instant::now();
    while start.elapsed() < plan.measured {
        let before = Instant::now();
        append(&mut file, &batch)?;
        latencies_us.push(u64::try_from(before.elapsed().as_micros()).unwrap_or(u64::MAX));
    }
    let elapsed = start.elapsed();
    let operations = (latencies_us.len() * plan.clients) as u64 / RECORDS_OF_A_PAIR;
    Ok(Measurement {
        operations,
        elapsed,
        latency: Latency::of(latencies_us),
        served: Served { least: 1, most: 1 },
        failures: Failures::default(),
        cpu: Cpu::default(),
    })
}
