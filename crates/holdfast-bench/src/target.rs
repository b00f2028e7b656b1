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
        /// What the operating system or the protocol said.
        why: String,
    },
    /// The connection broke before the answer was there.
    #[error("no answer: {0}")]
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
    /// They are spread over all endpoints in turn.
    All,
    /// They all talk to the node that leads when the target is opened.
    Leader,
    /// They all talk to one node that does not.
    Follower,
}

impl Placement {
    /// All of them.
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
    /// From 0; decides which endpoint it talks to.
    pub number: usize,
    /// Its public label.
    pub owner: String,
    /// The TTL of its acquires.
    pub ttl: Duration,
}

/// A system under test.
pub trait Target: Send + Sync + 'static {
    /// One client of it.
    type Client: LockClient;

    /// The name in reports.
    fn name(&self) -> &str;

    /// Connects one client, ready to acquire.
    ///
    /// # Errors
    /// The endpoint cannot be reached, or refuses the client.
    fn connect(&self, settings: Settings) -> impl Future<Output = Result<Self::Client, TargetError>> + Send;
}

/// One client. It holds at most one lock that it can name: the last one it acquired.
///
/// Dropping it closes its connection and ends its wait. Its hold ends with the TTL at the latest.
pub trait LockClient: Send + 'static {
    /// Acquires a lock, as a new attempt. Waits for at most `wait` if it is busy.
    ///
    /// # Errors
    /// The lock is not held, or nobody knows.
    fn acquire(&mut self, name: &str, wait: Duration)
    -> impl Future<Output = Result<(), TargetError>> + Send;

    /// Extends the lease of the lock that was acquired last.
    ///
    /// # Errors
    /// The lease was not extended, or nobody knows.
    fn renew(&mut self) -> impl Future<Output = Result<(), TargetError>> + Send;

    /// Asks who holds the lock that was acquired last. The answer is linearizable.
    ///
    /// # Errors
    /// Nobody knows, or not surely.
    fn read(&mut self) -> impl Future<Output = Result<(), TargetError>> + Send;

    /// Releases the lock that was acquired last.
    ///
    /// # Errors
    /// The lock was not given back, or nobody knows.
    fn release(&mut self) -> impl Future<Output = Result<(), TargetError>> + Send;
}
