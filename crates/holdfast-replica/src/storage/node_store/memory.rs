//! A node's store in memory, for simulations and tests.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard};

use bytes::Bytes;

use super::catalog::Catalog;
use super::{HighWaterMark, HistoryExtent, NodeStore, NodeStoreHealth, SnapshotEntry};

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
        self.catalog.lock().expect("no holder panics")
    }

    fn history(&self) -> MutexGuard<'_, BTreeMap<u64, Bytes>> {
        self.history.lock().expect("no holder panics")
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

    fn append_history(&self, blocks: Vec<(u64, Bytes)>) {
        self.history().extend(blocks);
    }

    fn trim_history(&self, blocks: u64) {
        (0..blocks).for_each(|_| drop(self.history().pop_first()));
    }

    fn history_before(&self, number: u64) -> Option<(u64, Bytes)> {
        self.history().range(..number).next_back().map(|(number, block)| (*number, block.clone()))
    }

    fn oldest_history(&self) -> Option<(u64, Bytes)> {
        self.history().first_key_value().map(|(number, block)| (*number, block.clone()))
    }

    fn history_extent(&self) -> HistoryExtent {
        let history = self.history();
        HistoryExtent {
            blocks: history.len() as u64,
            last: history.last_key_value().map_or(0, |(number, _)| *number),
        }
    }

    fn health(&self) -> NodeStoreHealth {
        NodeStoreHealth::default()
    }
}
