//! The bodies of peer requests and responses, other than Raft's own messages.

use std::collections::BTreeMap;

use bytes::Bytes;
use holdfast_core::{
    ClusterId, ClusterTime, ClusterVersion, CommandOutput, EncodedOp, Fence, LockName, Outcome, Slots,
    StorageId, VersionRange, format_ms,
};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::plain_callers::PlainCaller;
use crate::runtime::env::NodeId;

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct ProposeCall {
    /// The callers' remaining timeout, in milliseconds.
    pub(crate) timeout_ms: u64,
    pub(crate) ops: Vec<EncodedOp>,
    /// The only term in which the commands may be appended. Encoded after the fields above, where older versions ignore
    /// it. They do not send it.
    #[serde(skip)]
    pub(crate) term: Option<u64>,
}

impl ProposeCall {
    pub(crate) fn encode(&self) -> Bytes {
        encode(&(self, self.term))
    }

    pub(crate) fn decode(bytes: &[u8]) -> Option<Self> {
        let (call, rest) = postcard::take_from_bytes::<Self>(bytes).ok()?;
        Some(Self { term: decode(rest).unwrap_or_default(), ..call })
    }
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum Forwarded {
    Done(Outcome),
    /// The command was not applied, and never will be.
    NoEffect,
    /// The command may have been applied.
    Unknown,
    /// From version 3 on, in place of `Done` for a grant that has slots.
    DoneWithSlots(CommandOutput, Vec<(Fence, Slots)>),
}

/// One result for each command of the call.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct ProposeReply(pub(crate) Vec<Forwarded>);

#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum ReadIndexReply {
    /// The node does not lead, or has lost its majority.
    NotLeader,
    /// A replica that has applied this index sees every write acknowledged before the call.
    Index { index: u64, now: ClusterTime },
}

/// Asks the leader to confirm a grant from the queue.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct ClaimCall {
    pub(crate) lock: LockName,
    pub(crate) fence: Fence,
    /// The index of the grant. The leader answers once it has applied it.
    pub(crate) index: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum ClaimReply {
    /// The client may get the grant.
    Confirmed,
    /// The grant is revoked or has ended. An event will follow.
    Refused,
    NotLeader,
}

/// A node's Raft state, read at one instant.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct RaftState {
    pub(crate) term: u64,
    pub(crate) leads: bool,
    pub(crate) last_index: u64,
    /// The node has no working leader, can reach the caller, and would vote for it if the caller's log is up to date.
    pub(crate) would_vote: bool,
}

/// The most recent hashes of a node's lock table.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Digests {
    pub(crate) cluster: Option<ClusterId>,
    /// Each digest, by the log index at which it was taken.
    pub(crate) by_index: BTreeMap<u64, u64>,
}

/// A node's status report.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct NodeReport {
    pub(crate) client_url: String,
    pub(crate) version: String,
    pub(crate) applied_index: u64,
    pub(crate) leads: bool,
    /// A draining node must not become leader.
    pub(crate) is_draining: bool,
    pub(crate) storage: StorageId,
    /// Leader only: milliseconds since each follower's last reply.
    pub(crate) heard_ms: Vec<(NodeId, Option<u64>)>,
    pub(crate) supported_versions: VersionRange,
    /// Encoded after the fields above, where older versions ignore it.
    #[serde(skip)]
    pub(crate) disk_health: Option<DiskHealth>,
    /// Leader only: the stalled followers. Encoded after `disk_health`.
    #[serde(skip)]
    pub(crate) stalled: Vec<Stalled>,
    /// The clients and peers that connect without TLS. Encoded after `stalled`.
    #[serde(skip)]
    pub(crate) plain_callers: Vec<PlainCaller>,
    /// Encoded after `plain_callers`.
    #[serde(skip)]
    pub(crate) vitals: Option<Vitals>,
    /// Encoded after `vitals`.
    #[serde(skip)]
    pub(crate) candidacy: Option<Candidacy>,
    /// The operator's cap on the cluster version. Encoded after `candidacy`.
    #[serde(skip)]
    pub(crate) max_cluster_version: Option<ClusterVersion>,
    /// Encoded after `max_cluster_version`.
    #[serde(skip)]
    pub(crate) table: Option<TableSize>,
}

/// The estimated memory of a node's lock table, and the node's own budget for it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct TableSize {
    pub(crate) bytes: u64,
    pub(crate) bytes_max: Option<u64>,
}

/// The part of a status report that is used to choose the preferred leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Candidacy {
    pub(crate) priority: i32,
    /// The boot number, which lets the leader notice that the node restarted between two reports.
    pub(crate) boot: u32,
    /// The node would not stay the leader: it is low on disk space, or has broken links with a majority.
    pub(crate) declines: bool,
    /// An operator chose this node as the leader.
    pub(crate) is_pinned: bool,
}

