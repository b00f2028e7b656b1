//! The wall clocks of the nodes, which may be wrong and then corrected.

#[cfg(test)]
mod tests;

use std::cell::RefCell;
use std::time::Duration;

use crate::executor::{self, MS, Nanos, below, one_in};

/// The correct Unix time at the start of a run, in milliseconds.
pub(crate) const FIRST_DAY_MS: u64 = 1_700_000_000_000;
const ERROR_MS: i64 = 4_000;

/// Which clocks are wrong, and how far they are ahead.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Wrong {
    None,
    One { node: u64, by_ms: i64 },
    All { by_ms: i64 },
}

/// A change of the wall clocks.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Jump {
    pub(crate) at: Nanos,
    pub(crate) to: Wrong,
}

thread_local! {
    static JUMPS: RefCell<Vec<Jump>> = const { RefCell::new(Vec::new()) };
}

/// The correct Unix time, in milliseconds.
pub(crate) fn correct_ms() -> u64 {
    FIRST_DAY_MS + executor::now() / MS
}

/// What the wall clock of the running node shows.
pub(crate) fn shown_ms() -> u64 {
    correct_ms().saturating_add_signed(match wrong() {
        Wrong::One { node, by_ms } if node == executor::running_on() => by_ms,
        Wrong::All { by_ms } => by_ms,
        Wrong::One { .. } | Wrong::None => 0,
    })
}

/// Whether all wall clocks are ahead, in which case no node knows the correct time.
pub(crate) fn are_all_ahead() -> bool {
    matches!(wrong(), Wrong::All { by_ms: 1.. })
}

/// Starts a run with correct clocks.
pub(crate) fn correct_all() {
    JUMPS.set(Vec::new());
}

/// The jumps of this run so far.
pub(crate) fn jumps() -> Vec<Jump> {
    JUMPS.with_borrow(Vec::clone)
}

fn wrong() -> Wrong {
    JUMPS.with_borrow(|jumps| jumps.last().map_or(Wrong::None, |jump| jump.to))
}

fn jump(to: Wrong) {
    executor::trace(|| match to {
        Wrong::None => "CLOCK all wall clocks are correct".to_owned(),
        Wrong::One { node, by_ms } => format!("CLOCK the wall clock of node {node} jumps to {by_ms:+} ms"),
        Wrong::All { by_ms } => format!("CLOCK all wall clocks jump to {by_ms:+} ms"),
    });
    JUMPS.with_borrow_mut(|jumps| jumps.push(Jump { at: executor::now(), to }));
}

/// Skews one node's clock up to three times, or else all clocks once. All clocks are correct again by `until`.
pub(crate) async fn disturb(nodes: u64, until: Nanos) {
    let error_ms = || if one_in(3) { -ERROR_MS } else { ERROR_MS };
    let some_time =
        || executor::true_sleep(Duration::from_nanos(below(1 + until.saturating_sub(executor::now()))));
    if one_in(2) {
        jump(Wrong::All { by_ms: error_ms() });
        some_time().await;
    } else {
        let node = 1 + below(nodes);
        for _ in 0..below(4) {
            jump(Wrong::One { node, by_ms: error_ms() });
            some_time().await;
        }
    }
    jump(Wrong::None);
}
