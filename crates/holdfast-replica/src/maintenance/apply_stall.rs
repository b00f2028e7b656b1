//! Detects a follower that knows of committed entries, but applies none.
//!
//! Heartbeats are small, so they can arrive while appends do not, as with a wrong MTU. Such a follower has a leader, but
//! cannot serve reads or Redis commands.
//!
//! The time is counted in periodic checks instead of being read from a clock, which leaves out pauses of the process.

use std::sync::Mutex;
use std::time::Duration;

use holdfast_core::format_duration;
use openraft::rt::WatchReceiver;

use crate::maintenance::background::Housekeeper;
use crate::runtime::env::Runtime;

const STALLED_AFTER: Duration = Duration::from_secs(3);

/// Is empty unless this node is a follower that is behind.
#[derive(Default)]
pub(crate) struct ApplyStall(Mutex<Option<Behind>>);

/// A follower's applied index, and how long it has been behind at that index.
#[derive(Clone, Copy)]
struct Behind {
    index: u64,
    time: Duration,
}

impl<R: Runtime> Housekeeper<R> {
    /// Must be called after each pause of the housekeeper.
    pub(super) fn check_apply_stall(&self) {
        let (applied, is_writing) = (self.applied_if_behind(), self.storage.log_disk_stats.is_busy());
        let mut stall = self.apply_stall.0.lock().expect("the mutex is not poisoned");
        match &mut *stall {
            Some(behind) if Some(behind.index) == applied && is_writing => {}
            Some(behind) if Some(behind.index) == applied => behind.time += self.housekeeping.every,
            _ => *stall = applied.map(|index| Behind { index, time: Duration::ZERO }),
        }
    }

    /// Describes the stall, if it has lasted too long and is not over.
    ///
    /// A follower that waits for its own disk has no stall. It must stay ready, because a rolling restart under
    /// Kubernetes replaces unready pods without checking for blockers.
    pub(crate) fn describe_apply_stall(&self) -> Option<String> {
        let Behind { index, time } = (*self.apply_stall.0.lock().expect("the mutex is not poisoned"))?;
        let is_stalled = time >= STALLED_AFTER
            && self.applied_if_behind() == Some(index)
            && !self.storage.log_disk_stats.is_busy();
        is_stalled.then(|| {
            format!(
                "the node is behind the leader, and has applied no entry for {}. Unless its log shows that it is \
                 receiving a snapshot, check the network between it and the leader, including the MTU",
                format_duration(time)
            )
        })
    }

    /// The applied index, if this node is not the leader and knows of a later committed entry.
    fn applied_if_behind(&self) -> Option<u64> {
        // openraft reports its own applied index only after a whole range of entries, which can take seconds.
        let applied = self.effects.progress.get().position.index;
        let metrics = self.consensus.raft.metrics();
        let metrics = metrics.borrow_watched();
        (!metrics.state.is_leader() && applied < metrics.cluster_committed.as_ref()?.index).then_some(applied)
    }
}
