//! The goals for failover.

use holdfast_bench::median;

use crate::cluster::System;
use crate::failover::{Failover, Fault};
use crate::outcome::{Bound, Outcome};

/// Evaluates the goals of the measured faults.
pub(super) fn outcomes(failovers: &[Failover]) -> Vec<Outcome> {
    let mut outcomes = Vec::new();
    for ours in failovers.iter().filter(|failover| failover.system == System::Holdfast) {
        let Some(median_ms) = median_ms(ours) else { continue };
        let mut add = |value: f64, unit: &str, most: f64| {
            let what = format!("leader {}", ours.fault);
            outcomes.push(Outcome { what, value, unit: unit.into(), bound: Bound::AtMost(most) });
        };
        let goal_ms = match ours.fault {
            Fault::Killed => 42.0,
            Fault::Frozen => 331.0,
            Fault::Stopped => 100.0,
        };
        add(median_ms, "ms without grants", goal_ms);
        if ours.fault == Fault::Stopped {
            add(ours.failures.count() as f64, "failed requests", 0.0);
        } else {
            let is_etcd = |other: &&Failover| other.system == System::Etcd && other.fault == ours.fault;
            if let Some(etcd_ms) = failovers.iter().find(is_etcd).and_then(self::median_ms) {
                add(median_ms / etcd_ms, "× etcd", 0.4);
            }
            add(
                ours.without_grants_ms.iter().copied().max().unwrap_or_default() as f64,
                "ms at worst",
                1_000.0,
            );
        }
        add(ours.lost_holds as f64, "lost locks", 0.0);
    }
    outcomes
}

fn median_ms(failover: &Failover) -> Option<f64> {
    median(failover.without_grants_ms.clone()).map(|ms| ms as f64)
}

#[cfg(test)]
mod tests {
    use holdfast_bench::Failures;

    use super::*;

    #[test]
    fn a_killed_leader_is_compared_with_etcds_and_with_a_second() {
        let of = |system, all_ms: &[u64]| Failover {
            system,
            fault: Fault::Killed,
            without_grants_ms: all_ms.to_vec(),
            failures: Failures::default(),
            lost_holds: 0,
        };
        let all = [of(System::Holdfast, &[300, 1_100, 400]), of(System::Etcd, &[1_000])];
        let verdicts: Vec<(f64, bool)> =
            outcomes(&all).iter().map(|outcome| (outcome.value, outcome.is_reached())).collect();
        assert_eq!(verdicts, [(400.0, false), (0.4, true), (1_100.0, false), (0.0, true)]);
    }
}
