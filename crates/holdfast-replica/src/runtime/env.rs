//! The environment of a replica: time, tasks, randomness, disk and network.
//!
//! The simulation replaces these traits with seeded implementations. Only the adapters in [`crate::storage::disk`],
//! [`crate::network`] and [`crate::storage::node_store`] use the operating system directly.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use rand::Rng as _;

pub use openraft_rt::AsyncRuntime;

/// Building blocks for an [`AsyncRuntime`].
pub mod primitives {
    pub use openraft_rt::{Instant, OptionalSend, OptionalSync, watch};
    pub use openraft_rt_tokio::{TokioMpsc, TokioMutex, TokioOneshot};
}

pub use holdfast_core::NodeId;

/// Time, tasks and randomness, as in openraft's runtime trait.
pub trait Runtime: AsyncRuntime + Send + Sync {}

impl<T: AsyncRuntime + Send + Sync> Runtime for T {}

/// One step of a disk job. File names are relative to the node's data directory and contain no separator.
#[derive(Clone, Debug, PartialEq, Eq)]
#[allow(missing_docs, reason = "the variants say what their fields are")]
pub enum DiskOp {
    /// Creates an empty file; an error if it exists.
    Create { file: String },
    /// Writes at the end of the file. Not durable before a [`DiskOp::Sync`].
    Append { file: String, bytes: Bytes },
    /// Preallocates `len` bytes, best effort, so that syncs need not update the length. A crash may leave the unused
    /// part as zeros.
    Reserve { file: String, len: u64 },
    /// Overwrites the start of the file. This marks its pages dirty even if the bytes are equal.
    Overwrite { file: String, bytes: Bytes },
    /// Makes the content of the file durable (`fdatasync`).
    Sync { file: String },
    /// Truncates the file to `len` bytes.
    Truncate { file: String, len: u64 },
    /// Renames, over an existing file if there is one.
    Rename { from: String, to: String },
    /// Removes the file; no error if there is none.
    Remove { file: String },
    /// Makes creations, renames and removals durable.
    SyncDir,
}

/// Jobs of one lane run strictly in the order of submission; lanes do not wait for each other.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DiskLane {
    /// Votes and log entries, which are latency-critical.
    Log,
    /// Snapshots and other slow work.
    Bulk,
}

/// Called once when a job completes.
pub type DiskDone = Box<dyn FnOnce(io::Result<()>) + Send>;

/// The node's data directory.
///
/// On a full disk a write waits, and blocks its lane. Any other failed write or sync fails all later jobs of the lane,
/// because the kernel may have dropped data. Reads see all finished jobs, synced or not.
pub trait Disk: Send + Sync + 'static {
    /// Runs the steps in order and then calls `done`. The first error ends the job.
    fn submit(&self, lane: DiskLane, ops: Vec<DiskOp>, done: DiskDone);
    /// Runs a job that blocks on the file system, or computes for a long time. A real disk runs it on another thread.
    fn offload(&self, job: Box<dyn FnOnce() + Send>) {
        job();
    }
    /// Names of all files, sorted.
    fn list(&self) -> io::Result<Vec<String>>;
    /// Length of a file in bytes.
    fn len(&self, file: &str) -> io::Result<u64>;
    /// At most `len` bytes from `offset`; fewer at the end of the file.
    fn read_at(&self, file: &str, offset: u64, len: usize) -> io::Result<Bytes>;
    /// Free space for this process on the file system of the data directory, in bytes.
    fn free_bytes(&self) -> io::Result<u64>;
    /// Size of that file system, in bytes.
    fn total_bytes(&self) -> io::Result<u64>;
    /// Fails if the data directory was moved, removed or replaced.
    fn check_place(&self) -> io::Result<()> {
        Ok(())
    }
}

/// The address of a peer.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct PeerAddress {
    /// Its id.
    pub node: NodeId,
    /// `HOST:PORT` of its peer listener.
    pub addr: String,
}

impl PeerAddress {
    /// Whether the address needs a DNS lookup.
    pub(crate) fn has_host_name(&self) -> bool {
        self.addr.parse::<SocketAddr>().is_err()
    }
}

/// Calls of one lane share a connection; lanes do not wait for each other.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum PeerLane {
    /// Votes, log entries, heartbeats.
    Consensus,
    /// Forwarded commands, read indexes, claims.
    Forward,
    /// Chunks of snapshots.
    Bulk,
    /// Introductions, also between nodes of different clusters.
    Inquiry,
}

