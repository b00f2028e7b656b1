//! A node's store on sled.

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::mpsc::{RecvTimeoutError, channel};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, OnceLock};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use bytes::Bytes;

use super::catalog::Catalog;
use super::mark_file::MarkFile;
use super::worker::{FOLDER, Worker, guarded};
use super::{HighWaterMark, HistoryExtent, NodeStore, NodeStoreHealth, SnapshotEntry};
use crate::storage::disk::owner::give_all_to_owner_of;

/// After this time the node starts without the store.
const OPEN_TIMEOUT: Duration = Duration::from_secs(20);

/// Writes about once a second on its own thread, and on drop.
///
/// sled may panic, hang, or find its files damaged. None of that reaches the caller: a damaged store is renamed to
/// `node-store.damaged-N` and a new one begun; a store that cannot be opened or written stops until the next start.
///
/// The high-water mark also has its own file. The newer of the two is used.
pub struct SledNodeStore {
    mark: MarkFile,
    folder: PathBuf,
    shared: Arc<Shared>,
    /// `None` once the store is closed, or if the thread hangs and was detached.
    thread: Mutex<Option<JoinHandle<()>>>,
}

pub(super) struct Shared {
    state: Mutex<State>,
    changed: Condvar,
    /// History blocks by big-endian key. Set once the store is open.
    pub(super) history: OnceLock<sled::Tree>,
}

#[derive(Default)]
pub(super) struct State {
    pub(super) catalog: Catalog,
    pub(super) dirty: bool,
    /// The store is being closed: write once more and end.
    pub(super) closing: bool,
    pub(super) health: NodeStoreHealth,
    /// History blocks that are not written yet.
    pub(super) new_history: BTreeMap<u64, Bytes>,
    /// The number of oldest blocks to remove.
    pub(super) stale_blocks: u64,
    /// Includes unwritten blocks.
    pub(super) history: HistoryExtent,
}

#[derive(Default)]
pub(super) struct Work {
    pub(super) catalog: Option<Catalog>,
    pub(super) new_history: BTreeMap<u64, Bytes>,
    pub(super) stale_blocks: u64,
}

impl State {
    fn has_work(&self) -> bool {
        self.dirty || !self.new_history.is_empty() || self.stale_blocks > 0
    }
}

impl SledNodeStore {
    /// Opens the store in `folder`, the data directory of the node.
    ///
    /// # Errors
    /// Only if the data directory cannot be opened, or no thread be started. See [`NodeStore::health`] for the rest.
    pub fn open(folder: &Path) -> io::Result<Self> {
        let mark = MarkFile::open(folder)?;
        let (state, changed, history) = (Mutex::default(), Condvar::new(), OnceLock::new());
        let shared = Arc::new(Shared { state, changed, history });
        let worker = Worker::new(folder, shared.clone());
        let (sender, opened) = channel();
        let thread = thread::Builder::new().name("node-store".to_owned()).spawn(move || {
            let store = worker.open();
            // The opener may have given up; then `closing` is set.
            let _ = sender.send(());
            if let Some(store) = store {
                worker.work(&store);
            }
        })?;
        let hangs = opened.recv_timeout(OPEN_TIMEOUT) == Err(RecvTimeoutError::Timeout);
        if hangs {
            tracing::error!(folder = %folder.display(), "the node store does not open; going on without it");
            let mut state = shared.state();
            state.health.stopped = true;
            state.closing = true;
        }
        Ok(Self { mark, folder: folder.to_owned(), shared, thread: Mutex::new((!hangs).then_some(thread)) })
    }

    fn update(&self, change: impl FnOnce(&mut Catalog)) {
        let mut state = self.shared.state();
        change(&mut state.catalog);
        if !state.dirty {
            state.dirty = true;
            self.shared.changed.notify_one();
        }
    }
}

impl NodeStore for SledNodeStore {
    fn high_water_mark(&self) -> Option<HighWaterMark> {
        let (marked, stored) = (self.mark.high_water_mark(), self.shared.state().catalog.high_water_mark());
        match (marked, stored) {
            // An older version has updated only sled.
            (Some(marked), Some(stored)) if marked.point.index < stored.index => {
                Some(HighWaterMark::of(stored))
            }
            (marked, stored) => marked.or_else(|| stored.map(HighWaterMark::of)),
        }
    }

