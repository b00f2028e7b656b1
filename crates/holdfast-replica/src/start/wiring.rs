//! Builds the components of a replica, layer by layer, and starts their tasks.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, OnceLock};

use holdfast_core::{ClusterVersion, Op, StorageId};
use openraft_rt::Instant as _;
use tokio::sync::{Semaphore, broadcast, mpsc};

use crate::apply::claims::Claims;
use crate::apply::effects::Effects;
use crate::apply::history_recorder;
use crate::apply::lock_counters::LockCounters;
use crate::apply::metric_prefixes::MetricPrefixes;
use crate::apply::waiters::Waiters;
use crate::leader::clock::LeaderClock;
use crate::leader::leader_transfer::LeaderTransfer;
use crate::leader::peer_contacts::PeerContacts;
use crate::leader::reports::Reports;
use crate::leader::stalled_followers::FollowerProgress;
use crate::leader::{heartbeats, waiter_liveness};
use crate::maintenance::background::Housekeeper;
use crate::maintenance::comparison::Comparison;
use crate::maintenance::elections::Elections;
use crate::maintenance::memory_budget::MemoryBudget;
use crate::maintenance::{faulty_leader, leader_probe, tombstones};
use crate::membership::boot_sync;
use crate::membership::boots::{BootTracker, LeadersLogs};
use crate::membership::bootstrap::{Bootstrap, BootstrapState};
use crate::membership::members::{ChangeLock, Members};
use crate::membership::other_clusters::OtherClusters;
use crate::network::PeerStats;
use crate::propose::deferred;
use crate::propose::driver::Driver;
use crate::raft::config::config;
use crate::raft::consensus::Consensus;
use crate::raft::leadership::Leadership;
use crate::raft::listener::OnApplied;
use crate::raft::log_store::LogStore;
use crate::raft::network::Network;
use crate::raft::poison::PoisonEntry;
use crate::raft::snapshots::SnapshotStore;
use crate::raft::state_machine::{Raft, StateMachine};
use crate::requests::backup::BACKUPS_AT_ONCE_MAX;
use crate::requests::components::Components;
use crate::requests::keys::{upstream, wall_clocks};
use crate::requests::read_ahead::ReadAhead;
use crate::requests::read_index::Rounds;
use crate::requests::replica::Replica;
use crate::runtime::env::{NodeId, Runtime, Transport};
use crate::runtime::local_node::LocalNode;
use crate::runtime::metrics::Metrics;
use crate::runtime::settings::{Housekeeping, Timing};
use crate::runtime::tasks::Tasks;
use crate::runtime::watch::Watched;
use crate::start::open::{DataDir, OpenError, damaged};
use crate::storage::disk::DiskStats;
use crate::storage::history::HistoryStore;
use crate::storage::space::Space;
use crate::storage::stores::Storage;

/// The inputs of [`Replica::start`].
pub struct ReplicaParts {
    /// Its data directory.
    pub directory: DataDir,
    /// Makes calls to peers.
    pub transport: Arc<dyn Transport>,
    /// Reports peers whose connections have closed.
    pub lost_peers: broadcast::Receiver<NodeId>,
    /// The initial members with their peer addresses. If empty, the node waits to be added to a cluster.
    pub initial_cluster: BTreeMap<NodeId, String>,
    /// The counters of the disk's log lane.
    pub log_disk_stats: Arc<DiskStats>,
    /// The counters of the peer network.
    pub peer_stats: Arc<PeerStats>,
    /// Raft's timeouts.
    pub timing: Timing,
    /// The lock table's memory budget, or `None` if it is turned off.
    pub table_bytes_max: Option<u64>,
    /// The leader transfers leadership to a voter with a higher priority.
    pub leader_priority: i32,
    /// This node keeps the cluster from being founded at, or raised to, a higher version.
    pub max_cluster_version: Option<ClusterVersion>,
    /// Thresholds for snapshots and log purges.
    pub housekeeping: Housekeeping,
    /// An optional observer of state changes.
    pub on_applied: Option<OnApplied>,
    /// The base URL at which clients reach this node.
    pub client_url: String,
    /// The software version.
    pub version: String,
    /// The lock name prefixes for metrics.
    pub metric_prefixes: Arc<MetricPrefixes>,
    /// Unix time in milliseconds. It dates events, seeds the fence counter and sets Redis `TIME`, but times no lease.
    pub wall_clock: fn() -> u64,
    /// Log entries whose commands are discarded, because they make the state machine panic.
    pub skip_entries: Vec<PoisonEntry>,
}

