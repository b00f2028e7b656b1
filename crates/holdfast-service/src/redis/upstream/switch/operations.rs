//! The operations of `holdfast redis`.

use std::collections::BTreeSet;
use std::sync::Arc;

use holdfast_api::latest::{
    HandBackRequest, LIST_LIMIT_DEFAULT, RedisNode, RedisStatus, RedisStore, RedisSwitched, TakeOverRequest,
};
use holdfast_core::upstream::Transition;

use super::checks::unsupported;
use super::pause::step;
use crate::context::RequestContext;
use crate::error::ServiceResult;
use crate::operation::{Operation, Scope};
use crate::redis::upstream::node::{BEGIN_GENERATION, Upstream, kind_of};

impl Upstream {
    /// Shows who answers, what has passed through, and what stands in the way.
    pub async fn status(&self, context: &RequestContext) -> ServiceResult<RedisStatus> {
        self.service.run(context, Operation::GetRedisMove, Scope::Any, || self.read_status()).await
    }

    /// Copies the matching keys to the cluster, which then answers by itself.
    pub async fn take_over(
        self: &Arc<Self>,
        context: &RequestContext,
        request: TakeOverRequest,
    ) -> ServiceResult<RedisSwitched> {
        let work = || {
            context.audit_field("patterns", request.patterns.clone());
            context.audit_field("dry_run", request.dry_run);
            Box::pin(self.check_and_take_over(request))
        };
        self.service.run(context, Operation::MoveRedis, Scope::Any, work).await
    }

    /// Copies all keys to the upstream, which then answers.
    pub async fn hand_back(
        self: &Arc<Self>,
        context: &RequestContext,
        request: HandBackRequest,
    ) -> ServiceResult<RedisSwitched> {
        let work = || {
            context.audit_field("new_redis", request.new_redis);
            Box::pin(self.check_and_hand_back(request))
        };
        self.service.run(context, Operation::MoveRedis, Scope::Any, work).await
    }

    /// Forgets the keys and the commands that have passed through.
    pub async fn forget(&self, context: &RequestContext) -> ServiceResult<RedisStatus> {
        let work = || async {
            let before = self.settled_state().await?;
            step(self, before.revision, Transition::Forget).await?;
            // A member that learnt of it only from the log would also forget what it has noted after this call.
            self.ask(BEGIN_GENERATION, before.traffic.generation + 1, &mut BTreeSet::new()).await;
            self.read_status().await
        };
        self.service.run(context, Operation::MoveRedis, Scope::Any, work).await
    }

    async fn read_status(&self) -> ServiceResult<RedisStatus> {
        let reports = self.reports(&BTreeSet::new()).await;
        let state = self.read_state().await?;
        let traffic = reports.complete(state.traffic);
        let kinds: BTreeSet<_> = traffic.names.iter().map(|name| kind_of(name)).collect();
        let mut problems: BTreeSet<_> =
            reports.by_node.values().flat_map(|report| report.warnings.clone()).collect();
        problems.extend(unsupported(&traffic).filter(|_| !state.phase.is_local()));
        problems.extend(
            reports
                .silent
                .iter()
                .map(|node| format!("node {node} does not answer. `holdfast cluster status` says more")),
        );
        let nodes = reports.by_node.iter().map(|(id, report)| RedisNode {
            id: *id,
            upstream: report.address.clone(),
            upstream_version: report.reached.as_ref().map(|identity| identity.version.clone()),
            forwarded: report.forwarded,
        });
        Ok(RedisStatus {
            store: if self.is_undecided(&self.stage()) { RedisStore::Undecided } else { state.phase.into() },
            patterns: state.patterns,
            keys: kinds.into_iter().take(LIST_LIMIT_DEFAULT).collect(),
            problems: problems.into_iter().collect(),
            progress: reports.by_node.values().find_map(|report| report.progress.clone()),
            nodes: nodes.collect(),
        })
    }
}
