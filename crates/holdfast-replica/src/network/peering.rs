//! The state that a node's transport and listener share.

use std::fmt::Display;
use std::sync::{Arc, Mutex};
use std::time::Instant;

use holdfast_core::ClusterVersion;
use holdfast_core::planted::{Bug, planted};
use holdfast_tls::NodeTls;
use tokio::sync::broadcast;

use super::address_mismatches::Mismatches;
use super::admission::{self, Side, is_left_behind};
use super::identity::{ClusterAncestry, Hello, PeerIdentity};
use super::limits::DISCONNECTS_MAX;
use super::refusal::{PeerDirectory, Refusal, RefusalReason};
use super::resolver::Resolver;
use super::stats::{LaneStats, PeerStats};
use super::throttle::Throttle;
use crate::runtime::env::{NodeId, PeerLane};

/// A node's identity, admission rules and counters. Clones share them.
#[derive(Clone)]
pub struct Peering {
    pub(super) identity: Arc<PeerIdentity>,
    pub(super) directory: Arc<dyn PeerDirectory>,
    pub(super) stats: Arc<PeerStats>,
    pub(super) tls: Option<NodeTls>,
    pub(super) resolver: Arc<Resolver>,
    pub(super) mismatches: Arc<Mismatches>,
    disconnects: broadcast::Sender<NodeId>,
    throttle: Arc<Mutex<Throttle>>,
}

impl Peering {
    /// Presents `identity`, and accepts the peers that `directory` admits.
    pub fn new(identity: Arc<PeerIdentity>, directory: Arc<dyn PeerDirectory>) -> Self {
        Self {
            identity,
            directory,
            stats: Arc::default(),
            tls: None,
            resolver: Arc::default(),
            mismatches: Arc::default(),
            disconnects: broadcast::Sender::new(DISCONNECTS_MAX),
            throttle: Arc::default(),
        }
    }

    /// Sets the node's certificates. With `None`, the node uses plain TCP.
    #[must_use]
    pub fn with_tls(self, tls: Option<NodeTls>) -> Self {
        Self { tls, ..self }
    }

    /// The counters of the peer network.
    pub fn stats(&self) -> Arc<PeerStats> {
        self.stats.clone()
    }

    /// The resolver that remembers the peers' addresses.
    pub(crate) fn resolver(&self) -> &Resolver {
        &self.resolver
    }

    /// Reports peers that closed a connection or refuse new ones.
    ///
    /// This only suggests that the peer is down. Each failed reconnect reports it again.
    pub fn disconnects(&self) -> broadcast::Receiver<NodeId> {
        self.disconnects.subscribe()
    }

    pub(super) fn lost(&self, node: NodeId) {
        let _ = self.disconnects.send(node);
    }

    pub(super) fn lane_stats(&self, lane: PeerLane) -> &LaneStats {
        self.stats.lane(lane)
    }

    /// The listener's check: whether the peer may connect on this lane.
    pub(super) fn receive(
        &self,
        ours: &Hello,
        theirs: &Hello,
        lane: PeerLane,
    ) -> Result<ClusterVersion, Refusal> {
        if lane == PeerLane::Inquiry || planted(Bug::OtherClusterLetIn) {
            // Nodes of any cluster may inquire.
            self.directory.on_inquiry(theirs);
            return Ok(ours.supported_versions.common(theirs.supported_versions).unwrap_or(ours.version));
        }
        let version = self.admit(ours, theirs, Side::Listener)?;
        if let (PeerLane::Consensus | PeerLane::Bulk, Some(cluster)) = (lane, theirs.cluster)
            && !self.identity.accepts_entries_of(cluster)
        {
            let text = format!("node {} is already joining a cluster other than {cluster:032x}", ours.node);
            return Err(Refusal::new(RefusalReason::OtherCluster, text));
        }
        Ok(version)
    }

    /// The dialer's check. Returns the expected version, or `None` if any will do.
    pub(super) fn examine(
        &self,
        ours: &Hello,
        theirs: &Hello,
        lane: PeerLane,
    ) -> Result<Option<ClusterVersion>, Refusal> {
        match lane {
            PeerLane::Inquiry => Ok(None),
            _ if planted(Bug::OtherClusterLetIn) => Ok(None),
            _ => {
                let version = self.admit(ours, theirs, Side::Opener)?;
                self.directory.on_dialled(theirs);
                Ok(Some(version))
            }
        }
    }

