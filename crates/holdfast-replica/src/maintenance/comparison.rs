//! Compares this node's lock table with those of the other members.
//!
//! Raft gives every replica the same log, but a bug in the state machine can still give them different tables. Each node
//! therefore hashes its table at the [checkpoints](crate::apply::checkpoints), which have the same log indexes on all
//! nodes. An idle cluster has no checkpoints, so a node also hashes the state in which it has come to rest. Nodes keep their
//! last few digests in memory, and poll each other for them.
//!
//! Only two different digests at the same index of the same cluster are a mismatch. A mismatch is reported, but changes
//! nothing else, because a node cannot know which side is right (`docs/design/replica-comparison.md`).

mod ledger;

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::join_all;
use openraft_rt::Instant as _;
use tokio::sync::oneshot;

use self::ledger::Ledger;
use crate::apply::checkpoints::Checkpoint;
use crate::apply::effects::Effects;
use crate::network::messages::{self, Digests};
use crate::raft::consensus::Consensus;
use crate::runtime::env::{CallKind, Disk, NodeId, PeerAddress, PeerLane, Runtime, Transport};
use crate::runtime::local_node::LocalNode;

/// How often in each period a node polls its peers, and checks whether it is idle.
const POLLS_PER_PERIOD: u32 = 12;
const POLL_TIMEOUT: Duration = Duration::from_secs(1);

/// The results of comparing this node's lock table with those of the other members.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ComparisonStatus {
    /// The mismatches since this node started, counted once for each member and log index.
    pub mismatches: u64,
    /// The time since the last comparison with each member. A member that was never compared is absent.
    pub ages: BTreeMap<NodeId, Duration>,
}

/// Hashes this node's state, and compares the digests with those of its peers.
pub(crate) struct Comparison<R: Runtime> {
    pub(crate) node: Arc<LocalNode>,
    pub(crate) consensus: Arc<Consensus<R>>,
    pub(crate) effects: Arc<Effects>,
    pub(crate) transport: Arc<dyn Transport>,
    /// Provides the thread for hashing.
    pub(crate) disk: Arc<dyn Disk>,
    pub(crate) period: Duration,
    pub(crate) ledger: Mutex<Ledger<R::Instant>>,
}

impl<R: Runtime> Comparison<R> {
    /// Hashes one state at a time, once the log has been replayed.
    pub(crate) async fn hash_states(self: Arc<Self>) {
        self.node.has_recovered.wait_for(|recovered| *recovered).await;
        let mut checkpoints = self.effects.checkpoints.subscribe(self.period);
        let mut next_idle_hash = R::Instant::now();
        loop {
            let index = self.applied_index();
            let next = R::timeout(self.period / POLLS_PER_PERIOD, checkpoints.recv());
            let checkpoint = next.await.ok().flatten();
            if self.consensus.others().is_empty() {
                continue;
            }
            if let Some(checkpoint) = checkpoint {
                self.hash(checkpoint).await;
            } else if next_idle_hash <= R::Instant::now()
                && let Some(resting) = self.unhashed_state_at(index)
            {
                // Without this limit, a write every few seconds would cost a hash each time.
                next_idle_hash = R::Instant::now() + self.period;
                self.hash(resting).await;
            }
        }
    }

    /// Polls the other members for their digests, and logs each new mismatch.
    pub(crate) async fn poll_peers(self: Arc<Self>) {
        loop {
            R::sleep(self.period / POLLS_PER_PERIOD).await;
            if self.ledger().own().is_empty() || self.node.is_refused() || self.node.removed.get().is_some() {
                continue;
            }
            let others = self.consensus.others();
            let polls = others.iter().map(|peer| self.digests_of(peer));
            let digests = join_all(polls).await;
            let responses = others.iter().map(|peer| peer.node).zip(digests).collect();
            let applied_index = self.applied_index();
            let found = self.ledger().compare(&responses, applied_index, R::Instant::now());
            for index in found {
                let mismatch = self.ledger().describe_at(self.node.id, index);
                tracing::error!(index, "{}", with_advice(&mismatch));
            }
        }
    }

    /// The response to a peer's poll.
    pub(crate) fn digests(&self) -> Digests {
        let cluster = self.effects.progress.get().cluster;
        Digests { cluster, by_index: self.ledger().own().clone() }
    }

    /// The message for the operator, if the last comparison with any member was a mismatch.
    pub(crate) fn warning(&self) -> Option<String> {
        self.ledger().describe(self.node.id).as_deref().map(with_advice)
    }

    /// Whether the last comparison with each member was a match. A member that was never compared is absent.
    pub(crate) fn matches(&self) -> BTreeMap<NodeId, bool> {
        self.ledger().matches()
    }

    pub(crate) fn status(&self) -> ComparisonStatus {
        let ledger = self.ledger();
        let ages = ledger.last_compared().map(|(node, at)| (node, at.elapsed())).collect();
        ComparisonStatus { mismatches: ledger.mismatches(), ages }
    }

    /// The current state, if it is still at `index` and has no digest yet.
    fn unhashed_state_at(&self, index: u64) -> Option<Checkpoint> {
        if self.ledger().own().contains_key(&index) {
            return None;
        }
        self.consensus.machine.read(|state| {
            (state.position().index == index).then(|| Checkpoint { index, state: state.table.snapshot() })
        })
    }

    async fn hash(&self, Checkpoint { index, state }: Checkpoint) {
        let (sender, receiver) = oneshot::channel();
        // Unlike `disk::blocking`, this does not keep the data directory locked while a node shuts down.
        self.disk.offload(Box::new(move || {
            let _ = sender.send(state.digest());
        }));
        if let Ok(digest) = receiver.await {
            self.ledger().record_own(index, digest);
        }
    }

    /// A peer's digests. Empty if the peer does not respond, is too old for the request, or has another cluster id.
    async fn digests_of(&self, peer: &PeerAddress) -> BTreeMap<u64, u64> {
        let call =
            self.transport.call(peer, PeerLane::Forward, CallKind::Digests, Bytes::new(), POLL_TIMEOUT);
        let digests = call.await.ok().and_then(|response| messages::decode::<Digests>(&response));
        let cluster = self.effects.progress.get().cluster;
        let comparable = digests.filter(|digests| cluster.is_some() && digests.cluster == cluster);
        comparable.map(|digests| digests.by_index).unwrap_or_default()
    }

    fn applied_index(&self) -> u64 {
        self.effects.progress.get().position.index
    }

    fn ledger(&self) -> MutexGuard<'_, Ledger<R::Instant>> {
        self.ledger.lock().expect("the mutex is not poisoned")
    }
}

fn with_advice(mismatch: &str) -> String {
    format!(
        "{mismatch}. A lock may be granted twice. Do not restart any node. Stop the clients, and follow \
         docs/operate/replica-mismatch.md"
    )
}
