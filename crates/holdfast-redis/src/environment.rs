//! What a command needs to know about its connection and its node.

use std::sync::Arc;

/// Says whether the caller may access a key or a channel of this name.
pub type Rights = Arc<dyn Fn(Access, &[u8]) -> bool + Send + Sync>;
/// Counts the subscribers that a message on this channel reaches.
pub type Subscribers = Arc<dyn Fn(&[u8]) -> usize + Send + Sync>;

/// The surroundings of a command. A script works on a copy.
#[derive(Clone)]
pub struct Environment {
    /// The selected database. `SELECT` changes it.
    pub db: u8,
    /// The node's Unix time. Outside scripts it turns `EXAT` and its like into spans.
    pub wall_clock_ms: i64,
    /// Whether `FLUSHDB` and `FLUSHALL` work.
    pub may_flush: bool,
    /// Every access passes it, also that of a script.
    pub rights: Rights,
    /// The answer of `PUBLISH`.
    pub subscribers: Subscribers,
}

impl Environment {
    /// Database 0 with all rights, and without subscribers.
    pub fn unrestricted(wall_clock_ms: i64) -> Self {
        let (rights, subscribers): (Rights, Subscribers) = (Arc::new(|_, _| true), Arc::new(|_| 0));
        Self { db: 0, wall_clock_ms, may_flush: true, rights, subscribers }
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
    /// `SCAN` would list the key. A refusal hides it, and is no error.
    List,
    /// It deletes all keys. The name is empty.
    Flush,
}
