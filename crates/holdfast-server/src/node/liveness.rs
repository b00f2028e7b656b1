//! The liveness check and the status line for a service manager.

use std::sync::Arc;

use crate::http::App;
use crate::listener::AcceptLoopProbe;

/// A handle for the watchdog of a running node.
#[derive(Clone, Debug)]
pub struct Liveness {
    app: Arc<App>,
    probe: AcceptLoopProbe,
}

impl Liveness {
    pub(crate) fn new(app: Arc<App>, probe: AcceptLoopProbe) -> Self {
        Self { app, probe }
    }

    /// Resolves when the Raft loop, the state machine and the accept loop have responded. It never resolves if one of
    /// them is stuck. A node that is shutting down counts as alive, because the shutdown has its own timeouts.
    ///
    /// It needs no quorum, disk space or free descriptor: a restart would not bring them back.
    pub async fn responds(&self) {
        if self.app.service.is_closing() {
            return;
        }
        let is_alive = self.app.service.is_responsive().await && self.probe.responds().await;
        if !is_alive && !self.app.service.is_closing() {
            std::future::pending().await
        }
    }

    /// Describes the node's role in one line, without calling a peer.
    pub fn status_line(&self) -> String {
        if self.app.service.is_closing() {
            return "shutting down: transferring leadership and finishing requests".into();
        }
        let status = self.app.service.status();
        match (status.not_ready, status.is_leader, status.leader_id) {
            (Some(why), _, _) => format!("not serving: {why}"),
            (None, true, _) => format!("serving: leader in term {}", status.term),
            (None, false, Some(leader)) => {
                format!("serving: following node {leader} in term {}", status.term)
            }
            (None, false, None) => "serving".into(),
        }
    }
}
