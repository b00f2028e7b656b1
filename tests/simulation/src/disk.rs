//! A simulated disk. Syncs take time, a power failure discards unsynced writes, and it can be slow, stalled or full.

use std::collections::VecDeque;
use std::io;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use holdfast_replica::runtime::env::{Disk, DiskDone, DiskLane, DiskOp};
use holdfast_replica::storage::disk::MemoryDisk;

use super::executor::{self, Shared, below, one_in, true_sleep};
use super::faults::{DiskFault, Place, TriggerPoint};
use super::triggers::Triggers;

/// The steps and the completion callback.
type Job = (Vec<DiskOp>, DiskDone);

/// The polling interval of a blocked write.
const POLL_EVERY: Duration = Duration::from_millis(5);
/// The free space on a full disk.
const NEARLY_NOTHING: u64 = 4_096;
const PLENTY: u64 = 1 << 40;

#[derive(Default)]
struct Lane {
    jobs: VecDeque<Job>,
    is_running: bool,
}

/// The active faults of a disk. Clones share them.
#[derive(Clone, Default)]
pub(crate) struct DiskHealth(Arc<Mutex<ActiveFaults>>);

#[derive(Clone, Copy, Default)]
struct ActiveFaults {
    is_slow: bool,
    is_crawling: bool,
    is_stalled: bool,
    is_full: bool,
    is_bulk_stalled: bool,
    has_failed_sync: bool,
}

impl DiskHealth {
    pub(crate) fn set(&self, how: DiskFault, is_true: bool) {
        let mut faults = self.0.lock().expect("one thread");
        match how {
            DiskFault::Slow => faults.is_slow = is_true,
            DiskFault::Crawling => faults.is_crawling = is_true,
            DiskFault::Stalled => faults.is_stalled = is_true,
            DiskFault::Full => faults.is_full = is_true,
            DiskFault::BulkStalled => faults.is_bulk_stalled = is_true,
        }
    }

    pub(crate) fn heal(&self) {
        *self.0.lock().expect("one thread") = ActiveFaults::default();
    }

    /// Whether an fsync has failed in the node's current process. The node may then stop.
    pub(crate) fn has_failed_sync(&self) -> bool {
        self.get().has_failed_sync
    }

    pub(crate) fn forget_failed_sync(&self) {
        self.0.lock().expect("one thread").has_failed_sync = false;
    }

    fn get(&self) -> ActiveFaults {
        *self.0.lock().expect("one thread")
    }

    /// Waits until the step can be done.
    async fn allows(&self, lane: DiskLane, op: &DiskOp) {
        loop {
            let faults = self.get();
            let needs_room = matches!(op, DiskOp::Append { .. } | DiskOp::Create { .. });
            let is_stalled = faults.is_stalled || (faults.is_bulk_stalled && lane == DiskLane::Bulk);
            if !(is_stalled || faults.is_full && needs_room) {
                return;
            }
            if faults.is_full && needs_room {
                super::coverage::saw("a write waited for room on a full disk");
            }
            true_sleep(POLL_EVERY).await;
        }
    }

    fn sync_time(&self) -> Duration {
        if self.get().is_crawling {
            return Duration::from_millis(150);
        }
        let micros = if one_in(60) { below(80_000) } else { 100 + below(2_000) };
        let factor = if self.get().is_slow { 20 } else { 1 };
        Duration::from_micros(micros * factor)
    }
}

/// The disk as one node process sees it. Its contents survive restarts.
pub(crate) struct SimDisk {
    work: Work,
    log: Shared<Lane>,
    bulk: Shared<Lane>,
}

/// The state that both lanes share.
#[derive(Clone)]
struct Work {
    node: u64,
    memory: Arc<MemoryDisk>,
    condition: DiskHealth,
    triggers: Triggers,
}

impl SimDisk {
    pub(crate) fn new(node: u64, memory: Arc<MemoryDisk>, condition: DiskHealth, triggers: Triggers) -> Self {
        let work = Work { node, memory, condition, triggers };
        Self { work, log: Shared::default(), bulk: Shared::default() }
    }
}

impl Disk for SimDisk {
    fn submit(&self, lane: DiskLane, ops: Vec<DiskOp>, done: DiskDone) {
        let queue = match lane {
            DiskLane::Log => self.log.clone(),
            DiskLane::Bulk => self.bulk.clone(),
        };
        let begins = {
            let mut queue = queue.lock().expect("one thread");
            queue.jobs.push_back((ops, done));
            !std::mem::replace(&mut queue.is_running, true)
        };
        if begins {
            executor::spawn_on(executor::running_on(), self.work.clone().run_lane(lane, queue));
        }
    }

    fn list(&self) -> io::Result<Vec<String>> {
        self.work.memory.list()
    }

    fn len(&self, file: &str) -> io::Result<u64> {
        self.work.memory.len(file)
    }

    fn read_at(&self, file: &str, offset: u64, len: usize) -> io::Result<Bytes> {
        self.work.memory.read_at(file, offset, len)
    }

    fn free_bytes(&self) -> io::Result<u64> {
        Ok(if self.work.condition.get().is_full { NEARLY_NOTHING } else { PLENTY })
    }

    fn total_bytes(&self) -> io::Result<u64> {
        Ok(PLENTY)
    }
}

impl Work {
    /// Runs a lane's jobs in order. Pending jobs are lost if the node crashes.
    async fn run_lane(self, lane: DiskLane, queue: Shared<Lane>) {
        loop {
            let job = {
                let mut queue = queue.lock().expect("one thread");
                let job = queue.jobs.pop_front();
                queue.is_running = job.is_some();
                job
            };
            let Some((ops, done)) = job else { return };
            done(self.run(lane, ops).await);
        }
    }

    async fn run(&self, lane: DiskLane, ops: Vec<DiskOp>) -> io::Result<()> {
        for op in ops {
            self.condition.allows(lane, &op).await;
            if matches!(op, DiskOp::Sync { .. } | DiskOp::SyncDir) {
                true_sleep(self.condition.sync_time()).await;
                self.condition.allows(lane, &op).await;
            }
            let point = trigger_point_of(lane, &op);
            match point {
                Some(TriggerPoint::SnapshotNamed) => super::coverage::saw("a snapshot built"),
                Some(TriggerPoint::SegmentRemoved) => super::coverage::saw("the log purged"),
                _ => {}
            }
            self.memory.run_step(lane, &op).inspect_err(|error| {
                if error.to_string() == MemoryDisk::FAILED_SYNC {
                    super::coverage::saw("an fsync failed");
                    self.condition.0.lock().expect("one thread").has_failed_sync = true;
                }
            })?;
            if point.is_some_and(|point| self.triggers.reach(point, Place::at(self.node))) {
                executor::yield_now().await;
            }
        }
        Ok(())
    }
}

/// The trigger point that this step reaches.
fn trigger_point_of(lane: DiskLane, op: &DiskOp) -> Option<TriggerPoint> {
    match (lane, op) {
        (DiskLane::Log, DiskOp::Append { .. }) => Some(TriggerPoint::Written),
        (DiskLane::Log, DiskOp::Sync { .. }) => Some(TriggerPoint::Synced),
        (DiskLane::Bulk, DiskOp::Rename { to, .. }) if to.starts_with("snap-") => {
            Some(TriggerPoint::SnapshotNamed)
        }
        (DiskLane::Bulk, DiskOp::Remove { file }) if file.starts_with("log") => {
            Some(TriggerPoint::SegmentRemoved)
        }
        _ => None,
    }
}
