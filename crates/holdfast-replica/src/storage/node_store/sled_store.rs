//! A node's store on sled.

use std::collections::BTreeSet;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::mpsc::{RecvTimeoutError, channel};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, OnceLock};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use bytes::Bytes;

use super::catalog::Catalog;
use super::mark_file::MarkFile;
use super::worker::{DIRECTORY, Failure, Worker, guarded};
use super::{HighWaterMark, HistoryChanges, NodeStore, NodeStoreHealth, SnapshotEntry};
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
    directory: PathBuf,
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
    /// Changes of the history that are not written yet.
    pub(super) history: HistoryChanges,
}

#[derive(Default)]
pub(super) struct Work {
    pub(super) catalog: Option<Catalog>,
    pub(super) history: HistoryChanges,
}

impl State {
    fn has_work(&self) -> bool {
        self.dirty || !self.history.is_empty()
    }
}

impl SledNodeStore {
    /// Opens the store in `directory`, the data directory of the node.
    ///
    /// # Errors
    /// Only if the data directory cannot be opened, or no thread be started. See [`NodeStore::health`] for the rest.
    pub fn open(directory: &Path) -> io::Result<Self> {
        let mark = MarkFile::open(directory)?;
        let (state, changed, history) = (Mutex::default(), Condvar::new(), OnceLock::new());
        let shared = Arc::new(Shared { state, changed, history });
        let worker = Worker::new(directory, shared.clone());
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
            tracing::error!(folder = %directory.display(), "timed out opening the node store; continuing without it");
            let mut state = shared.state();
            state.health.stopped = true;
            state.closing = true;
        }
        Ok(Self {
            mark,
            directory: directory.to_owned(),
            shared,
            thread: Mutex::new((!hangs).then_some(thread)),
        })
    }

    /// A failure stops the store, so that a block that could not be read is not overwritten.
    fn read_history<T>(&self, read: impl FnOnce(&sled::Tree) -> sled::Result<T>) -> Option<T> {
        let history = self.shared.history.get()?;
        guarded(|| read(history)).inspect_err(|failure| self.shared.stop(failure)).ok()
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

    fn write_history(&self, changes: HistoryChanges) {
        let mut state = self.shared.state();
        if !state.health.stopped {
            state.history.extend(changes);
            self.shared.changed.notify_one();
        }
    }

    fn history_block(&self, number: u64) -> Option<Bytes> {
        let unwritten = self.shared.state().history.get(&number).cloned();
        unwritten.unwrap_or_else(|| {
            let block = self.read_history(|history| history.get(number.to_be_bytes()))??;
            Some(Bytes::copy_from_slice(&block))
        })
    }

    fn history_blocks(&self) -> BTreeSet<u64> {
        let unwritten = self.shared.state().history.clone();
        let keys: Vec<_> = self.read_history(|history| history.iter().keys().collect()).unwrap_or_default();
        let written = keys.iter().filter_map(|key| Some(u64::from_be_bytes(key.as_ref().try_into().ok()?)));
        let is_removed = |number: &u64| unwritten.get(number) == Some(&None);
        written.chain(unwritten.keys().copied()).filter(|number| !is_removed(number)).collect()
    }

    fn health(&self) -> NodeStoreHealth {
        self.shared.state().health
    }

    fn close(&self) {
        self.mark.close();
        self.shared.state().closing = true;
        self.shared.changed.notify_one();
        if let Some(thread) = self.thread.lock().expect("the mutex is not poisoned").take() {
            // The thread catches and reports sled's panics itself.
            let _ = thread.join();
            // The service user could not open files that root owns.
            if let Err(error) = give_all_to_owner_of(&self.directory, &self.directory.join(DIRECTORY)) {
                tracing::debug!(%error, "cannot change the node store's owner to the owner of the data directory");
            }
        }
    }
}

impl Drop for SledNodeStore {
    fn drop(&mut self) {
        self.close();
    }
}

impl Shared {
    pub(super) fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().expect("the mutex is not poisoned")
    }

    /// Waits for the next write. Returns `None` once the store is closed.
    pub(super) fn next_work(&self) -> Option<Work> {
        let mut state = self
            .changed
            .wait_while(self.state(), |state| !state.has_work() && !state.closing)
            .expect("the mutex is not poisoned");
        if !state.has_work() {
            return None;
        }
        let catalog = std::mem::take(&mut state.dirty).then(|| state.catalog.clone());
        // Clone the blocks, so that readers still find them in memory until they are written.
        Some(Work { catalog, history: state.history.clone() })
    }

    /// Drops changes from memory once sled has them, unless their block has changed again.
    pub(super) fn note_written(&self, written: &HistoryChanges) {
        self.state().history.retain(|number, block| written.get(number) != Some(block));
    }

    /// Stops recording history until the node restarts.
    pub(super) fn stop(&self, failure: &Failure) {
        let mut state = self.state();
        if !state.health.stopped {
            tracing::error!(reason = %failure, "the node store failed; continuing without it until the next start");
        }
        state.health.stopped = true;
        state.history.clear();
    }

    /// Sleeps, unless the store closes.
    pub(super) fn pause(&self, pause: Duration) {
        let waited = self.changed.wait_timeout_while(self.state(), pause, |state| !state.closing);
        drop(waited.expect("the mutex is not poisoned"));
    }
}

#[cfg(test)]
mod tests;
