//! Operator routes that change a semaphore's limit, revoke holds and remove waiters.

use axum::Json;
use axum::extract::State;
use holdfast_api::{
    ForceLeaveRequest, ForceLeft, ForceReleaseRequest, ForceReleased, LimitSet, SetLimitRequest,
};

use crate::http::{ApiResult, AppState, Call, Name, Valid};

/// Changes the number of permits of a lock that is in use.
#[utoipa::path(post, path = "/v1/locks/{name}/limit", request_body = SetLimitRequest,
    responses((status = OK, description = "The new limit.", body = LimitSet)))]
pub(super) async fn set_limit(
    State(app): AppState,
    call: Call,
    Name(lock): Name,
    Valid(limit): Valid<SetLimitRequest>,
) -> ApiResult<Json<LimitSet>> {
    Ok(Json(app.service.set_limit(&call.context, &lock, limit).await?))
}

/// Ends a hold by its fence, without its token.
#[utoipa::path(post, path = "/v1/locks/{name}/force-release", request_body = ForceReleaseRequest,
    responses((status = OK, description = "The hold has ended.", body = ForceReleased)))]
pub(super) async fn force_release(
    State(app): AppState,
    call: Call,
    Name(lock): Name,
    Valid((fence, by)): Valid<ForceReleaseRequest>,
) -> ApiResult<Json<ForceReleased>> {
    Ok(Json(app.service.force_release(&call.context, &lock, fence, by).await?))
}

/// Removes all attempts of an owner from a lock's queue.
#[utoipa::path(post, path = "/v1/locks/{name}/force-leave", request_body = ForceLeaveRequest,
    responses((status = OK, description = "The waits have ended.", body = ForceLeft)))]
pub(super) async fn force_leave(
    State(app): AppState,
    call: Call,
    Name(lock): Name,
    Valid((owner, by)): Valid<ForceLeaveRequest>,
) -> ApiResult<Json<ForceLeft>> {
    Ok(Json(app.service.force_leave(&call.context, &lock, owner, by).await?))
}
