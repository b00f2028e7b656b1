//! Listing and clearing completed `once` runs.

use futures_util::future::join_all;
use holdfast_api::{ErrorCode, RunCleared, RunList, RunsCleared};
use holdfast_core::command::ClearRun;
use holdfast_core::{DoneView, Fence, Intervention, LockName, LockTable, Owner, RunPage, covers_owner};
use holdfast_replica::requests::Consistency;

use super::force::with_operator_detail;
use super::owners::unless_over;
use crate::context::RequestContext;
use crate::error::{ServiceError, ServiceResult};
use crate::operation::{Operation, Scope};
use crate::overview::Selection;
use crate::service::Service;

/// The maximum number of runs that one request clears.
const CLEARED_MAX: usize = 1_000;
/// How many commands are proposed together. Other requests get their turn in between.
const BATCH_LEN: usize = 250;

impl Service {
    /// Lists one page of the completed runs whose periods have not ended.
    pub async fn list_runs(
        &self,
        context: &RequestContext,
        prefix: &str,
        after: Option<&str>,
        limit: usize,
        consistency: Consistency,
    ) -> ServiceResult<RunList> {
        let selection = Selection::Prefix(prefix.into());
        self.run(context, Operation::ListRuns, Scope::Selection(&selection), || async move {
            let read = |table: &LockTable, now| {
                (table.completed_runs(prefix, after, limit, now), table.last_fence())
            };
            let (page, last_fence) = self.replica.read(consistency, read).await?;
            Ok(RunList {
                runs: page.runs.into_iter().map(Into::into).collect(),
                next: page.next.as_ref().map(LockName::to_string),
                last_fence,
                stale: consistency == Consistency::Stale,
            })
        })
        .await
    }

    /// Clears the completed run with this fence, so that the job can run again.
    pub async fn clear_run(
        &self,
        context: &RequestContext,
        lock: &LockName,
        fence: Fence,
        by: Intervention,
    ) -> ServiceResult<RunCleared> {
        self.run(context, Operation::ClearRun, Scope::Lock(lock), || async move {
context.audit_field("fence", fence.0);
let by = context.intervention(by);
self.replica.propose(ClearRun { lock: lock.clone(), fence }).await.map_err(|failure| {
let detail = format!(
                    "The lock has no completed run with fence {}: that run was already cleared, its period has ended, \
                     or it never existed. See `holdfast why NAME` or GET /v1/locks/NAME/why for the current run.",
fence.0);
with_operator_detail(failure, detail)
})?;
let (who, why) = (by.by.as_str(), by.reason.as_str());
tracing::warn!(lock = lock.as_str(), fence = fence.0, by = who, reason = why, "a completed run was cleared");
let mut cleared = RunCleared::default();
(cleared.name, cleared.fence) = (lock.to_string(), fence.0);
Ok(cleared)
}).await
    }

    /// Clears the matching runs in one page, each by its fence.
    pub async fn clear_runs(
        &self,
        context: &RequestContext,
        prefix: &str,
        after: Option<&str>,
        owner: Option<&str>,
        max_fence: Fence,
        by: Intervention,
    ) -> ServiceResult<RunsCleared> {
        let selection = Selection::Prefix(prefix.into());
        self.run(context, Operation::ClearRuns, Scope::Selection(&selection), || async move {
            context.audit_field("prefix", prefix);
            context.audit_field("owner", owner);
            context.audit_field("fence", max_fence.0);
            let by = context.intervention(by);
            let read = |table: &LockTable, now| table.completed_runs(prefix, after, CLEARED_MAX, now);
            let RunPage { mut runs, next } = self.replica.read(Consistency::Linearizable, read).await?;
            let is_owner = |label: &Owner| owner.is_none_or(|owner| covers_owner(owner, label.as_str()));
            runs.retain(|(_, run)| run.fence <= max_fence && is_owner(&run.owner));
            let (cleared, error) = self.clear_each(context, &runs).await;
            if cleared > 0 {
                let (who, why) = (by.by.as_str(), by.reason.as_str());
                tracing::warn!(prefix, owner, cleared, by = who, reason = why, "completed runs were cleared");
            }
            let mut step = RunsCleared::default();
            (step.cleared, step.next) = (cleared, next.as_ref().map(LockName::to_string));
            error.map_or(Ok(step), |error| Err(interrupted(cleared, error)))
        })
        .await
    }

    /// Returns the number of cleared runs, and the error that stopped it, if any.
    async fn clear_each(
        &self,
        context: &RequestContext,
        runs: &[(LockName, DoneView)],
    ) -> (u64, Option<ServiceError>) {
        let clear = |(lock, run): &(LockName, DoneView)| {
            unless_over(self.replica.propose(ClearRun { lock: lock.clone(), fence: run.fence }))
        };
        let mut cleared = 0;
        for batch in runs.chunks(BATCH_LEN) {
            let results = join_all(batch.iter().map(clear)).await;
            cleared += results.iter().flatten().flatten().count() as u64;
            context.audit_field("cleared", cleared);
            if let Some(error) = results.into_iter().find_map(Result::err) {
                return (cleared, Some(error));
            }
        }
        (cleared, None)
    }
}

/// Most errors promise that nothing was changed, which is false once a run has been cleared.
fn interrupted(cleared: u64, error: ServiceError) -> ServiceError {
    if cleared == 0 {
        return error;
    }
    let code = error.code().as_str();
    let detail = format!("Only some runs were cleared before the error `{code}`. It is safe to retry.");
    ServiceError::new(ErrorCode::UnknownOutcome, detail)
}
