//! Simulated watchers: they follow the stream of events from node to node, and record the events that they get.

use std::ops::RangeInclusive;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use holdfast_core::Event;
use holdfast_replica::requests::WatchUpdate;
use holdfast_replica::runtime::env::{AsyncRuntime, NodeId};
use tokio::sync::mpsc::{self, UnboundedReceiver, UnboundedSender};

use super::clients::{Replicas, SimReplica};
use super::cluster::World;
use super::executor::{self, Nanos, below, now, one_in};
use super::history::name;
use super::network::Network;
use super::runtime::SimRuntime;

/// The watchers' ids, which come after the client and probe ids.
pub(super) const WATCHERS: RangeInclusive<u64> = 1_900..=1_901;

/// One update that a watcher received.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Received {
    Events {
        events: Vec<Event>,
        /// The stream is complete up to this sequence number.
        seq: u64,
    },
    Reset {
        seq: u64,
    },
}

/// The updates that a watcher received over one connection.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Connected {
    pub(crate) node: NodeId,
    /// When the watcher requested the stream.
    pub(crate) begun: Nanos,
    /// The event after which it resumed.
    pub(crate) since: u64,
    pub(crate) told: Vec<Received>,
}

/// All events that a watcher got.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Watching {
    /// The prefix of the watched lock names.
    pub(crate) prefix: String,
    pub(crate) connections: Vec<Connected>,
    /// The sequence number to resume from.
    pub(crate) seq: u64,
}

pub(super) type SharedWatching = Arc<Mutex<Watching>>;

/// Starts two watchers: one for all locks, and one for lock 0.
pub(super) fn spawn(world: &World) -> Vec<SharedWatching> {
    let prefixes = [String::new(), name(0).as_str().to_owned()];
    let spawned = WATCHERS.zip(prefixes).map(|(id, prefix)| {
        let watching = Arc::new(Mutex::new(Watching { prefix, ..Watching::default() }));
        let (network, replicas) = (world.network.clone(), world.replicas.clone());
        let watcher = Watcher { id, nodes: world.nodes, network, replicas, watching: watching.clone() };
        executor::spawn_on(id, watcher.run());
        watching
    });
    spawned.collect()
}

struct Watcher {
    id: u64,
    nodes: u64,
    network: Network,
    replicas: Replicas,
    watching: SharedWatching,
}

impl Watcher {
    async fn run(self) {
        loop {
            self.follow(1 + below(self.nodes)).await;
            let away_ms = if one_in(4) { below(3_000) } else { 1 + below(300) };
            SimRuntime::sleep(Duration::from_millis(away_ms)).await;
        }
    }

    fn with<T>(&self, act: impl FnOnce(&mut Watching) -> T) -> T {
        act(&mut self.watching.lock().expect("one thread"))
    }

    /// Watches at one node, until it has received enough events or the stream is idle.
    async fn follow(&self, node: NodeId) {
        let (prefix, since) = self.with(|watching| (watching.prefix.clone(), watching.seq));
        let connected = Connected { node, begun: now(), since, told: Vec::new() };
        self.with(|watching| watching.connections.push(connected));
        if !self.network.cross(self.id, node).await {
            return;
        }
        let replica = self.replicas.lock().expect("one thread").get(&node).cloned();
        let Some(replica) = replica else { return };
        let (tell, mut observe) = mpsc::unbounded_channel();
        executor::spawn_on(node, serve(replica, prefix, since, self.network.clone(), self.id, tell));
        for _ in 0..=below(12) {
            let patience = Duration::from_millis(500 + below(2_500));
            let Some(watched) = self.observe(&mut observe, patience).await else { return };
            let is_cut = self.note(watched);
            if is_cut {
                return;
            }
        }
    }

    async fn observe(
        &self,
        observe: &mut UnboundedReceiver<WatchUpdate>,
        patience: Duration,
    ) -> Option<WatchUpdate> {
        SimRuntime::timeout(patience, Box::pin(observe.recv())).await.ok().flatten()
    }

    /// Records an update. Returns whether the connection was cut within it.
    fn note(&self, watched: WatchUpdate) -> bool {
        let (told, seq, is_cut) = match watched {
            WatchUpdate::Reset { seq, .. } => (Received::Reset { seq }, seq, false),
            WatchUpdate::Events { mut events, mut seq } => {
                let is_cut = events.len() > 1 && one_in(4);
                if is_cut {
                    let kept = 1 + below(events.len() as u64 - 1);
                    events.truncate(usize::try_from(kept).expect("no more than there were"));
                    seq = events.last().expect("one at least is kept").seq;
                }
                (Received::Events { events, seq }, seq, is_cut)
            }
        };
        executor::trace(|| format!("watcher {} is told up to {seq}", self.id));
        self.with(|watching| {
            watching.seq = seq;
            watching.connections.last_mut().expect("it is connected").told.push(told);
        });
        is_cut
    }
}

/// The node's end of the connection. A lost message closes it.
async fn serve(
    replica: SimReplica,
    prefix: String,
    since: u64,
    network: Network,
    watcher: u64,
    tell: UnboundedSender<WatchUpdate>,
) {
    let told = async {
        let Ok(mut stream) = replica.watch(&prefix, Some(since)).await else { return };
        while let Ok(watched) = stream.next().await {
            let arrives = network.cross(replica.node_id(), watcher).await;
            if !arrives || tell.send(watched).is_err() {
                return;
            }
        }
    };
    tokio::select! {
        biased;
        () = tell.closed() => {}
        () = told => {}
    }
}
