//! Compatibility tests for format 1 of the data directory and the peer messages.
//!
//! `tests/fixtures/format-1` has the data directory's files, and `peers.txt` with one named message per line in hexadecimal. A
//! changed format needs a new cluster version and its own fixtures. `HOLDFAST_WRITE_FIXTURES=1` rewrites the fixtures.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;
use std::sync::Arc;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use holdfast_core::{
    Acquire, AttemptKey, Batch, BatchEncoder, ClusterId, ClusterTime, ClusterVersion, CommandOutput,
    EncodedOp, Fence, LockName, LockTable, Metadata, Op, Origin, Owner, Rejection, StorageId, Ttl,
    VersionRange, Wait,
};
use openraft::impls::BasicNode;
use openraft::raft::{AppendEntriesRequest, TransferLeaderRequest, VoteRequest, VoteResponse};
use openraft::{EntryPayload, Membership};
use openraft_rt_tokio::TokioRuntime;
use test_support::{PATIENCE, eventually};

use crate::network::frame::{self, Frame, FrameRole};
use crate::network::handshake::{HandshakeRequest, HandshakeResponse};
use crate::network::messages::{
    self, ChangeRefusal, ClaimCall, ClaimReply, ForceMode, Forwarded, NodeReport, OperateCall, OperateReply,
    OperatorRequest, ProposeCall, ProposeReply, ReadIndexReply,
};
use crate::network::{Hello, RefusalReason};
use crate::raft::codec;
use crate::raft::log_store::durable;
use crate::raft::network::{ChunkCall, ChunkReply};
use crate::raft::types::{BatchBytes, Entry, SnapshotMeta, StoredMembership, Types, VoteOf};
use crate::raft::wire::{AppendCall, AppendReply, Wire};
use crate::requests::calls::Consistency;
use crate::requests::replica::Replica;
use crate::runtime::env::{CallError, CallKind, Disk, DiskLane, DiskOp, PeerAddress, PeerLane, Transport};
use crate::start::open::DataDir;
use crate::start::wiring::ReplicaParts;
use crate::storage::disk::{MemoryDisk, run};
use crate::storage::identity::Identity;
use crate::storage::log::{Log, LogLimits, LogPoint};
use crate::storage::node_store::MemoryNodeStore;
use crate::storage::snapshot_files::SnapshotFiles;

type R = TokioRuntime;

const STORAGE: u128 = 0x0123_4567_89ab_cdef;
const CLUSTER: u128 = 0xfeed_beef;
const FILES: [(&str, &[u8]); 3] = [
    ("identity.hf", include_bytes!("../../tests/fixtures/format-1/identity.hf")),
    (
        "log-00000000000000000001.hf",
        include_bytes!("../../tests/fixtures/format-1/log-00000000000000000001.hf"),
    ),
    (
        "snap-00000000000000000003-c514cfad.hf",
        include_bytes!("../../tests/fixtures/format-1/snap-00000000000000000003-c514cfad.hf"),
    ),
];
const PEERS: &str = include_str!("../../tests/fixtures/format-1/peers.txt");

