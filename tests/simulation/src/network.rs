//! The simulated network, which drops, delays, duplicates and reorders messages.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use holdfast_replica::network::Peering;
use holdfast_replica::network::limits::{CONNECT_TIMEOUT, unacknowledged_max};
use holdfast_replica::runtime::env::{
    AsyncRuntime, CallError, CallKind, NodeId, PeerAddress, PeerLane, PeerService, Transport,
};
use tokio::sync::broadcast;

use super::coverage::saw;
use super::executor::{self, Nanos, Shared, WORLD, below, now, one_in, true_sleep};
use super::faults::{Place, TriggerPoint};
use super::runtime::SimRuntime;
use super::triggers::Triggers;

/// The state of all links.
#[derive(Default)]
pub(crate) struct Links {
    /// The links that drop all messages, as (from, to).
    pub(crate) cut: BTreeSet<(u64, u64)>,
    /// The links, as (from, to), on which new connections fail. Connections that are already open keep working.
    pub(crate) no_new_connections: BTreeSet<(NodeId, NodeId)>,
    /// Whether appends with entries are lost. Heartbeats still arrive, as at followers that are far behind.
    pub(crate) loses_entries: bool,
    /// The percentage of messages that are lost.
    pub(crate) loss_percent: u64,
    /// The percentage of requests that arrive twice.
    pub(crate) double_percent: u64,
    pub(crate) delay_micros_max: u64,
    /// The minimum latency between two nodes, keyed with the lower id first.
    pub(crate) distances: BTreeMap<(u64, u64), Duration>,
    /// The links with a limited bandwidth, by (from, to).
    pub(crate) slow: BTreeMap<(u64, u64), SlowLink>,
    /// The times at which forwarded requests were duplicated.
    pub(crate) doubled: Vec<Nanos>,
    /// How often each node was given another data directory.
    pub(crate) directory_changes: BTreeMap<NodeId, u64>,
    services: BTreeMap<NodeId, Arc<dyn PeerService>>,
    /// The handshake state of each running node.
    peerings: BTreeMap<NodeId, Peering>,
    /// The cluster and boot of both ends at the last handshake, by (from, to, lane).
    handshakes: BTreeMap<(NodeId, NodeId, u8), [Standing; 2]>,
    /// When the last message of a link arrives: a later one does not overtake it.
    arrivals: BTreeMap<(u64, u64, u8), Nanos>,
    /// Each node's channel for lost peer connections.
    losses: BTreeMap<NodeId, broadcast::Sender<NodeId>>,
    /// By (to, from, lane).
    inboxes: BTreeMap<(NodeId, NodeId, u8), Shared<Inbox>>,
}

impl Links {
    /// Closes the connection that `from` has opened to `to` on this lane.
    pub(crate) fn disconnect(&mut self, from: NodeId, to: NodeId, lane: PeerLane) {
        self.handshakes.remove(&(from, to, lane as u8));
    }

    fn cannot_connect(&self, from: NodeId, to: NodeId, lane: PeerLane) -> bool {
        self.no_new_connections.contains(&(from, to))
            && !self.handshakes.contains_key(&(from, to, lane as u8))
    }
}

/// Transmits the requests of all lanes one after the other. Replies take no bandwidth.
#[derive(Default)]
pub(crate) struct SlowLink {
    pub(crate) mbit_per_s: u64,
    pub(crate) sent_bytes: u64,
    pub(crate) busy_until: Nanos,
}

impl SlowLink {
    /// Queues a request, and returns when its last byte is sent.
    fn transmit(&mut self, bytes: u64) -> Nanos {
        self.sent_bytes += bytes;
        self.busy_until = self.busy_until.max(now()) + bytes * 8_000 / self.mbit_per_s;
        self.busy_until
    }
}

/// A node's cluster id and boot number.
type Standing = (Option<u128>, u64);

/// A request that has arrived, and where its response goes.
struct Arrival {
    from: NodeId,
    kind: CallKind,
    body: Bytes,
    tell: tokio::sync::oneshot::Sender<Bytes>,
}

