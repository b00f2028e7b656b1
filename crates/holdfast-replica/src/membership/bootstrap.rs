//! Bootstraps a new cluster, once all initial members are reachable and none belongs to another cluster.
//!
//! An unreachable node may have a newer state or belong to a running cluster, so both phases wait for every node:
//!
//! 1. **Founding.** Nodes with empty data directories and the same list wait for each other. The lowest id creates the
//!    initial state (cluster id, members, storage ids) and sends it to the others as a snapshot.
//! 2. **Beginning.** After a founding or a restore, a member stays out of elections until it has reached all other
//!    members in the same state, or one whose cluster has had a leader and accepts it.
//!
//! See `docs/design/cluster-formation.md`.

use std::collections::BTreeMap;
use std::io;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::join_all;
use holdfast_core::planted::if_planted;
use holdfast_core::{ClusterId, ClusterVersion, LockTable, StorageId};
use openraft::rt::WatchReceiver;
use openraft::storage::Snapshot;
use openraft_rt::Select2;
use serde::{Deserialize, Serialize};

use crate::apply::effects::Effects;
use crate::membership::boots::BootTracker;
use crate::network::limits::LOOKUP_TIMEOUT;
use crate::network::{ClusterAncestry, messages};
use crate::propose::error::RequestError;
use crate::raft::codec;
use crate::raft::consensus::Consensus;
use crate::raft::founding::{FIRST_POINT, meta_of, vote_of_founder};
use crate::raft::listener::Progress;
use crate::raft::network::{ChunkCall, ChunkReply};
use crate::runtime::env::{
    CallError, CallKind, NodeId, PeerAddress, PeerLane, Runtime, Transport, random_u128,
};
use crate::runtime::local_node::LocalNode;
use crate::runtime::watch::Watched;
use crate::storage::lineage::KnownPeer;
use crate::storage::log::{Log, LogPoint};
use crate::storage::stores::Storage;

/// The pause between rounds doubles up to `PAUSE_MAX`.
const PAUSE_MIN: Duration = Duration::from_millis(20);
const PAUSE_MAX: Duration = Duration::from_secs(1);
const ASK_TIMEOUT: Duration = Duration::from_millis(500);
const SEND_TIMEOUT: Duration = Duration::from_secs(5);
/// After a slow DNS lookup, the first call can fail because the link is backing off or is still connecting.
const ASKS_AFTER_SLOW_LOOKUP: u32 = 3;
/// The pause before a peer that did not respond is asked again, while the lookup of another peer hangs.
const ASK_AGAIN_AFTER: Duration = Duration::from_millis(100);
/// Obstacles are logged only after this many rounds, because nodes do not start simultaneously.
const QUIET_ROUNDS: u32 = 5;

/// The reply to an introduction call, which any node may make.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Introduction {
    storage: StorageId,
    cluster: Option<ClusterId>,
    ancestors: Vec<u128>,
    /// Whether the responding node's cluster has ever had a leader.
    has_begun: bool,
    /// Its `--initial-cluster`, while it has no cluster.
    first_members: BTreeMap<NodeId, String>,
    /// The storage id that is registered for the caller.
    caller_storage: Option<StorageId>,
    /// Whether the caller is a member of its cluster.
    is_caller_member: bool,
    /// The highest committed index that the caller has stored.
    caller_stored_index: Option<u64>,
    /// The last boot of each member.
    pub(crate) last_boots: BTreeMap<NodeId, KnownPeer>,
    /// The newest cluster version at which it would found a cluster.
    newest: ClusterVersion,
}

impl Introduction {
    pub(crate) fn ancestry(&self) -> Option<ClusterAncestry> {
        let ancestors = self.ancestors.clone();
        self.cluster.map(|cluster| ClusterAncestry { cluster: cluster.0, ancestors })
    }
}

#[derive(Default)]
pub(crate) struct BootstrapState {
    /// All members were reached, so the first election may start.
    may_start_election: AtomicBool,
    /// Why the bootstrap is blocked.
    obstacle: Watched<Option<String>>,
    /// The obstacle persists, so calls fail without waiting for a leader.
    is_blocked: AtomicBool,
    /// The index that this node had stored before its restart, according to its peers.
    had_stored: OnceLock<u64>,
}