fn to_write(file: &str) -> Option<std::path::PathBuf> {
    std::env::var_os("HOLDFAST_WRITE_FIXTURES")?;
    Some(std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/fixtures/format-1").join(file))
}

fn name(text: &str) -> LockName {
    LockName::new(text).unwrap()
}

fn acquire(lock: &str, number: u8, wait_ms: u64) -> Op {
    Op::Acquire(Acquire {
        lock: name(lock),
        key: AttemptKey([number; 16]),
        owner: Owner::new("worker").unwrap(),
        ttl: Ttl::from_ms(86_400_000).unwrap(),
        wait: Wait::from_ms(wait_ms).unwrap(),
        metadata: Metadata::new("{\"a\":1}").unwrap(),
        origin: Origin { node: 1, boot: 1, call: u32::from(number) },
    })
}

fn first_batch() -> Batch {
    let ops = vec![
        Op::InitClusterId { cluster: ClusterId(CLUSTER) },
        Op::Register { node: 1, storage: StorageId(STORAGE) },
        acquire("before the snapshot", 1, 0),
    ];
    Batch { now: ClusterTime(1_000), ops }
}

fn second_batch() -> Batch {
    Batch { now: ClusterTime(2_000), ops: vec![acquire("behind the snapshot", 2, 0)] }
}

fn bytes_of(batch: &Batch) -> BatchBytes {
    let mut encoder = BatchEncoder::new(batch.now);
    batch.ops.iter().for_each(|op| encoder.push(&EncodedOp::new(op)));
    BatchBytes(encoder.finish().into())
}

fn membership() -> Membership<u64, BasicNode> {
    let nodes = BTreeMap::from([(1, BasicNode { addr: "127.0.0.1:7201".into() })]);
    Membership::new(vec![BTreeSet::from([1])], nodes).unwrap()
}

fn entry(index: u64, payload: EntryPayload<BatchBytes, Membership<u64, BasicNode>>) -> Entry<R> {
    Entry::<R> { log_id: codec::new_log_id::<R>(if index == 0 { 0 } else { 1 }, index), payload }
}

/// A log with every kind of record, and a snapshot in the middle of it.
async fn write_directory() -> MemoryDisk {
    let memory = Arc::new(MemoryDisk::new());
    let disk: Arc<dyn Disk> = memory.clone();
    let mut identity = Identity::create(&*disk, 1, STORAGE).await.unwrap();
    identity.set_cluster_id(&*disk, &ClusterId(CLUSTER).to_string()).await.unwrap();
    let (log, _) = Log::open(disk.clone(), STORAGE).await.unwrap();
    durable(|done| log.set_vote(codec::encode_vote::<R>(&VoteOf::<R>::new_committed(1, 1)), done))
        .await
        .unwrap();
    let entries = [
        entry(0, EntryPayload::Membership(membership())),
        entry(1, EntryPayload::Blank),
        entry(2, EntryPayload::Normal(bytes_of(&first_batch()))),
        entry(3, EntryPayload::Blank),
        entry(4, EntryPayload::Normal(bytes_of(&second_batch()))),
        entry(5, EntryPayload::Blank),
    ];
    let records = entries.iter().map(codec::encode_entry::<R>).collect();
    durable(|done| log.append(records, done)).await.unwrap();
    durable(|done| log.truncate_after(Some(4), done)).await.unwrap();
    log.set_committed(codec::encode_committed::<R>(&codec::new_log_id::<R>(1, 4)));
    let mut table = LockTable::default();
    table.apply(&first_batch());
    let (files, _) = SnapshotFiles::open(disk.clone()).await.unwrap();
    let term = codec::encode_term::<R>(&codec::new_log_id::<R>(1, 3));
    let mut snapshot = files
        .create(LogPoint { index: 3, id: term.clone() }, codec::encode_meta::<R>(&meta()))
        .await
        .unwrap();
    let mut view = table.snapshot();
    while let Some(piece) = view.next_piece() {
        snapshot.write_chunk(piece.into()).await.unwrap();
    }
    snapshot.finish().await.unwrap();
    durable(|done| log.purge(1, term, done)).await.unwrap();
    memory.copy()
}

fn meta() -> SnapshotMeta<R> {
    SnapshotMeta::<R> {
        last_log_id: Some(codec::new_log_id::<R>(1, 3)),
        last_membership: StoredMembership::<R>::new(Some(codec::new_log_id::<R>(0, 0)), membership()),
    }
}

#[tokio::test]
async fn a_data_directory_is_still_written_in_format_1() {
    let disk = write_directory().await;
    for file in disk.list().unwrap() {
        let written = disk.read_at(&file, 0, 1 << 20).unwrap();
        if let Some(path) = to_write(&file) {
            std::fs::write(path, &written).unwrap();
            continue;
        }
        let known = FILES.iter().find(|(name, _)| *name == file).map(|(_, bytes)| *bytes);
        assert_eq!(Some(&written[..]), known, "{file}");
    }
    assert_eq!(disk.list().unwrap().len(), FILES.len());
}

/// A data directory with the files of the fixture, of which one may be changed.
async fn fixture_directory(change: impl Fn(&str, &mut Vec<u8>)) -> Arc<MemoryDisk> {
    let disk = Arc::new(MemoryDisk::new());
    for (file, bytes) in FILES {
        let mut bytes = bytes.to_vec();
        change(file, &mut bytes);
        let file = || file.to_owned();
        let ops = vec![
            DiskOp::Create { file: file() },
            DiskOp::Append { file: file(), bytes: bytes.into() },
            DiskOp::Sync { file: file() },
            DiskOp::SyncDir,
        ];
        run(&*disk, DiskLane::Bulk, ops).await.unwrap();
    }
    disk
}

fn range(oldest: u16, newest: u16) -> VersionRange {
    VersionRange { oldest: ClusterVersion(oldest), newest: ClusterVersion(newest) }
}

async fn open(disk: &Arc<MemoryDisk>, supported_versions: VersionRange) -> Result<DataDir, String> {
    let store = Arc::new(MemoryNodeStore::new());
    let opened =
        DataDir::open_with::<R>(disk.clone(), store, 1, supported_versions, LogLimits::default()).await;
    opened.map_err(|error| error.to_string())
}

struct NoPeers;

impl Transport for NoPeers {
    fn call(
        &self,
        _: &PeerAddress,
        _: PeerLane,
        _: CallKind,
        _: Bytes,
        _: Duration,
    ) -> BoxFuture<'static, Result<Bytes, CallError>> {
        async { Err(CallError::NotSent("there is nobody".into())) }.boxed()
    }
}