/// Requests that arrived on one connection and have not been dispatched yet.
#[derive(Default)]
struct Inbox {
    arrivals: VecDeque<Arrival>,
    is_served: bool,
}

/// Hands requests over in their order, and polls each once before the next.
async fn serve(service: Arc<dyn PeerService>, inbox: Shared<Inbox>) {
    loop {
        let arrival = {
            let mut inbox = inbox.lock().expect("one thread");
            let arrival = inbox.arrivals.pop_front();
            inbox.is_served = arrival.is_some();
            arrival
        };
        let Some(Arrival { from, kind, body, tell }) = arrival else { return };
        let mut response = service.serve(from, kind, body);
        match futures_util::poll!(&mut response) {
            std::task::Poll::Ready(response) => drop(tell.send(response)),
            std::task::Poll::Pending => executor::spawn_on(executor::running_on(), async move {
                let _ = tell.send(response.await); // The caller may have given up.
            }),
        }
    }
}

/// The network. Clones share it.
#[derive(Clone, Default)]
pub(crate) struct Network {
    links: Arc<Mutex<Links>>,
    triggers: Triggers,
}

/// TCP's initial retransmission timeout.
const RESEND_AFTER: Duration = Duration::from_millis(200);

/// The minimum size of an append request that carries entries. Heartbeats are smaller.
const ENTRIES_LEN_MIN: usize = 64;

fn has_entries(kind: CallKind, body: &Bytes) -> bool {
    kind == CallKind::Append && body.len() >= ENTRIES_LEN_MIN
}

impl Network {
    pub(crate) fn new(triggers: Triggers) -> Self {
        Self { links: Arc::default(), triggers }
    }

    pub(crate) fn with<T>(&self, act: impl FnOnce(&mut Links) -> T) -> T {
        act(&mut self.links.lock().expect("one thread"))
    }

    /// Whether a message is to arrive a second time.
    pub(crate) fn doubles(&self) -> bool {
        let double = self.with(|links| links.double_percent);
        let doubles = double > 0 && below(100) < double;
        if doubles {
            saw("a message arrived twice");
        }
        doubles
    }

    pub(crate) fn register(&self, node: NodeId, peering: Peering, service: Arc<dyn PeerService>) {
        self.with(|links| {
            links.peerings.insert(node, peering);
            links.services.insert(node, service);
        });
    }

    /// Whether the handshake succeeds. It is repeated when a node restarts or joins a cluster.
    fn shakes_hands(&self, from: NodeId, to: NodeId, lane: PeerLane) -> bool {
        let ends =
            self.with(|links| Some([links.peerings.get(&from)?.clone(), links.peerings.get(&to)?.clone()]));
        let Some([opener, listener]) = ends else { return false };
        let now = [opener.standing(), listener.standing()];
        let key = (from, to, lane as u8);
        if self.with(|links| links.handshakes.get(&key) == Some(&now)) {
            return true;
        }
        if self.with(|links| links.cannot_connect(from, to, lane)) || opener.greet(&listener, lane).is_err() {
            return false;
        }
        self.with(|links| links.handshakes.insert(key, now));
        true
    }

    /// The node `to`, if it runs and the link to it is not cut.
    pub(crate) fn reach(&self, from: NodeId, to: NodeId) -> Option<Peering> {
        self.with(|links| links.peerings.get(&to).filter(|_| !links.cut.contains(&(from, to))).cloned())
    }

    pub(crate) fn deregister(&self, node: NodeId) {
        let gone = self.with(|links| {
            let service = links.services.remove(&node);
            links.peerings.remove(&node);
            links.handshakes.retain(|(from, to, _), _| *from != node && *to != node);
            let (gone, kept) =
                std::mem::take(&mut links.inboxes).into_iter().partition(|((to, _, _), _)| *to == node);
            links.inboxes = kept;
            let gone: BTreeMap<_, _> = gone;
            (service, gone)
        });
        drop(gone);
    }