    /// Handles a peer's rejection of this node's connection.
    pub(super) fn on_refused(
        &self,
        by: NodeId,
        reason: Option<RefusalReason>,
        text: &str,
        ancestry: Option<&ClusterAncestry>,
    ) {
        // A node without a cluster id gets these two refusals only from a cluster that has registered its storage id.
        let (ours, _) = self.standing();
        let is_ours = |theirs: &ClusterAncestry| ours.is_none_or(|ours| ours == theirs.cluster);
        match (reason, ancestry) {
            (Some(RefusalReason::OlderCopy | RefusalReason::LostEntries), Some(theirs))
                if is_ours(theirs) =>
            {
                self.directory.on_directory_refused(text);
            }
            (Some(RefusalReason::OtherCluster), Some(theirs)) => self.directory.on_other_cluster(by, theirs),
            _ => {}
        }
        self.directory.on_refused(reason, text);
    }

    /// The cluster id and the boot number. A change of either needs a new handshake.
    pub fn standing(&self) -> (Option<u128>, u64) {
        self.identity.standing()
    }

    /// Runs both sides of a handshake in memory, for the simulation.
    ///
    /// # Errors
    /// The reason for the refusal.
    pub fn greet(&self, listener: &Self, lane: PeerLane) -> Result<(), Refusal> {
        let (opener, listening) = (self.identity.hello(), listener.identity.hello());
        if let Err(refusal) = listener.receive(&listening, &opener, lane) {
            let ancestry = listening.ancestry();
            self.on_refused(listening.node, Some(refusal.reason), &refusal.text, ancestry.as_ref());
            return Err(refusal);
        }
        self.examine(&opener, &listening, lane).map(|_| ())
    }

    /// Decides whether to accept the peer, and returns the protocol version.
    fn admit(&self, ours: &Hello, theirs: &Hello, side: Side) -> Result<ClusterVersion, Refusal> {
        let admitted = admission::admit(ours, theirs, side, || self.directory.is_member(theirs));
        match &admitted {
            Err(refusal) if refusal.reason == RefusalReason::OtherCluster => {
                theirs
                    .ancestry()
                    .iter()
                    .for_each(|ancestry| self.directory.on_other_cluster(theirs.node, ancestry));
            }
            Err(refusal) if refusal.reason == RefusalReason::Version && is_left_behind(ours, theirs) => {
                self.directory.outdated(&refusal.text);
            }
            _ => {}
        }
        let version = admitted?;
        self.directory.check(theirs)?;
        Ok(version)
    }

    /// Counts a refusal and logs it.
    pub(super) fn refuse(&self, source: impl Display, refusal: &Refusal) {
        self.stats.refused(refusal.reason);
        let caveat = match refusal.reason {
            RefusalReason::LostEntries => {
                ". If so, that node stops and logs what to do. If it keeps running, the handshake was only delayed"
            }
            _ => "",
        };
        self.warn_throttled(source, refusal.reason.name(), format_args!("{}{caveat}", refusal.text));
    }

    /// Logs that a connection was closed because the peer's certificate became invalid. A peer with a renewed
    /// certificate reconnects immediately.
    pub(super) fn on_certificate_invalid(&self, node: NodeId, refusal: &Refusal) {
        self.warn_throttled(format!("node {node}"), "certificate", format!("closed: {}", refusal.text));
    }

    /// Logs a warning at most once a minute for each source and reason.
    pub(super) fn warn_throttled(&self, source: impl Display, reason: &'static str, text: impl Display) {
        let source = source.to_string();
        let mut throttle = self.throttle.lock().expect("the mutex is not poisoned");
        if throttle.admits(source.clone(), reason, Instant::now()) {
            tracing::warn!(peer = source, reason = reason, "peer connection: {text}");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[derive(Default)]
    struct LastingRefusals(Mutex<Vec<String>>);

    impl PeerDirectory for LastingRefusals {
        fn check(&self, _: &Hello) -> Result<(), Refusal> {
            Ok(())
        }

        fn on_directory_refused(&self, text: &str) {
            self.0.lock().unwrap().push(text.to_owned());
        }
    }

    #[test]
    fn a_data_directory_is_barred_only_when_its_own_cluster_reports_lost_state() {
        let lasting = Arc::new(LastingRefusals::default());
        let identity = PeerIdentity::new(Hello { cluster: Some(7), ..Hello::default() });
        let peering = Peering::new(Arc::new(identity), lasting.clone());
        for reason in RefusalReason::ALL {
            for cluster in [None, Some(7), Some(8)] {
                let ancestry = cluster.map(|cluster| ClusterAncestry { cluster, ancestors: vec![7] });
                let text = format!("{} from {cluster:?}", reason.name());
                peering.on_refused(2, Some(reason), &text, ancestry.as_ref());
            }
        }
        assert_eq!(*lasting.0.lock().unwrap(), ["older_copy from Some(7)", "lost_entries from Some(7)"]);
    }
}
