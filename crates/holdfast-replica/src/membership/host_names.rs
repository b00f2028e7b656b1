//! Looks up the members' host names in the background.
//!
//! Followers do not connect to each other until their leader fails, and DNS may fail along with the leader. Every node
//! must therefore know all addresses in advance. These lookups also report a DNS problem before a failover runs into it.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;

use crate::membership::bootstrap::Bootstrap;
use crate::network::Peering;
use crate::network::limits::LOOKUP_SLOW_AFTER;
use crate::runtime::env::Runtime;

const REFRESH_EVERY: Duration = Duration::from_secs(5);

/// Looks the names up at startup, after each change of the membership or the leader, and periodically. Never returns.
pub(crate) async fn refresh<R: Runtime>(bootstrap: Arc<Bootstrap<R>>, peering: Peering) {
    let mut role_changes = bootstrap.consensus.role_changes.watch();
    loop {
        role_changes.take();
        let peers = bootstrap.expected_peers();
        let resolver = peering.resolver();
        join_all(peers.iter().map(|peer| resolver.resolve_monitored(&peer.addr, LOOKUP_SLOW_AFTER))).await;
        R::select2(role_changes.changed(), R::sleep(REFRESH_EVERY)).await;
    }
}
