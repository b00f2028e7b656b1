//! Sends heartbeats. openraft's own timer is disabled, because it also drives elections.

use std::sync::Arc;
use std::time::Duration;

use openraft::rt::WatchReceiver;

use crate::raft::consensus::Consensus;
use crate::runtime::env::Runtime;
use crate::runtime::local_node::LocalNode;

/// Runs until the Raft core stops.
pub(crate) async fn run<R: Runtime>(node: Arc<LocalNode>, consensus: Arc<Consensus<R>>) {
    let interval = Duration::from_millis(node.timing.heartbeat_ms);
    let metrics = consensus.raft.server_metrics();
    let mut role_changes = consensus.role_changes.watch();
    loop {
        role_changes.take();
        let leads = metrics.borrow_watched().state.is_leader() && !node.is_refused();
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
        R::select2(role_changes.changed(), next).await;
    }
}
