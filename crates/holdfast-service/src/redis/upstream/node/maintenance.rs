//! Probes the upstream, makes the cluster agree on it, and commits the traffic that this node has recorded.

use std::collections::BTreeSet;
use std::convert::Infallible;
use std::time::Duration;

use holdfast_core::command::{NoteReach, NoteTraffic};
use holdfast_core::upstream::{CHANNELS_MAX, Phase, Reach, Server, Stage, Transition};
use holdfast_core::{ClusterVersion, LockTable};
use holdfast_replica::requests::Consistency;
use tokio::time::sleep;

use super::state::Upstream;
use crate::redis::upstream::server::{Identity, UpstreamConfig};

const PROBE_INTERVAL: Duration = Duration::from_secs(1);
/// The probe interval while the node cannot serve keys.
const HURRIED_INTERVAL: Duration = Duration::from_millis(100);
const NOTES_INTERVAL: Duration = Duration::from_millis(200);
/// The maximum number of upstream addresses that the cluster remembers.
const ADDRESSES_MAX: usize = 32;

impl Upstream {
    /// Runs the migration's background tasks. Does nothing if no upstream is configured.
    pub async fn maintain(&self) -> Infallible {
        let Some(config) = &self.config else { std::future::pending().await };
        tokio::select! {
            never = self.follow_server(config) => never,
            never = self.commit_notes() => never,
            never = self.watch_for_direct_writes(config) => never,
        }
    }

    async fn follow_server(&self, config: &UpstreamConfig) -> Infallible {
        loop {
            self.decline_if_in_use().await;
            let problem = match self.probe(config).await {
                Ok(identity) => self.agree_on(&identity).await.err(),
                Err(problem) => Some(problem),
            };
            let has_problem = problem.is_some();
            self.local().problem = problem;
            let is_hurried = self.is_undecided(&self.stage()) || has_problem && self.may_forward();
            sleep(if is_hurried { HURRIED_INTERVAL } else { PROBE_INTERVAL }).await;
        }
    }

    async fn decline_if_in_use(&self) {
        if self.stage().phase != Phase::Unused {
            return;
        }
        let read = self
            .replica()
            .read(Consistency::Linearizable, |table, _| (table.upstream_stage(), table.key_usage()));
        let Ok((stage @ Stage { phase: Phase::Unused, .. }, usage)) = read.await else { return };
        self.local().has_seen_keys |= usage.keys > 0;
        if !self.is_undecided(&stage) && self.replica().cluster_version() >= ClusterVersion::REDIS_MIGRATION {
            let _ = self.replica().change_upstream(stage.revision, Transition::Decline).await; // The next pass tries again.
        }
    }

    /// Begins to forward, or follows a restart of the upstream. The error says why this node cannot forward.
    async fn agree_on(&self, reached: &Identity) -> Result<(), String> {
        // A missing leader has a warning of its own.
        let Ok((stage, mut server)) = self.read_server().await else { return Ok(()) };
        if self.is_undecided(&stage) {
            server = self.first_server().await?;
        } else if stage.phase != Phase::Forwarding {
            return Ok(());
        } else if reached.id != server.id {
            server.id = self.successor_of(&server).await.ok_or_else(|| self.reaches_another(&server))?;
        } else if server.addresses.len() >= ADDRESSES_MAX || !server.addresses.insert(self.address().into()) {
            return Ok(());
        }
        if let Ok(Some(_)) =
            self.replica().change_upstream(stage.revision, Transition::Forward(server.clone())).await
        {
            tracing::info!(addresses = ?server.addresses, run_id = server.id, "the Redis port forwards to the old Redis");
        }
        if reached.id == server.id { Ok(()) } else { Err(self.reaches_another(&server)) }
    }

    async fn first_server(&self) -> Result<Server, String> {
        if self.replica().cluster_version() < ClusterVersion::REDIS_MIGRATION {
            return Err("--redis-upstream needs cluster version 4. Upgrade all members".into());
        }
        self.reports(&BTreeSet::new()).await.agreed_server(|_| true).ok_or_else(|| {
            "forwarding cannot start until a majority of nodes reach the same Redis. Set the same \
             --redis-upstream on all nodes: multiple Redlock masters are not supported"
                .into()
        })
    }

    /// Returns the id of the server that replaced `server` at its known addresses. Configuring a different address
    /// never switches the cluster to another server.
    async fn successor_of(&self, server: &Server) -> Option<String> {
        let reports = self.reports(&BTreeSet::new()).await;
        let successor = reports.agreed_server(|address| server.addresses.contains(address))?;
        (!reports.has_one_reached(server)).then_some(successor.id)
    }

    /// Commits newly used databases and channels. If the commit fails, the next command that uses them retries it.
    pub(crate) async fn note_reach(&self, reach: Reach) {
        if reach == Reach::default() || self.replica().cluster_version() < ClusterVersion::MIGRATION_RECORDS {
            return;
        }
        let is_known = self.replica().read(Consistency::Stale, |table, _| {
            let Reach { databases, channels } = &table.upstream().extras.reach;
            reach.databases.is_subset(databases)
                && (channels.len() >= CHANNELS_MAX || reach.channels.is_subset(channels))
        });
        if is_known.await == Ok(false) {
            let _ = self.replica().propose(NoteReach { reach }).await;
        }
    }

    pub(crate) fn follow_table(&self, table: &LockTable) {
        let mut local = self.local();
        local.notes.follow(&table.upstream().traffic);
        local.has_inherited_forwarding = self.is_configured() && table.has_inherited_forwarding();
        local.source = (table.upstream().phase == Phase::TakenOver).then(|| table.upstream().server.clone());
        local.left_behind.take_if(|_| table.upstream().phase == Phase::Forwarding);
    }

    async fn commit_notes(&self) -> Infallible {
        loop {
            self.local().observation.take_if(|observation| observation.has_ended());
            let _ = self.replica().read(Consistency::Stale, |table, _| self.follow_table(table)).await;
            let next = self.local().notes.next_commit();
            if let Some(traffic) = next
                && self.replica().cluster_version() >= ClusterVersion::REDIS_MIGRATION
                && self.replica().propose(NoteTraffic { traffic: traffic.clone() }).await.is_ok()
            {
                self.local().notes.mark_committed(&traffic);
            }
            sleep(NOTES_INTERVAL).await;
        }
    }
}
