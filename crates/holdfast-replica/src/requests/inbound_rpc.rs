//! Handles calls from peers: Raft's RPCs, forwarded commands and reads, and status requests.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use openraft::raft::{AppendEntriesRequest, TransferLeaderRequest, VoteRequest};
use openraft::storage::Snapshot;
use openraft_rt::Instant as _;

use crate::leader::peer_contacts::Direction;
use crate::membership::divergence;
use crate::network::messages::{self, ClaimCall, OperateCall, ProposeCall, ReadIndexReply};
use crate::raft::codec;
use crate::raft::consensus::Consensus;
use crate::raft::leader_faults::LeaderTerm;
use crate::raft::network::{ChunkCall, ChunkReply};
use crate::raft::types::Types;
use crate::raft::wire::{AppendCall, AppendReply, Wire};
use crate::requests::components::Components;
use crate::requests::{read_ahead, read_index};
use crate::runtime::env::{CallKind, NodeId, PeerService, Runtime};
use crate::storage::snapshot_files::SnapshotWriter;

const LOG_EVERY: Duration = Duration::from_secs(1);

struct Service<R: Runtime> {
    inner: Arc<Components<R>>,
    incoming: Mutex<Option<Incoming<R>>>,
}

struct Incoming<R: Runtime> {
    from: NodeId,
    meta: Vec<u8>,
    next: u64,
    writer: SnapshotWriter,
    bytes: u64,
    logged: R::Instant,
}

impl<R: Runtime> Incoming<R> {
    fn log_progress(&mut self) {
        if self.logged + LOG_EVERY <= R::Instant::now() {
            self.logged = R::Instant::now();
            tracing::info!(received = self.bytes, from = self.from, "catching up: receiving a snapshot");
        }
    }
}

/// An empty response, which callers treat as a failure. It is sent for malformed requests, to removed nodes and ignored
/// leaders, for premature vote requests, and by a node whose data directory was refused.
const MALFORMED: Bytes = Bytes::new();

impl<R: Runtime> Service<R> {
    fn new(inner: Arc<Components<R>>) -> Self {
        Self { inner, incoming: Mutex::new(None) }
    }

    async fn append(&self, from: NodeId, body: Bytes) -> Bytes {
        let Some(AppendCall { has_majority, now, request, stored }) = AppendCall::<R>::decode(&body) else {
            return MALFORMED;
        };
        let Components { node, consensus, .. } = &*self.inner;
        let leadership = &consensus.leadership;
        let leader @ LeaderTerm { term, .. } = LeaderTerm::of::<R>(&request.vote);
        // Up to 0.4.0, the stream of an old term can carry a later term's commit. It would commit overwritten entries.
        if request.leader_commit.is_some_and(|commit| codec::pair_of::<R>(&commit).0 > term) {
            return MALFORMED;
        }
        divergence::check_entries(node, consensus, leader, named_entries::<R>(&request)).await;
        if node.is_refused() {
            return MALFORMED;
        }
        leadership.note_sender(leader);
        if self.is_second_leader(leader) {
            return MALFORMED;
        }
        if let Some(stored) = stored {
            self.inner.boots.leaders_logs.note(from, stored);
        }
        // Recorded before the write, so that a follower with a stuck disk keeps forwarding calls.
        let is_known = leadership.follows_in(term);
        if is_known {
            leadership.heard_from_leader(term, now, has_majority);
        }
        if is_known && leadership.faults.is_ignored(leader) {
            return MALFORMED;
        }
        let arrived_without_majority = (!has_majority).then(R::Instant::now);
        let is_heartbeat = request.entries.is_empty();
        let earlier_flushes = consensus.flushes.earlier();
        let response = consensus.raft.append_entries(request).await.map(AppendReply::<R>::of);
        if is_heartbeat && matches!(response, Ok(AppendReply::Success)) {
            earlier_flushes.await;
        }
        let is_my_leader =
            matches!(&response, Ok(response) if !matches!(response, AppendReply::HigherVote(_)));
        if is_my_leader && !is_known {
            leadership.heard_from_leader(term, now, has_majority);
        }
        if is_my_leader && let Some(arrived) = arrived_without_majority {
            let timeout = leadership.lease().max(leadership.election_time());
            leadership.faults.note_no_majority(leader, arrived, timeout);
        }
        result(response)
    }

