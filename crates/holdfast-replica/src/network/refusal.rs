//! Reasons to refuse a peer connection.

use std::fmt;

use super::identity::{ClusterAncestry, Hello};
use crate::runtime::env::NodeId;

/// Why a connection was refused. The numbers are part of the wire format.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[repr(u8)]
pub enum RefusalReason {
    /// Not a handshake of this protocol, or a damaged one.
    Garbage = 1,
    /// There is no common version, or the refusing node does not support the cluster version.
    Version = 2,
    /// A lane that this version does not know.
    Lane = 3,
    /// The two nodes belong to different clusters.
    OtherCluster = 4,
    /// The call was meant for another node.
    OtherNode = 5,
    /// A node reached itself.
    Itself = 6,
    /// A known node id with a different storage id: the disk was wiped, or the id is used twice.
    OtherStorage = 7,
    /// The node is not a member of the cluster.
    NotMember = 8,
    /// A newer connection of the same node and lane is open.
    Stale = 9,
    /// The handshake timed out.
    Silent = 10,
    /// There were too many pending handshakes, and this was the oldest.
    Crowded = 11,
    /// The refused node does not support the cluster version.
    Outdated = 12,
    /// The refusing node is a member, and the other has no cluster.
    NoCluster = 13,
    /// Another copy of the node's data directory was started since.
    OlderCopy = 14,
    /// The node's log is missing entries that it had stored.
    LostEntries = 15,
    /// A certificate is not a valid node certificate, or only one side supports TLS.
    Tls = 16,
}

impl RefusalReason {
    /// All variants, in the order of their numbers.
    pub const ALL: [Self; 16] = [
        Self::Garbage,
        Self::Version,
        Self::Lane,
        Self::OtherCluster,
        Self::OtherNode,
        Self::Itself,
        Self::OtherStorage,
        Self::NotMember,
        Self::Stale,
        Self::Silent,
        Self::Crowded,
        Self::Outdated,
        Self::NoCluster,
        Self::OlderCopy,
        Self::LostEntries,
        Self::Tls,
    ];

    /// A short name for metrics and logs.
    pub fn name(self) -> &'static str {
        match self {
            Self::Garbage => "garbage",
            Self::Version => "version",
            Self::Lane => "lane",
            Self::OtherCluster => "other_cluster",
            Self::OtherNode => "other_node",
            Self::Itself => "itself",
            Self::OtherStorage => "other_storage",
            Self::NotMember => "not_member",
            Self::Stale => "stale",
            Self::Silent => "silent",
            Self::Crowded => "crowded",
            Self::Outdated => "outdated",
            Self::NoCluster => "no_cluster",
            Self::OlderCopy => "older_copy",
            Self::LostEntries => "lost_entries",
            Self::Tls => "tls",
        }
    }

    /// The reason with this number, if this version knows one.
    pub fn from_number(number: u8) -> Option<Self> {
        Self::ALL.into_iter().find(|reason| *reason as u8 == number)
    }
}

/// A refused connection.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Refusal {
    /// The machine-readable reason.
    pub reason: RefusalReason,
    /// A human-readable explanation.
    pub text: String,
}

impl Refusal {
    /// A refusal with this text.
    pub fn new(reason: RefusalReason, text: impl Into<String>) -> Self {
        Self { reason, text: text.into() }
    }
}

impl fmt::Display for Refusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.reason.name(), self.text)
    }
}

/// Checks peers against the cluster's registered data directories.
///
/// Both ends of a connection consult it, so that a wiped disk never counts towards a quorum.
pub trait PeerDirectory: Send + Sync + 'static {
    /// Whether to accept the peer. Must not block.
    fn check(&self, hello: &Hello) -> Result<(), Refusal>;

    /// Whether the peer's data directory is registered. Must not block.
    fn is_member(&self, hello: &Hello) -> bool {
        let _ = hello;
        false
    }

    /// Whether the membership includes this id. Must not block.
    fn has_member(&self, node: NodeId) -> bool {
        let _ = node;
        false
    }

    /// Called when this node has opened a connection to a peer and accepted it, except for an inquiry. Must not block.
    fn on_dialled(&self, hello: &Hello) {
        let _ = hello;
    }

    /// Called when a node of another cluster is seen. Must not block.
    fn on_other_cluster(&self, node: NodeId, ancestry: &ClusterAncestry) {
        let _ = (node, ancestry);
    }

    /// Called when a node of any cluster connects on the inquiry lane. Must not block.
    fn on_inquiry(&self, hello: &Hello) {
        let _ = hello;
    }

    /// A peer refused this node. Must not block.
    fn on_refused(&self, reason: Option<RefusalReason>, text: &str) {
        let _ = (reason, text);
    }

    /// A member of this node's cluster knows that this node's data directory has lost state. Must not block.
    fn on_directory_refused(&self, text: &str) {
        let _ = text;
    }

    /// A peer reported a cluster version that this node does not support. Must not block.
    fn outdated(&self, text: &str) {
        let _ = text;
    }
}

impl<F> PeerDirectory for F
where
    F: Fn(&Hello) -> Result<(), Refusal> + Send + Sync + 'static,
{
    fn check(&self, hello: &Hello) -> Result<(), Refusal> {
        self(hello)
    }
}
