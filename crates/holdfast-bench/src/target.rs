//! The interface of a system under test.

use std::time::Duration;

use serde::{Deserialize, Serialize};

/// Why a request to the system under test failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TargetError {
    /// The connection could not be opened.
    #[error("cannot connect to {address}: {why}")]
    Unreachable {
        /// The address of the node.
        address: String,
        /// The error message from the operating system or the protocol.
        why: String,
    },
    /// The connection failed before a complete response arrived.
    #[error("no response: {0}")]
    Broken(String),
    /// The system refused the request.
    #[error("refused: {0}")]
    Refused(String),
    /// The system refused the request with an error code.
    #[error("refused: {code}: {detail}")]
    Coded {
        /// The system's error code.
        code: String,
        /// The system's message.
        detail: String,
    },
}

impl TargetError {
    /// The key under which the failure is counted.
    pub fn kind(&self) -> &str {
        match self {
            Self::Unreachable { .. } => "unreachable",
            Self::Broken(_) => "broken",
            Self::Refused(_) => "refused",
            Self::Coded { code, .. } => code,
        }
    }
}

/// Which nodes the clients talk to.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Placement {
    /// Clients are assigned to all endpoints round-robin.
    All,
    /// All clients use the node that is the leader when the target is opened.
    Leader,
    /// All clients use the same follower.
    Follower,
}

impl Placement {
    /// All placements.
    pub const ALL: [Self; 3] = [Self::All, Self::Leader, Self::Follower];

    /// The name on the command line and in reports.
    pub fn name(self) -> &'static str {
        match self {
            Self::All => "all",
            Self::Leader => "leader",
            Self::Follower => "follower",
        }
    }
}

/// The settings of one client.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Settings {
    /// The client's zero-based index, which selects its endpoint.
    pub number: usize,
    /// The owner label of the client's locks.
    pub owner: String,
    /// The TTL of its acquires.
    pub ttl: Duration,
}

/// A system under test.
pub trait Target: Send + Sync + 'static {
    /// The system's client type.
    type Client: LockClient;

    /// The name in reports.
    fn name(&self) -> &str;

    /// Connects one client, ready to acquire.
    ///
    /// # Errors
    /// The endpoint cannot be reached, or refuses the client.
    fn connect(&self, settings: Settings) -> impl Future<Output = Result<Self::Client, TargetError>> + Send;
}

/// One client. Renewals, reads and releases apply to the lock that it acquired last.
///
/// Dropping it closes its connection and ends its wait. Its hold ends with the TTL at the latest.
pub trait LockClient: Send + 'static {
    /// Acquires a lock, as a new attempt. Waits for at most `wait` if it is busy.
    ///
    /// # Errors
    /// The lock was not granted, or the outcome is unknown.
    fn acquire(&mut self, name: &str, wait: Duration)
    -> impl Future<Output = Result<(), TargetError>> + Send;

    /// Extends the lease of the lock that was acquired last.
    ///
    /// # Errors
    /// The lease was not extended, or the outcome is unknown.
    fn renew(&mut self) -> impl Future<Output = Result<(), TargetError>> + Send;

    /// Performs a linearizable read of the lock that was acquired last.
    ///
    /// # Errors
    /// The read failed, or did not confirm that the lock is held.
    fn read(&mut self) -> impl Future<Output = Result<(), TargetError>> + Send;

    /// Releases the lock that was acquired last.
    ///
    /// # Errors
    /// The lock was not released, or the outcome is unknown.
    fn release(&mut self) -> impl Future<Output = Result<(), TargetError>> + Send;
}