    /// Whether this node has already accepted a different leader in that term, which only a rollback can cause.
    ///
    /// openraft would treat the two as the same leader. So the messages are dropped, and the leader probe looks for proof of divergence.
    fn is_second_leader(&self, leader: LeaderTerm) -> bool {
        let saved = self.inner.storage.log.vote().and_then(|vote| codec::decode_vote::<R>(&vote).ok());
        let first = saved.filter(|vote| vote.committed).map(|vote| LeaderTerm::of::<R>(&vote));
        first.is_some_and(|first| first.term == leader.term && first.node != leader.node)
    }

    async fn vote(&self, from: NodeId, body: Bytes) -> Bytes {
        if self.inner.consensus.was_removed(from) || !self.inner.bootstrap.may_vote() {
            return MALFORMED;
        }
        match VoteRequest::<Types<R>>::decode(&body) {
            Some(request) => result(self.inner.consensus.handle_vote(request).await),
            None => MALFORMED,
        }
    }

    async fn pre_vote(&self, from: NodeId, body: Bytes) -> Bytes {
        if self.inner.consensus.was_removed(from) || !self.inner.bootstrap.may_vote() {
            return MALFORMED;
        }
        match VoteRequest::<Types<R>>::decode(&body) {
            Some(request) => {
                let theirs = request.last_log_id;
                let response = self.inner.consensus.handle_pre_vote(request, self.can_reach(from)).await;
                if response.as_ref().is_ok_and(|response| response.last_log_id > theirs) {
                    self.inner.election.outdated_candidates.change(|count| {
                        *count += 1;
                        true
                    });
                }
                result(response)
            }
            None => MALFORMED,
        }
    }

    fn status(&self, from: NodeId) -> Bytes {
        self.inner.reports.contacts.note(from, Direction::Incoming);
        self.inner.report().encode()
    }

    async fn raft_state(&self, from: NodeId) -> Bytes {
        let Some(mut state) = self.inner.consensus.state().await else { return MALFORMED };
        // A successor that this node cannot reach would be replaced in turn, and the leadership could circle forever.
        state.would_vote = state.would_vote && self.inner.bootstrap.may_vote() && self.can_reach(from).await;
        messages::encode(&state)
    }

    async fn can_reach(&self, node: NodeId) -> bool {
        let Some(address) = self.inner.consensus.leadership.address_of(node) else { return false };
        self.inner.reports.of(&address).await.is_some()
    }

    async fn transfer_leader(&self, body: Bytes) -> Bytes {
        match TransferLeaderRequest::<Types<R>>::decode(&body) {
            Some(request) => result(self.inner.consensus.raft.handle_transfer_leader(request).await),
            None => MALFORMED,
        }
    }

    async fn snapshot_chunk(&self, from: NodeId, body: Bytes) -> Bytes {
        let Some(chunk) = messages::decode::<ChunkCall>(&body) else { return MALFORMED };
        let reply = self.take_chunk(from, chunk).await;
        messages::encode(&reply.unwrap_or_else(|error| ChunkReply::Failed(error.to_string())))
    }

