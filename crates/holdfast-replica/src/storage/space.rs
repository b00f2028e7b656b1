//! What a node does not take any more as its disk fills up.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use crate::runtime::env::Disk;
use crate::storage::disk::blocking;

/// With less free space on the disk, in bytes, operators are told to make room.
pub(crate) const SPACE_BYTES_LOW: u64 = 16 * SPACE_BYTES_MIN;
/// With less free space on the disk, in bytes, nothing new is taken.
pub(crate) const SPACE_BYTES_MIN: u64 = 16 << 20;
/// With less, a leader that cannot get rid of its part puts nothing into its log: it would wait there for room.
const ROOM_BYTES_MIN: u64 = 256 << 10;

/// Free space on the disk when it was last looked at.
#[derive(Debug)]
pub(crate) struct Space {
    free: AtomicU64,
    total: AtomicU64,
}

impl Space {
    /// Starts with a measurement. If that fails, no command is refused for lack of space.
    pub(crate) async fn of(disk: &Arc<dyn Disk>) -> Self {
        let space = Self { free: u64::MAX.into(), total: 0.into() };
        space.measure(disk).await;
        space
    }

    /// Keeps the previous numbers if the file system cannot be queried.
    pub(crate) async fn measure(&self, disk: &Arc<dyn Disk>) {
        if let Ok((free, total)) = blocking(disk, |disk| Ok((disk.free_bytes()?, disk.total_bytes()?))).await
        {
            self.free.store(free, Ordering::Relaxed);
            self.total.store(total, Ordering::Relaxed);
        }
    }

    pub(crate) fn free_bytes(&self) -> u64 {
        self.free.load(Ordering::Relaxed)
    }

    pub(crate) fn total_bytes(&self) -> u64 {
        self.total.load(Ordering::Relaxed)
    }

    /// No new attempts: what is left is for those who hold something.
    pub(crate) fn is_short(&self) -> bool {
        self.free_bytes() < SPACE_BYTES_MIN
    }

    /// Nothing at all.
    pub(crate) fn is_full(&self) -> bool {
        self.free_bytes() < ROOM_BYTES_MIN
    }
}
