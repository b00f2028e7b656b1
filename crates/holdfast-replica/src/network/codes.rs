//! Numbers of lanes and call kinds on the wire.

use crate::runtime::env::{CallKind, PeerLane};

pub(super) fn lane_number(lane: PeerLane) -> u8 {
    match lane {
        PeerLane::Consensus => 1,
        PeerLane::Forward => 2,
        PeerLane::Bulk => 3,
        PeerLane::Inquiry => 4,
    }
}

pub(super) fn lane_from_number(number: u8) -> Option<PeerLane> {
    PeerLane::ALL.into_iter().find(|lane| lane_number(*lane) == number)
}

pub(super) fn kind_from_number(number: u8) -> Option<CallKind> {
    const KINDS: [CallKind; 16] = [
        CallKind::Append,
        CallKind::Vote,
        CallKind::PreVote,
        CallKind::TransferLeader,
        CallKind::SnapshotChunk,
        CallKind::Propose,
        CallKind::ReadIndex,
        CallKind::Claim,
        CallKind::Status,
        CallKind::Operate,
        CallKind::Introduce,
        CallKind::FetchEntries,
        CallKind::PeerQuery,
        CallKind::WallClock,
        CallKind::RaftState,
        CallKind::Digests,
    ];
    KINDS.into_iter().find(|kind| *kind as u8 == number)
}
