//! Detects that the leader is missing an entry that this node has committed.
//!
//! Raft guarantees that a leader has every entry that was committed in its term or an earlier one. That guarantee breaks if
//! the disks of a majority are rolled back. An intact node would then skip the leader's new entries as already committed,
//! and keep a different state forever.
//!
//! A false alarm would take down a healthy node, so only this counts as proof: a leader in this node's term or a later one
//! has a log that ends before this node's committed index, or has a different term at that index. The leader has passed the
//! boot check, which is part of every connection's handshake. There are two ways to see the proof:
//!
//! - Appends and snapshots name entries of the leader's log. Terms never fall along a log, so one entry can rule out that
//!   the log contains this node's committed entry. This check runs before Raft sees the message, so the data stays intact.
//! - The leader reports the end of its log on request. That covers a leader that was elected in an already used term.
//!
//! A low commit index, a delayed append or an old snapshot proves nothing, because each only shows a prefix of the log.

use crate::network::messages::RaftState;
use crate::raft::consensus::{Commit, Consensus};
use crate::raft::leader_faults::LeaderTerm;
use crate::runtime::directory_refusal::DirectoryRefusal;
use crate::runtime::env::{NodeId, Runtime};
use crate::runtime::local_node::LocalNode;

/// Takes this node out of service if one of the leader's `entries`, each a term and an index, proves divergence.
///
/// It waits only if an entry looks suspicious, so ordinary appends keep their order.
pub(crate) async fn check_entries<R: Runtime>(
    node: &LocalNode,
    consensus: &Consensus<R>,
    leader: LeaderTerm,
    entries: impl Iterator<Item = (u64, u64)> + Clone,
) {
    let is_proof = move |own: Commit| entries.clone().any(|entry| contradicts(own, leader.term, entry));
    if is_proof(consensus.published_commit())
        && let Some(own) = consensus.commit().await
        && is_proof(own)
    {
        mark_diverged(node, own, leader);
    }
}

/// Takes this node out of service if `peer` leads with too short a log. `own` must have been read before the request for `state`.
pub(crate) fn check_log_end(node: &LocalNode, own: Commit, peer: NodeId, state: &RaftState) {
    if state.leads && state.term >= own.current_term && state.last_index < own.index {
        mark_diverged(node, own, LeaderTerm { node: peer, term: state.term });
    }
}

/// Whether the leader's log must contain this node's committed entry, and cannot because it contains the given entry.
fn contradicts(own: Commit, leader_term: u64, (term, index): (u64, u64)) -> bool {
    let is_too_new = index <= own.index && term > own.term;
    let is_too_old = index >= own.index && term < own.term;
    own.index > 0 && leader_term >= own.current_term && (is_too_new || is_too_old)
}

fn mark_diverged(node: &LocalNode, own: Commit, leader: LeaderTerm) {
    node.refuse_directory(DirectoryRefusal::Diverged(format!(
        "it has committed log entry {} of term {}, which node {}, the leader of term {}, does not have",
        own.index, own.term, leader.node, leader.term
    )));
}

#[cfg(test)]
mod tests {
    use super::*;

    const OWN: Commit = Commit { current_term: 5, term: 3, index: 69 };

    #[test]
    fn entries_consistent_with_the_committed_entry_do_not_prove_divergence() {
        for entry in [(1, 1), (3, 24), (3, 69), (3, 70), (5, 70)] {
            assert!(!contradicts(OWN, 5, entry), "{entry:?}");
        }
    }

    #[test]
    fn a_contradicting_entry_proves_divergence_unless_its_leader_is_outdated() {
        for entry in [(4, 24), (4, 69), (2, 69), (2, 100)] {
            assert!(contradicts(OWN, 5, entry) && contradicts(OWN, 6, entry), "{entry:?}");
            assert!(!contradicts(OWN, 4, entry), "{entry:?}");
        }
    }

    #[test]
    fn a_node_without_committed_entries_cannot_diverge() {
        assert!(!contradicts(Commit { current_term: 0, term: 0, index: 0 }, 1, (1, 0)));
    }
}