impl ReplicaParts {
    /// Default parts for tests, which override only what they need. The node waits to be added to a cluster.
    pub fn for_tests(directory: DataDir, transport: Arc<dyn Transport>) -> Self {
        Self {
            client_url: format!("http://node-{}", directory.identity.node_id),
            directory,
            transport,
            lost_peers: broadcast::channel(1).1,
            initial_cluster: BTreeMap::new(),
            log_disk_stats: Arc::default(),
            peer_stats: Arc::default(),
            timing: Timing::default(),
            table_bytes_max: None,
            leader_priority: 0,
            max_cluster_version: None,
            housekeeping: Housekeeping::default(),
            on_applied: None,
            version: "test".into(),
            metric_prefixes: Arc::default(),
            wall_clock: || 0,
            skip_entries: Vec::new(),
        }
    }
}

impl<R: Runtime> Replica<R> {
    /// Starts a replica.
    ///
    /// # Errors
    /// If the data directory cannot be used, or the timing is invalid.
    pub async fn start(parts: ReplicaParts) -> Result<Self, OpenError> {
        let node = Arc::new(local_node(&parts));
        let metrics = Arc::<Metrics>::default();
        let (defer, deferred) = mpsc::unbounded_channel();
        let last_index = parts.directory.log.last().map_or(0, |last| last.index);
        let effects = Arc::new(Effects::new(
            Waiters::new(node.id, node.boot, defer),
            Claims::new(node.id, node.boot),
            LockCounters::new(parts.metric_prefixes.clone(), last_index),
            Arc::default(),
        ));
        let consensus = Arc::new(start_raft(&parts, &node, &effects, &metrics).await?);
        let components = Arc::new(assemble(&parts, node, consensus, effects, metrics).await);
        start_tasks(&components, parts, deferred);
        Ok(Self(components))
    }
}

fn local_node(parts: &ReplicaParts) -> LocalNode {
    let DataDir { identity, log, supported_versions, divergence, .. } = &parts.directory;
    LocalNode {
        id: identity.node_id,
        boot: u32::try_from(log.boot()).unwrap_or(u32::MAX),
        storage: StorageId(identity.storage_id),
        cluster_at_start: identity.cluster_id.clone(),
        client_url: parts.client_url.clone(),
        version: parts.version.clone(),
        supported_versions: *supported_versions,
        timing: parts.timing,
        table_bytes_max: Watched::new(parts.table_bytes_max),
        leader_priority: parts.leader_priority,
        max_cluster_version: parts.max_cluster_version,
        wall_clock: parts.wall_clock,
        has_recovered: Watched::new(false),
        is_registered: false.into(),
        is_leaving: Watched::new(false),
        is_draining: Watched::new(divergence.is_some()),
        removed: Watched::new(None),
        refusal: Watched::new(divergence.clone()),
        failure: Watched::new(None),
    }
}

async fn start_raft<R: Runtime>(
    parts: &ReplicaParts,
    node: &LocalNode,
    effects: &Arc<Effects>,
    metrics: &Arc<Metrics>,
) -> Result<Consensus<R>, OpenError> {
    let snapshots = SnapshotStore::new(parts.directory.snapshots.clone(), metrics.clone());
    let machine = StateMachine::open(
        snapshots.clone(),
        effects.clone(),
        parts.on_applied.clone(),
        node.supported_versions,
        node.failure.clone(),
    );
    let mut machine = machine.await.map_err(damaged)?;
    machine.skip_entries.clone_from(&parts.skip_entries);
    let slot = Arc::new(OnceLock::new());
    let network =
        Network::new(parts.transport.clone(), slot.clone(), metrics.clone(), effects.pacing.clone());
    let config = config(node.timing).map_err(OpenError::Refused)?;
    let log_store =
        LogStore::new(parts.directory.log.clone(), metrics.clone(), node.id, effects.pacing.clone());
    let flushes = log_store.flushes.clone();
    let raft = Raft::<R>::new(node.id, config, network, log_store, machine.clone()).await.map_err(damaged)?;
    // The Raft core publishes the membership before it answers its first call. Until then the node would see no other
    // members, and would vote without asking any of them whether its data directory is current.
    raft.with_raft_state(|_| ()).await.map_err(damaged)?;
    let leadership =
        Arc::new(Leadership::new(node.id, node.timing, metrics.clone(), raft.clone(), node.wall_clock));
    slot.get_or_init(|| Arc::downgrade(&leadership));
    Ok(Consensus {
        id: node.id,
        raft,
        machine,
        snapshots,
        leadership,
        flushes,
        role_changes: Watched::default(),
        lease_ended: Mutex::new(R::Instant::now()),
    })
}

