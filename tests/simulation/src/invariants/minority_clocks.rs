//! The wall clocks of a minority never move the cluster's Unix time away from the correct time.
//!
//! The Unix time is cluster time plus an epoch, and the check bounds every epoch in the log. The log does not show when
//! a correction was measured, so both bounds must hold however long the correction was delayed.
//!
//! - No epoch puts the Unix time ahead of the correct time. Cluster time stops during an outage, so a delay only makes
//!   an epoch too low.
//! - No epoch is below the lowest one that the cluster could have started with. A correction either raises an earlier
//!   epoch, or lowers it no further than to the correct time.

use holdfast_core::{ClusterVersion, Op};

use super::Violation;
use crate::executor::{MS, Nanos};
use crate::journal::{Entry, Journal};
use crate::run::FORMING;
use crate::wall_clocks::{FIRST_DAY_MS, Jump, Wrong};

const NAME: &str = "a minority's clocks never move the time";
/// Added to the possible drift. It is far below the error of a wrong clock.
const MARGIN_MS: u64 = 750;

pub(crate) fn check(journal: &Journal, jumps: &[Jump]) -> Option<Violation> {
    if jumps.iter().any(|jump| matches!(jump.to, Wrong::All { .. })) || has_trusted_one_clock(journal) {
        return None;
    }
    let lowest = lowest_first_epoch(epochs(journal).next()?.0.first_at, jumps);
    epochs(journal).find_map(|(entry, epoch)| {
        let elapsed_ms = entry.first_at / MS;
        let correct = FIRST_DAY_MS + elapsed_ms - entry.cluster_ms;
        // Monotonic clocks drift by up to 2.5 %.
        let tolerance_ms = MARGIN_MS + elapsed_ms / 40;
        if (lowest - tolerance_ms..=correct + tolerance_ms).contains(&epoch) {
            return None;
        }
        let error_ms = epoch.cast_signed() - correct.cast_signed();
        Some(Violation::in_entry(NAME, entry, format!("the new epoch is wrong by {error_ms:+} ms")))
    })
}

fn epochs(journal: &Journal) -> impl Iterator<Item = (&Entry, u64)> {
    journal.entries.values().flat_map(|entry| {
        entry.ops.iter().filter_map(move |op| {
            if let Op::SetEpoch { unix_ms } = op { Some((entry, *unix_ms)) } else { None }
        })
    })
}

/// Cluster version 3 takes the epoch from the leader's wall clock alone.
fn has_trusted_one_clock(journal: &Journal) -> bool {
    let raise = Op::RaiseVersion { to: ClusterVersion::THIRD };
    journal.founding.version() == ClusterVersion::THIRD
        || journal.entries.values().any(|entry| entry.ops.contains(&raise))
}

/// Until an epoch is committed, a node that cannot tell which clock is right proposes the earlier time. Its readings
/// may date from the moment when the clients started.
fn lowest_first_epoch(committed: Nanos, jumps: &[Jump]) -> u64 {
    let behind_ms = jumps.iter().filter(|jump| jump.at <= committed).map(|jump| match jump.to {
        Wrong::One { by_ms, .. } | Wrong::All { by_ms } => by_ms.min(0).unsigned_abs(),
        Wrong::None => 0,
    });
    FIRST_DAY_MS - behind_ms.max().unwrap_or(0) - committed.saturating_sub(FORMING) / MS
}

#[cfg(test)]
mod tests {
    use holdfast_core::CommandOutput;

    use super::*;
    use crate::invariants::sample::journal;

    /// Epochs with these errors are committed after 1.5 s and 5 s, and the clocks jump once.
    fn is_found(errors_ms: [i64; 2], jump_ms: u64, to: Wrong) -> bool {
        let rows = [1_500, 5_000].into_iter().zip(errors_ms).map(|(at_ms, error_ms)| {
            let op = Op::SetEpoch { unix_ms: FIRST_DAY_MS.saturating_add_signed(error_ms) };
            (at_ms, vec![(op, Ok(CommandOutput::Done))], vec![])
        });
        check(&journal(rows.collect()), &[Jump { at: jump_ms * MS, to }]).is_some()
    }

    #[test]
    fn an_epoch_may_follow_all_clocks_but_not_one() {
        for by_ms in [4_000, -4_000] {
            assert!(is_found([0, by_ms], 3_000, Wrong::One { node: 2, by_ms }));
            assert!(!is_found([0, by_ms / 20], 3_000, Wrong::One { node: 2, by_ms }));
            assert!(!is_found([0, by_ms], 3_000, Wrong::All { by_ms }));
        }
    }

    #[test]
    fn the_first_epoch_may_be_behind_but_not_ahead() {
        assert!(!is_found([-4_000, 0], 0, Wrong::One { node: 2, by_ms: -4_000 }));
        assert!(is_found([4_000, 0], 0, Wrong::One { node: 2, by_ms: 4_000 }));
    }
}
