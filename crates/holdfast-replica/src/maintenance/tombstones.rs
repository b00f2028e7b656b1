//! Makes an idle cluster prune its expired tombstones.
//!
//! Only log entries prune tombstones, and an idle leader appends none. A table that is full of them would reject new
//! locks, and so stay idle forever. A few tombstones in a table with room are left for the next entry.

use std::sync::Arc;
use std::time::Duration;

use crate::maintenance::memory_budget::{MemoryBudget, Usage};
use crate::propose::queue::Proposals;
use crate::raft::consensus::Consensus;
use crate::runtime::env::Runtime;

const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// The pause between two entries, which leaves time for other commands.
const PRUNE_INTERVAL: Duration = Duration::from_millis(10);
/// A busy cluster prunes a tombstone within this time of its expiry, and needs no extra entries.
const OVERDUE_MS: u64 = 1_000;

/// Runs on every node, and never returns.
pub(crate) async fn prune<R: Runtime>(
    consensus: Arc<Consensus<R>>,
    proposals: Proposals<R>,
    budget: Arc<MemoryBudget>,
) {
    loop {
        let needs_entry = consensus.leadership.leading().is_some_and(|leading| {
            let (expiry, has_many) = consensus
                .machine
                .read(|state| (state.table.first_tombstone_expiry(), state.table.has_many_tombstones()));
            expiry.is_some_and(|at| at.after(OVERDUE_MS) <= leading.now())
                && (has_many || budget.usage().is_some_and(Usage::is_nearly_full))
        });
        if needs_entry {
            proposals.tick();
        }
        R::sleep(if needs_entry { PRUNE_INTERVAL } else { CHECK_INTERVAL }).await;
    }
}
