//! How a node is, for whoever watches over its process.

use std::sync::Arc;

use crate::front::Pulse;
use crate::http::Service;

/// Whether a node lives, and what it does.
#[derive(Clone, Debug)]
pub struct Vitals {
    service: Arc<Service>,
    pulse: Pulse,
}

impl Vitals {
    pub(crate) fn new(service: Arc<Service>, pulse: Pulse) -> Self {
        Self { service, pulse }
    }

    /// Resolves once the loop of the consensus, the state, and the loop that takes clients have answered: a node of which one
    /// is stuck does not come to an end here. One that is shutting down counts as alive: it has limits of its own.
    ///
    /// Neither a quorum nor room on the disk is needed, nor a free descriptor: to start anew brings none of them back.
    pub async fn answers(&self) {
        if self.service.is_closing() {
            return;
        }
        let is_turning = self.service.replica().is_responsive().await && self.pulse.felt().await;
        if !is_turning && !self.service.is_closing() {
            std::future::pending().await
        }
    }

    /// What the node does, as a line for people. Cheap: no call to a peer.
    pub fn standing(&self) -> String {
        if self.service.is_closing() {
            return "shutting down: handing over, answering what is in flight".into();
        }
        let status = self.service.replica().status();
        match (status.not_ready, status.is_leader, status.leader_id) {
            (Some(why), _, _) => format!("not serving: {why}"),
            (None, true, _) => format!("serving: leads in term {}", status.term),
            (None, false, Some(leader)) => format!("serving: follows node {leader} in term {}", status.term),
            (None, false, None) => "serving".into(),
        }
    }
}
