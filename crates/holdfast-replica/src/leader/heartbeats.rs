//! Heartbeats, and openraft's clock, which ticks only where somebody has to be elected.
//!
//! That clock ticks five times for each heartbeat, on every node, whatever happens: most of what an idle cluster does. But a
//! leader only has to be told when its next heartbeat is due, and a follower that hears its leader calls no election.

use std::time::Duration;

use openraft::ServerState;
use openraft::rt::WatchReceiver;
use openraft_rt::{Instant as _, Select3};

use crate::requests::replica::Inner;
use crate::runtime::env::Runtime;
use crate::runtime::tasks::Closing;

impl<R: Runtime> Inner<R> {
    /// Sends heartbeats while this node leads, and has openraft's clock tick while it neither leads nor hears its leader.
    pub(crate) async fn keep_in_touch(&self, closing: Closing) {
        let heartbeat = Duration::from_millis(self.timing.heartbeat_ms);
        // As long as every follower waits at least before it calls an election.
        let patience = Duration::from_millis(self.timing.election_min_ms);
        let mut metrics = self.raft.server_metrics();
        loop {
            let (state, leader) = {
                let now = metrics.borrow_watched();
                (now.state, now.current_leader)
            };
            let heard = self.leadership.last_message().map(|at| R::Instant::now() - at);
            let calm = match state {
                ServerState::Leader => Some(heartbeat),
                _ if leader.is_some() => heard.filter(|ago| *ago < patience).map(|ago| patience - ago),
                _ => None,
            };
            self.raft.runtime_config().tick(calm.is_none());
            if state == ServerState::Leader && self.raft.trigger().heartbeat().await.is_err() {
                return; // The core has stopped.
            }
            let pause = R::sleep(calm.unwrap_or(patience));
            match R::select3(closing.closed(), metrics.changed(), pause).await {
                Select3::First(()) | Select3::Second(Err(_)) => return,
                Select3::Second(Ok(())) | Select3::Third(()) => {}
            }
        }
    }
}
