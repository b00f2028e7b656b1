//! Compares two builds of Holdfast, also on a machine whose own speed varies.
//!
//! Each build has its own cluster. A load runs on them in short turns, so both see the same changes of that speed.

use std::fs::File;
use std::time::Duration;

use tempfile::TempDir;

use crate::args::CompareArgs;
use crate::clients::{measure_variant, until_ready};
use crate::cluster::Cluster;
use crate::error::RunError;
use crate::load::Load;
use crate::options::Programs;
use crate::progress::progress;
use crate::system::System;
use crate::variant::Variant;

const TURN: Duration = Duration::from_millis(120);
/// The pause before each turn, which lets the other cluster finish replicating.
const WARM_UP: Duration = Duration::from_millis(40);

/// The sums of one build's turns.
#[derive(Clone, Copy, Default)]
struct Total {
    operations: f64,
    seconds: f64,
    cpu_us: f64,
}

/// Returns a Markdown table with the ratios of the new build's results to the old build's.
pub(crate) async fn compare(args: &CompareArgs) -> Result<String, RunError> {
    let spread = if args.rounds >= 6 { "95 % interval" } else { "range" };
    let mut table = format!(
        "| new over old: median ({spread}) | operations | the nodes' CPU time for each |\n| --- | ---: | ---: |"
    );
    for &system in &args.peers {
        let variants = Variant::ALL.into_iter().filter(|variant| variant.system() == system);
        let cases: Vec<_> = variants.flat_map(|variant| variant.cases(&args.loads)).collect();
        let mut rounds = Vec::new();
        for round in 0..args.rounds {
            progress(&format!("{}/{}: {}", round + 1, args.rounds, system.title()));
            rounds.push(run_round(args, system, &cases, round).await?);
        }
        for (at, (variant, load)) in cases.iter().enumerate() {
            let ratios = |figure: fn(Total) -> f64| {
                summary(rounds.iter().map(|totals| figure(totals[at][1]) / figure(totals[at][0])).collect())
            };
            let rate = ratios(|total| total.operations / total.seconds);
            let cpu = ratios(|total| total.cpu_us / total.operations);
            table += &format!("\n| {variant}: {load} | {rate} | {cpu} |");
        }
    }
    Ok(table)
}

/// Returns the old and the new build's total for each case, on fresh clusters.
async fn run_round(
    args: &CompareArgs,
    system: System,
    cases: &[(Variant, Load)],
    round: u32,
) -> Result<Vec<[Total; 2]>, RunError> {
    let directory = TempDir::with_prefix_in("builds-", &args.folder)?;
    let mut clusters = Vec::new();
    for (name, program) in [("old", &args.old), ("new", &args.new)] {
        // A fresh copy, so that no build keeps the same pages of memory in all rounds.
        let holdfast = directory.path().join(name);
        std::fs::copy(program, &holdfast)
            .and_then(|_| File::open(&holdfast)?.sync_all())
            .map_err(|error| format!("cannot copy the program {}: {error}", program.display()))?;
        let programs = Programs { holdfast, ..Programs::default() };
        let cluster = Cluster::start(system, &programs, directory.path())?;
        until_ready(&cluster).await?;
        clusters.push((cluster, programs));
    }
    let turns = 2 * args.seconds.div_duration_f64(TURN).ceil() as u32;
    let mut results = Vec::new();
    for &(variant, load) in cases {
        let mut totals = [Total::default(); 2];
        for turn in 0..turns {
            // Old, new, new, old, and so on. Every other round begins with the new build.
            let build = (round + turn.div_ceil(2)) as usize % 2;
            let (cluster, programs) = &mut clusters[build];
            let run =
                measure_variant(variant, cluster, programs, load.placement, load.plan(WARM_UP, TURN)).await?;
            if let Some(failure) = &run.failures.first {
                return Err(format!("{variant}: a request of {load} failed: {failure}").into());
            }
            totals[build].operations += run.operations as f64;
            totals[build].seconds += run.elapsed.as_secs_f64();
            totals[build].cpu_us += run.cpu.system_us as f64;
        }
        results.push(totals);
    }
    Ok(results)
}

/// The median and its 95 % confidence interval, by the sign test. Below nine ratios, that is the whole range.
fn summary(mut ratios: Vec<f64>) -> String {
    ratios.sort_by(f64::total_cmp);
    let count = ratios.len();
    // The probabilities that exactly, and at most, this many ratios are below the true median.
    let mut exactly = 0.5_f64.powf(count as f64);
    let (mut at_most, mut left_out) = (exactly, 0);
    loop {
        exactly *= (count - left_out) as f64 / (left_out + 1) as f64;
        at_most += exactly;
        if at_most > 0.025 {
            break;
        }
        left_out += 1;
    }
    let median = ratios[(count - 1) / 2].midpoint(ratios[count / 2]);
    format!("{median:.2} ({:.2} to {:.2})", ratios[left_out], ratios[count - 1 - left_out])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_confidence_interval_excludes_extremes_with_nine_or_more_ratios() {
        let up_to = |count: u8| summary((1..=count).rev().map(f64::from).collect());
        assert_eq!(up_to(1), "1.00 (1.00 to 1.00)");
        assert_eq!(up_to(8), "4.50 (1.00 to 8.00)");
        assert_eq!(up_to(9), "5.00 (2.00 to 8.00)");
        assert_eq!(up_to(15), "8.00 (4.00 to 12.00)");
    }
}
