//! A node's store in memory, for simulations and tests.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Mutex, MutexGuard};

use bytes::Bytes;

use super::catalog::Catalog;
use super::{HighWaterMark, HistoryChanges, NodeStore, NodeStoreHealth, SnapshotEntry};

/// Pass the same store to a restarted node to keep its content.
#[derive(Default)]
pub struct MemoryNodeStore {
    catalog: Mutex<Catalog>,
    history: Mutex<BTreeMap<u64, Bytes>>,
}

impl MemoryNodeStore {
    /// An empty store.
    pub fn new() -> Self {
        Self::default()
    }

    fn catalog(&self) -> MutexGuard<'_, Catalog> {
        self.catalog.lock().expect("the mutex is not poisoned")
    }

    fn history(&self) -> MutexGuard<'_, BTreeMap<u64, Bytes>> {
        self.history.lock().expect("the mutex is not poisoned")
    }
}

impl NodeStore for MemoryNodeStore {
    fn high_water_mark(&self) -> Option<HighWaterMark> {
        self.catalog().high_water_mark().map(HighWaterMark::of)
    }

    fn set_high_water_mark(&self, high_water_mark: HighWaterMark) {
        self.catalog().set_high_water_mark(high_water_mark.point);
    }

    fn snapshots(&self) -> Vec<SnapshotEntry> {
        self.catalog().snapshots()
    }

    fn add_snapshot(&self, entry: SnapshotEntry) {
        self.catalog().add_snapshot(entry);
    }

    fn remove_snapshot(&self, file: &str) {
        self.catalog().remove_snapshot(file);
    }

    fn write_history(&self, changes: HistoryChanges) {
        let mut history = self.history();
        for (number, block) in changes {
            match block {
                Some(block) => history.insert(number, block),
                None => history.remove(&number),
            };
        }
    }

    fn history_block(&self, number: u64) -> Option<Bytes> {
        self.history().get(&number).cloned()
    }

    fn history_blocks(&self) -> BTreeSet<u64> {
        self.history().keys().copied().collect()
    }

    fn health(&self) -> NodeStoreHealth {
        NodeStoreHealth::default()
    }
}