    /// Returns a channel that reports each peer whose connection to this node closes.
    pub(crate) fn lost_peers(&self, node: NodeId) -> broadcast::Receiver<NodeId> {
        let (tell, told) = broadcast::channel(16);
        self.with(|links| links.losses.insert(node, tell));
        told
    }

    /// Resets a dead process's connections at all reachable peers.
    pub(crate) fn reset_connections(&self, gone: NodeId) {
        let peers: Vec<_> = self.with(|links| links.services.keys().copied().collect());
        for peer in peers {
            let network = self.clone();
            executor::spawn_on(WORLD, async move {
                if network.cross(gone, peer).await {
                    network.with(|links| links.losses.get(&peer).map(|tell| tell.send(gone)));
                }
            });
        }
    }

    fn service(&self, node: NodeId) -> Option<Arc<dyn PeerService>> {
        self.with(|links| links.services.get(&node).cloned())
    }

    /// Transmits a message that others may overtake. Returns false if it is lost.
    pub(crate) async fn cross(&self, from: u64, to: u64) -> bool {
        if self.loses(from, to) {
            return false;
        }
        true_sleep(self.latency(from, to)).await;
        !self.with(|links| links.cut.contains(&(from, to)))
    }

    /// The arrival time of a message sent now, after all earlier messages on its connection. `None` if it is lost.
    fn post(&self, from: u64, to: u64, lane: PeerLane, len: usize) -> Option<Nanos> {
        if self.loses(from, to) {
            return None;
        }
        let sent = self.with(|links| links.slow.get_mut(&(from, to)).map(|link| link.transmit(len as u64)));
        let earliest = sent.unwrap_or_else(now)
            + u64::try_from(self.latency(from, to).as_nanos()).expect("a short time");
        Some(self.with(|links| {
            let last = links.arrivals.entry((from, to, lane as u8)).or_default();
            *last = earliest.max(*last + 1);
            *last
        }))
    }

    /// Waits until a message arrives. False if it does not.
    async fn arrive(&self, from: u64, to: u64, at: Option<Nanos>) -> bool {
        let Some(at) = at else { return false };
        true_sleep(Duration::from_nanos(at.saturating_sub(now()))).await;
        !self.with(|links| links.cut.contains(&(from, to)))
    }

    fn loses(&self, from: u64, to: u64) -> bool {
        let (is_cut, loss) = self.with(|links| (links.cut.contains(&(from, to)), links.loss_percent));
        is_cut || (loss > 0 && below(100) < loss)
    }

    fn latency(&self, from: u64, to: u64) -> Duration {
        let pair = (from.min(to), from.max(to));
        let distance = self.with(|links| links.distances.get(&pair).copied().unwrap_or_default());
        let max = self.with(|links| links.delay_micros_max).max(1);
        let late = if one_in(100) { below(50_000) } else { 0 };
        distance + Duration::from_micros(100 + below(max) + late)
    }

    /// Retransmits with backoff, as TCP does. Only for snapshot chunks, which no later message can overtake.
    async fn retransmit(&self, from: u64, to: u64, lane: PeerLane) -> bool {
        let mut pause = RESEND_AFTER;
        while lane == PeerLane::Bulk && pause < unacknowledged_max(lane) {
            true_sleep(pause).await;
            if self.cross(from, to).await {
                return true;
            }
            pause *= 2;
        }
        false
    }

    /// Waits for the TCP user timeout.
    async fn time_out(&self, lane: PeerLane) -> Option<Bytes> {
        true_sleep(unacknowledged_max(lane)).await;
        None
    }

