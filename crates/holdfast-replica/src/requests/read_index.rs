//! The read index, which makes reads linearizable without writing to the log.
//!
//! A node's table may be stale, even if the node believes that it is the leader. So the leader takes its commit index
//! and confirms with a quorum that it still leads. Any node that has applied that index can then read its own table.
//!
//! Concurrent reads share one round. A read must only use a round that started after the read arrived, because an
//! earlier round could miss an acknowledged write.

use std::sync::Arc;
use std::time::Duration;

use holdfast_core::ClusterTime;
use holdfast_core::planted::{Bug, if_planted, planted};
use openraft::ReadPolicy;
use openraft_rt::{Instant as _, Select2};
use tokio::sync::{mpsc, oneshot};

use crate::network::messages::{self, ReadIndexReply};
use crate::propose::error::RequestError;
use crate::raft::codec;
use crate::raft::leadership::{Leader, Leadership};
use crate::raft::state_machine::Raft;
use crate::runtime::env::{CallKind, NodeId, PeerAddress, PeerLane, Runtime, Transport};
use crate::runtime::metrics::Metrics;
use crate::runtime::overload::Overload;

/// The maximum number of reads waiting for the next round.
const QUEUE_LEN_MAX: usize = 65_536;
/// The timeout of one round. A follower responds only after its current fsync has finished.
const ROUND_TIMEOUT: Duration = Duration::from_millis(700);
/// The timeout of a follower's request to the leader. Between distant sites, it often takes four round trips: its own, the
/// rest of the leader's current round, and two heartbeats for the next round.
const REMOTE_ROUND_TIMEOUT: Duration = Duration::from_millis(1_400);
const NO_LEADER_TIMEOUT: Duration = Duration::from_millis(2_000);
const POLL_EVERY: Duration = Duration::from_millis(20);

/// The index that a read must see applied.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ReadPoint {
    pub(crate) index: u64,
    pub(crate) now: ClusterTime,
}

/// Who needs a read index.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum ReadOrigin {
    Client,
    /// Its read is never forwarded again.
    Follower,
}

type Reply = oneshot::Sender<Result<ReadPoint, RequestError>>;

struct Reader<R: Runtime> {
    reply: Reply,
    since: R::Instant,
    origin: ReadOrigin,
}

/// The handle for requesting a read index. Cheap to clone.
pub(crate) struct Reads<R: Runtime> {
    queue: mpsc::Sender<Reader<R>>,
    metrics: Arc<Metrics>,
}

impl<R: Runtime> Clone for Reads<R> {
    fn clone(&self) -> Self {
        Self { queue: self.queue.clone(), metrics: self.metrics.clone() }
    }
}

impl<R: Runtime> Reads<R> {
    /// Returns the index that a read starting now must see.
    pub(crate) async fn point(&self, origin: ReadOrigin) -> Result<ReadPoint, RequestError> {
        let (reply, receiver) = oneshot::channel();
        let since = R::Instant::now();
        self.queue.try_send(Reader { reply, since, origin }).map_err(|error| match error {
            mpsc::error::TrySendError::Full(_) => RequestError::overloaded(Overload::Reads, &self.metrics),
            mpsc::error::TrySendError::Closed(_) => RequestError::Closing,
        })?;
        receiver.await.unwrap_or(Err(RequestError::Closing))
    }
}

pub(crate) struct Rounds<R: Runtime> {
    queue: mpsc::Receiver<Reader<R>>,
    raft: Raft<R>,
    transport: Arc<dyn Transport>,
    leadership: Arc<Leadership<R>>,
    metrics: Arc<Metrics>,
}

impl<R: Runtime> Rounds<R> {
    pub(crate) fn new(
        raft: Raft<R>,
        transport: Arc<dyn Transport>,
        leadership: Arc<Leadership<R>>,
        metrics: Arc<Metrics>,
    ) -> (Reads<R>, Self) {
        let (sender, queue) = mpsc::channel(QUEUE_LEN_MAX);
        let reads = Reads { queue: sender, metrics: metrics.clone() };
        (reads, Self { queue, raft, transport, leadership, metrics })
    }

    pub(crate) async fn run(mut self) {
        let mut waiting = Vec::new();
        loop {
            self.step(&mut waiting).await;
        }
    }