/// Starts the only member of its cluster.
pub(crate) async fn start(disk: &Arc<MemoryDisk>, supported_versions: VersionRange) -> Replica<R> {
    let parts = ReplicaParts::for_tests(open(disk, supported_versions).await.unwrap(), Arc::new(NoPeers));
    Replica::start(parts).await.unwrap()
}

#[tokio::test]
async fn a_format_1_data_directory_is_served() {
    let disk = fixture_directory(|_, _| {}).await;
    let replica = start(&disk, VersionRange::SUPPORTED).await;
    eventually(PATIENCE, "it serves", async || replica.status().not_ready.is_none().then_some(())).await;
    for (lock, fence) in [("before the snapshot", 1), ("behind the snapshot", 2)] {
        let look = |table: &LockTable, now| table.view(&name(lock), now).holders[0].fence;
        assert_eq!(replica.read(Consistency::Linearizable, look).await, Ok(Fence(fence)), "{lock}");
    }
    assert_eq!(replica.cluster_id(), Some(ClusterId(CLUSTER)));
    replica.shutdown().await;
}

/// An older binary refuses the data directory after the cluster version was raised.
#[tokio::test]
async fn an_older_binary_rejects_an_upgraded_data_directory() {
    let disk = fixture_directory(|_, _| {}).await;
    let replica = start(&disk, range(1, 2)).await;
    eventually(PATIENCE, "the cluster is upgraded", async || {
        (replica.status().cluster_version.0 == 2).then_some(())
    })
    .await;
    let noted = async || (Identity::load(&*disk).unwrap()?.version.0 == 2).then_some(());
    eventually(PATIENCE, "the data directory says so", noted).await;
    replica.shutdown().await;
    let refused = open(&disk, range(1, 1)).await.err().unwrap();
    assert!(refused.starts_with(
        "the data directory is of a cluster at version 2, but this program supports version 1."
    ));
    assert!(
        refused.contains("Start the version of Holdfast that this node ran before, or a newer one"),
        "{refused}"
    );

    // Also after a crash between the raise and the update of the identity file.
    let old_note = FILES[0].1;
    let ops = vec![
        DiskOp::Remove { file: "identity.hf".into() },
        DiskOp::Create { file: "identity.hf".into() },
        DiskOp::Append { file: "identity.hf".into(), bytes: Bytes::from_static(old_note) },
    ];
    run(&*disk, DiskLane::Bulk, ops).await.unwrap();
    assert_eq!(open(&disk, range(1, 1)).await.err().unwrap(), refused);
    assert!(open(&disk, range(1, 2)).await.is_ok());
    let too_new = open(&disk, range(3, 4)).await.err().unwrap();
    assert!(
        too_new.contains("at version 1, but this program supports versions 3 to 4. This binary is too new")
    );
}

