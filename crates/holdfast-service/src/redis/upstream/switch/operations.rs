//! The operations of `holdfast redis`.

use std::collections::BTreeSet;
use std::sync::Arc;

use holdfast_api::{
    HandBackRequest, LIST_LIMIT_DEFAULT, RedisNode, RedisStatus, RedisStore, RedisSwitched, TakeOverRequest,
};
use holdfast_core::upstream::Transition;

use super::advice::{notes, patterns_for};
use super::checks::unsupported;
use super::pause::step;
use crate::context::RequestContext;
use crate::error::ServiceResult;
use crate::operation::{Operation, Scope};
use crate::redis::upstream::node::{BEGIN_GENERATION, Upstream};
use crate::redis::upstream::server::Patterns;

impl Upstream {
    /// Reports the active store, the forwarded traffic, and any problems.
    pub async fn status(&self, context: &RequestContext) -> ServiceResult<RedisStatus> {
        self.service.run(context, Operation::GetRedisMove, Scope::Any, || self.read_status()).await
    }

    /// Copies the matching keys to the cluster and stops forwarding.
    pub async fn take_over(
        self: &Arc<Self>,
        context: &RequestContext,
        request: TakeOverRequest,
    ) -> ServiceResult<RedisSwitched> {
        let work = || {
            context.audit_field("patterns", request.patterns.clone());
            context.audit_field("databases", request.databases.clone());
            context.audit_field("dry_run", request.dry_run);
            Box::pin(self.check_and_take_over(request))
        };
        self.service.run(context, Operation::MoveRedis, Scope::Any, work).await
    }

    /// Copies the cluster's changes to the upstream and resumes forwarding.
    pub async fn hand_back(
        self: &Arc<Self>,
        context: &RequestContext,
        request: HandBackRequest,
    ) -> ServiceResult<RedisSwitched> {
        let work = || {
            context.audit_field("new_redis", request.new_redis);
            context.audit_field("dry_run", request.dry_run);
            context.audit_field("missing", serde_json::json!(request.missing));
            context.audit_field("overwrite", request.overwrite);
            Box::pin(self.check_and_hand_back(request))
        };
        self.service.run(context, Operation::MoveRedis, Scope::Any, work).await
    }

    /// Clears the records of forwarded keys and unsupported commands.
    pub async fn forget(&self, context: &RequestContext) -> ServiceResult<RedisStatus> {
        let work = || async {
            let before = self.settled_state().await?;
            step(self, before.revision, Transition::Forget).await?;
            // Notify the members now. A member that only saw the reset later in the log would also discard traffic
            // recorded after this request.
            self.ask(BEGIN_GENERATION, before.traffic.generation + 1, &mut BTreeSet::new()).await;
            self.read_status().await
        };
        self.service.run(context, Operation::MoveRedis, Scope::Any, work).await
    }

    async fn read_status(&self) -> ServiceResult<RedisStatus> {
        let reports = self.reports(&BTreeSet::new()).await;
        let state = self.read_state().await?;
        let traffic = reports.complete(state.traffic.clone());
        let mut problems: BTreeSet<_> =
            reports.by_node.values().flat_map(|report| report.warnings.clone()).collect();
        problems.extend(unsupported(&traffic).filter(|_| !state.phase.is_local()));
        problems.extend(
            reports.silent.iter().map(|node| {
                format!("node {node} is not responding. Run `holdfast cluster status` for details")
            }),
        );
        let nodes = reports.by_node.iter().map(|(id, report)| RedisNode {
            id: *id,
            upstream: report.address.clone(),
            upstream_version: report.reached.as_ref().map(|identity| identity.version.clone()),
            forwarded: report.forwarded,
        });
        let databases = if state.phase.is_local() {
            Patterns::of(&state).databases.unwrap_or_default()
        } else {
            state.extras.reach.databases.clone()
        };
        let store = if self.is_undecided(&self.stage()) { RedisStore::Undecided } else { state.phase.into() };
        let mut status = RedisStatus::new(store);
        status.keys = patterns_for(&traffic.names).into_iter().take(LIST_LIMIT_DEFAULT).collect();
        status.databases = databases.into_iter().map(u32::from).collect();
        status.problems = problems.into_iter().collect();
        if self.is_configured() {
            status.notes = notes(&state, self.replica().cluster_version());
            status.notes.extend(self.sentinel_note(&reports));
        }
        status.progress = reports.by_node.values().find_map(|report| report.progress.clone());
        status.nodes = nodes.collect();
        status.patterns = state.patterns;
        Ok(status)
    }
}
