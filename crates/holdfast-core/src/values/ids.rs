//! Identifiers for grants, attempts, sessions, nodes and clusters.

use std::fmt;

use serde::{Deserialize, Serialize};

/// A fencing token. Each grant gets the next value of a cluster-wide counter that never repeats or decreases.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Fence(pub u64);

impl Fence {
    /// The largest fence: the largest integer that every JSON reader represents exactly.
    pub const MAX: Self = Self((1 << 53) - 1);
}

impl fmt::Display for Fence {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.0)
    }
}

/// What identifies one acquisition attempt: a hash over the lock's name and the secret token.
///
/// The token itself never gets into the replicated state.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(transparent)]
pub struct AttemptKey(pub [u8; 16]);

impl AttemptKey {
    /// Derives an attempt key for the events of a Redis lock, which has no token.
    pub fn of_redis_lock(fence: Fence) -> Self {
        Self((u128::from(fence.0) << 64 | u128::from(u64::MAX)).to_le_bytes())
    }
}

impl fmt::Debug for AttemptKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:08x}…", u32::from_be_bytes([self.0[0], self.0[1], self.0[2], self.0[3]]))
    }
}

/// A session id. It is public, because using the session also requires its secret token.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(transparent)]
pub struct SessionId(pub u64);

impl fmt::Display for SessionId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.0)
    }
}

/// A hash over a session's secret token, which itself never gets into the replicated state.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(transparent)]
pub struct SessionKey(pub [u8; 16]);

impl fmt::Debug for SessionKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        AttemptKey(self.0).fmt(f)
    }
}

/// Identifies a node within its cluster. Never reused for another data directory.
pub type NodeId = u64;

/// Identifies a call by its node, the node's boot count and a sequence number.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Origin {
    /// The node.
    pub node: NodeId,
    /// The node's boot count, starting at 1.
    pub boot: u32,
    /// The request's sequence number since the node started.
    pub call: u32,
}

/// A cluster's random id, generated at bootstrap.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(transparent)]
pub struct ClusterId(pub u128);

/// The random identity of a data directory, made when it is first used.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(transparent)]
pub struct StorageId(pub u128);

macro_rules! hex_identity {
    ($name:ident) => {
        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                write!(f, "{:032x}", self.0)
            }
        }

        impl fmt::Debug for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                write!(f, "{self}")
            }
        }
    };
}

hex_identity!(ClusterId);
hex_identity!(StorageId);

/// The number of an attempt: the order in which attempts came into the table.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(transparent)]
pub(crate) struct Ticket(pub(crate) u64);
