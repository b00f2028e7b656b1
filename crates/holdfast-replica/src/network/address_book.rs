//! Falls back from a peer's stored address to the one in `--initial-cluster`.
//!
//! After a whole cluster has moved, no stored address works. The handshake verifies the node, so a stale list is
//! harmless.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::{BoxFuture, FutureExt};

use crate::runtime::env::{CallError, CallKind, NodeId, PeerAddress, PeerLane, Transport};

/// A transport that switches to a peer's other address whenever a call is not sent.
pub struct AddressBook {
    transport: Arc<dyn Transport>,
    listed: BTreeMap<NodeId, String>,
    /// Peers that are currently called at their listed address.
    elsewhere: Arc<Mutex<BTreeSet<(PeerAddress, PeerLane)>>>,
}

impl AddressBook {
    /// Wraps `transport` with the listed addresses.
    pub fn new(transport: Arc<dyn Transport>, listed: BTreeMap<NodeId, String>) -> Self {
        Self { transport, listed, elsewhere: Arc::default() }
    }
}

impl Transport for AddressBook {
    fn has_address(&self, peer: &PeerAddress) -> bool {
        let listed =
            self.listed.get(&peer.node).map(|addr| PeerAddress { node: peer.node, addr: addr.clone() });
        self.transport.has_address(peer) || listed.is_some_and(|listed| self.transport.has_address(&listed))
    }

    fn wait_for_dns(&self, to: &PeerAddress, patience: Duration) -> BoxFuture<'static, Result<(), String>> {
        self.transport.wait_for_dns(to, patience)
    }

    fn call_exactly(
        &self,
        to: &PeerAddress,
        lane: PeerLane,
        kind: CallKind,
        body: Bytes,
        timeout: Duration,
    ) -> BoxFuture<'static, Result<Bytes, CallError>> {
        self.transport.call(to, lane, kind, body, timeout)
    }

    fn call(
        &self,
        to: &PeerAddress,
        lane: PeerLane,
        kind: CallKind,
        body: Bytes,
        timeout: Duration,
    ) -> BoxFuture<'static, Result<Bytes, CallError>> {
        let Some(listed) = self.listed.get(&to.node).filter(|listed| **listed != to.addr) else {
            return self.transport.call(to, lane, kind, body, timeout);
        };
        let key = (to.clone(), lane);
        let is_elsewhere = self.elsewhere.lock().expect("the mutex is not poisoned").contains(&key);
        let call = match is_elsewhere {
            true => {
                let to = PeerAddress { node: to.node, addr: listed.clone() };
                self.transport.call(&to, lane, kind, body, timeout)
            }
            false => self.transport.call(to, lane, kind, body, timeout),
        };
        let elsewhere = self.elsewhere.clone();
        async move {
            let response = call.await;
            if let Err(CallError::NotSent(_)) = &response {
                let mut elsewhere = elsewhere.lock().expect("the mutex is not poisoned");
                match is_elsewhere {
                    true => elsewhere.remove(&key),
                    false => elsewhere.insert(key),
                };
            }
            response
        }
        .boxed()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A transport that reaches only one address.
    struct OnlyAt(&'static str);

    impl Transport for OnlyAt {
        fn call(
            &self,
            to: &PeerAddress,
            _: PeerLane,
            _: CallKind,
            _: Bytes,
            _: Duration,
        ) -> BoxFuture<'static, Result<Bytes, CallError>> {
            let response = match to.addr == self.0 {
                true => Ok(Bytes::from(to.addr.clone())),
                false => Err(CallError::NotSent("nobody is there".into())),
            };
            std::future::ready(response).boxed()
        }
    }

    fn tries(reachable: &'static str, stored: &str) -> Vec<bool> {
        let catalog = AddressBook::new(Arc::new(OnlyAt(reachable)), BTreeMap::from([(2, "listed:1".into())]));
        let to = PeerAddress { node: 2, addr: stored.into() };
        let ask = |_| {
            let call =
                catalog.call(&to, PeerLane::Forward, CallKind::Status, Bytes::new(), Duration::from_secs(1));
            call.now_or_never().expect("the transport is ready at once").is_ok()
        };
        (0..4).map(ask).collect()
    }

    #[test]
    fn the_listed_and_the_stored_address_are_fallbacks_for_each_other() {
        assert_eq!(tries("listed:1", "stored:1"), [false, true, true, true]);
        assert_eq!(tries("stored:1", "stored:1"), [true; 4]);
        assert_eq!(tries("nowhere:1", "stored:1"), [false; 4]);
        assert_eq!(tries("listed:1", "listed:1"), [true; 4]);
    }
}
