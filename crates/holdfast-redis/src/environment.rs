//! What a command needs to know about its connection and its node.

use std::sync::Arc;

/// Says whether the caller may access a key or a channel of this name.
pub type Permissions = Arc<dyn Fn(Access, &[u8]) -> bool + Send + Sync>;
/// Counts the subscribers that a message on this channel reaches, and subtracts its work from the second argument.
pub type Subscribers = Arc<dyn Fn(&[u8], &mut u64) -> usize + Send + Sync>;

/// The connection and node state in which a command runs. A script works on a copy.
#[derive(Clone)]
pub struct Environment {
    /// The selected database. `SELECT` changes it.
    pub db: u8,
    /// The node's Unix time. `EXAT` and its like count from it, unless `TIME` is earlier.
    pub wall_clock_ms: i64,
    /// Whether `FLUSHDB` and `FLUSHALL` work.
    pub may_flush: bool,
    /// The permission check for every access, including those from scripts.
    pub permissions: Permissions,
    /// Computes the reply to `PUBLISH`.
    pub subscribers: Subscribers,
}

impl Environment {
    /// Database 0 with all permissions, and without subscribers.
    pub fn unrestricted(wall_clock_ms: i64) -> Self {
        Self {
            db: 0,
            wall_clock_ms,
            may_flush: true,
            permissions: Arc::new(|_, _| true),
            subscribers: Arc::new(|_, _| 0),
        }
    }
}

/// What a command does with a name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Access {
    /// It reads the key.
    Read,
    /// It may change the key, and may return its value.
    Write,
    /// It publishes on the channel.
    Publish,
    /// `SCAN` would list the key. A denial hides the key and is not an error.
    List,
    /// A listing can skip the per-key checks. The name is empty, and a denial is not an error.
    ListAll,
    /// It deletes all keys. The name is empty.
    Flush,
}