    async fn take_chunk(&self, from: NodeId, chunk: ChunkCall) -> std::io::Result<ChunkReply> {
        let meta = codec::decode_meta::<R>(&chunk.meta)?;
        let vote = codec::decode_vote::<R>(&chunk.vote)?;
        let Components { node, consensus, .. } = &*self.inner;
        let last = meta.last_log_id.as_ref().map(codec::pair_of::<R>);
        let leader = LeaderTerm::of::<R>(&vote);
        divergence::check_entries(node, consensus, leader, last.into_iter()).await;
        if node.is_refused() || self.is_second_leader(leader) {
            return Ok(ChunkReply::Failed("the follower's history contradicts the leader's".into()));
        }
        let current = self.incoming.lock().expect("the mutex is not poisoned").take();
        let mut incoming = match current {
            _ if chunk.number == 0 => {
                let writer = self.inner.consensus.snapshots.begin(&meta).await?;
                let logged = R::Instant::now();
                Incoming { from, meta: chunk.meta.clone(), next: 0, writer, bytes: 0, logged }
            }
            Some(incoming)
                if incoming.from == from && incoming.meta == chunk.meta && incoming.next == chunk.number =>
            {
                incoming
            }
            _ => return Ok(ChunkReply::OutOfOrder),
        };
        incoming.bytes += chunk.bytes.len() as u64;
        incoming.log_progress();
        incoming.writer.write_chunk(Bytes::from(chunk.bytes)).await?;
        incoming.next += 1;
        if !chunk.is_last {
            *self.incoming.lock().expect("the mutex is not poisoned") = Some(incoming);
            return Ok(ChunkReply::Next);
        }
        let snapshot = incoming.writer.finish().await?;
        let installed =
            self.inner.consensus.raft.install_full_snapshot(vote, Snapshot { meta, snapshot }).await;
        let response = installed.map_err(std::io::Error::other)?;
        Ok(ChunkReply::Done(codec::encode_vote::<R>(&response.vote).to_vec()))
    }

    async fn propose(&self, from: NodeId, body: Bytes) -> Bytes {
        let Some(call) = ProposeCall::decode(&body) else { return MALFORMED };
        messages::encode(&self.inner.serve_forwarded(from, call).await)
    }

    /// `vote` is the caller's. Older versions send an empty body.
    async fn read_index(&self, from: NodeId, vote: Bytes) -> Bytes {
        let Consensus { raft, leadership, .. } = &*self.inner.consensus;
        let point = match read_index::point_for_follower(raft, leadership, from, &vote).await {
            Some(point) => Ok(point),
            None => self.inner.reads.point(read_index::ReadOrigin::Follower).await,
        };
        messages::encode(&match point {
            Ok(point) => {
                self.inner.effects.pacing.request_commit_push(from, point.index);
                ReadIndexReply::Index { index: point.index, now: point.now }
            }
            Err(_) => ReadIndexReply::NotLeader,
        })
    }

    async fn operate(&self, body: Bytes) -> Bytes {
        let Some(call) = messages::decode::<OperateCall>(&body) else { return MALFORMED };
        messages::encode(&self.inner.members.handle_operator_call(call).await)
    }

    async fn claim(&self, body: Bytes) -> Bytes {
        let Some(call) = messages::decode::<ClaimCall>(&body) else { return MALFORMED };
        messages::encode(&self.inner.handle_claim(&call).await)
    }
}

/// The term and index of each entry of the leader's log that an append names.
fn named_entries<R: Runtime>(
    request: &AppendEntriesRequest<Types<R>>,
) -> impl Iterator<Item = (u64, u64)> + Clone + Send {
    let sent = request.entries.iter().map(|entry| &entry.log_id);
    sent.chain(&request.prev_log_id).chain(&request.leader_commit).map(codec::pair_of::<R>)
}

fn result<T: Wire, E: std::fmt::Display>(response: Result<T, E>) -> Bytes {
    response.map_err(|error| error.to_string()).encode()
}

/// Gives each call's future its own handle to the service.
pub(crate) struct SharedService<R: Runtime>(Arc<Service<R>>);

impl<R: Runtime> SharedService<R> {
    pub(crate) fn new(inner: Arc<Components<R>>) -> Self {
        Self(Arc::new(Service::new(inner)))
    }
}

