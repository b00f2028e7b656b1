//! In which order everything is measured.

use std::time::Duration;

use holdfast_bench::{Measurement, Placement, Plan, Report, Workload};

use crate::args::RunArgs;
use crate::contestant::{ContestError, Contestant, until_ready};
use crate::failover;
use crate::host::CpuTime;
use crate::record::{Line, Record};
use crate::say;
use crate::stand::{Running, System};

/// How many clients make a system warm.
const HEATING_CLIENTS: usize = 64;
/// A load is measured again if the host has stolen a larger part of the machine's time meanwhile.
const STOLEN_MAX: f64 = 0.03;
/// How often in all, at most: the least disturbed measurement counts.
const TRIES_MAX: u32 = 3;

/// Measures in rounds. In each, one system after the other is started with empty folders, warmed up, put under every load,
/// and stopped: none shares the machine with an idle one, and whatever else the machine does meets all alike.
pub(crate) async fn run(args: &RunArgs) -> Result<Record, ContestError> {
    let mut record = Record { about: args.about.clone(), lines: lines(args), ..Record::default() };
    let mut systems: Vec<System> = record.lines.iter().map(|line| line.contestant.system()).collect();
    systems.dedup();
    for round in 1..=args.rounds {
        for &system in &systems {
            let running = Running::start(system, &args.programs, &args.folder)?;
            until_ready(&running).await?;
            let lines = record.lines.iter_mut().filter(|line| line.contestant.system() == system);
            record.stolen.extend(measure(args, &running, lines, round).await?);
        }
        // Not always the same one after the same one.
        systems.reverse();
        save(args, &record)?;
    }
    for system in [System::Holdfast, System::HoldfastTls, System::Etcd, System::Zookeeper] {
        let rounds =
            if system == System::Holdfast { args.failover_rounds } else { args.peer_failover_rounds };
        if rounds > 0 && is_asked_for(args, system) {
            record.failovers.extend(failover::run(system, &args.programs, &args.folder, rounds).await?);
            save(args, &record)?;
        }
    }
    Ok(record)
}

fn save(args: &RunArgs, record: &Record) -> std::io::Result<()> {
    args.save.as_ref().map_or(Ok(()), |path| record.save(path))
}

fn is_asked_for(args: &RunArgs, system: System) -> bool {
    let has_program = system != System::Baseline || args.programs.baseline.is_some();
    has_program && (args.peers.is_empty() || args.peers.contains(&system))
}

/// Each contestant under each load that it takes part in, without results as yet.
fn lines(args: &RunArgs) -> Vec<Line> {
    let contestants = Contestant::ALL.into_iter();
    let contestants = contestants.filter(|contestant| is_asked_for(args, contestant.system()));
    let lines = contestants.flat_map(|contestant| {
        let loads = args.loads.iter().filter(move |load| contestant.takes_part_in(**load));
        loads.map(move |load| Line {
            contestant,
            placement: load.placement,
            report: Report {
                target: contestant.to_string(),
                plan: plan(load.workload, load.clients, args.warm_up_seconds, args.seconds),
                runs: Vec::new(),
            },
        })
    });
    lines.collect()
}

fn plan(workload: Workload, clients: usize, warm_up_seconds: u64, seconds: u64) -> Plan {
    let (warm_up, measured) = (Duration::from_secs(warm_up_seconds), Duration::from_secs(seconds));
    Plan { workload, clients, rate: None, warm_up, measured }
}

/// Returns what part of the machine's time the host has stolen during each measurement.
async fn measure(
    args: &RunArgs,
    running: &Running,
    lines: impl Iterator<Item = &mut Line>,
    round: u32,
) -> Result<Vec<f64>, ContestError> {
    let (mut warm, mut all_stolen) = (None, Vec::new());
    for line in lines {
        let (contestant, load) = (line.contestant, line.load());
        if args.heat_seconds > 0 && warm.replace(contestant) != Some(contestant) {
            let heating = plan(Workload::Pairs, HEATING_CLIENTS, 0, args.heat_seconds);
            contestant.measure(running, Placement::Leader, heating).await?;
        }
        let (run, stolen) = measure_undisturbed(running, line).await?;
        let failures = match &run.failures.first {
            Some(first) => format!("; {} failures, the first one: {first}", run.failures.count()),
            None => String::new(),
        };
        say(&format!(
            "{round}/{}: {load}, {contestant}: {:.0} {} a second{failures}",
            args.rounds,
            run.per_second(),
            load.workload.unit(),
        ));
        line.report.runs.push(run);
        all_stolen.push(stolen);
    }
    Ok(all_stolen)
}

/// Also returns what part of the machine's time the host has stolen meanwhile.
async fn measure_undisturbed(running: &Running, line: &Line) -> Result<(Measurement, f64), ContestError> {
    let mut least: Option<(Measurement, f64)> = None;
    for _ in 0..TRIES_MAX {
        let before = CpuTime::now().map_err(ContestError::Host)?;
        let run = line.contestant.measure(running, line.placement, line.report.plan).await?;
        let stolen = CpuTime::now().map_err(ContestError::Host)?.stolen_since(before);
        if least.as_ref().is_none_or(|(_, least)| stolen < *least) {
            least = Some((run, stolen));
        }
        if stolen <= STOLEN_MAX {
            break;
        }
        say(&format!("the host has stolen {:.0} % of the time", stolen * 100.0));
    }
    Ok(least.expect("it was measured at least once"))
}
