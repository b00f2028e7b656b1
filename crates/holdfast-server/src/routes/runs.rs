//! Routes that list and clear completed `once` runs.

use axum::Json;
use axum::extract::State;
use holdfast_api::{ClearRunRequest, ClearRunsRequest, RunCleared, RunList, RunsCleared};
use holdfast_core::{LockName, Owner};

use super::params::{Page, Read, RunRange};
use crate::http::{ApiResult, AppState, Call, Name, Query, Valid};

/// Lists the completed `once` runs whose periods have not ended.
#[utoipa::path(get, path = "/v1/runs", params(RunRange, Page, Read),
    responses((status = OK, description = "One page of runs.", body = RunList)))]
pub(super) async fn list_runs(
    State(app): AppState,
    call: Call,
    Query(RunRange { prefix, after }): Query<RunRange>,
    Query(Page { limit }): Query<Page>,
    Query(Read { consistency }): Query<Read>,
) -> ApiResult<Json<RunList>> {
    let after = (!after.is_empty()).then_some(after.as_str());
    Ok(Json(app.service.list_runs(&call.context, &prefix, after, limit, consistency).await?))
}

/// Clears a completed run by its fence, so that the job can run again.
#[utoipa::path(post, path = "/v1/locks/{name}/clear-run", request_body = ClearRunRequest,
    responses((status = OK, description = "The run was cleared.", body = RunCleared)))]
pub(super) async fn clear_run(
    State(app): AppState,
    call: Call,
    Name(lock): Name,
    Valid((fence, by)): Valid<ClearRunRequest>,
) -> ApiResult<Json<RunCleared>> {
    Ok(Json(app.service.clear_run(&call.context, &lock, fence, by).await?))
}

/// Clears up to 1,000 completed runs of a prefix or an owner.
#[utoipa::path(post, path = "/v1/runs/clear", request_body = ClearRunsRequest,
    responses((status = OK, description = "The number of cleared runs, and where to continue.", body = RunsCleared)))]
pub(super) async fn clear_runs(
    State(app): AppState,
    call: Call,
    Valid((max_fence, owner, prefix, after, by)): Valid<ClearRunsRequest>,
) -> ApiResult<Json<RunsCleared>> {
    let (after, owner) = (after.as_ref().map(LockName::as_str), owner.as_ref().map(Owner::as_str));
    Ok(Json(app.service.clear_runs(&call.context, &prefix, after, owner, max_fence, by).await?))
}
