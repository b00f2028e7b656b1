//! The calls to the key space, as the simulated clients saw them.

use std::sync::{Arc, Mutex};

use super::executor::Nanos;

/// A client's request. The token is also the owner of the Redis lock.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum KeyAction {
    /// `SET NX` on the name of a lock.
    Take { lock: u64, token: String, ttl_ms: u64, deadline: Deadline },
    /// Adds to the TTL if the key has the token. It reads the clock.
    Extend { lock: u64, token: String, ttl_ms: u64 },
    /// Deletes the key if it has the token.
    Release { lock: u64, token: String },
    /// Reads the key.
    Get { lock: u64 },
    /// Increments the counter, and appends the token to the list of increments.
    Increment { token: String },
    /// Reads the list of increments.
    ReadIncrements,
    /// Reads the Unix time.
    ReadTime,
    /// Checks whether the cluster's Unix time is correct.
    CheckTime,
}

/// How a Redis lock specifies its expiry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Deadline {
    /// As a duration.
    Relative,
    /// As a Unix time that a script computes from the cluster's.
    ByClusterTime,
    /// As this Unix time, which the client computed from its own accurate clock.
    ByOwnClock(u64),
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum KeyResult {
    /// Whether the action succeeded.
    Done(bool),
    /// The key's token. `None` if the key does not exist or the name belongs to a native lock.
    Token(Option<String>),
    Count(usize),
    Increments(Vec<String>),
    UnixMs(u64),
    /// The request was not applied.
    NotDone,
    Unknown,
}

/// One request, with timestamps in true time.
#[derive(Clone, Debug)]
pub(crate) struct KeyRecord {
    pub(crate) action: KeyAction,
    pub(crate) invoked: Nanos,
    pub(crate) returned: Nanos,
    pub(crate) result: KeyResult,
}

#[derive(Debug, Default)]
pub(crate) struct KeyCalls {
    pub(crate) records: Vec<KeyRecord>,
    /// The clients that have not yet read the increments after the faults.
    pub(crate) unfinished: u64,
}

pub(crate) type KeyHistory = Arc<Mutex<KeyCalls>>;
