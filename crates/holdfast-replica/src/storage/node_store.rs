//! The node's own store, off the safety path: a witness of how long the log was, a catalogue of snapshots, and the past
//! of the locks.
//!
//! Nothing that a client was told depends on it. If it is damaged or cannot be written, the node runs without it: that
//! costs history. The witness is also in a small file of its own, so that a log that has lost what it once had is noticed
//! all the same.

mod catalog;
mod inspect;
mod log_high_water_mark;
mod mark_file;
mod memory;
mod sled_store;
mod worker;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

pub(crate) use self::inspect::read_high_water_mark;
pub use self::log_high_water_mark::{HighWaterMark, HighWaterMarkError, check_high_water_mark};
pub use self::memory::MemoryNodeStore;
pub use self::sled_store::SledNodeStore;

/// What the catalogue says of a snapshot.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SnapshotEntry {
    /// Name of the file in the node's folder.
    pub file: String,
    /// Index of the last entry covered.
    pub index: u64,
    /// Length of the file, in bytes.
    pub bytes: u64,
    /// Cluster time at which it was finished, in ms.
    pub created_ms: u64,
}

/// Longest block of the past, in bytes.
pub const BLOCK_LEN_MAX: usize = 4 << 10;

/// Which blocks of the past a store has. A block is named by the number of its last event.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct HistoryExtent {
    /// How many.
    pub blocks: u64,
    /// The newest; 0 if there is none.
    pub last: u64,
}

/// How the store is doing, for the metrics.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct NodeStoreHealth {
    /// Damaged stores that were set aside and still lie in the folder.
    pub set_aside: u64,
    /// Whether updates are no longer written, until the next start.
    pub stopped: bool,
}

/// Remembers what it is told, a little later, without making anybody wait.
pub trait NodeStore: Send + Sync + 'static {
    /// The newest entry that was once known to be committed and durable.
    fn high_water_mark(&self) -> Option<HighWaterMark>;
    /// Vouches for an entry that is committed and durable on this node, and so is never truncated. Older ones than the
    /// present one are ignored. See [`crate::storage::log::Log::high_water_point`].
    fn set_high_water_mark(&self, high_water_mark: HighWaterMark);
    /// All known snapshots, newest first.
    fn snapshots(&self) -> Vec<SnapshotEntry>;
    /// Adds a snapshot, or replaces what was known of it.
    fn add_snapshot(&self, entry: SnapshotEntry);
    /// Forgets a snapshot.
    fn remove_snapshot(&self, file: &str);
    /// Keeps blocks of the past, each of at most [`BLOCK_LEN_MAX`] bytes, behind all that are there.
    fn append_history(&self, blocks: Vec<(u64, Bytes)>);
    /// Forgets the oldest blocks of the past, so many of them.
    fn trim_history(&self, blocks: u64);
    /// The newest block of the past before this number. It may have to be read from the disk.
    fn history_before(&self, number: u64) -> Option<(u64, Bytes)>;
    /// The oldest block of the past. It may have to be read from the disk.
    fn oldest_history(&self) -> Option<(u64, Bytes)>;
    /// Which blocks there are.
    fn history_extent(&self) -> HistoryExtent;
    /// How the store is doing.
    fn health(&self) -> NodeStoreHealth;
}
