//! Work units, which estimate CPU cost without a clock. A unit is one simple step or one copied byte.
//!
//! Nodes use them to reject and throttle commands before they reach the log. The state machine does not
//! depend on them.

/// Visiting one element, key, holder or waiter.
pub const VISIT: u64 = 2;
/// Moving one element, or putting it into a reply.
pub const ELEMENT: u64 = 16;
/// Looking up one key.
pub const READ: u64 = 32;
/// Changing one key or lock.
pub const WRITE: u64 = 256;
/// The work limit for one command, script or transaction. Redisson's watchdog needs about 800 for each reader.
pub const MAX: u64 = 12_000_000;

/// Copying bytes.
pub fn of_bytes(len: usize) -> u64 {
    len as u64
}
