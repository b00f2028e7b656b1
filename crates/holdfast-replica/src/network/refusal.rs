//! Why a node will not talk to another.

use std::fmt;

use super::identity::{ClusterAncestry, Hello};
use crate::runtime::env::NodeId;

/// Why a connection was turned down. The number is the wire's; it never changes its meaning.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[repr(u8)]
pub enum RefusalReason {
    /// Not a greeting of this protocol, or a damaged one.
    Garbage = 1,
    /// No version that both speak, or the one who refuses does not speak the version that the cluster is at.
    Version = 2,
    /// A lane that this version does not know.
    Lane = 3,
    /// Both belong to a cluster, and not to the same.
    OtherCluster = 4,
    /// The call was meant for another node.
    OtherNode = 5,
    /// A node reached itself.
    Itself = 6,
    /// A known node id with the storage id of another disk: a wiped one, or a number used twice.
    OtherStorage = 7,
    /// The cluster does not have such a node, or no longer.
    NotMember = 8,
    /// A newer connection of the same node and lane is open.
    Stale = 9,
    /// No greeting within the time for it.
    Silent = 10,
    /// The oldest of too many connections that had not greeted yet.
    Crowded = 11,
    /// The one who is refused does not speak the version that the cluster is at.
    Outdated = 12,
    /// The one who refuses is a member, and the other belongs to no cluster.
    NoCluster = 13,
    /// Another copy of the node's data folder was started since.
    OlderCopy = 14,
    /// The node's log lacks entries that it had stored.
    LostEntries = 15,
    /// A certificate is not a valid node's, or only one side speaks TLS.
    Tls = 16,
}

impl RefusalReason {
    /// All of them, in the order of their numbers.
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

/// A connection turned down, with a text for people.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Refusal {
    /// For programs and metrics.
    pub reason: RefusalReason,
    /// For people: who, and what does not fit.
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

/// What the cluster knows of its nodes, above all which disk belongs to which id.
///
/// Asked on both ends of each new connection: a wiped disk must neither be heard nor counted on.
pub trait PeerDirectory: Send + Sync + 'static {
    /// Whether to talk to a node that says this of itself. Called often and on the network's tasks: must not block.
    fn check(&self, hello: &Hello) -> Result<(), Refusal>;

    /// Whether the folder of a node that says so is registered as that of a member. Must not block.
    fn is_member(&self, hello: &Hello) -> bool {
        let _ = hello;
        false
    }

    /// A node of another cluster was met. Must not block.
    fn on_other_cluster(&self, node: NodeId, ancestry: &ClusterAncestry) {
        let _ = (node, ancestry);
    }

    /// Another node would not have this one; says why. Must not block.
    fn on_refused(&self, reason: Option<RefusalReason>, text: &str) {
        let _ = (reason, text);
    }

    /// This node does not speak the version that its own cluster is at, as another node says; says what to do. Must not
    /// block.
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