/// The message names the version, and does not advise deleting the data directory.
#[tokio::test]
async fn files_of_a_later_format_are_told_apart_from_damaged_ones() {
    let later_snapshot = |file: &str, bytes: &mut Vec<u8>| {
        if file.starts_with("snap-") {
            let rest_len = u32::from_le_bytes(bytes[12..16].try_into().unwrap()) as usize;
            bytes[8] = 2;
            let crc = crc32c::crc32c_append(crc32c::crc32c(&bytes[..16]), &bytes[20..20 + rest_len]);
            bytes[16..20].copy_from_slice(&crc.to_le_bytes());
        }
    };
    let later_segment = |file: &str, bytes: &mut Vec<u8>| {
        if file.starts_with("log-") {
            bytes[8] = 2;
            let crc = crc32c::crc32c(&bytes[..44]);
            bytes[44..48].copy_from_slice(&crc.to_le_bytes());
        }
    };
    let later_identity = |file: &str, bytes: &mut Vec<u8>| {
        if file == "identity.hf" {
            let text = "holdfast identity 2\nall else is different\n";
            *bytes = format!("{text}crc32c {:08x}\n", crc32c::crc32c(text.as_bytes())).into();
        }
    };
    type Change<'a> = &'a dyn Fn(&str, &mut Vec<u8>);
    for change in [&later_snapshot as Change<'_>, &later_segment, &later_identity] {
        let refused = open(&fixture_directory(change).await, range(1, 1)).await.err().unwrap();
        assert!(refused.contains("has format 2, but this binary only reads format 1"), "{refused}");
        assert!(refused.contains("Start the") && !refused.contains("Remove the node"), "{refused}");
    }
}

#[tokio::test]
async fn a_command_of_a_later_version_is_never_skipped() {
    let disk = fixture_directory(|_, _| {}).await;
    let (log, _) = Log::open(disk.clone(), STORAGE).await.unwrap();
    let mut batch = BatchEncoder::new(ClusterTime(3_000)).finish();
    batch.extend([99, 1, 2, 3]);
    let unknown = entry(5, EntryPayload::Normal(BatchBytes(batch.into())));
    durable(|done| log.append(vec![codec::encode_entry::<R>(&unknown)], done)).await.unwrap();
    drop(log);
    let refused = open(&disk, range(1, 1)).await.err().unwrap();
    assert!(refused.contains("entry 5 of the log: the log entry has a command of kind 99"), "{refused}");
    assert!(
        refused.contains("Start the version of Holdfast that this node ran before, or a newer one"),
        "{refused}"
    );
}

fn hello() -> Hello {
    Hello {
        cluster: Some(CLUSTER),
        node: 2,
        storage: STORAGE,
        boot: 7,
        supported_versions: range(1, 1),
        version: ClusterVersion(1),
        software: "0.1.0".into(),
        ..Hello::default()
    }
}

fn round_trip<T: Wire>(message: &T) -> Bytes {
    let bytes = message.encode();
    assert_eq!(T::decode(&bytes).unwrap().encode(), bytes);
    bytes
}

fn operate(request: OperatorRequest) -> Bytes {
    messages::encode(&OperateCall { may_forward: true, timeout_ms: 4_500, request })
}

