//! Sends heartbeats. openraft's own timer fires five times as often and on every node, which would dominate an idle
//! cluster's CPU use.

use std::sync::Arc;
use std::time::Duration;

use openraft::rt::WatchReceiver;
use openraft_rt::Select2;

use crate::raft::consensus::Consensus;
use crate::runtime::env::Runtime;
use crate::runtime::local_node::LocalNode;

/// Runs until the Raft core stops.
pub(crate) async fn run<R: Runtime>(node: Arc<LocalNode>, consensus: Arc<Consensus<R>>) {
    let interval = Duration::from_millis(node.timing.heartbeat_ms);
    let mut metrics = consensus.raft.server_metrics();
    loop {
        let leads = metrics.borrow_watched().state.is_leader();
        consensus.leadership.keep_clock_running();
        if leads && consensus.raft.trigger().heartbeat().await.is_err() {
            return;
        }
        let next = async {
            match leads {
                true => R::sleep(interval).await,
                false => std::future::pending().await,
            }
        };
        if let Select2::First(Err(_)) = R::select2(metrics.changed(), next).await {
            return;
        }
    }
}
