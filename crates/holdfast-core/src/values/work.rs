//! Work is counted, not timed. A unit stands for one simple step, or for one byte that is copied.
//!
//! Nodes use the count to refuse and to pace commands before they reach the log. No rule depends on it.

/// Passing one element, key, holder or waiter.
pub const VISIT: u64 = 2;
/// Moving one element, or putting it into a reply.
pub const ELEMENT: u64 = 16;
/// Looking up one key.
pub const READ: u64 = 32;
/// Changing one key or lock.
pub const WRITE: u64 = 256;
/// The most work of one command, script or transaction.
pub const MAX: u64 = 8_000_000;

/// Copying bytes.
pub fn of_bytes(len: usize) -> u64 {
    len as u64
}
