//! Takes a snapshot when the lock table has shrunk by half.
//!
//! Without that snapshot, each restart would need the memory of the peak again. On a quiet cluster, the log could take
//! months to outgrow a large snapshot. The snapshot also lets the node delete older files, which frees a full disk. But
//! it must not endanger the disk space that is reserved for renewals and releases, so it waits until it [`fits`].

use std::sync::Arc;
use std::sync::atomic::Ordering;

use crate::maintenance::background::Housekeeper;
use crate::runtime::env::Runtime;
use crate::storage::space::SPACE_BYTES_MIN;

/// A postponed snapshot is measured again when the table has shrunk by this fraction.
const REMEASURE_DIVISOR: u64 = 16;

/// The last measurement of a snapshot that did not fit.
#[derive(Clone, Copy)]
struct Postponed {
    snapshot_bytes: u64,
    table_bytes: u64,
}

impl Postponed {
    fn may_fit(self, free_bytes: u64, table_bytes: u64) -> bool {
        fits(self.snapshot_bytes, free_bytes)
            || table_bytes < self.table_bytes - self.table_bytes / REMEASURE_DIVISOR
    }
}

/// A snapshot never takes the disk below the reserve. If the disk is already below it, half of the free space must remain.
fn fits(snapshot_bytes: u64, free_bytes: u64) -> bool {
    snapshot_bytes <= free_bytes.checked_sub(SPACE_BYTES_MIN).unwrap_or(free_bytes / 2)
}

impl<R: Runtime> Housekeeper<R> {
    /// Never returns. This is a separate task, so that measuring a large table does not delay the health checks.
    pub(crate) async fn snapshot_after_shrinking(self: Arc<Self>) {
        let mut shrunk_at = 0;
        let mut postponed: Option<Postponed> = None;
        loop {
            R::sleep(self.housekeeping.every).await;
            shrunk_at = self.reset_peak_if_shrunk().unwrap_or(shrunk_at);
            let (newest, _) = self.consensus.snapshots.newest();
            if newest >= shrunk_at {
                postponed = None;
                continue;
            }
            let table_bytes = self.effects.table_bytes.load(Ordering::Relaxed);
            if postponed.is_some_and(|last| !last.may_fit(self.storage.space.free_bytes(), table_bytes)) {
                continue;
            }
            let snapshot_bytes = self.measure_snapshot().await;
            self.storage.space.measure(&self.storage.disk).await;
            let free = self.storage.space.free_bytes();
            if fits(snapshot_bytes, free) {
                self.replace_snapshot(newest).await;
            } else if postponed.replace(Postponed { snapshot_bytes, table_bytes }).is_none() {
                tracing::warn!(
                    free,
                    needed = snapshot_bytes + SPACE_BYTES_MIN,
                    "the lock table has shrunk, but its snapshot is postponed until more disk space is free. Until \
                     then, a restart loads the larger table again"
                );
            }
        }
    }

    /// Returns the applied index if the table has shrunk to less than half of its peak.
    fn reset_peak_if_shrunk(&self) -> Option<u64> {
        let bytes = self.effects.table_bytes.load(Ordering::Relaxed);
        let freed = self.effects.table_bytes_peak.load(Ordering::Relaxed).saturating_sub(bytes);
        if freed <= bytes.max(self.housekeeping.snapshot_log_bytes_min) {
            return None;
        }
        self.effects.table_bytes_peak.store(bytes, Ordering::Relaxed);
        Some(self.effects.progress.get().position.index)
    }

    /// Encodes the table without writing it. The memory estimate can be several times the size of a snapshot.
    async fn measure_snapshot(&self) -> u64 {
        let mut view = self.consensus.machine.read(|state| state.table.snapshot());
        let mut bytes = 0;
        while let Some(piece) = view.next_piece() {
            bytes += piece.len() as u64;
            tokio::task::yield_now().await;
        }
        bytes
    }

    /// Requests a snapshot until there is one after `index`. openraft ignores the request while it is building one.
    async fn replace_snapshot(&self, index: u64) {
        while self.consensus.snapshots.newest().0 == index {
            let _ = self.consensus.raft.trigger().snapshot().await;
            R::sleep(self.housekeeping.every).await;
        }
    }
}