    fn set_high_water_mark(&self, high_water_mark: HighWaterMark) {
        self.mark.set(high_water_mark.clone());
        self.update(|catalog| catalog.set_high_water_mark(high_water_mark.point));
    }

    fn snapshots(&self) -> Vec<SnapshotEntry> {
        self.shared.state().catalog.snapshots()
    }

    fn add_snapshot(&self, entry: SnapshotEntry) {
        self.update(|catalog| catalog.add_snapshot(entry));
    }

    fn remove_snapshot(&self, file: &str) {
        self.update(|catalog| catalog.remove_snapshot(file));
    }

    fn append_history(&self, blocks: Vec<(u64, Bytes)>) {
        let mut state = self.shared.state();
        if state.health.stopped {
            return; // The worker has exited.
        }
        state.history.blocks += blocks.len() as u64;
        state.history.last = blocks.last().map_or(state.history.last, |(number, _)| *number);
        state.new_history.extend(blocks);
        self.shared.changed.notify_one();
    }

    fn trim_history(&self, blocks: u64) {
        let mut state = self.shared.state();
        state.history.blocks = state.history.blocks.saturating_sub(blocks);
        state.stale_blocks += blocks;
        self.shared.changed.notify_one();
    }

    fn history_before(&self, number: u64) -> Option<(u64, Bytes)> {
        let unwritten = |state: &State| {
            state.new_history.range(..number).next_back().map(|(number, block)| (*number, block.clone()))
        };
        unwritten(&self.shared.state()).or_else(|| {
            let history = self.shared.history.get()?;
            let found = guarded(|| history.range(..number.to_be_bytes()).next_back().transpose());
            found.ok().flatten().and_then(named)
        })
    }

    fn oldest_history(&self) -> Option<(u64, Bytes)> {
        let history = self.shared.history.get()?;
        guarded(|| history.first()).ok().flatten().and_then(named)
    }

    fn history_extent(&self) -> HistoryExtent {
        self.shared.state().history
    }

    fn health(&self) -> NodeStoreHealth {
        self.shared.state().health
    }

    fn close(&self) {
        self.mark.close();
        self.shared.state().closing = true;
        self.shared.changed.notify_one();
        if let Some(thread) = self.thread.lock().expect("no holder panics").take() {
            // It catches panics of sled itself and reports them.
            let _ = thread.join();
            // The service user could not open files that root owns.
            if let Err(error) = give_all_to_owner_of(&self.folder, &self.folder.join(FOLDER)) {
                tracing::debug!(%error, "the node store cannot be given to the owner of its folder");
            }
        }
    }
}

/// Decodes a history block's key and value.
fn named((key, block): (sled::IVec, sled::IVec)) -> Option<(u64, Bytes)> {
    let number = u64::from_be_bytes(key.as_ref().try_into().ok()?);
    Some((number, Bytes::copy_from_slice(&block)))
}

impl Drop for SledNodeStore {
    fn drop(&mut self) {
        self.close();
    }
}

impl Shared {
    pub(super) fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().expect("no holder panics")
    }

    /// Waits for the next write. Returns `None` once the store is closed.
    pub(super) fn next_work(&self) -> Option<Work> {
        let mut state = self
            .changed
            .wait_while(self.state(), |state| !state.has_work() && !state.closing)
            .expect("no holder panics");
        if !state.has_work() {
            return None;
        }
        let catalog = std::mem::take(&mut state.dirty).then(|| state.catalog.clone());
        // The blocks stay where readers find them until they are written.
        let stale_blocks = std::mem::take(&mut state.stale_blocks);
        Some(Work { catalog, new_history: state.new_history.clone(), stale_blocks })
    }

    /// Drops blocks from memory once sled has them.
    pub(super) fn note_written(&self, blocks: &BTreeMap<u64, Bytes>) {
        let mut state = self.state();
        blocks.keys().for_each(|number| drop(state.new_history.remove(number)));
    }

    /// Sleeps, unless the store closes.
    pub(super) fn pause(&self, pause: Duration) {
        let waited = self.changed.wait_timeout_while(self.state(), pause, |state| !state.closing);
        drop(waited.expect("no holder panics"));
    }
}

#[cfg(test)]
mod tests;