impl<R: Runtime> PeerService for SharedService<R> {
    fn serve(&self, from: NodeId, kind: CallKind, body: Bytes) -> BoxFuture<'static, Bytes> {
        let service = self.0.clone();
        async move {
            match kind {
                // A node that has diverged still reports, so that every member's health shows the cause.
                CallKind::Status if service.inner.node.divergence().is_some() => service.status(from),
                _ if service.inner.node.is_refused() => MALFORMED,
                CallKind::Append => service.append(from, body).await,
                CallKind::Vote => service.vote(from, body).await,
                CallKind::PreVote => service.pre_vote(from, body).await,
                CallKind::RaftState => service.raft_state(from).await,
                CallKind::Digests => messages::encode(&service.inner.comparison.digests()),
                CallKind::TransferLeader => service.transfer_leader(body).await,
                CallKind::SnapshotChunk => service.snapshot_chunk(from, body).await,
                CallKind::Propose => service.propose(from, body).await,
                CallKind::ReadIndex => service.read_index(from, body).await,
                CallKind::FetchEntries => {
                    read_ahead::serve::<R>(&service.inner.storage.log, &service.inner.effects, &body)
                        .await
                        .unwrap_or(MALFORMED)
                }
                CallKind::PeerQuery => {
                    let handlers =
                        service.inner.peer_message_handlers.read().expect("the mutex is not poisoned");
                    handlers
                        .iter()
                        .map(|handler| handler(&body))
                        .find(|response| !response.is_empty())
                        .unwrap_or(MALFORMED)
                }
                CallKind::WallClock => messages::encode(&(service.inner.node.wall_clock)()),
                CallKind::Claim => service.claim(body).await,
                CallKind::Status => service.status(from),
                CallKind::Operate => service.operate(body).await,
                CallKind::Introduce => messages::encode(&service.inner.bootstrap.introduce(from)),
            }
        }
        .boxed()
    }
}

#[cfg(test)]
#[allow(clippy::disallowed_methods, reason = "on tokio's paused clock")]
mod tests {
    use std::collections::BTreeMap;

    use holdfast_core::ClusterTime;
    use holdfast_core::{ClusterId, LockTable, StorageId, VersionRange};
    use openraft::EntryPayload;
    use openraft_rt_tokio::TokioRuntime;

    use super::*;
    use crate::raft::founding::meta_of;
    use crate::raft::types::{Entry, LogId, VoteOf};
    use crate::requests::replica::Replica;
    use crate::storage::disk::MemoryDisk;

    type R = TokioRuntime;

    const LEADER: NodeId = 2;

    /// A follower, with the test as its leader in term 2.
    struct Follower {
        replica: Replica<R>,
        service: Arc<dyn PeerService>,
    }

    impl Follower {
        async fn start(disk: &Arc<MemoryDisk>) -> Self {
            let replica = crate::start::compatibility_tests::start(disk, VersionRange::SUPPORTED).await;
            let service = replica.service();
            Self { replica, service }
        }

        async fn send_snapshot(&self, index: u64) {
            let members = (1..=3).map(|node| (node, format!("127.0.0.1:{node}"))).collect::<BTreeMap<_, _>>();
            let directories = (1..=3).map(|node| (node, StorageId(node.into())));
            let mut view = LockTable::bootstrap(ClusterId(5), directories, 0).snapshot();
            let pieces: Vec<_> = std::iter::from_fn(|| view.next_piece()).collect();
            let last = pieces.len() - 1;
            for (number, bytes) in pieces.into_iter().enumerate() {
                let chunk = ChunkCall {
                    vote: codec::encode_vote::<R>(&VoteOf::<R>::new_committed(2, LEADER)).to_vec(),
                    meta: codec::encode_meta::<R>(&meta_of::<R>((2, index), &members)).to_vec(),
                    number: number.try_into().unwrap(),
                    is_last: number == last,
                    bytes,
                };
                let reply =
                    self.service.serve(LEADER, CallKind::SnapshotChunk, messages::encode(&chunk)).await;
                let reply = messages::decode::<ChunkReply>(&reply).unwrap();
                assert!(matches!(reply, ChunkReply::Next | ChunkReply::Done(_)), "{reply:?}");
            }
        }