impl PeerLane {
    /// All variants.
    pub const ALL: [Self; 4] = [Self::Consensus, Self::Forward, Self::Bulk, Self::Inquiry];

    /// A short name for metrics.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Consensus => "consensus",
            Self::Forward => "forward",
            Self::Bulk => "bulk",
            Self::Inquiry => "inquiry",
        }
    }
}

/// The type of a peer call. The numbers are part of the wire format.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[repr(u8)]
pub enum CallKind {
    /// Raft: append entries, heartbeat.
    Append = 1,
    /// Raft: request for a vote.
    Vote = 2,
    /// Raft: request for a pre-vote.
    PreVote = 3,
    /// Raft: take over leadership.
    TransferLeader = 4,
    /// One chunk of a snapshot.
    SnapshotChunk = 5,
    /// A batch of commands for the leader.
    Propose = 16,
    /// A read index from the leader.
    ReadIndex = 17,
    /// Confirmation of a grant from the queue.
    Claim = 18,
    /// A node's status report.
    Status = 19,
    /// An operator's request for a change of members or of the leader.
    Operate = 20,
    /// Asks for a node's identity, cluster and bootstrap state. The only request allowed on [`PeerLane::Inquiry`].
    Introduce = 21,
    /// Committed entries, for a follower that cannot write its log.
    FetchEntries = 22,
    /// A request between the Redis ports, since cluster version 3.
    PeerQuery = 23,
    /// Asks for the wall clock, since cluster version 4.
    WallClock = 24,
    /// Asks for the term, the role and the end of the log. Versions up to 0.5.0 respond with a failure.
    RaftState = 25,
    /// Asks for recent digests of the lock table. Versions up to 0.7.0 respond with a failure.
    Digests = 26,
}

/// Why a call to a peer failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum CallError {
    /// The request was not sent, so the peer cannot have seen it.
    #[error("not sent: {0}")]
    NotSent(String),
    /// The peer may have acted on the call.
    #[error("no response: {0}")]
    NoResponse(String),
}

/// Makes calls to peers.
pub trait Transport: Send + Sync + 'static {
    /// Sends one request, and waits up to `timeout` for the response.
    ///
    /// Dropping the future discards the response, but does not cancel the request.
    fn call(
        &self,
        to: &PeerAddress,
        lane: PeerLane,
        kind: CallKind,
        body: Bytes,
        timeout: Duration,
    ) -> BoxFuture<'static, Result<Bytes, CallError>>;

    /// Like [`Self::call`], but never falls back to another address of the node. A response proves that the address
    /// works.
    fn call_exactly(
        &self,
        to: &PeerAddress,
        lane: PeerLane,
        kind: CallKind,
        body: Bytes,
        timeout: Duration,
    ) -> BoxFuture<'static, Result<Bytes, CallError>> {
        self.call(to, lane, kind, body, timeout)
    }

    /// Waits up to `patience` for the DNS lookup of the peer's host name, so that the next call can use the result.
    ///
    /// Fails with the reason if DNS is slow or does not respond. A failed call then says nothing about the peer. A name
    /// that is promptly reported as unknown is not an error here, and fails the call instead.
    fn wait_for_dns(&self, to: &PeerAddress, patience: Duration) -> BoxFuture<'static, Result<(), String>> {
        let _ = (to, patience);
        Box::pin(std::future::ready(Ok(())))
    }

    /// Whether the peer has an IP address, or a host name that has been resolved at least once.
    fn has_address(&self, _peer: &PeerAddress) -> bool {
        true
    }
}

/// Handles calls from peers.
pub trait PeerService: Send + Sync + 'static {
    /// Handles one request.
    ///
    /// Requests on one lane are dispatched in the order in which they were sent, and each returned future is polled
    /// once before the next request is dispatched. Responses may complete in any order.
    fn serve(&self, from: NodeId, kind: CallKind, body: Bytes) -> BoxFuture<'static, Bytes>;
}

pub(crate) fn random_u128<R: Runtime>() -> u128 {
    let mut rng = R::thread_rng();
    (u128::from(rng.next_u64()) << 64) | u128::from(rng.next_u64())
}
