//! Sends requests to peers.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::{BoxFuture, FutureExt};
use tokio::runtime::Handle;
use tokio::sync::broadcast;
use tokio::task::JoinSet;
use tokio::time::Instant;

use super::driver::drive;
use super::link::Link;
use super::peering::Peering;
use super::resolver::LookupError;
use crate::runtime::env::{CallError, CallKind, NodeId, PeerAddress, PeerLane, Transport};

/// Calls peers over TCP, with one kept-alive connection for each peer and lane.
///
/// Use one transport per node: a listener keeps only the newest connection of each node and lane. Dropping the
/// transport closes its connections. [`TcpTransport::shutdown`] also waits for that.
pub struct TcpTransport {
    peering: Peering,
    runtime: Handle,
    links: Mutex<Links>,
}

#[derive(Default)]
struct Links {
    by_peer: BTreeMap<(NodeId, PeerLane), Arc<Link>>,
    drivers: JoinSet<()>,
    is_stopped: bool,
}

impl TcpTransport {
    /// Opens no connection before the first call. Must be called within a tokio runtime, on which it then runs.
    pub fn new(peering: Peering) -> Self {
        Self { peering, runtime: Handle::current(), links: Mutex::default() }
    }

    /// See [`Peering::disconnects`].
    pub fn disconnects(&self) -> broadcast::Receiver<NodeId> {
        self.peering.disconnects()
    }

    /// Closes all connections and waits for their tasks. Calls in progress and later ones fail.
    pub async fn shutdown(&self) {
        let mut drivers = {
            let mut links = self.links.lock().expect("the mutex is not poisoned");
            links.is_stopped = true;
            links.by_peer.clear();
            std::mem::take(&mut links.drivers)
        };
        drivers.shutdown().await;
    }

    /// Returns the link to the peer, replacing it if the peer's address has changed.
    fn link(&self, to: &PeerAddress, lane: PeerLane) -> Result<Arc<Link>, CallError> {
        let mut links = self.links.lock().expect("the mutex is not poisoned");
        if links.is_stopped {
            return Err(CallError::NotSent("the peer network has stopped".to_owned()));
        }
        if let Some(link) = links.by_peer.get(&(to.node, lane)) {
            if link.to == *to && !link.is_closed() {
                return Ok(link.clone());
            }
            link.close("the peer's address has changed");
        }
        while links.drivers.try_join_next().is_some() {}
        let link = Arc::new(Link::new(to.clone(), lane, self.peering.clone()));
        links.drivers.spawn_on(drive(link.clone()), &self.runtime);
        links.by_peer.insert((to.node, lane), link.clone());
        Ok(link)
    }
}

impl Transport for TcpTransport {
    /// Queues the request immediately rather than on the first poll, so that requests are sent in call order.
    fn call(
        &self,
        to: &PeerAddress,
        lane: PeerLane,
        kind: CallKind,
        body: Bytes,
        timeout: Duration,
    ) -> BoxFuture<'static, Result<Bytes, CallError>> {
        let deadline = Instant::now() + timeout;
        let pending = self.link(to, lane).and_then(|link| link.enqueue(kind, body, timeout));
        let stats = self.peering.stats();
        async move {
            let response = match pending {
                Ok(pending) => pending.response(deadline).await,
                Err(error) => Err(error),
            };
            response.inspect_err(|error| stats.lane(lane).failed(error))
        }
        .boxed()
    }

    fn has_address(&self, peer: &PeerAddress) -> bool {
        self.peering.resolver.has_address(&peer.addr)
    }

    fn wait_for_dns(&self, to: &PeerAddress, patience: Duration) -> BoxFuture<'static, Result<(), String>> {
        let (resolver, address) = (self.peering.resolver.clone(), to.addr.clone());
        async move {
            match resolver.resolve(&address, patience).await {
                Ok(_) | Err(LookupError::Failed { was_slow: false, .. }) => Ok(()),
                Err(error) => Err(error.to_string()),
            }
        }
        .boxed()
    }
}
