//! The history store, which retains ended holds for longer than the lock table retains their events.
//!
//! Each ended hold, or *ending*, is saved in the node store in event order, and an in-memory index finds it by lock
//! name. The store is not replicated, and safety does not depend on it.

mod archive;
mod block;
mod index;
mod lookup;
mod recent;

use std::sync::{Arc, Mutex};

use holdfast_core::ClusterVersion;

use self::archive::Archive;
pub use self::block::PastHold;
pub use self::lookup::LockHistory;
pub use self::recent::RecentEvents;
use crate::storage::node_store::NodeStore;

/// The maximum total size of all blocks.
pub(crate) const BYTES_MAX: usize = 32 << 20;
/// Retention, by this node's wall clock.
const AGE_MAX_MS: u64 = 30 * 24 * 3_600_000;

/// A node's history store. Its methods block on the disk.
pub(crate) struct HistoryStore {
    node_store: Arc<dyn NodeStore>,
    bytes_max: usize,
    /// Loaded at its first use, so that a full store does not delay the node's start.
    archive: Mutex<Option<Archive>>,
}

impl HistoryStore {
    pub(crate) fn new(node_store: Arc<dyn NodeStore>) -> Self {
        Self { node_store, bytes_max: BYTES_MAX, archive: Mutex::default() }
    }

    /// Stores the endings that are new, and removes what exceeds the limits.
    pub(crate) fn record(&self, recent: &RecentEvents, now_ms: u64) {
        if !recent.has_final_numbers {
            return;
        }
        self.with_archive(|archive| {
            archive.append(recent, now_ms);
            archive.shrink_to(self.bytes_max, recent);
            archive.remove_older_than(now_ms.saturating_sub(AGE_MAX_MS), recent);
            if recent.version >= ClusterVersion::HISTORY_HORIZON {
                archive.save_horizon();
            }
            archive.commit();
        });
    }

    fn with_archive<T>(&self, act: impl FnOnce(&mut Archive) -> T) -> T {
        let mut archive = self.archive.lock().expect("the mutex is not poisoned");
        act(archive.get_or_insert_with(|| Archive::load(self.node_store.clone())))
    }
}

#[cfg(test)]
mod tests;
