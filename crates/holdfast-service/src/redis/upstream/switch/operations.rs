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
use crate::redis::upstream::node::{BEGIN_GENERATION, Locality, Reports, Upstream};
use crate::redis::upstream::server::Patterns;

const NAMES_HIDDEN: &str = "the names of keys and channels are hidden, because the old Redis has a password. To see them, use an \
 operator's certificate or an API key with `admin = true`, or run the command on a node's own machine with a localhost endpoint";

impl Upstream {
    /// Reports the active store, the forwarded traffic, and any problems.
    pub async fn status(&self, context: &RequestContext, locality: Locality) -> ServiceResult<RedisStatus> {
        self.service
            .run(context, Operation::GetRedisMove, Scope::Any, || self.read_status(context, locality))
            .await
    }

    /// Copies the matching keys to the cluster and stops forwarding.
    pub async fn take_over(
        self: &Arc<Self>,
        context: &RequestContext,
        locality: Locality,
        request: TakeOverRequest,
    ) -> ServiceResult<RedisSwitched> {
        let work = || async {
            context.audit_field("patterns", request.patterns.clone());
            context.audit_field("databases", request.databases.clone());
            context.audit_field("dry_run", request.dry_run);
            self.require_administrator(context, locality)?;
            Box::pin(self.check_and_take_over(request)).await
        };
        self.service.run(context, Operation::MoveRedis, Scope::Any, work).await
    }

    /// Copies the cluster's changes to the upstream and resumes forwarding.
    pub async fn hand_back(
        self: &Arc<Self>,
        context: &RequestContext,
        locality: Locality,
        request: HandBackRequest,
    ) -> ServiceResult<RedisSwitched> {
        let work = || async {
            context.audit_field("new_redis", request.new_redis);
            context.audit_field("dry_run", request.dry_run);
            context.audit_field("missing", serde_json::json!(request.missing));
            context.audit_field("overwrite", request.overwrite);
            self.require_administrator(context, locality)?;
            Box::pin(self.check_and_hand_back(request)).await
        };
        self.service.run(context, Operation::MoveRedis, Scope::Any, work).await
    }

    /// Clears the records of forwarded keys and unsupported commands.
    pub async fn forget(&self, context: &RequestContext, locality: Locality) -> ServiceResult<RedisStatus> {
        let work = || async {
            let before = self.settled_state().await?;
            step(self, before.revision, Transition::Forget).await?;
            // Notify the members now. A member that only saw the reset later in the log would also discard traffic
            // recorded after this request.
            self.ask(BEGIN_GENERATION, before.traffic.generation + 1, &mut BTreeSet::new()).await;
            self.read_status(context, locality).await
        };
        self.service.run(context, Operation::MoveRedis, Scope::Any, work).await
    }

    async fn read_status(&self, context: &RequestContext, locality: Locality) -> ServiceResult<RedisStatus> {
        let reports = self.reports(&BTreeSet::new()).await;
        let state = self.read_state().await?;
        let traffic = reports.complete(state.traffic.clone());
        let shows_names = self.require_administrator(context, locality).is_ok();
        let mut problems: BTreeSet<_> = match shows_names {
            true => reports.by_node.values().flat_map(|report| report.warnings.clone()).collect(),
            false => self.problems_without_names(&reports),
        };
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
        status.databases = databases.into_iter().map(u32::from).collect();
        status.problems = problems.into_iter().collect();
        if self.is_configured() {
            status.notes = match shows_names {
                true => notes(&state, self.replica().cluster_version()),
                false => vec![NAMES_HIDDEN.into()],
            };
            status.notes.extend(self.sentinel_note(&reports));
        }
        status.progress = reports.by_node.values().find_map(|report| report.progress.clone());
        status.nodes = nodes.collect();
        if shows_names {
            status.keys = patterns_for(&traffic.names).into_iter().take(LIST_LIMIT_DEFAULT).collect();
            status.patterns = state.patterns;
        }
        Ok(status)
    }

    /// The members only report their problems with key names, so those of other nodes are merely mentioned.
    fn problems_without_names(&self, reports: &Reports) -> BTreeSet<String> {
        let own_id = self.service.node_id();
        let own = self.warnings().into_iter().map(|warning| format!("node {own_id}: {}", warning.detail));
        let others =
            reports.by_node.iter().filter(|(id, report)| **id != own_id && !report.warnings.is_empty());
        let mention = |(id, _)| format!("node {id} has a problem. Run `holdfast cluster status` for details");
        own.chain(others.map(mention)).collect()
    }
}