/// One sample of each peer message.
fn sample_messages() -> Vec<(&'static str, Bytes)> {
    let (vote, log_id) = (VoteOf::<R>::new_committed(3, 1), |index| Some(codec::new_log_id::<R>(3, index)));
    let appends = AppendEntriesRequest::<Types<R>> {
        vote,
        prev_log_id: log_id(6),
        entries: vec![
            entry(7, EntryPayload::Blank),
            entry(8, EntryPayload::Normal(bytes_of(&second_batch()))),
            entry(9, EntryPayload::Membership(membership())),
        ],
        leader_commit: log_id(5),
    };
    let response = |response: AppendReply<R>| round_trip(&Ok::<_, String>(response));
    let frame = |role| {
        let mut out = BytesMut::new();
        frame::encode(&Frame { id: 5, kind: 1, role, body: Bytes::from_static(b"body") }, &mut out);
        out.freeze()
    };
    let asks = VoteRequest::<Types<R>>::new(VoteOf::<R>::new(4, 2), log_id(9));
    let votes = VoteResponse::<Types<R>>::new(vote, log_id(9), true);
    let chunk = ChunkCall {
        vote: codec::encode_vote::<R>(&vote).to_vec(),
        meta: codec::encode_meta::<R>(&meta()).to_vec(),
        number: 2,
        is_last: true,
        bytes: vec![1, 2, 3],
    };
    let report = NodeReport {
        client_url: "http://node-2".into(),
        version: "0.1.0".into(),
        applied_index: 41,
        leads: true,
        is_draining: false,
        storage: StorageId(STORAGE),
        heard_ms: vec![(1, Some(30)), (3, None)],
        disk_health: None,
        supported_versions: range(1, 1),
        stalled: Vec::new(),
        plain_callers: Vec::new(),
        vitals: None,
        candidacy: None,
        table: None,
        max_cluster_version: None,
    };
    let addr = || "127.0.0.1:7204".to_owned();
    let storage = StorageId(STORAGE);
    vec![
        ("opening", HandshakeRequest { lane: 1, to: 1, connection: 3, hello: hello() }.encode()),
        ("accepted", HandshakeResponse::Accepted { version: ClusterVersion(1), hello: hello() }.encode()),
        (
            "refused",
            HandshakeResponse::Refused {
                code: RefusalReason::Outdated as u8,
                text: "too old".into(),
                ancestry: None,
            }
            .encode(),
        ),
        ("frame request", frame(FrameRole::Request)),
        ("frame answer", frame(FrameRole::Response)),
        ("frame failure", frame(FrameRole::Failure)),
        (
            "append",
            AppendCall { has_majority: true, now: ClusterTime(2_500), request: appends, stored: None }
                .encode(),
        ),
        ("append success", response(AppendReply::Success)),
        ("append partial success", response(AppendReply::PartialSuccess(log_id(8)))),
        ("append conflict", response(AppendReply::Conflict)),
        ("append higher vote", response(AppendReply::HigherVote(VoteOf::<R>::new(4, 2)))),
        ("vote", round_trip(&asks)),
        ("vote answer", round_trip(&Ok::<_, String>(votes))),
        ("transfer", round_trip(&TransferLeaderRequest::<Types<R>>::new(vote, 2, log_id(9)))),
        ("chunk", messages::encode(&chunk)),
        ("chunk next", messages::encode(&ChunkReply::Next)),
        ("chunk done", messages::encode(&ChunkReply::Done(codec::encode_vote::<R>(&vote).to_vec()))),
        ("chunk out of order", messages::encode(&ChunkReply::OutOfOrder)),
        ("chunk failed", messages::encode(&ChunkReply::Failed("full".into()))),
        ("propose", {
            let ops = vec![EncodedOp::new(&acquire("db", 3, 100)), EncodedOp::new(&acquire("web", 4, 0))];
            messages::encode(&ProposeCall { timeout_ms: 4_500, ops, term: None })
        }),
        ("propose answer", {
            let done =
                vec![Forwarded::Done(Ok(CommandOutput::Done)), Forwarded::Done(Err(Rejection::NotHolder))];
            let others = [Forwarded::NoEffect, Forwarded::Unknown];
            messages::encode(&ProposeReply(done.into_iter().chain(others).collect()))
        }),
        ("read index", messages::encode(&ReadIndexReply::Index { index: 9, now: ClusterTime(2_500) })),
        ("no read index", messages::encode(&ReadIndexReply::NotLeader)),
        ("claim", messages::encode(&ClaimCall { lock: name("db"), fence: Fence(7), index: 9 })),
        ("claim confirmed", messages::encode(&ClaimReply::Confirmed)),
        ("claim refused", messages::encode(&ClaimReply::Refused)),
        ("claim elsewhere", messages::encode(&ClaimReply::NotLeader)),
        ("status", messages::encode(&report)),
        ("join", operate(OperatorRequest::Join { node: 4, addr: addr(), storage })),
        ("promote", operate(OperatorRequest::Promote { node: 4 })),
        ("remove", operate(OperatorRequest::Remove { node: 4, mode: ForceMode::Forced })),
        ("transfer to", operate(OperatorRequest::Transfer { to: Some(2) })),
        ("removed", operate(OperatorRequest::Removed)),
        ("operate done", messages::encode(&OperateReply::Done { leader: 2 })),
        ("operate refused", {
            messages::encode(&OperateReply::Refused(ChangeRefusal::Unsafe("it would stop".into())))
        }),
        ("operate elsewhere", messages::encode(&OperateReply::NotLeader("ask node 2".into()))),
        ("operate unknown", messages::encode(&OperateReply::Unknown("it takes long".into()))),
    ]
}

