//! Lets the service layer send requests to other members. The messages are opaque to the replica.

use std::collections::BTreeSet;
use std::time::Duration;

use bytes::Bytes;
use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt, Stream};
use holdfast_core::ClusterVersion;

use crate::requests::components::PeerMessageHandler;
use crate::requests::replica::Replica;
use crate::runtime::env::{CallKind, NodeId, PeerLane, Runtime};

impl<R: Runtime> Replica<R> {
    /// Adds a handler for requests from other members. A request that no handler recognises gets an empty response.
    pub fn handle_peer_messages(&self, handler: PeerMessageHandler) {
        self.0.peer_message_handlers.write().expect("the mutex is not poisoned").push(handler);
    }

    /// The cluster version that this node has applied. All members understand its messages.
    pub fn cluster_version(&self) -> ClusterVersion {
        self.0.effects.version.get()
    }

    /// Sends a request to all other members except `skipped`, and yields the responses as they arrive. A member that
    /// does not respond within `timeout` yields `None`. Sends nothing below cluster version 3.
    pub fn ask_peers(
        &self,
        query: Bytes,
        timeout: Duration,
        skipped: &BTreeSet<NodeId>,
    ) -> impl Stream<Item = (NodeId, Option<Bytes>)> + Unpin + Send + use<R> {
        let is_understood = self.cluster_version() >= ClusterVersion::PEER_QUERIES;
        let members: Vec<_> = self.0.consensus.membership().peers().collect();
        let asked = members
            .iter()
            .filter(|peer| is_understood && peer.node != self.0.node.id && !skipped.contains(&peer.node));
        let calls = asked.map(|peer| {
            let node = peer.node;
            let call =
                self.0.transport.call(peer, PeerLane::Forward, CallKind::PeerQuery, query.clone(), timeout);
            call.map(move |response| (node, response.ok()))
        });
        calls.collect::<FuturesUnordered<_>>()
    }
}
