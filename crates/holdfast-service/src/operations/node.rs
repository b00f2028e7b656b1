//! What a node says about itself: readiness, metrics, and the digest of its state.

use std::sync::Arc;

use holdfast_access::RequiredPermission;
use holdfast_api::{Digest, ErrorCode};
use holdfast_core::{LockTable, Progress};
use holdfast_replica::requests::{Consistency, NodeStatus};

use crate::context::{Protocol, RequestContext};
use crate::error::{ServiceError, ServiceResult};
use crate::metrics::{
    AccessMetrics, BackupMetrics, CALLER_SERIES_MAX, LockScrape, RedisScrape, ServiceMetrics,
};
use crate::operation::{Operation, Scope};
use crate::service::Service;

impl Service {
    /// Succeeds while the node can serve. Only known callers learn why it cannot.
    pub async fn readiness(&self, context: &RequestContext) -> ServiceResult<()> {
        self.run(context, Operation::Readiness, Scope::Any, || async move {
            let Some(error) = self.not_ready(&self.status()) else { return Ok(()) };
            let is_known = is_at_health_port(context) || self.may(context, RequiredPermission::Known);
            Err(if is_known {
                error
            } else {
                ServiceError::new(ErrorCode::NoLeader, "This node is not ready.")
            })
        })
        .await
    }

    /// The node's checks and warnings for a known caller, and the error of [`Service::readiness`] if there is one.
    pub async fn readiness_report(
        &self,
        context: &RequestContext,
    ) -> ServiceResult<(NodeStatus, Option<ServiceError>)> {
        self.run(context, Operation::Readiness, Scope::Any, || async move {
            if !is_at_health_port(context) {
                self.require(context, RequiredPermission::Known)?;
            }
            let status = self.status();
            let error = self.not_ready(&status);
            Ok((status, error))
        })
        .await
    }

    fn not_ready(&self, status: &NodeStatus) -> Option<ServiceError> {
        let detail = match self.is_closing() {
            true => "This node is shutting down.".to_owned(),
            false => format!("This node is not ready: {}.", status.not_ready.as_ref()?),
        };
        Some(ServiceError::new(ErrorCode::NoLeader, detail))
    }

    /// The metrics of locks, backups and access control.
    pub async fn metrics(&self, context: &RequestContext) -> ServiceResult<ServiceMetrics> {
        self.run(context, Operation::Metrics, Scope::Any, || async move {
            let usage = |table: &LockTable, _| {
                table
                    .usages()
                    .take(CALLER_SERIES_MAX)
                    .map(|(caller, usage)| (caller.to_owned(), usage))
                    .collect()
            };
            let revision = self.access.current();
            let access = AccessMetrics {
                revision: revision.number,
                is_enforced: revision.rules.enforces_text(),
                audit_dropped: self.access.audit.dropped(),
                refusals: self.access.refusals.clone(),
                issuers: revision.issuers.values().map(|issuer| issuer.status()).collect(),
                usage: self.replica.read(Consistency::Stale, usage).await.unwrap_or_default(),
            };
            let progress = self.progress().await.unwrap_or_default();
            let locks = LockScrape {
                calls: self.lock_metrics.clone(),
                groups: self.replica.lock_metrics(),
                progress,
            };
            let keys = self.replica.read(Consistency::Stale, |table, _| table.key_usage()).await;
            let redis = RedisScrape { port: self.redis_metrics.clone(), keys: keys.unwrap_or_default() };
            Ok(ServiceMetrics { locks, backups: BackupMetrics(self.backups.clone()), access, redis })
        })
        .await
    }

    /// Reads local state only, so that a scrape never waits for a leader.
    async fn progress(&self) -> ServiceResult<Arc<Vec<Progress>>> {
        let now = self.replica.estimated_now();
        let scan = self.replica.read(Consistency::Stale, |table, _| table.scan(now)).await?;
        let scan = scan.with_redis_waiters(self.redis_clients.waiters(None));
        let groups = self.replica.metric_prefixes().clone();
        let sum_up = move |(): &()| scan.progress(groups.names().len(), |name| groups.of(name));
        Ok(self.overview.progress_scans.shared((), sum_up).await?)
    }

    /// Hashes the replicated state. The hash is equal on all nodes at the same log index.
    pub async fn digest(&self, context: &RequestContext) -> ServiceResult<Digest> {
        self.run(context, Operation::Digest, Scope::Any, || async move {
            let (applied_index, state) = self.replica.state();
            let digest = tokio::task::spawn_blocking(|| state.digest()).await?;
            Ok(Digest { applied_index, digest: format!("{digest:016x}") })
        })
        .await
    }
}

fn is_at_health_port(context: &RequestContext) -> bool {
    context.0.client.protocol == Protocol::HealthPort
}