    async fn step(&mut self, waiting: &mut Vec<Reader<R>>) {
        if waiting.is_empty() {
            match self.queue.recv().await {
                Some(reader) => waiting.push(reader),
                None => std::future::pending().await,
            }
        }
        while let Ok(reader) = self.queue.try_recv() {
            waiting.push(reader);
        }
        let (point, why) = match self.leadership.leader() {
            Leader::Me(_) => (self.local_round().await, "this node has lost its majority"),
            Leader::Other(leader) => {
                fail_where(
                    waiting,
                    |reader| reader.origin == ReadOrigin::Follower,
                    "this node is not the leader",
                );
                if waiting.is_empty() {
                    return;
                }
                (self.remote_round(&leader).await, "the leader does not respond")
            }
            Leader::Nobody(why) => (None, why),
        };
        match point {
            Some(point) => {
                let now = R::Instant::now();
                for reader in waiting.drain(..) {
                    self.metrics.read_index.count_span(now - reader.since);
                    let _ = reader.reply.send(Ok(point));
                }
            }
            None => self.retry_later(waiting, why).await,
        }
    }

    async fn local_round(&self) -> Option<ReadPoint> {
        if_planted!(OldLeaderReadsStale, return Some(self.leadership.leading()?.unconfirmed_point()));
        let confirmed = async {
            let term = self.leadership.leading()?.term;
            let (read_log_id, _) = self.raft.get_read_log_id(ReadPolicy::ReadIndex).await.ok()?;
            let leading = self.leadership.leading().filter(|leading| leading.term == term)?;
            Some(ReadPoint { index: read_log_id.index(), now: leading.now() })
        };
        R::timeout(self.leadership.stretch(ROUND_TIMEOUT), confirmed).await.ok()?
    }

    async fn remote_round(&self, leader: &PeerAddress) -> Option<ReadPoint> {
        let lane = PeerLane::Forward;
        // Reads the vote from the Raft core, because the metrics may lag.
        let vote = self.raft.with_raft_state(|state| *state.vote_ref()).await.ok()?;
        let body = codec::encode_vote::<R>(&vote);
        let timeout = self.leadership.stretch(REMOTE_ROUND_TIMEOUT);
        let call = self.transport.call(leader, lane, CallKind::ReadIndex, body, timeout);
        let Select2::First(response) = R::select2(call, self.leadership.changes_from(leader)).await else {
            return None;
        };
        match messages::decode(&response.ok()?)? {
            ReadIndexReply::Index { index, now } => Some(ReadPoint { index, now }),
            ReadIndexReply::NotLeader => None,
        }
    }

    async fn retry_later(&self, waiting: &mut Vec<Reader<R>>, why: &str) {
        let now = R::Instant::now();
        fail_where(
            waiting,
            |reader| reader.origin == ReadOrigin::Follower || reader.since + NO_LEADER_TIMEOUT <= now,
            why,
        );
        R::sleep(POLL_EVERY).await;
    }
}

/// Returns a read index without a round, if the leader and the calling follower form a quorum.
///
/// `vote` is the follower's at the time of its call. If it equals the leader's, no other leader had been elected by
/// then, because that needs the vote of one of the two.
pub(crate) async fn point_for_follower<R: Runtime>(
    raft: &Raft<R>,
    leadership: &Leadership<R>,
    follower: NodeId,
    vote: &[u8],
) -> Option<ReadPoint> {
    let vote = codec::decode_vote::<R>(vote).ok()?;
    let leading = leadership.leading()?; // It has applied an entry of its term.
    let index = raft.with_raft_state(move |state| {
        let leader = vote.leader_id().voted_for;
        let voters = state.membership_state.effective().membership().get_joint_config();
        let are_majority = match &voters[..] {
            [voters] => voters.len() <= 3 && voters.contains(&follower) && voters.contains(&leader),
            _ => false, // A joint configuration needs a full round.
        };
        let follows = *state.vote_ref() == vote || planted(Bug::OldLeaderReadsStale);
        let leads =
            state.server_state.is_leader() && follows && state.vote_ref().leader_id().term == leading.term;
        (leads && are_majority).then(|| state.local_committed().map_or(0, |log_id| log_id.index))
    });
    Some(ReadPoint { index: index.await.ok()??, now: leading.now() })
}

fn fail_where<R: Runtime>(waiting: &mut Vec<Reader<R>>, must_fail: impl Fn(&Reader<R>) -> bool, why: &str) {
    for reader in std::mem::take(waiting) {
        if must_fail(&reader) {
            let _ = reader.reply.send(Err(RequestError::NoLeader(why.to_owned())));
        } else {
            waiting.push(reader);
        }
    }
}
