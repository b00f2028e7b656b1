//! Which nodes may talk to each other, judged by what both say of themselves.
//!
//! A member takes nothing from a node of no cluster or of another one: no vote, entry, snapshot, hand-over or command. A node
//! without a cluster is let in by a leader that connects to it.

use holdfast_core::ClusterVersion;

use super::identity::Hello;
use super::refusal::{Refusal, RefusalReason};
use crate::network::compatibility::unsupported_version;

/// What a node is on a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Side {
    /// It has opened it.
    Opener,
    /// It was called.
    Listener,
}

/// Whether a node that says `ours` of itself talks to one that says `theirs`, and by which version.
///
/// `is_known` tells whether `theirs` is a registered member: one that was stopped within its first moments may not have
/// noted yet which cluster it belongs to.
///
/// # Errors
/// Why it does not.
pub fn admit(
    ours: &Hello,
    theirs: &Hello,
    side: Side,
    is_known: impl FnOnce() -> bool,
) -> Result<ClusterVersion, Refusal> {
    if theirs.node == ours.node {
        return Err(same_id(ours, theirs));
    }
    match (ours.cluster, theirs.cluster) {
        (Some(our_cluster), Some(their_cluster)) if our_cluster != their_cluster => {
            let text = format!(
                "node {} belongs to cluster {their_cluster:032x}, node {} to {our_cluster:032x}",
                theirs.node, ours.node
            );
            return Err(Refusal::new(RefusalReason::OtherCluster, text));
        }
        (Some(cluster), None) if side == Side::Listener && !is_known() => {
            let text = format!(
                "node {} belongs to cluster {cluster:032x} already, and node {} to none; to get in, start it with --join",
                ours.node, theirs.node
            );
            return Err(Refusal::new(RefusalReason::NoCluster, text));
        }
        _ => {}
    }
    common_version(ours, theirs)
}

/// The version that both speak, if each of them also speaks what the other one's cluster is at.
fn common_version(ours: &Hello, theirs: &Hello) -> Result<ClusterVersion, Refusal> {
    // Of two members one may not have heard yet that the cluster has risen.
    let members = [ours, theirs].into_iter().filter(|hello| hello.cluster.is_some());
    let member = members.max_by_key(|hello| hello.version);
    if let Some(text) = member.and_then(|member| version_mismatch(ours, theirs, member.version)) {
        return Err(Refusal::new(RefusalReason::Version, text));
    }
    if let Some(text) = member.and_then(|member| version_mismatch(theirs, ours, member.version)) {
        return Err(Refusal::new(RefusalReason::Outdated, text));
    }
    ours.speaks.common(theirs.speaks).ok_or_else(|| {
        let tell = |of: &Hello| format!("node {} ({}) speaks {}", of.node, of.software, of.speaks);
        let text = format!(
            "{}, {}: they have none in common. Upgrade over a program in between",
            tell(theirs),
            tell(ours)
        );
        Refusal::new(RefusalReason::Version, text)
    })
}

/// Whether the one who refuses does not speak what its own cluster is at: then it has no business there any more.
pub(super) fn is_left_behind(ours: &Hello, theirs: &Hello) -> bool {
    ours.cluster == theirs.cluster
        && ours.cluster.is_some()
        && !ours.speaks.contains(theirs.version.max(ours.version))
}

/// Why one node cannot talk to another one of a cluster at this version, if it cannot.
fn version_mismatch(who: &Hello, other: &Hello, version: ClusterVersion) -> Option<String> {
    if who.speaks.contains(version) {
        return None;
    }
    let what = format!(
        "node {} ({}) cannot talk to node {} ({}): the cluster is",
        who.node, who.software, other.node, other.software
    );
    Some(unsupported_version(&what, version, who.speaks))
}

fn same_id(ours: &Hello, theirs: &Hello) -> Refusal {
    let is_same_start = theirs.boots.is_empty() || theirs.boots.last() == ours.boots.last();
    if theirs.storage == ours.storage && is_same_start {
        return Refusal::new(RefusalReason::Itself, format!("node {} has reached itself", ours.node));
    }
    let text = match theirs.storage == ours.storage {
        true => format!(
            "a copy of node {}'s data folder is in use at the same time: stop one of the two",
            ours.node
        ),
        false => format!("another data folder ({:032x}) uses this node's id {}", theirs.storage, ours.node),
    };
    Refusal::new(RefusalReason::OtherStorage, text)
}
