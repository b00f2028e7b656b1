//! What the log and the snapshot of a first member say whose cluster begins with a state that is there already.

use std::collections::BTreeMap;

use bytes::Bytes;
use openraft::Membership;
use openraft::impls::BasicNode;

use crate::raft::codec;
use crate::raft::types::{SnapshotMeta, StoredMembership, VoteOf};
use crate::runtime::env::{NodeId, Runtime};
use crate::storage::log::LogPoint;

/// As it lies on disk.
#[derive(Clone, Debug)]
pub(crate) struct Beginning {
    /// The last entry that the state has; the log goes on behind it.
    pub(crate) point: LogPoint,
    /// Heading of the snapshot.
    pub(crate) meta: Bytes,
    /// The node has voted for nobody else in the term of that entry.
    pub(crate) vote: Bytes,
}

/// Where the state of a cluster that was founded with nothing stands: term and index.
pub(crate) const FIRST_POINT: (u64, u64) = (1, 1);
/// Who leads the first term, and sends the first state: nobody, since ids begin with 1.
pub(crate) const FOUNDER: NodeId = 0;

/// What the founder's messages are signed with.
pub(crate) fn vote_of_founder<R: Runtime>() -> VoteOf<R> {
    VoteOf::<R>::new_committed(FIRST_POINT.0, FOUNDER)
}

/// The heading of a state that ends at `point` and belongs to these members, all of them voters.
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

/// All first members get the same but for the vote, so that any of them can lead the others.
pub(crate) fn beginning<R: Runtime>(
    node: NodeId,
    (term, index): (u64, u64),
    members: &BTreeMap<NodeId, String>,
) -> Beginning {
    Beginning {
        point: LogPoint { index, id: codec::encode_term::<R>(&codec::new_log_id::<R>(term, index)) },
        meta: codec::encode_meta::<R>(&meta_of::<R>((term, index), members)),
        vote: codec::encode_vote::<R>(&VoteOf::<R>::new(term, node)),
    }
}
