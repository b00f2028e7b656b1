//! Replicas on memory disks, with a network that the test controls. For tests with paused time.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::io;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use holdfast_core::VersionRange;
use holdfast_replica::network::limits::unacknowledged_max;
use holdfast_replica::runtime::env::{
    CallError, CallKind, Disk, DiskDone, DiskLane, DiskOp, NodeId, PeerAddress, PeerLane, PeerService,
    Transport,
};
use holdfast_replica::runtime::{Housekeeping, TokioRuntime};
use holdfast_replica::start::{DataDir, NodeReplica, ReplicaParts};
use holdfast_replica::storage::disk::MemoryDisk;
use holdfast_replica::storage::log::LogLimits;
use holdfast_replica::storage::node_store::MemoryNodeStore;
use tokio::sync::{mpsc, watch};

#[derive(Default)]
pub(crate) struct Port {
    service: OnceLock<Arc<dyn PeerService>>,
    pub(crate) drops_requests: watch::Sender<bool>,
    /// Delays the requests that do not fit into one packet.
    pub(crate) large_request_delay: watch::Sender<Duration>,
    /// Drops the requests that this node sends, too.
    pub(crate) is_cut_off: watch::Sender<bool>,
    /// Cuts the node off when a leader transfer is sent to it.
    pub(crate) dies_at_transfer: watch::Sender<bool>,
    pub(crate) delays_replies: watch::Sender<bool>,
    /// Holds back the commands that are forwarded to this node, as TCP does until it retransmits a lost packet.
    pub(crate) delays_proposals: watch::Sender<bool>,
    /// Added to every reply.
    pub(crate) round_trip: watch::Sender<Duration>,
    /// The appends that were sent to this node, and their bytes.
    pub(crate) appends: AtomicUsize,
    pub(crate) append_bytes: AtomicUsize,
    /// How often other nodes have asked for this node's wall clock.
    pub(crate) clock_reads: AtomicUsize,
}

pub(crate) struct Node {
    pub(crate) id: NodeId,
    pub(crate) replica: NodeReplica,
    pub(crate) disk: Arc<MemoryDisk>,
    pub(crate) store: Arc<MemoryNodeStore>,
    pub(crate) port: Arc<Port>,
    /// How long a write to the log takes. It cannot go back to zero.
    pub(crate) fsync: watch::Sender<Duration>,
    /// How long an fsync of a snapshot takes.
    pub(crate) snapshot_fsync: watch::Sender<Duration>,
}

/// Starts a cluster with tiny log segments. The leader comes first.
pub(crate) async fn cluster() -> Vec<Node> {
    cluster_of(3, LogLimits { segment_bytes: 1_000, cache_bytes: 300 }).await
}

pub(crate) async fn cluster_of(count: u64, limits: LogLimits) -> Vec<Node> {
    cluster_with(count, &vec![VersionRange::SUPPORTED; count as usize], limits).await
}

/// Starts a node for each range of versions. The first `voters` form the cluster, and the others wait to be added.
pub(crate) async fn cluster_with(voters: u64, versions: &[VersionRange], limits: LogLimits) -> Vec<Node> {
    adjusted_cluster(voters, versions, limits, &|_| {}).await
}

/// Starts three nodes whose lock tables have a memory budget.
pub(crate) async fn cluster_with_budget(bytes: u64, versions: VersionRange) -> Vec<Node> {
    let limits = LogLimits { segment_bytes: 100_000, cache_bytes: 100_000 };
    adjusted_cluster(3, &[versions; 3], limits, &|parts| {
        parts.table_bytes_max = Some(bytes);
        parts.wall_clock = advancing_wall_clock;
    })
    .await
}

/// A wall clock that lets the log become idle. The leader keeps correcting one that stands still.
pub(crate) fn advancing_wall_clock() -> u64 {
    thread_local! {
        static STARTED: tokio::time::Instant = tokio::time::Instant::now();
    }
    STARTED.with(|started| started.elapsed().as_millis() as u64)
}

/// Like [`cluster_with`], but `adjust` can change the inputs of each node.
pub(crate) async fn adjusted_cluster(
    voters: u64,
    versions: &[VersionRange],
    limits: LogLimits,
    adjust: &dyn Fn(&mut ReplicaParts),
) -> Vec<Node> {
    let ports: BTreeMap<NodeId, Arc<Port>> =
        (1..).zip(versions).map(|(id, _)| (id, Arc::default())).collect();
    let mut nodes = Vec::new();
    for ((&id, port), &versions) in ports.iter().zip(versions) {
        let disk = Arc::new(MemoryDisk::new());
        let (fsync, snapshot_fsync) = (watch::Sender::default(), watch::Sender::default());
        let strict = Arc::new(StrictDisk::new(disk.clone(), fsync.subscribe(), snapshot_fsync.subscribe()));
        let store = Arc::new(MemoryNodeStore::new());
        MAY_BLOCK.set(true); // A real node opens its data directory on a blocking thread.
        let directory = DataDir::open_with::<TokioRuntime>(strict, store.clone(), id, versions, limits).await;
        MAY_BLOCK.set(false);
        let transport = Arc::new(Network { from: id, ports: ports.clone() });
        let mut parts = ReplicaParts {
            initial_cluster: (1..=voters)
                .filter(|_| id <= voters)
                .map(|id| (id, format!("node-{id}")))
                .collect(),
            housekeeping: Housekeeping {
                snapshot_log_bytes_min: 2_000,
                log_kept_bytes: 3_000,
                ..Housekeeping::default()
            },
            ..ReplicaParts::for_tests(directory.unwrap(), transport)
        };
        adjust(&mut parts);
        let replica = NodeReplica::start(parts).await.unwrap();
        port.service.get_or_init(|| replica.service());
        nodes.push(Node { id, replica, disk, store, port: port.clone(), fsync, snapshot_fsync });
    }
    advance(5_000).await;
    nodes.sort_by_key(|node| !node.replica.status().is_leader);
    nodes
}

