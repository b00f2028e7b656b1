//! The hand-back, which makes the old Redis (the upstream) the active store again.
//!
//! After a take-over, the upstream's keys are out of date. Simply forwarding to it again could grant a lock that a client
//! still holds in the cluster, so the cluster's changes must be written back first.
//!
//! The hand-back checks that all responding members reach the same server, and compares the two stores while clients keep
//! running. A dry run ends here, and so does a hand-back that finds a blocking conflict. Otherwise it pauses commands,
//! compares again, writes the changes, and resumes forwarding. This part runs in its own task, so it finishes even if the
//! operator disconnects.
//!
//! Forwarding must not resume until every planned write has succeeded. Each write applies only if the upstream's key is
//! unchanged since it was read. Keys that have changed are planned again, for up to `WRITE_ROUNDS` rounds. If copying
//! fails, the pause is aborted and the cluster remains the active store. Writes already made stay at the upstream, with
//! receipts that let the next hand-back tell them from clients' writes (see `Writer`).

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use holdfast_api::{HandBackRequest, RedisStore, RedisSwitched};
use holdfast_core::keys::Key;
use holdfast_core::upstream::{Phase, Reach, Server, Transition, UpstreamState};
use holdfast_replica::requests::Consistency;
use tokio::time::{Instant, sleep};

use super::checks::held_over_http;
use super::pause::{Pause, Progress, already, detached, refusal, refuse_any, step, switched};
use super::plan::{Comparison, Plan, list};
use crate::error::ServiceResult;
use crate::redis::upstream::node::{Reports, Upstream};
use crate::redis::upstream::server::{Link, MigrationId, Patterns, RemoteKey, Writer};

/// The maximum number of attempts to write a key that a client keeps changing at the upstream.
const WRITE_ROUNDS: usize = 20;
/// The estimated pause, as a multiple of the time that a comparison takes.
const PAUSE_PER_COMPARISON: u32 = 2;
/// The members probe the upstream once a second, so their reports lag behind its restart.
const AGREEMENT_PATIENCE: Duration = Duration::from_millis(1_500);
const AGREEMENT_INTERVAL: Duration = Duration::from_millis(100);

struct HandBack {
    upstream: Arc<Upstream>,
    progress: Progress,
    request: HandBackRequest,
    link: Link,
    id: MigrationId,
    server: Server,
    /// Unresponsive members, which the hand-back does not wait for.
    silent: BTreeSet<u64>,
    /// The upstream's matching keys, if the take-over has no record. The cluster may have deleted any of them.
    unrecorded: BTreeSet<RemoteKey>,
}

impl Upstream {
    pub(super) async fn check_and_hand_back(
        self: &Arc<Self>,
        request: HandBackRequest,
    ) -> ServiceResult<RedisSwitched> {
        let progress = Progress(self.clone());
        progress.show(if request.new_redis { "checking the new Redis" } else { "checking the old Redis" });
        let state = self.settled_state().await?;
        if state.phase == Phase::Forwarding && !request.new_redis {
            return Ok(already(RedisStore::Upstream));
        }
        let (server, reports) = self.server_of_all().await?;
        if !request.new_redis {
            refuse_any(is_another(&state, &server))?;
        }
        if state.phase == Phase::Forwarding {
            if !request.dry_run {
                step(self, state.revision, Transition::Forward(server)).await?;
            }
            return Ok(RedisSwitched::new(RedisStore::Upstream));
        }
        let mut link = self.link_for_switch(&server, &reports).await?;
        let unrecorded = match state.extras.record {
            Some(_) => BTreeSet::new(),
            None => link
                .scan(&Patterns::of(&state), 2 * self.keys_max())
                .await
                .map_err(|fault| self.failed(&fault))?,
        };
        let cluster = self.replica().read(Consistency::Stale, |table, _| table.cluster()).await?;
        let id = (cluster.map_or(0, |id| id.0), state.extras.record.map_or(0, |record| record.revision));
        let mut hand_back = HandBack {
            upstream: self.clone(),
            progress,
            request,
            link,
            id,
            server,
            silent: reports.silent.clone(),
            unrecorded,
        };
        let begun = Instant::now();
        let (_, Plan { keys, groups, .. }) = hand_back.compare().await?;
        let mut result = if hand_back.request.dry_run {
            switched(RedisStore::Cluster, keys, groups, PAUSE_PER_COMPARISON * begun.elapsed())
        } else {
            detached(hand_back.switch(state.revision)).await?
        };
        result.notes.extend(self.sentinel_note(&reports));
        Ok(result)
    }

