//! Asks who is at an address, on a connection of its own.
//!
//! A transport has one link to each node, and takes a refused connection for that node's death. Neither suits a node's
//! former address.

use std::sync::Arc;

use futures_util::future::{BoxFuture, FutureExt};

use super::dial::dial;
use super::identity::{Hello, PeerIdentity};
use super::link::Link;
use super::peering::Peering;
use crate::runtime::env::{PeerAddress, PeerLane};

/// Runs the handshake of an inquiry, and hangs up. Returns `None` unless a node with that id answers.
pub(crate) fn greet(peering: &Peering, to: PeerAddress) -> BoxFuture<'static, Option<Hello>> {
    let ours = peering.identity.hello();
    let mut peering = peering.clone();
    // A listener keeps one inquiry for each storage id, and a copy of this data directory may have that one.
    peering.identity = Arc::new(PeerIdentity::new(Hello { storage: !ours.storage, ..ours }));
    peering.stats = Arc::default();
    async move { Some(dial(&Link::new(to, PeerLane::Inquiry, peering)).await.ok()?.theirs) }.boxed()
}
