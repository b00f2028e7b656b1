//! The Raft state of an initial member whose cluster starts from a snapshot.

use std::collections::BTreeMap;

use bytes::Bytes;
use openraft::Membership;
use openraft::impls::BasicNode;

use crate::raft::codec;
use crate::raft::types::{SnapshotMeta, StoredMembership, VoteOf};
use crate::runtime::env::{NodeId, Runtime};
use crate::storage::log::LogPoint;

/// The initial Raft state, encoded for the disk.
#[derive(Clone, Debug)]
pub(crate) struct InitialRaftState {
    /// The last entry of the snapshot.
    pub(crate) point: LogPoint,
    /// The snapshot's metadata.
    pub(crate) meta: Bytes,
    /// The node's vote for itself in that entry's term.
    pub(crate) vote: Bytes,
}

/// Term and index of a newly founded cluster's snapshot.
pub(crate) const FIRST_POINT: (u64, u64) = (1, 1);
/// The placeholder leader of the first term. Real ids start at 1.
pub(crate) const FOUNDER: NodeId = 0;

/// The vote that is sent with the initial snapshot.
pub(crate) fn vote_of_founder<R: Runtime>() -> VoteOf<R> {
    VoteOf::<R>::new_committed(FIRST_POINT.0, FOUNDER)
}

/// Snapshot metadata in which all members are voters.
pub(crate) fn meta_of<R: Runtime>(
    (term, index): (u64, u64),
    members: &BTreeMap<NodeId, String>,
) -> SnapshotMeta<R> {
    let last = codec::new_log_id::<R>(term, index);
    let nodes: BTreeMap<_, _> =
        members.iter().map(|(id, addr)| (*id, BasicNode { addr: addr.clone() })).collect();
    let voters = nodes.keys().copied().collect();
    let membership = Membership::new(vec![voters], nodes).expect("every voter has an address");
    SnapshotMeta::<R> {
        last_log_id: Some(last),
        last_membership: StoredMembership::<R>::new(Some(last), membership),
    }
}

/// Only the vote differs between members, so any of them can be elected.
pub(crate) fn initial_state<R: Runtime>(
    node: NodeId,
    (term, index): (u64, u64),
    members: &BTreeMap<NodeId, String>,
) -> InitialRaftState {
    InitialRaftState {
        point: LogPoint { index, id: codec::encode_term::<R>(&codec::new_log_id::<R>(term, index)) },
        meta: codec::encode_meta::<R>(&meta_of::<R>((term, index), members)),
        vote: codec::encode_vote::<R>(&VoteOf::<R>::new(term, node)),
    }
}