    /// Returns the server that all responding members reach. Fails if they disagree, because a member that reaches
    /// another server could not serve keys after the hand-back.
    async fn server_of_all(&self) -> ServiceResult<(Server, Reports)> {
        if let Some(config) = &self.config {
            refuse_any(self.probe(config).await.err())?;
        }
        let begun = Instant::now();
        loop {
            let reports = self.reports(&BTreeSet::new()).await;
            let server = reports.agreed_server(|_| true).unwrap_or_default();
            let others = reports
                .by_node
                .iter()
                .filter(|(_, report)| report.reached.as_ref().is_none_or(|other| other.id != server.id));
            let others = Vec::from_iter(others.map(|(node, _)| format!("node {node}"))).join(", ");
            if reports.by_node.values().all(|report| report.address.is_none()) {
                return Err(refusal([
                    "no node has an old Redis configured. Start all nodes with --redis-upstream".into(),
                ]));
            }
            if others.is_empty() {
                return Ok((server, reports));
            }
            if begun.elapsed() > AGREEMENT_PATIENCE {
                return Err(refusal([format!(
                    "not all nodes reach the same old Redis. Check --redis-upstream at {others}"
                )]));
            }
            sleep(AGREEMENT_INTERVAL).await;
        }
    }
}

/// Returns an error message if the nodes now reach a different Redis than at the take-over.
fn is_another(state: &UpstreamState, server: &Server) -> Option<String> {
    let is_same = state.server.id == server.id || server.addresses.is_subset(&state.server.addresses);
    (state.phase == Phase::TakenOver && !is_same).then(|| {
        format!(
            "the keys came from {:?}, and the nodes now reach a different Redis. If it has the data of the \
             previous server, as after a failover, add `--new-redis --missing drop`, first with --dry-run. \
             If it is empty, --new-redis alone writes all keys to it",
            Vec::from_iter(&state.server.addresses)
        )
    })
}

impl HandBack {
    /// Plans the writes for the cluster's current keys. Fails if a conflict blocks the hand-back.
    async fn compare(&mut self) -> ServiceResult<(Comparison, Plan)> {
        let read = self
            .upstream
            .replica()
            .read(Consistency::Linearizable, |table, now| (table.draft(now, 0), table.originals().clone()));
        let (draft, originals) = read.await?;
        let patterns = Patterns::of(draft.upstream());
        refuse_any(held_over_http(&draft, &patterns, |name| {
            Key::new(0, name).is_ok_and(|key| draft.stored(&key).is_some())
        }))?;
        let receipts = self.link.receipts(self.id).await.map_err(|fault| self.upstream.failed(&fault))?;
        let comparison = Comparison { draft, originals, receipts, patterns };
        let keys = Vec::from_iter(comparison.keys().union(&self.unrecorded).cloned());
        let plan = self.plan(&comparison, &keys).await?;
        Ok((comparison, plan))
    }

    async fn plan(&mut self, comparison: &Comparison, keys: &[RemoteKey]) -> ServiceResult<Plan> {
        let plan = comparison
            .plan(&mut self.link, keys, &self.request)
            .await
            .map_err(|fault| self.upstream.failed(&fault))?;
        refuse_any(plan.obstacles())?;
        Ok(plan)
    }

    async fn switch(mut self, revision: u64) -> ServiceResult<RedisSwitched> {
        let upstream = self.upstream.clone();
        let writer = Writer::begin(&mut self.link, self.id).await.map_err(|fault| upstream.failed(&fault))?;
        self.progress.show("pausing commands, and copying the keys");
        let begun = Instant::now();
        let pause = Pause::begin(&upstream, revision, Transition::HandBack(self.server.clone())).await?;
        let plan = pause.keep_during(self.copy(&writer, &pause)).await?;
        let paused = begun.elapsed();
        if let Err(fault) = writer.finish(&mut self.link).await {
            tracing::warn!(%fault, "the keys holdfast:move:token and holdfast:move:receipts are left at the old Redis: delete them");
        }
        Ok(switched(RedisStore::Upstream, plan.keys, plan.groups, paused))
    }

    async fn copy(&mut self, writer: &Writer, pause: &Pause<'_>) -> ServiceResult<Plan> {
        let (comparison, plan) = self.compare().await?;
        let mut skipped = self.write(writer, &plan).await?;
        for _ in 1..WRITE_ROUNDS {
            let again = self.plan(&comparison, &skipped).await?;
            skipped = self.write(writer, &again).await?;
        }
        refuse_any((!skipped.is_empty()).then(|| {
            format!(
                "a client keeps changing these keys at the old Redis: {}. Pause that client and retry",
                list(&skipped)
            )
        }))?;
        // Record these keys to suggest patterns for the next take-over.
        let mut reach = Reach::default();
        for key in comparison.used_keys() {
            self.upstream.local().notes.add_name(key.name());
            reach.databases.insert(key.db());
        }
        self.upstream.note_reach(reach).await;
        pause.wait_for_members(&mut self.silent).await;
        pause.step(Transition::Forward(self.server.clone())).await?;
        Ok(plan)
    }

    async fn write(&mut self, writer: &Writer, plan: &Plan) -> ServiceResult<Vec<RemoteKey>> {
        writer.write(&mut self.link, &plan.replacements).await.map_err(|fault| self.upstream.failed(&fault))
    }
}