        async fn append(&self, entries: std::ops::Range<u64>, committed: u64) {
            let response = self.try_append(entries, codec::new_log_id::<R>(2, committed)).await;
            let response = Result::<AppendReply<R>, String>::decode(&response).unwrap();
            assert!(matches!(response, Ok(AppendReply::Success)), "{response:?}");
        }

        async fn try_append(&self, entries: std::ops::Range<u64>, committed: LogId<R>) -> Bytes {
            let log_id = |index| codec::new_log_id::<R>(2, index);
            let entry = |index| Entry::<R> { log_id: log_id(index), payload: EntryPayload::Blank };
            let request = AppendEntriesRequest::<Types<R>> {
                vote: VoteOf::<R>::new_committed(2, LEADER),
                prev_log_id: Some(log_id(entries.start - 1)),
                entries: entries.map(entry).collect(),
                leader_commit: Some(committed),
            };
            let call = AppendCall { has_majority: true, now: ClusterTime(1), request, stored: None };
            self.service.serve(LEADER, CallKind::Append, call.encode()).await
        }

        async fn applies(&self, index: u64) -> bool {
            self.replica.0.effects.wait_until_applied::<R>(index, Duration::from_secs(10)).await
        }
    }

    #[tokio::test(start_paused = true)]
    async fn an_append_whose_commit_id_has_a_later_term_is_rejected() {
        let follower = Follower::start(&Arc::default()).await;
        follower.send_snapshot(5).await;
        follower.append(6..11, 5).await;
        assert_eq!(follower.try_append(11..11, codec::new_log_id::<R>(3, 8)).await, MALFORMED);
        assert!(!follower.applies(6).await);
        follower.replica.shutdown().await;
    }

    #[tokio::test(start_paused = true)]
    async fn a_follower_that_cannot_write_confirms_no_heartbeat() {
        let disk = Arc::new(MemoryDisk::new());
        let follower = Follower::start(&disk).await;
        follower.send_snapshot(5).await;
        follower.append(6..7, 5).await;
        disk.set_capacity(Some(16 << 10));
        for entries in [7..1_000, 7..7] {
            assert!(tokio::time::timeout(Duration::from_secs(1), follower.append(entries, 5)).await.is_err());
        }
    }

    #[tokio::test]
    async fn a_follower_ahead_of_a_snapshot_applies_all_committed_entries() {
        let follower = Follower::start(&Arc::default()).await;
        follower.send_snapshot(5).await;
        assert!(follower.applies(5).await);
        follower.append(6..11, 5).await;
        follower.send_snapshot(8).await;
        follower.append(11..11, 10).await; // A heartbeat.
        assert!(follower.applies(10).await, "applied up to {}", follower.replica.status().applied_index);
        follower.replica.shutdown().await;
    }

    #[tokio::test(start_paused = true)]
    async fn a_snapshot_that_the_unsynced_log_covers_is_not_acknowledged_and_survives_its_loss() {
        const LAST: u64 = 1_000;
        // openraft skips both snapshots as already committed.
        for index in [LAST - 1, LAST] {
            let disk = Arc::new(MemoryDisk::new());
            let follower = Follower::start(&disk).await;
            follower.send_snapshot(5).await;
            assert!(follower.applies(5).await);
            disk.set_capacity(Some(16 << 10)); // Enough for the snapshot, but not for the entries.
            let append = tokio::time::timeout(Duration::from_millis(100), follower.append(6..LAST + 1, LAST));
            assert!(append.await.is_err(), "the entries are not durable");
            assert_eq!(follower.replica.0.storage.log.last().unwrap().index, LAST);
            let sent = tokio::time::timeout(Duration::from_secs(10), follower.send_snapshot(index));
            assert!(sent.await.is_err(), "the reply waits for the log");

            disk.crash(|_| 0);
            let restarted = Follower::start(&Arc::new(disk.copy())).await;
            assert!(restarted.applies(index).await);
            restarted.append(index + 1..index + 2, index).await; // The leader continues after the snapshot.
            restarted.replica.shutdown().await;
        }
    }
}
