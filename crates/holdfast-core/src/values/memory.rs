//! The units in which the table's memory is estimated. No rule reads an estimate, so changing one needs no new cluster
//! version.

/// The memory of the record that a take-over keeps for each key that it has copied from Redis.
pub(crate) const ORIGINAL_BYTES: u64 = 192;

/// The estimated memory of each part of the lock table, in bytes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct TableMemory {
    pub(crate) holds: u64,
    pub(crate) waiters: u64,
    pub(crate) sessions: u64,
    pub(crate) completed_runs: u64,
    pub(crate) lock_delays: u64,
    pub(crate) tombstones: u64,
    pub(crate) redis_keys: u64,
}

impl TableMemory {
    /// The name and the size of each part.
    pub fn parts(&self) -> [(&'static str, u64); 7] {
        [
            ("holds", self.holds),
            ("waiters", self.waiters),
            ("sessions", self.sessions),
            ("completed_runs", self.completed_runs),
            ("lock_delays", self.lock_delays),
            ("tombstones", self.tombstones),
            ("redis_keys", self.redis_keys),
        ]
    }

    /// The size of the whole table.
    pub fn total(&self) -> u64 {
        self.parts().iter().map(|(_, bytes)| bytes).sum()
    }
}

/// How a command would grow the table, which decides whether a node with a full table proposes it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Growth {
    /// The command only changes, replaces or removes what the table has.
    None,
    /// A release needs a few more bytes, for example to signal the next waiter.
    ForRelease,
    /// An existing holder needs a few more bytes, for example for a longer value.
    ForHolder,
    /// The command may add a lock, a waiter, a session or data.
    NewState,
}

/// The memory of a shared string of this length. The allocator has four size classes for each power of two.
pub(crate) fn string_bytes(len: usize) -> u64 {
    const HEADER_BYTES: u64 = 16;
    let bytes = HEADER_BYTES + len as u64;
    bytes.next_multiple_of((bytes.next_power_of_two() / 8).max(16))
}

/// Formats a size for people, such as `1.5 MiB`.
pub fn format_bytes(bytes: u64) -> String {
    const UNITS: [(u64, &str); 4] = [(1 << 40, "TiB"), (1 << 30, "GiB"), (1 << 20, "MiB"), (1 << 10, "KiB")];
    let Some((size, unit)) = UNITS.into_iter().find(|(size, _)| bytes >= *size) else {
        return format!("{bytes} B");
    };
    let tenths = (u128::from(bytes) * 10 + u128::from(size / 2)) / u128::from(size);
    format!("{}.{} {unit}", tenths / 10, tenths % 10)
}