/// What a node reports about its machine, for operators.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Vitals {
    /// Free bytes on the data directory's file system.
    pub free_bytes: u64,
    /// The size of that file system.
    pub total_bytes: u64,
    /// When the first of its certificates expires.
    pub certificates_expire_in_ms: Option<u64>,
    /// The age of its last backup.
    pub last_backup_ms_ago: Option<u64>,
    /// The interval of its scheduled backups.
    pub backup_every_ms: Option<u64>,
    /// The name and the text of each failed check.
    pub warnings: Vec<(String, String)>,
}

/// The state of a node's log disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct DiskHealth {
    /// The node stores no entries, because its disk is blocked or the node has diverged.
    pub(crate) is_stuck: bool,
    /// The recent fsync time of the log.
    pub(crate) sync_us: u64,
}

impl NodeReport {
    pub(crate) fn leader_priority(&self) -> i32 {
        self.candidacy.map_or(0, |candidacy| candidacy.priority)
    }

    pub(crate) fn can_store(&self) -> bool {
        self.disk_health.is_none_or(|disk| !disk.is_stuck)
    }

    /// Encodes the fields of the first release, followed by all later ones. A node ignores what it does not know.
    pub(crate) fn encode(&self) -> Bytes {
        // Only a report from the first release has no `disk_health`, and it has no later field either.
        let Some(disk_health) = &self.disk_health else { return encode(self) };
        let Self { stalled, plain_callers, vitals, candidacy, max_cluster_version, table, .. } = self;
        encode(&(self, disk_health, stalled, plain_callers, vitals, candidacy, max_cluster_version, table))
    }

    pub(crate) fn decode(bytes: &[u8]) -> Option<Self> {
        let (report, rest) = postcard::take_from_bytes::<Self>(bytes).ok()?;
        let Ok((disk_health, rest)) = postcard::take_from_bytes::<DiskHealth>(rest) else {
            return Some(report);
        };
        let (stalled, rest) = postcard::take_from_bytes(rest).unwrap_or_default();
        let (plain_callers, rest) = postcard::take_from_bytes(rest).unwrap_or_default();
        let (vitals, rest) = postcard::take_from_bytes(rest).unwrap_or_default();
        let (candidacy, rest) = postcard::take_from_bytes(rest).unwrap_or_default();
        let (max_cluster_version, rest) = postcard::take_from_bytes(rest).unwrap_or_default();
        let table = decode(rest).unwrap_or_default();
        Some(Self {
            disk_health: Some(disk_health),
            stalled,
            plain_callers,
            vitals,
            candidacy,
            max_cluster_version,
            table,
            ..report
        })
    }
}

/// An idempotent request from an operator, or from a node that joins or moves.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum OperatorRequest {
    /// Adds a learner, or updates a member's address.
    Join { node: NodeId, addr: String, storage: StorageId },
    /// Makes a learner a voter.
    Promote { node: NodeId },
    /// Removes a member.
    Remove { node: NodeId, mode: ForceMode },
    /// Transfers leadership to this node, or to the best one.
    Transfer { to: Option<NodeId> },
    /// Notifies a node of its removal.
    Removed,
    /// Notifies a node that an operator has chosen it as the leader. Nodes that do not support cluster version 4 ignore
    /// it.
    Pinned,
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct OperateCall {
    /// Whether a follower may forward it to the leader.
    pub(crate) may_forward: bool,
    /// The caller's remaining timeout, in milliseconds.
    pub(crate) timeout_ms: u64,
    pub(crate) request: OperatorRequest,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum OperateReply {
    /// The request succeeded. `leader` is the leader afterwards.
    Done {
        leader: NodeId,
    },
    Refused(ChangeRefusal),
    /// The request did not reach a leader, for the given reason, and had no effect.
    NotLeader(String),
    /// The request may have been applied, or may be applied later.
    Unknown(String),
}

pub(crate) fn encode<T: Serialize>(value: &T) -> Bytes {
    postcard::to_vec(value).expect("calls contain nothing that postcard cannot encode").into()
}

pub(crate) fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Option<T> {
    postcard::from_bytes(bytes).ok()
}

/// Whether to allow a change that could leave the cluster without a quorum.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum ForceMode {
    /// Such a change is rejected.
    #[default]
    Checked,
    /// The check is skipped.
    Forced,
}

/// Why the leader rejected a change. The change had no effect.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum ChangeRefusal {
    /// It would lose the quorum, or add an unreachable or conflicting node.
    #[error("{0}")]
    Unsafe(String),
    /// Another change is in progress.
    #[error("another membership change is in progress")]
    InProgress,
    /// There is no such member.
    #[error("{0}")]
    NoSuchMember(String),
    /// The request is invalid.
    #[error("{0}")]
    Invalid(String),
}

