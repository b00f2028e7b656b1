//! Sends heartbeats, and enables openraft's timer only when an election may be needed.
//!
//! The timer fires five times per heartbeat on every node, which would dominate an idle cluster's CPU use.

use std::sync::Arc;
use std::time::Duration;

use openraft::ServerState;
use openraft::rt::WatchReceiver;
use openraft_rt::{Instant as _, Select2};

use crate::raft::consensus::Consensus;
use crate::runtime::env::Runtime;
use crate::runtime::local_node::LocalNode;

/// Sends heartbeats as leader. Enables the timer while no leader is heard.
pub(crate) async fn run<R: Runtime>(node: Arc<LocalNode>, consensus: Arc<Consensus<R>>) {
    let heartbeat = Duration::from_millis(node.timing.heartbeat_ms);
    // No follower starts an election earlier than this.
    let timeout = Duration::from_millis(node.timing.election_min_ms);
    let mut metrics = consensus.raft.server_metrics();
    loop {
        let (state, leader) = {
            let now = metrics.borrow_watched();
            (now.state, now.current_leader)
        };
        let heard = consensus.leadership.last_message().map(|at| R::Instant::now() - at);
        let calm = match state {
            ServerState::Leader => Some(heartbeat),
            _ if leader.is_some() => heard.filter(|ago| *ago < timeout).map(|ago| timeout - ago),
            _ => None,
        };
        consensus.raft.runtime_config().tick(calm.is_none());
        if state == ServerState::Leader && consensus.raft.trigger().heartbeat().await.is_err() {
            return; // The Raft core has stopped.
        }
        let pause = R::sleep(calm.unwrap_or(timeout));
        if let Select2::First(Err(_)) = R::select2(metrics.changed(), pause).await {
            return;
        }
    }
}
