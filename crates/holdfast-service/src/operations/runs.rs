//! Listing and clearing completed `once` runs.

use futures_util::future::join_all;
use holdfast_api::{ErrorCode, RunCleared, RunList, RunsCleared};
use holdfast_core::command::ClearRun;
use holdfast_core::{ClusterTime, Fence, Intervention, LockName, LockTable, Owner, RunPage, covers_owner};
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
                    fence.0
                );
                with_operator_detail(failure, detail)
            })?;
            let (who, why) = (by.by.as_str(), by.reason.as_str());
            tracing::warn!(lock = lock.as_str(), fence = fence.0, by = who, reason = why, "a completed run was cleared");
            Ok(RunCleared { name: lock.to_string(), fence: fence.0 })
        })
        .await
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
            let is_selected = |label: &Owner, fence: Fence| {
                fence <= max_fence && owner.is_none_or(|owner| covers_owner(owner, label.as_str()))
            };
            let read = |table: &LockTable, now| Step::read(table, now, prefix, after, is_selected);
            let Step { completed, incomplete, next } =
                self.replica.read(Consistency::Linearizable, read).await?;
            let (cleared, mut error) =
                self.clear_each(&completed, |count| context.audit_field("cleared", count)).await;
            if error.is_none() {
                error = self.clear_each(&incomplete, drop).await.1;
            }
            if cleared > 0 {
                let (who, why) = (by.by.as_str(), by.reason.as_str());
                tracing::warn!(prefix, owner, cleared, by = who, reason = why, "completed runs were cleared");
            }
            let step = RunsCleared { cleared, next: next.as_ref().map(LockName::to_string) };
            error.map_or(Ok(step), |error| Err(interrupted(cleared, error)))
        })
        .await
    }

    /// Returns the number of cleared runs, and the error that stopped it, if any.
    async fn clear_each(&self, runs: &[ClearRun], on_progress: impl Fn(u64)) -> (u64, Option<ServiceError>) {
        let clear = |run: &ClearRun| unless_over(self.replica.propose(run.clone()));
        let mut cleared = 0;
        for batch in runs.chunks(BATCH_LEN) {
            let results = join_all(batch.iter().map(clear)).await;
            cleared += results.iter().flatten().flatten().count() as u64;
            on_progress(cleared);
            if let Some(error) = results.into_iter().find_map(Result::err) {
                return (cleared, Some(error));
            }
        }
        (cleared, None)
    }
}

/// What one request clears.
struct Step {
    completed: Vec<ClearRun>,
    /// The periods that failed attempts have left behind. They are neither listed nor counted, but they use memory.
    incomplete: Vec<ClearRun>,
    next: Option<LockName>,
}

impl Step {
    fn read(
        table: &LockTable,
        now: ClusterTime,
        prefix: &str,
        after: Option<&str>,
        is_selected: impl Fn(&Owner, Fence) -> bool,
    ) -> Self {
        let RunPage { runs, next } = table.completed_runs(prefix, after, CLEARED_MAX, now);
        let incomplete: Vec<_> = table.incomplete_runs(prefix, after).take(CLEARED_MAX).collect();
        let last_incomplete = incomplete.get(CLEARED_MAX - 1).map(|(lock, ..)| (*lock).clone());
        let command = |(lock, owner, fence): (&LockName, &Owner, Fence)| {
            is_selected(owner, fence).then(|| ClearRun { lock: lock.clone(), fence })
        };
        Self {
            completed: runs
                .iter()
                .map(|(lock, run)| (lock, &run.owner, run.fence))
                .filter_map(command)
                .collect(),
            incomplete: incomplete.into_iter().filter_map(command).collect(),
            next: next.into_iter().chain(last_incomplete).min(),
        }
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