/// Whether the cluster has had a leader. Right after a restart only the log shows this: it extends past the initial
/// state.
pub(crate) fn has_begun(progress: &Progress, log: &Log) -> bool {
    let goes_on = || log.last().is_some_and(|last| last.index > progress.position.index);
    progress.cluster.is_some() && (!progress.needs_fence_advance || goes_on())
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stage {
    /// The node has an `--initial-cluster` list, but no cluster yet.
    Founding,
    /// The node has the initial state, but the cluster has never had a leader.
    Beginning,
    /// The bootstrap is complete, or the node is waiting for a leader to add it.
    Over,
}

enum Finding {
    /// The peer is at the same stage.
    Ready(StorageId, ClusterVersion),
    /// The peer belongs to this node's cluster, which already exists.
    HasBegun,
    /// The peer blocks the bootstrap for this reason.
    Obstacle(String),
}

/// Creates the cluster, and decides when this node may vote.
pub(crate) struct Bootstrap<R: Runtime> {
    pub(crate) node: Arc<LocalNode>,
    pub(crate) consensus: Arc<Consensus<R>>,
    pub(crate) effects: Arc<Effects>,
    pub(crate) storage: Arc<Storage>,
    pub(crate) transport: Arc<dyn Transport>,
    pub(crate) boots: Arc<BootTracker<R>>,
    /// The `--initial-cluster` list.
    pub(crate) first_members: BTreeMap<NodeId, String>,
    pub(crate) state: BootstrapState,
}

impl<R: Runtime> Bootstrap<R> {
    /// Why the bootstrap is blocked, if it is.
    pub(crate) fn obstacle(&self) -> Option<String> {
        self.state.obstacle.get()
    }

    /// Rejects calls while the bootstrap is blocked.
    pub(crate) fn check(&self) -> Result<(), RequestError> {
        if !self.state.is_blocked.load(Ordering::Relaxed) {
            return Ok(());
        }
        let what = self.obstacle().unwrap_or_default();
        Err(RequestError::NoLeader(format!("the cluster cannot start: {what}")))
    }

    fn stage(&self) -> Stage {
        let progress = self.effects.progress.get();
        let may_start_election = || self.state.may_start_election.load(Ordering::Relaxed);
        match progress.cluster {
            Some(_) if !has_begun(&progress, &self.storage.log) && !may_start_election() => Stage::Beginning,
            None if self.storage.log.last().is_none() && !self.first_members.is_empty() => Stage::Founding,
            _ => Stage::Over,
        }
    }

    /// A node votes only once its log has every entry that it stored before the restart.
    pub(crate) fn may_vote(&self) -> bool {
        let had_stored = self.state.had_stored.get();
        let has_all = |last: LogPoint| had_stored.is_some_and(|had_stored| last.index >= *had_stored);
        self.storage.log.last().is_some_and(has_all) && self.stage() == Stage::Over && !self.node.is_refused()
    }

    /// The other members, or the other listed nodes if this node has no membership yet.
    pub(crate) fn expected_peers(&self) -> Vec<PeerAddress> {
        match self.consensus.membership().voters().is_empty() {
            true => addresses(&self.first_members, self.node.id),
            false => self.consensus.others(),
        }
    }

    /// Asks the other members for their introductions, and does not mistake slow DNS for an unreachable peer.
    ///
    /// It stops waiting for lookups soon after a majority has responded, so that the name of a dead machine cannot delay
    /// an election. While it waits, it asks the failed peers again, because one that starts late may complete that
    /// majority.
    async fn introductions_of_members(&self) -> Vec<Option<Introduction>> {
        let (others, voters) = (self.consensus.others(), self.consensus.membership().voters());
        let responding_voters = Watched::new(usize::from(voters.contains(&self.node.id)));
        let has_waited_enough = || async {
            responding_voters.wait_for(|responding| *responding > voters.len() / 2).await;
            R::sleep(ASK_TIMEOUT * ASKS_AFTER_SLOW_LOOKUP).await;
        };
        let pending_lookups = &Watched::new(others.len());
        let (responding_voters, voters) = (&responding_voters, &voters);
        let ask = |peer: PeerAddress| async move {
            let end_lookup = || {
                pending_lookups.change(|pending| {
                    *pending -= 1;
                    true
                });
            };
            let mut intro = if self.transport.wait_for_dns(&peer, ASK_TIMEOUT).await.is_ok() {
                end_lookup();
                self.introduction_of(&peer).await.ok()
            } else {
                let intro = Self::unless(has_waited_enough(), self.ask_after_slow_lookup(&peer)).await;
                end_lookup();
                intro.flatten()
            };
            if intro.is_none() {
                let lookups_ended = pending_lookups.wait_for(|pending| *pending == 0);
                intro = Self::unless(lookups_ended, self.ask_until_it_responds(&peer)).await;
            }
            if intro.is_some() && voters.contains(&peer.node) {
                responding_voters.change(|responding| {
                    *responding += 1;
                    true
                });
            }
            intro
        };
        join_all(others.into_iter().map(ask)).await
    }

    /// Returns the result of `work`, unless `stop` completes first.
    async fn unless<T>(stop: impl Future + Send, work: impl Future<Output = T> + Send) -> Option<T> {
        match R::select2(work, stop).await {
            Select2::First(result) => Some(result),
            Select2::Second(_) => None,
        }
    }

    async fn ask_until_it_responds(&self, peer: &PeerAddress) -> Introduction {
        loop {
            R::sleep(ASK_AGAIN_AFTER).await;
            if let Ok(intro) = self.introduction_of(peer).await {
                return intro;
            }
        }
    }

    async fn ask_after_slow_lookup(&self, peer: &PeerAddress) -> Option<Introduction> {
        self.transport.wait_for_dns(peer, LOOKUP_TIMEOUT).await.ok()?;
        for _ in 0..ASKS_AFTER_SLOW_LOOKUP {
            if let Ok(intro) = self.introduction_of(peer).await {
                return Some(intro);
            }
            R::sleep(ASK_TIMEOUT).await;
        }
        None
    }

    /// Asks the reachable peers how much of the log this node had stored.
    async fn fetch_stored_index(&self) {
        let intro = self.introductions_of_members().await;
        let cluster = self.effects.progress.get().cluster;
        let is_of_ours = |intro: &Introduction| match cluster {
            Some(_) => intro.cluster == cluster,
            None => intro.caller_storage == Some(self.node.storage),
        };
        let of_ours: Vec<_> = intro.into_iter().flatten().filter(is_of_ours).collect();
        if let Some(why) = of_ours.iter().find_map(|intro| self.boots.newer_copy_in(&intro.last_boots)) {
            self.node.refuse_directory(why);
            return;
        }
        let reported = of_ours.iter().filter_map(|intro| intro.caller_stored_index).max();
        let _ = self.state.had_stored.set(self.boots.required_index(reported.unwrap_or(0)));
    }

    /// Runs the bootstrap. Returns false if the node has failed and must not take part in elections.
    pub(crate) async fn run(&self) -> bool {
        if let Err(error) = self.begin_cluster().await {
            self.node.fail(format!("cannot create the cluster: {error}"));
        }
        self.node.failure.get().is_none()
    }

    async fn begin_cluster(&self) -> io::Result<()> {
        let (mut pause, mut rounds) = (PAUSE_MIN, 0);
        loop {
            let obstacles = match self.stage() {
                Stage::Over => break,
                Stage::Founding => self.form_cluster().await?,
                Stage::Beginning => self.check_members().await,
            };
            rounds = if obstacles.is_empty() { 0 } else { rounds + 1 };
            self.report_obstacles(&obstacles, rounds);
            if !obstacles.is_empty() {
                R::sleep(pause).await;
                pause = (pause * 2).min(PAUSE_MAX);
            }
        }
        self.report_obstacles(&[], 0);
        self.fetch_stored_index().await;
        if self.state.may_start_election.load(Ordering::Relaxed) && !self.node.is_refused() {
            self.elect_first_leader().await;
        }
        Ok(())
    }

    fn report_obstacles(&self, obstacles: &[String], rounds: u32) {
        let text = (!obstacles.is_empty()).then(|| obstacles.join("; "));
        if rounds == QUIET_ROUNDS || (rounds > QUIET_ROUNDS && self.obstacle() != text) {
            tracing::warn!("the cluster cannot start: {}", obstacles.join("; "));
        }
        self.state.obstacle.set(text);
        self.state.is_blocked.store(rounds >= QUIET_ROUNDS, Ordering::Relaxed);
    }

    /// Runs one round and returns its obstacles.
    async fn form_cluster(&self) -> io::Result<Vec<String>> {
        let list = &self.first_members;
        let others = addresses(list, self.node.id);
        let findings = join_all(others.iter().map(|peer| self.check_founder(peer))).await;
        let (mut directories, mut obstacles) =
            (BTreeMap::from([(self.node.id, self.node.storage)]), Vec::new());
        let mut version = self.node.highest_version();
        for (peer, finding) in others.iter().zip(findings) {
            match finding {
                Finding::Ready(storage, newest) => {
                    directories.insert(peer.node, storage);
                    version = version.min(newest);
                }
                Finding::HasBegun => {
                    obstacles.push(format!("waiting for the cluster of node {} to add this node", peer.node))
                }
                Finding::Obstacle(what) => obstacles.push(what),
            }
        }
        let first = list.keys().next().copied().unwrap_or(self.node.id);
        if obstacles.is_empty() && first != self.node.id {
            obstacles.push(format!("waiting for node {first} to create the cluster"));
        }
        // A leader may have added this node during the round.
        if obstacles.is_empty() && self.storage.log.last().is_none() {
            let cluster = ClusterId(random_u128::<R>());
            let table = LockTable::bootstrap(cluster, directories, (self.node.wall_clock)());
            self.install_first_state(&table.at_version(version)).await?;
            tracing::info!(%cluster, "created a new cluster");
        }
        Ok(obstacles)
    }

    async fn install_first_state(&self, table: &LockTable) -> io::Result<()> {
        let meta = meta_of::<R>(FIRST_POINT, &self.first_members);
        let mut writer = self.consensus.snapshots.begin(&meta).await?;
        let mut view = table.snapshot();
        while let Some(piece) = view.next_piece() {
            writer.write_chunk(Bytes::from(piece)).await?;
        }
        let snapshot = writer.finish().await?;
        let installed =
            self.consensus.raft.install_full_snapshot(vote_of_founder::<R>(), Snapshot { meta, snapshot });
        installed.await.map_err(io::Error::other)?;
        self.effects.progress.wait_for(|progress| progress.cluster.is_some()).await;
        Ok(())
    }

    /// Checks whether a listed peer is ready to found the cluster.
    async fn check_founder(&self, peer: &PeerAddress) -> Finding {
        let node = peer.node;
        let intro = match self.introduction_of(peer).await {
            Ok(intro) => intro,
            Err(why) => return unreachable_peer(peer, &why),
        };
        match intro.cluster {
            None if intro.first_members == self.first_members => Finding::Ready(intro.storage, intro.newest),
            None if intro.first_members.is_empty() => Finding::Obstacle(format!(
                "node {node} is waiting to join a cluster instead of creating one: start it with the same \
                 --initial-cluster"
            )),
            None => Finding::Obstacle(format!(
                "node {node} was started with a different --initial-cluster: use the same list on all \
                 initial members"
            )),
            Some(_)
                if intro.is_caller_member
                    && intro.caller_storage.is_none_or(|known| known == self.node.storage) =>
            {
                Finding::HasBegun
            }
            Some(cluster) if intro.is_caller_member || intro.caller_storage.is_some() => {
                Finding::Obstacle(format!(
                    "node {node} belongs to cluster {cluster}, in which node {} had another data directory. \
                     If that directory is lost, remove node {} from that cluster, and start this node with \
                     --join and an id that was never used. If most of the cluster's data directories are \
                     lost, run `holdfast recover` on node {node} first",
                    self.node.id, self.node.id
                ))
            }
            Some(cluster) => Finding::Obstacle(format!(
                "node {node} already belongs to a cluster ({cluster}): to join it, start this node with \
                 --join"
            )),
        }
    }

    /// Runs one round and returns its obstacles.
    async fn check_members(&self) -> Vec<String> {
        let others = self.consensus.others();
        let findings = join_all(others.iter().map(|peer| self.check_member(peer))).await;
        let has_begun = findings.iter().any(|finding| matches!(finding, Finding::HasBegun));
        let obstacles: Vec<_> = findings
            .into_iter()
            .filter_map(|finding| match finding {
                Finding::Obstacle(what) => Some(what),
                Finding::Ready(..) | Finding::HasBegun => None,
            })
            .collect();
        if has_begun || obstacles.is_empty() {
            self.state.may_start_election.store(true, Ordering::Relaxed);
            return Vec::new();
        }
        obstacles
    }

    /// Checks whether a member is ready for the first election.
    async fn check_member(&self, peer: &PeerAddress) -> Finding {
        let node = peer.node;
        let intro = match self.introduction_of(peer).await {
            Ok(intro) => intro,
            Err(why) => return unreachable_peer(peer, &why),
        };
        let (ours, known) =
            self.consensus.machine.read(|state| (state.table.cluster(), state.table.storage_of(node)));
        match intro.cluster {
            Some(_) if intro.cluster == ours => match intro.caller_storage {
                Some(storage) if storage != self.node.storage => Finding::Obstacle(format!(
                    "node {node} has another data directory registered for node {}, so the same restore was \
                     probably run twice. Remove this node from the cluster, then rejoin it with an empty \
                     data directory and an id that was never used",
                    self.node.id
                )),
                _ if intro.has_begun => Finding::HasBegun,
                _ => Finding::Ready(intro.storage, intro.newest),
            },
            Some(cluster) => Finding::Obstacle(format!(
                "node {node} belongs to another cluster, {cluster}: restore the same backup with the same \
                 --initial-cluster on all initial members, or stop that cluster permanently"
            )),
            None if known == Some(intro.storage) => match self.send_first_state(peer).await {
                Ok(()) => Finding::Ready(intro.storage, intro.newest),
                Err(why) => Finding::Obstacle(format!(
                    "cannot send the cluster's initial snapshot to node {node}: {why}"
                )),
            },
            None => Finding::Obstacle(format!(
                "node {node} has an empty data directory: restore the same backup on that node, with the \
                 same --initial-cluster"
            )),
        }
    }

    /// Sends the initial snapshot to a member with an empty data directory.
    async fn send_first_state(&self, peer: &PeerAddress) -> Result<(), String> {
        let Some((meta, file)) =
            self.consensus.snapshots.current().filter(|(_, file)| file.chunk_count() == 1)
        else {
            return Err("this node does not have the snapshot".into()); // The initial state always fits into one chunk.
        };
        let chunk = ChunkCall {
            vote: codec::encode_vote::<R>(&vote_of_founder::<R>()).to_vec(),
            meta: codec::encode_meta::<R>(&meta).to_vec(),
            number: 0,
            is_last: true,
            bytes: file.read_chunk(0).await.map_err(|error| error.to_string())?.to_vec(),
        };
        let (lane, kind) = (PeerLane::Bulk, CallKind::SnapshotChunk);
        let response = self.transport.call(peer, lane, kind, messages::encode(&chunk), SEND_TIMEOUT).await;
        match messages::decode(&response.map_err(|error| error.to_string())?) {
            Some(ChunkReply::Done(_)) => Ok(()),
            Some(ChunkReply::Failed(why)) => Err(why),
            _ => Err("its reply is malformed".into()),
        }
    }

    /// Lets the voter with the lowest id start the first election without waiting for a timeout.
    async fn elect_first_leader(&self) {
        let vote = self.consensus.raft.server_metrics().borrow_watched().vote;
        let is_founders = vote == vote_of_founder::<R>();
        let voters: Vec<_> = self.consensus.membership().voters().into_iter().collect();
        if is_founders {
            self.consensus.end_lease(vote).await;
        }
        if voters.first() != Some(&self.node.id) {
            return;
        }
        let mut pause = PAUSE_MIN;
        while self.consensus.ballot().await.is_ok_and(|now| now.vote == vote) && pause < PAUSE_MAX {
            let _ = self.consensus.raft.trigger().elect(voters.len() > 1).await;
            R::sleep(pause).await;
            pause *= 2;
        }
    }

    pub(crate) async fn introduction_of(&self, peer: &PeerAddress) -> Result<Introduction, String> {
        let (lane, kind) = (PeerLane::Inquiry, CallKind::Introduce);
        match self.transport.call(peer, lane, kind, Bytes::new(), ASK_TIMEOUT).await {
            Ok(response) => messages::decode(&response).ok_or_else(|| "its reply is malformed".into()),
            Err(CallError::NotSent(why) | CallError::NoResponse(why)) => Err(why),
        }
    }

    /// Builds the reply to an introduction call.
    pub(crate) fn introduce(&self, to: NodeId) -> Introduction {
        let progress = self.effects.progress.get();
        let cluster = progress.cluster;
        Introduction {
            newest: self.node.highest_version(),
            storage: self.node.storage,
            cluster,
            ancestors: self.storage.lineage.get().ancestors,
            has_begun: has_begun(&progress, &self.storage.log),
            first_members: match cluster {
                Some(_) => BTreeMap::new(),
                None => self.first_members.clone(),
            },
            caller_storage: self.consensus.storage_of(to),
            is_caller_member: self.consensus.membership().addr(to).is_some(),
            caller_stored_index: self.boots.stored_by(to),
            last_boots: self.boots.last_boots(),
        }
    }
}

/// An unreachable peer blocks the bootstrap, because it may have a newer state.
fn unreachable_peer(peer: &PeerAddress, why: &str) -> Finding {
    if_planted!(FoundedWithoutAll, return Finding::Ready(StorageId(0), ClusterVersion::FIRST));
    Finding::Obstacle(format!("node {} does not respond at {}: {why}", peer.node, peer.addr))
}

fn addresses(list: &BTreeMap<NodeId, String>, me: NodeId) -> Vec<PeerAddress> {
    let others = list.iter().filter(|(node, _)| **node != me);
    others.map(|(node, addr)| PeerAddress { node: *node, addr: addr.clone() }).collect()
}
