//! Chooses the log indexes at which the replicas are compared, and captures the state there.

use std::sync::OnceLock;
use std::time::Duration;

use holdfast_core::{ClusterTime, LockTable, SnapshotView};
use tokio::sync::mpsc;

/// The state at one log index. It shares its memory with the lock table.
pub(crate) struct Checkpoint {
    pub(crate) index: u64,
    pub(crate) state: SnapshotView,
}

/// Captures a checkpoint whenever an entry carries cluster time past a multiple of the period.
///
/// Cluster time is part of the log, so every node chooses the same entries.
#[derive(Default)]
pub(crate) struct Checkpoints(OnceLock<Subscriber>);

struct Subscriber {
    period_ms: u128,
    sender: mpsc::Sender<Checkpoint>,
}

impl Checkpoints {
    /// Starts capturing. A checkpoint is skipped while the previous one has not been received.
    pub(crate) fn subscribe(&self, period: Duration) -> mpsc::Receiver<Checkpoint> {
        let (sender, receiver) = mpsc::channel(1);
        let subscriber = Subscriber { period_ms: period.as_millis(), sender };
        assert!(self.0.set(subscriber).is_ok(), "only one task hashes the state");
        receiver
    }

    /// Handles the entry at `index`, which has advanced the table's time from `before`.
    pub(crate) fn note_entry(&self, index: u64, before: ClusterTime, table: &LockTable) {
        let Some(Subscriber { period_ms, sender }) = self.0.get() else { return };
        let period_of = |time: ClusterTime| u128::from(time.0) / period_ms;
        if period_of(before) < period_of(table.now())
            && let Ok(slot) = sender.try_reserve()
        {
            slot.send(Checkpoint { index, state: table.snapshot() });
        }
    }
}

#[cfg(test)]
mod tests {
    use holdfast_core::Batch;

    use super::*;

    #[test]
    fn only_the_first_entry_of_a_minute_is_captured_and_at_most_one_waits() {
        let (checkpoints, mut table) = (Checkpoints::default(), LockTable::default());
        let mut apply = |entries: &[(u64, u64)]| {
            for (index, now_ms) in entries {
                let before = table.now();
                table.apply(&Batch { now: ClusterTime(*now_ms), ops: Vec::new() });
                checkpoints.note_entry(*index, before, &table);
            }
        };
        apply(&[(1, 60_000)]);
        let mut receiver = checkpoints.subscribe(Duration::from_secs(60));
        let mut captured = || receiver.try_recv().ok().map(|checkpoint| checkpoint.index);
        apply(&[(2, 60_000), (3, 119_999)]);
        assert_eq!(captured(), None);
        apply(&[(4, 120_000), (5, 180_000)]);
        assert_eq!((captured(), captured()), (Some(4), None));
        apply(&[(6, 180_001), (7, 999_999)]);
        assert_eq!(captured(), Some(7));
    }
}
