//! Migration queries between members, which bypass the Raft log.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::Ordering::SeqCst;
use std::time::Duration;

use futures_util::StreamExt;
use holdfast_core::upstream::{Phase, Server, Traffic};
use serde::{Deserialize, Serialize};

use super::observation::Observation;
use super::state::Upstream;
use crate::peer_query::{Payload, PeerQuery};
use crate::redis::upstream::server::{Identity, Write};

const TIMEOUT: Duration = Duration::from_millis(750);

const REPORT: PeerQuery<Upstream, (), Report> = PeerQuery::new(&[0x7e, 0], |upstream, ()| upstream.report());
/// Whether the member has applied the pause of this revision, and is ready for the copy.
pub(crate) const IS_READY: PeerQuery<Upstream, u64, bool> = PeerQuery::new(&[0x7e, 1], Upstream::is_ready);
/// Tells a member to record the effects of its forwarded commands for the given duration.
pub(crate) const OBSERVE: PeerQuery<Upstream, Duration, bool> =
    PeerQuery::new(&[0x7e, 2], |upstream, span| {
        upstream.local().observation.get_or_insert_with(Observation::new).last_for(span);
        true
    });
/// How often the member's commands may have made each of these writes.
pub(crate) const EXPLAIN: PeerQuery<Upstream, Vec<Write>, Vec<u64>> =
    PeerQuery::new(&[0x7e, 3], |upstream, writes| {
        let local = upstream.local();
        let own = |write| local.observation.as_ref().map_or(0, |observation| observation.explains(write));
        writes.iter().map(own).collect()
    });
/// Tells a member to start a new generation of traffic records, and to discard older ones.
pub(crate) const BEGIN_GENERATION: PeerQuery<Upstream, u64, bool> =
    PeerQuery::new(&[0x7e, 4], |upstream, generation| {
        let mut local = upstream.local();
        local.notes.begin_generation(generation);
        local.has_inherited_forwarding = false;
        true
    });

/// A member's migration status.
#[derive(Serialize, Deserialize)]
pub(crate) struct Report {
    pub(crate) has_port: bool,
    pub(crate) address: Option<String>,
    pub(crate) reached: Option<Identity>,
    pub(crate) warnings: Vec<String>,
    pub(crate) forwarded: u64,
    /// Traffic that the member has recorded but not committed yet.
    pub(crate) pending: Traffic,
    pub(crate) progress: Option<String>,
}

/// The reports of the members that have a Redis port.
pub(crate) struct Reports {
    pub(crate) by_node: BTreeMap<u64, Report>,
    /// The members that have not answered.
    pub(crate) silent: BTreeSet<u64>,
}

impl Reports {
    /// The server that most members reach, counting only those whose address is accepted.
    pub(crate) fn agreed_server(&self, is_accepted: impl Fn(&String) -> bool) -> Option<Server> {
        let mut addresses_by_id: BTreeMap<&String, Vec<String>> = BTreeMap::new();
        for report in self.by_node.values() {
            if let (Some(identity), Some(address)) =
                (&report.reached, report.address.clone().filter(&is_accepted))
            {
                addresses_by_id.entry(&identity.id).or_default().push(address);
            }
        }
        let members = self.by_node.len() + self.silent.len();
        let (id, addresses) =
            addresses_by_id.into_iter().find(|(_, addresses)| 2 * addresses.len() > members)?;
        Some(Server { id: id.clone(), addresses: addresses.into_iter().collect() })
    }

    pub(crate) fn has_one_reached(&self, server: &Server) -> bool {
        self.by_node
            .values()
            .filter_map(|report| report.reached.as_ref())
            .any(|identity| identity.id == server.id)
    }

    /// Adds the members' uncommitted traffic records to `traffic`.
    pub(crate) fn complete(&self, mut traffic: Traffic) -> Traffic {
        for report in self.by_node.values() {
            if report.pending.generation == traffic.generation {
                traffic.names.extend(report.pending.names.iter().cloned());
                traffic.unsupported.extend(report.pending.unsupported.iter().cloned());
            }
        }
        traffic
    }
}

impl Upstream {
    /// Collects the members' reports. The `skipped` members are not queried, and count as unresponsive.
    pub(crate) async fn reports(&self, skipped: &BTreeSet<u64>) -> Reports {
        let mut silent = skipped.clone();
        let mut by_node = self.ask(REPORT, (), &mut silent).await;
        by_node.retain(|_, report| report.has_port);
        Reports { by_node, silent }
    }

    /// Queries this node and every member that is not in `silent`. Members that do not respond are added to `silent`.
    pub(crate) async fn ask<Q: Payload, A: Payload>(
        &self,
        peer_query: PeerQuery<Self, Q, A>,
        argument: Q,
        silent: &mut BTreeSet<u64>,
    ) -> BTreeMap<u64, A> {
        let mut others = peer_query.ask(self.replica(), &argument, TIMEOUT, silent);
        let mut replies = BTreeMap::new();
        while let Some((node, response)) = others.next().await {
            if let Ok(response) = response {
                replies.insert(node, response);
            } else {
                silent.insert(node);
            }
        }
        replies.insert(self.service.node_id(), peer_query.respond(self, argument));
        replies
    }

    pub(super) fn handle_member_queries(self: &Arc<Self>) {
        REPORT.serve(self.replica(), self);
        IS_READY.serve(self.replica(), self);
        OBSERVE.serve(self.replica(), self);
        EXPLAIN.serve(self.replica(), self);
        BEGIN_GENERATION.serve(self.replica(), self);
    }

    fn report(&self) -> Report {
        let warnings = self.problems();
        let local = self.local();
        Report {
            has_port: self.has_port,
            address: self.config.as_ref().map(|config| config.address.clone()),
            reached: local.reached.clone(),
            warnings,
            forwarded: local.forwarded,
            pending: local.notes.pending.clone(),
            progress: local.progress.clone(),
        }
    }

    fn is_ready(&self, revision: u64) -> bool {
        let stage = self.stage();
        let awaited = if stage.phase == Phase::HandingBack { &self.unmirrored } else { &self.under_way };
        stage.revision >= revision && awaited.load(SeqCst) == 0
    }
}