#[test]
fn peer_messages_keep_their_version_1_encoding() {
    let mut text = String::new();
    for (name, bytes) in sample_messages() {
        let hex = bytes.iter().fold(String::new(), |mut hex, byte| {
            let _ = write!(hex, "{byte:02x}");
            hex
        });
        text += &format!("{name}: {hex}\n");
    }
    match to_write("peers.txt") {
        Some(path) => std::fs::write(path, text).unwrap(),
        None => assert_eq!(text, PEERS),
    }
}

#[test]
fn version_1_peer_messages_are_decoded() {
    let said_then = |name: &str| -> Bytes {
        let line =
            PEERS.lines().find_map(|line| line.strip_prefix(&format!("{name}: "))).expect("it was said");
        (0..line.len()).step_by(2).map(|at| u8::from_str_radix(&line[at..at + 2], 16).unwrap()).collect()
    };
    let body = |name| said_then(name).slice(10..said_then(name).len() - 4);
    assert_eq!(HandshakeRequest::decode(&body("opening")).unwrap().hello, hello());
    let accepted = HandshakeResponse::Accepted { version: ClusterVersion(1), hello: hello() };
    assert_eq!(HandshakeResponse::decode(&body("accepted")), Ok(accepted));
    let with_stored = [&said_then("append")[..], &4_u64.to_le_bytes()].concat();
    let call = AppendCall::<R>::decode(&with_stored).unwrap();
    assert_eq!((call.stored, call.encode()), (Some(4), with_stored.into()));
    let appends = AppendCall::<R>::decode(&said_then("append")).unwrap().request;
    assert_eq!(appends.entries[1].payload, EntryPayload::Normal(bytes_of(&second_batch())));
    let asks = VoteRequest::<Types<R>>::decode(&said_then("vote")).unwrap();
    assert_eq!(asks.vote, VoteOf::<R>::new(4, 2));
    let call = ProposeCall::decode(&said_then("propose")).unwrap();
    assert_eq!(call.term, None);
    assert_eq!(call.ops[0].decode(), Ok(acquire("db", 3, 100)));
    let report = messages::decode::<NodeReport>(&said_then("status")).unwrap();
    assert_eq!((report.applied_index, report.supported_versions), (41, range(1, 1)));
}