/// Creates the components and connects them to their dependencies.
async fn assemble<R: Runtime>(
    parts: &ReplicaParts,
    node: Arc<LocalNode>,
    consensus: Arc<Consensus<R>>,
    effects: Arc<Effects>,
    metrics: Arc<Metrics>,
) -> Components<R> {
    let (transport, tasks) = (parts.transport.clone(), Tasks::new());
    let DataDir { disk, log, node_store, lineage, client_urls, .. } = &parts.directory;
    let storage = Arc::new(Storage {
        disk: disk.clone(),
        log: log.clone(),
        node_store: node_store.clone(),
        history: Arc::new(HistoryStore::new(node_store.clone())),
        lineage: lineage.clone(),
        client_urls: Watched::new(client_urls.clone()),
        log_disk_stats: parts.log_disk_stats.clone(),
        space: Space::of(disk).await,
    });
    let Consensus { raft, leadership, .. } = &*consensus;
    let (proposals, driver) = Driver::new(
        raft.clone(),
        transport.clone(),
        leadership.clone(),
        effects.clone(),
        metrics.clone(),
        node.removed.clone(),
    );
    tasks.start_graceful("proposals", driver.run(tasks.closing()));
    let (reads, rounds) = Rounds::new(raft.clone(), transport.clone(), leadership.clone(), metrics.clone());
    tasks.start("reads", rounds.run());
    let read_ahead = Arc::new(ReadAhead {
        effects: effects.clone(),
        consensus: consensus.clone(),
        storage: storage.clone(),
        transport: transport.clone(),
        reads: reads.clone(),
        copy: None.into(),
    });
    let clock = Arc::new(LeaderClock {
        node: node.clone(),
        consensus: consensus.clone(),
        effects: effects.clone(),
        proposals: proposals.clone(),
        wall_clock_term: 0.into(),
        leader_changes: 0.into(),
    });
    let reports = Arc::new(Reports {
        node: node.clone(),
        consensus: consensus.clone(),
        effects: effects.clone(),
        storage: storage.clone(),
        transport: transport.clone(),
        peer_stats: parts.peer_stats.clone(),
        followers: FollowerProgress::new(consensus.clone()),
        contacts: PeerContacts::new(),
        vitals: Mutex::default(),
        priorities: Mutex::default(),
        pinned_at: Mutex::default(),
    });
    let transfer = Arc::new(LeaderTransfer {
        consensus: consensus.clone(),
        effects: effects.clone(),
        proposals: proposals.clone(),
        reports: reports.clone(),
        begun_in: 0.into(),
        operator_transfers: Default::default(),
    });
    let members = Arc::new(Members {
        node: node.clone(),
        consensus: consensus.clone(),
        effects: effects.clone(),
        transport: transport.clone(),
        proposals: proposals.clone(),
        reports: reports.clone(),
        transfer: transfer.clone(),
        change_lock: ChangeLock::default(),
        refused_address: Watched::new(None),
    });
    let boots = Arc::new(BootTracker {
        node: node.clone(),
        consensus: consensus.clone(),
        storage: storage.clone(),
        leaders_logs: LeadersLogs::default(),
        dialled: Mutex::default(),
    });
    let bootstrap = Arc::new(Bootstrap {
        node: node.clone(),
        consensus: consensus.clone(),
        effects: effects.clone(),
        storage: storage.clone(),
        transport: transport.clone(),
        boots: boots.clone(),
        first_members: parts.initial_cluster.clone(),
        state: BootstrapState::default(),
    });
    let election = Arc::new(Elections {
        node: node.clone(),
        consensus: consensus.clone(),
        reports: reports.clone(),
        bootstrap: bootstrap.clone(),
        outdated_candidates: Watched::new(0),
    });
    let other_clusters = Arc::new(OtherClusters {
        consensus: consensus.clone(),
        effects: effects.clone(),
        storage: storage.clone(),
        bootstrap: bootstrap.clone(),
        seen: Mutex::default(),
        rival: Mutex::default(),
        inquiries: Watched::default(),
    });
    let housekeeper = Arc::new(Housekeeper {
        node: node.clone(),
        consensus: consensus.clone(),
        effects: effects.clone(),
        storage: storage.clone(),
        reports: reports.clone(),
        transfer: transfer.clone(),
        members: members.clone(),
        housekeeping: parts.housekeeping,
        apply_stall: Default::default(),
    });
    let comparison = Arc::new(Comparison {
        node: node.clone(),
        consensus: consensus.clone(),
        effects: effects.clone(),
        transport: transport.clone(),
        disk: disk.clone(),
        period: parts.housekeeping.compare_every,
        ledger: Mutex::default(),
    });
    Components {
        memory_budget: Arc::new(MemoryBudget::new(node.clone(), effects.clone())),
        node,
        storage,
        transport,
        peer_message_handlers: Default::default(),
        consensus,
        effects,
        proposals,
        reads,
        read_ahead,
        clock,
        reports,
        transfer,
        members,
        boots,
        bootstrap,
        election,
        other_clusters,
        housekeeper,
        comparison,
        peer_stats: parts.peer_stats.clone(),
        metrics,
        tasks,
        backups: Arc::new(Semaphore::new(BACKUPS_AT_ONCE_MAX)),
        next_call: 1.into(),
        key_calls: Default::default(),
        wall_clock_check: Default::default(),
    }
}