pub(crate) async fn advance(ms: u64) {
    tokio::time::sleep(Duration::from_millis(ms)).await; // The clock is paused.
}

struct Network {
    from: NodeId,
    ports: BTreeMap<NodeId, Arc<Port>>,
}

impl Transport for Network {
    fn call(
        &self,
        to: &PeerAddress,
        lane: PeerLane,
        kind: CallKind,
        body: Bytes,
        timeout: Duration,
    ) -> BoxFuture<'static, Result<Bytes, CallError>> {
        let (from, port) = (self.from, self.ports[&to.node].clone());
        if kind == CallKind::Append {
            port.appends.fetch_add(1, Ordering::Relaxed);
            port.append_bytes.fetch_add(body.len(), Ordering::Relaxed);
        }
        if kind == CallKind::WallClock {
            port.clock_reads.fetch_add(1, Ordering::Relaxed);
        }
        if kind == CallKind::TransferLeader && *port.dies_at_transfer.borrow() {
            port.is_cut_off.send_replace(true);
        }
        let is_cut_off = *self.ports[&from].is_cut_off.borrow() || *port.is_cut_off.borrow();
        let call = tokio::spawn(tokio::time::timeout(timeout, async move {
            let Some(service) = port.service.get().filter(|_| !is_cut_off && !*port.drops_requests.borrow())
            else {
                tokio::time::sleep(unacknowledged_max(lane)).await; // TCP gives up by then.
                return None;
            };
            let delay = *port.large_request_delay.borrow();
            if body.len() > 1_400 && !delay.is_zero() {
                tokio::time::sleep(delay).await; // The clock is paused.
            }
            if kind == CallKind::Propose {
                port.delays_proposals.subscribe().wait_for(|delays| !delays).await.unwrap();
            }
            let reply = service.serve(from, kind, body).await;
            let round_trip = *port.round_trip.borrow();
            if !round_trip.is_zero() {
                tokio::time::sleep(round_trip).await; // The clock is paused.
            }
            let mut delays = port.delays_replies.subscribe();
            let passes = tokio::time::timeout(unacknowledged_max(lane), delays.wait_for(|delays| !delays));
            passes.await.is_ok().then_some(reply)
        }));
        Box::pin(async {
            call.await.unwrap().ok().flatten().ok_or(CallError::NoResponse("timed out".into()))
        })
    }
}

thread_local! {
    static MAY_BLOCK: Cell<bool> = const { Cell::new(false) };
}

/// A disk that panics if async code reads it without [`Disk::offload`].
struct StrictDisk {
    memory: Arc<MemoryDisk>,
    fsync: watch::Receiver<Duration>,
    snapshot_fsync: watch::Receiver<Duration>,
    slow_jobs: mpsc::UnboundedSender<(Vec<DiskOp>, DiskDone)>,
}

impl StrictDisk {
    fn new(
        memory: Arc<MemoryDisk>,
        fsync: watch::Receiver<Duration>,
        snapshot_fsync: watch::Receiver<Duration>,
    ) -> Self {
        let (slow_jobs, mut queued) = mpsc::unbounded_channel();
        let disk = Self { memory: memory.clone(), fsync: fsync.clone(), snapshot_fsync, slow_jobs };
        tokio::spawn(async move {
            // The jobs that have queued up share one fsync.
            let mut jobs = Vec::new();
            while queued.recv_many(&mut jobs, 256).await > 0 {
                let fsync = *fsync.borrow();
                tokio::time::sleep(fsync).await; // The clock is paused.
                jobs.drain(..).for_each(|(ops, done)| memory.submit(DiskLane::Log, ops, done));
            }
        });
        disk
    }

    fn blocking(&self) -> &MemoryDisk {
        assert!(MAY_BLOCK.get(), "a blocking file call in async code");
        &self.memory
    }
}

impl Disk for StrictDisk {
    fn submit(&self, lane: DiskLane, ops: Vec<DiskOp>, done: DiskDone) {
        let (memory, snapshot_fsync) = (self.memory.clone(), *self.snapshot_fsync.borrow());
        let syncs = ops.iter().any(|op| matches!(op, DiskOp::Sync { .. }));
        match lane {
            DiskLane::Log if !self.fsync.borrow().is_zero() => drop(self.slow_jobs.send((ops, done))),
            DiskLane::Bulk if syncs && !snapshot_fsync.is_zero() => drop(tokio::spawn(async move {
                tokio::time::sleep(snapshot_fsync).await; // The clock is paused.
                memory.submit(lane, ops, done);
            })),
            DiskLane::Log | DiskLane::Bulk => memory.submit(lane, ops, done),
        }
    }
    fn offload(&self, job: Box<dyn FnOnce() + Send>) {
        let before = MAY_BLOCK.replace(true);
        job();
        MAY_BLOCK.set(before);
    }
    fn list(&self) -> io::Result<Vec<String>> {
        self.blocking().list()
    }
    fn len(&self, file: &str) -> io::Result<u64> {
        self.blocking().len(file)
    }
    fn read_at(&self, file: &str, offset: u64, len: usize) -> io::Result<Bytes> {
        self.blocking().read_at(file, offset, len)
    }
    fn free_bytes(&self) -> io::Result<u64> {
        self.blocking().free_bytes()
    }
    fn total_bytes(&self) -> io::Result<u64> {
        self.blocking().total_bytes()
    }
    fn check_place(&self) -> io::Result<()> {
        self.blocking().check_place()
    }
}
