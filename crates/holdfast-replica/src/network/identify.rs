//! Identifies the node at an address, using a separate connection.
//!
//! The transport cannot probe a node's former address, because it keeps one link per node and lane, and treats a
//! refused connection as a sign that the node is down.

use std::sync::Arc;

use futures_util::future::{BoxFuture, FutureExt};

use super::dial::dial;
use super::identity::{Hello, PeerIdentity};
use super::limits::LOOKUP_TIMEOUT;
use super::link::Link;
use super::peering::Peering;
use crate::runtime::env::{PeerAddress, PeerLane};

/// Runs the handshake of an inquiry, and hangs up. Returns `None` unless a node with that id answers.
///
/// It waits for a slow DNS lookup, and never uses a last known address.
pub(crate) fn identify_node(peering: &Peering, to: PeerAddress) -> BoxFuture<'static, Option<Hello>> {
    let link = inquiry_link(peering, to);
    async move {
        let addresses = link.peering.resolver.resolve(&link.to.addr, LOOKUP_TIMEOUT).await.ok()?;
        Some(dial(&link, &addresses).await.ok()?.theirs)
    }
    .boxed()
}

/// Creates a link for one handshake, which disturbs neither this node's other connections nor its counters.
pub(super) fn inquiry_link(peering: &Peering, to: PeerAddress) -> Link {
    let ours = peering.identity.hello();
    let mut peering = peering.clone();
    // Use a random storage id. A listener allows one inquiry connection per storage id, and another inquiry or a copy of
    // this data directory may be using the real one.
    peering.identity = Arc::new(PeerIdentity::new(Hello { storage: rand::random(), ..ours }));
    peering.stats = Arc::default();
    Link::new(to, PeerLane::Inquiry, peering)
}