    async fn deliver(
        self,
        (from, to): (NodeId, NodeId),
        (lane, at): (PeerLane, Option<Nanos>),
        kind: CallKind,
        body: Bytes,
    ) -> Option<Bytes> {
        let directory = || self.with(|links| links.directory_changes.get(&from).copied());
        let senders_directory = directory();
        if !self.arrive(from, to, at).await && !self.retransmit(from, to, lane).await {
            return self.time_out(lane).await;
        }
        let arrived = match kind {
            CallKind::TransferLeader => Some(TriggerPoint::TransferArrived),
            CallKind::SnapshotChunk => Some(TriggerPoint::SnapshotChunkArrived),
            _ => None,
        };
        if arrived.is_some_and(|point| self.triggers.reach(point, Place { node: to, peer: from })) {
            executor::yield_now().await;
        }
        let response_trigger = match kind {
            CallKind::Vote => Some(TriggerPoint::VoteGiven),
            _ => has_entries(kind, &body).then_some(TriggerPoint::EntriesAcknowledged),
        };
        // A message in flight cannot use the handshake of a later process that has another data directory.
        if directory() != senders_directory || !self.shakes_hands(from, to, lane) {
            return None;
        }
        let service = self.service(to)?;
        let (tell, told) = tokio::sync::oneshot::channel();
        let inbox = self.with(|links| links.inboxes.entry((to, from, lane as u8)).or_default().clone());
        let begins = {
            let mut inbox = inbox.lock().expect("one thread");
            inbox.arrivals.push_back(Arrival { from, kind, body, tell });
            !std::mem::replace(&mut inbox.is_served, true)
        };
        match begins {
            true => executor::spawn_on(to, serve(service, inbox)),
            false => drop(inbox), // Holding the inbox across the await would keep it alive after its node dies.
        }
        let response = told.await.ok()?; // A node that dies resets its connections.
        if response_trigger.is_some_and(|point| self.triggers.reach(point, Place { node: to, peer: from })) {
            executor::yield_now().await;
        }
        if !self.cross(to, from).await && !self.retransmit(to, from, lane).await {
            return self.time_out(lane).await;
        }
        Some(response)
    }
}

/// One node's transport.
pub(crate) struct SimTransport {
    pub(crate) node: NodeId,
    pub(crate) network: Network,
}

impl Transport for SimTransport {
    fn call(
        &self,
        to: &PeerAddress,
        lane: PeerLane,
        kind: CallKind,
        body: Bytes,
        timeout: Duration,
    ) -> BoxFuture<'static, Result<Bytes, CallError>> {
        let (from, to, network) = (self.node, to.node, self.network.clone());
        if network.with(|links| links.cannot_connect(from, to, lane)) {
            let timed_out = SimRuntime::sleep(timeout.min(CONNECT_TIMEOUT));
            return timed_out
                .map(|()| Err(CallError::NotSent("the connection attempt timed out".into())))
                .boxed();
        }
        // Appends use one connection and are never duplicated. A forwarded request may be.
        if lane == PeerLane::Forward && network.doubles() {
            network.with(|links| links.doubled.push(now()));
            let (network, body) = (network.clone(), body.clone());
            executor::spawn_on(WORLD, async move {
                true_sleep(Duration::from_micros(below(300_000))).await;
                let at = network.post(from, to, lane, body.len());
                let _ = network.deliver((from, to), (lane, at), kind, body).await; // The response is discarded.
            });
        }
        let (tell, told) = tokio::sync::oneshot::channel();
        let is_lost = has_entries(kind, &body) && network.with(|links| links.loses_entries);
        let at = network.post(from, to, lane, body.len()).filter(|_| !is_lost);
        let sent = match kind {
            CallKind::Claim => Some(TriggerPoint::ClaimSent),
            CallKind::Propose => Some(TriggerPoint::ForwardSent),
            _ => has_entries(kind, &body).then_some(TriggerPoint::EntriesSent),
        };
        if let Some(point) = sent {
            network.triggers.reach(point, Place { node: from, peer: to });
        }
        // A message in flight outlives its sender.
        executor::spawn_on(WORLD, async move {
            let _ = tell.send(network.deliver((from, to), (lane, at), kind, body).await);
        });
        async move {
            match SimRuntime::timeout(timeout, told).await {
                Ok(Ok(Some(response))) => Ok(response),
                Ok(_) => Err(CallError::NoResponse("the connection was reset".into())),
                Err(_) => Err(CallError::NoResponse("timed out".into())),
            }
        }
        .boxed()
    }
}
