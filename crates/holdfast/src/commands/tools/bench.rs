//! `holdfast bench`: the load generator.

mod args;

use std::sync::Arc;
use std::time::Duration;

use holdfast_bench::holdfast::Holdfast;
use holdfast_bench::memory::{self, MemoryPlan};
use holdfast_bench::{Failures, Placement, Plan, Progress, Report, Workload, measure, table};
use holdfast_client::Credentials;
use serde_json::json;

pub(crate) use self::args::BenchArgs;
use self::args::BenchWorkload;
use crate::output::exit::{Failure, UNREACHABLE, note};
use crate::process::runtime;
use crate::{api, output};

/// The pause before the nodes' memory is read.
const SETTLE: Duration = Duration::from_secs(5);

/// Runs the workloads one after the other.
///
/// One thread: the nodes on the same machine need the rest.
pub(crate) fn run(args: &BenchArgs) -> Result<(), Failure> {
    if args.workload.contains(&BenchWorkload::Memory) && args.pids.is_empty() {
        return Err(Failure::usage(
            "the memory workload needs --pids (HOLDFAST_PIDS), the process ids of the nodes on this machine",
        ));
    }
    let (urls, credentials) = api::checked_connection(&args.connection, "bench.access")?;
    runtime::for_client()?.block_on(run_all(args, &urls, &credentials))
}

async fn run_all(args: &BenchArgs, urls: &[String], credentials: &Credentials) -> Result<(), Failure> {
    let placement = if args.leader { Placement::Leader } else { args.placement.into() };
    let target = Holdfast::open_with(urls, placement, credentials).await;
    let target = Arc::new(target.map_err(Failure::unreachable)?);
    let mut reports = Vec::new();
    for workload in chosen(&args.workload) {
        match workload.in_a_loop() {
            Some(workload) => reports.push(repeat(args, &target, workload).await?),
            None => measure_memory(args, &target).await?,
        }
    }
    if args.json || reports.is_empty() {
        return Ok(());
    }
    output::line(&table(&reports))
}

fn chosen(asked: &[BenchWorkload]) -> Vec<BenchWorkload> {
    use BenchWorkload::{Hot, Mix, Pairs, Reads, Renew, Single};
    if asked.is_empty() { vec![Single, Pairs, Hot, Renew, Reads, Mix] } else { asked.to_vec() }
}

async fn repeat(args: &BenchArgs, target: &Arc<Holdfast>, workload: Workload) -> Result<Report, Failure> {
    let plan = Plan {
        workload,
        clients: workload.clients(args.clients),
        rate: args.rate,
        warm_up: Duration::from_secs(args.warm_up_seconds as u64),
        measured: Duration::from_secs(args.seconds as u64),
    };
    let mut runs = Vec::new();
    for repetition in 1..=args.repetitions {
        let title = format!("{workload} {repetition}/{}", args.repetitions);
        let run = measure(target, plan, &args.pids, |progress| report_progress(&title, progress)).await;
        let run = run.map_err(|error| Failure::new(UNREACHABLE, error.to_string()))?;
        runs.push(run);
    }
    if runs.iter().all(|run| run.operations == 0) {
        let advice = "Check the cluster with `holdfast cluster status`, or increase --seconds";
        return Err(Failure::new(
            UNREACHABLE,
            format!("no `{workload}` operation completed during the measurement. {advice}"),
        ));
    }
    let report = Report { target: "holdfast".into(), plan, runs };
    if let Failures { by_kind, first: Some(first) } = report.failures() {
        let counts: Vec<String> = by_kind.iter().map(|(kind, count)| format!("{count} {kind}")).collect();
        note(&format!("{workload}: requests failed ({}); the first one: {first}", counts.join(", ")));
    }
    if args.json {
        output::line(&report.to_json().to_string())?;
    }
    Ok(report)
}

async fn measure_memory(args: &BenchArgs, target: &Arc<Holdfast>) -> Result<(), Failure> {
    let (locks, clients, pids) = (args.locks, args.clients, args.pids.clone());
    let plan = MemoryPlan { locks, clients, pids, settle: SETTLE };
    let report = memory::fill(target, &plan, |done| note(&format!("memory: {done} of {locks} locks")))
        .await
        .map_err(|error| Failure::other(error.to_string()))?;
    if args.json {
        let json = json!({"workload": "memory", "bytes_per_lock": report.bytes_per_lock(), "report": report});
        return output::line(&json.to_string());
    }
    let per_lock = report.bytes_per_lock();
    let locks = output::count(locks, "lock");
    output::line(&format!("memory: {per_lock} bytes of resident memory per held lock, with {locks}"))
}

fn report_progress(title: &str, progress: Progress) {
    let Progress { elapsed, operations, failures } = progress;
    note(&format!(
        "{title}: {}, {}, {}",
        output::duration::text_of(elapsed),
        output::count(operations, "operation"),
        output::count(failures, "failure")
    ));
}