fn start_tasks<R: Runtime>(
    components: &Arc<Components<R>>,
    parts: ReplicaParts,
    deferred: mpsc::UnboundedReceiver<Op>,
) {
    let Components { tasks, node, storage, consensus, effects, proposals, clock, bootstrap, .. } =
        &**components;
    tasks.start_finite("roles", watch_raft(node.clone(), consensus.clone()));
    tasks.start("leadership", clock.clone().follow_elections());
    tasks.start("heartbeats", heartbeats::run(node.clone(), consensus.clone()));
    tasks.start("ticks", clock.clone().tick());
    let task = tombstones::prune(consensus.clone(), proposals.clone(), components.memory_budget.clone());
    tasks.start("tombstones", task);
    let task = waiter_liveness::send_node_heartbeats(node.clone(), effects.clone(), proposals.clone());
    tasks.start("node heartbeats", task);
    let task = waiter_liveness::revoke_unclaimed(
        consensus.clone(),
        effects.clone(),
        proposals.clone(),
        tasks.closing(),
    );
    tasks.start("claims", task);
    let task = deferred::run(deferred, proposals.clone(), consensus.clone(), tasks.closing());
    tasks.start("deferred commands", task);
    tasks.start("upstream", upstream::clean_up(Arc::downgrade(components)));
    tasks.start("epoch", wall_clocks::follow(Arc::downgrade(components)));
    tasks.start("wall clock", clock.clone().publish_wall_clock());
    let task = history_recorder::run(consensus.machine.clone(), storage.clone(), node.wall_clock);
    tasks.start_finite("history", task);
    tasks.start_graceful("housekeeping", components.housekeeper.clone().run(tasks.closing()));
    tasks.start("snapshot after shrinking", components.housekeeper.clone().snapshot_after_shrinking());
    tasks.start("digests", components.comparison.clone().hash_states());
    tasks.start("comparison", components.comparison.clone().poll_peers());
    tasks.start("preferred leader", components.transfer.clone().follow_priorities());
    tasks.start("read ahead", components.read_ahead.clone().run());
    tasks.start_finite("registration", components.clone().complete_start(parts.directory.identity));
    tasks.start_finite("lineage", storage.clone().save_lineage());
    tasks.start_finite("refusal", components.boots.clone().stop_when_refused());
    tasks.start("other clusters", components.other_clusters.clone().run());
    tasks.start("boots", boot_sync::run(bootstrap.clone()));
    tasks.start_finite("version", components.members.clone().raise_version());
    tasks.start("leader probe", leader_probe::run(components.reports.clone()));
    tasks.start("faulty leader", faulty_leader::run(components.reports.clone(), bootstrap.clone()));
    tasks.start_finite("elections", components.election.clone().run(parts.lost_peers));
}

/// Stops the node when the Raft core stops.
async fn watch_raft<R: Runtime>(node: Arc<LocalNode>, consensus: Arc<Consensus<R>>) {
    node.fail(consensus.publish_role_changes().await);
}