/// A follower that makes no replication progress.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Stalled {
    pub(crate) node: NodeId,
    pub(crate) lacks: u64,
    pub(crate) for_ms: u64,
}

impl Stalled {
    /// Describes a follower that does not respond. The leader may not know how much of the log it has.
    pub(crate) fn describe_silence(&self) -> String {
        let Self { node, for_ms, .. } = self;
        format!(
            "node {node} does not respond to the leader, and has stored no log entries for {}: check that \
             it is running, then check its logs, its disk and its network connection to the leader",
            format_ms(*for_ms)
        )
    }

    pub(crate) fn describe(&self) -> String {
        let Self { node, lacks, for_ms } = self;
        format!(
            "node {node} has stored no log entries for {} and is {lacks} behind: check its logs, its disk \
             and its network connection to the leader",
            format_ms(*for_ms)
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_term_of_a_proposal_follows_the_fields_that_older_versions_read() {
        let bytes = ProposeCall { timeout_ms: 9, ops: Vec::new(), term: Some(7) }.encode();
        assert_eq!(bytes, [9, 0, 1, 7][..]);
        assert_eq!(ProposeCall::decode(&bytes).unwrap().term, Some(7));
        assert_eq!(decode::<ProposeCall>(&bytes).unwrap().timeout_ms, 9);
    }

    #[test]
    fn a_raft_state_keeps_its_bytes() {
        let state = RaftState { term: 3, leads: true, last_index: 69, would_vote: false };
        assert_eq!(encode(&state), [3, 1, 69, 0][..]);
    }

    #[test]
    fn digests_keep_their_bytes() {
        let digests = Digests { cluster: Some(ClusterId(9)), by_index: BTreeMap::from([(5, 70), (6, 80)]) };
        assert_eq!(encode(&digests), [1, 9, 2, 5, 70, 6, 80][..]);
    }

    /// Give a new field a value other than its default here, so that the round trip fails until the field is sent.
    fn full_report() -> NodeReport {
        NodeReport {
            client_url: "u".into(),
            version: "v".into(),
            applied_index: 7,
            leads: true,
            is_draining: true,
            storage: StorageId(9),
            heard_ms: vec![(2, Some(3))],
            supported_versions: VersionRange::SUPPORTED,
            disk_health: Some(DiskHealth { is_stuck: true, sync_us: 20 }),
            stalled: vec![Stalled { node: 3, lacks: 70, for_ms: 12 }],
            plain_callers: vec![PlainCaller {
                address: [10, 0, 0, 1].into(),
                caller: Some("c".into()),
                last_seen_ms: 5,
            }],
            vitals: Some(Vitals {
                free_bytes: 7,
                total_bytes: 8,
                certificates_expire_in_ms: Some(9),
                last_backup_ms_ago: Some(10),
                backup_every_ms: Some(11),
                warnings: vec![("a".into(), "b".into())],
            }),
            candidacy: Some(Candidacy { priority: -1, boot: 2, declines: true, is_pinned: true }),
            max_cluster_version: Some(ClusterVersion(6)),
            table: Some(TableSize { bytes: 5, bytes_max: Some(30) }),
        }
    }

    #[test]
    fn every_field_of_a_report_survives_a_round_trip() {
        let full = full_report();
        let text = format!("{full:#?}");
        for default in [": None,", ": [],", ": {},", ": false,", ": 0,", ": \"\","] {
            assert!(!text.contains(default), "a field with its default value would not be tested: {text}");
        }
        assert_eq!(NodeReport::decode(&full.encode()), Some(full));
    }

    #[test]
    fn the_last_field_of_a_report_is_sent_without_the_optional_ones_before_it() {
        let full = full_report();
        let report = NodeReport {
            disk_health: full.disk_health,
            table: full.table,
            ..decode(&encode(&full)).unwrap()
        };
        assert_eq!(NodeReport::decode(&report.encode()), Some(report));
    }

    #[test]
    fn the_later_fields_of_a_report_keep_their_bytes() {
        let full = full_report();
        let fields: [&[u8]; _] = [
            &encode(&full),
            &[1, 20],
            &[1, 3, 70, 12],
            &[1, 0, 10, 0, 0, 1, 1, 1, b'c', 5],
            &[1, 7, 8, 1, 9, 1, 10, 1, 11, 1, 1, b'a', 1, b'b'],
            &[1, 1, 2, 1, 1],
            &[1, 6],
            &[1, 5, 1, 30],
        ];
        assert_eq!(full.encode(), fields.concat());
    }

    #[test]
    fn a_report_is_compatible_with_versions_without_fitness() {
        let new = full_report();
        let old: NodeReport = decode(&new.encode()).unwrap();
        assert_eq!((encode(&old), old.disk_health), (encode(&new), None));
        assert_eq!(NodeReport::decode(&encode(&old)), Some(old));
        assert_eq!(NodeReport::decode(&[0xff]), None);
    }
}
