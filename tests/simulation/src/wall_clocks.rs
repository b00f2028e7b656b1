//! The wall clocks of the nodes, which may be wrong and then corrected.

use std::cell::Cell;
use std::time::Duration;

use crate::executor::{self, MS, Nanos, below, one_in};

/// The correct Unix time at the start of a run, in milliseconds.
const FIRST_DAY_MS: u64 = 1_700_000_000_000;
const ERROR_MS: i64 = 4_000;

#[derive(Clone, Copy)]
enum Wrong {
    None,
    One { node: u64, by_ms: i64 },
    All { by_ms: i64 },
}

thread_local! {
    static WRONG: Cell<Wrong> = const { Cell::new(Wrong::None) };
}

/// The correct Unix time, in milliseconds.
pub(crate) fn correct_ms() -> u64 {
    FIRST_DAY_MS + executor::now() / MS
}

/// What the wall clock of the running node shows.
pub(crate) fn shown_ms() -> u64 {
    correct_ms().saturating_add_signed(match WRONG.get() {
        Wrong::One { node, by_ms } if node == executor::running_on() => by_ms,
        Wrong::All { by_ms } => by_ms,
        Wrong::One { .. } | Wrong::None => 0,
    })
}

/// Whether all wall clocks are ahead, in which case no node knows the correct time.
pub(crate) fn are_all_ahead() -> bool {
    matches!(WRONG.get(), Wrong::All { by_ms: 1.. })
}

pub(crate) fn correct_all() {
    WRONG.set(Wrong::None);
}

/// Skews one node's clock up to three times, or else all clocks once. All clocks are correct again by `until`.
pub(crate) async fn disturb(nodes: u64, until: Nanos) {
    let error_ms = || if one_in(3) { -ERROR_MS } else { ERROR_MS };
    let some_time =
        || executor::true_sleep(Duration::from_nanos(below(1 + until.saturating_sub(executor::now()))));
    if one_in(2) {
        WRONG.set(Wrong::All { by_ms: error_ms() });
        some_time().await;
    } else {
        let node = 1 + below(nodes);
        for _ in 0..below(4) {
            WRONG.set(Wrong::One { node, by_ms: error_ms() });
            some_time().await;
        }
    }
    correct_all();
}
