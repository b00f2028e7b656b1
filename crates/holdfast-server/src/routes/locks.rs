//! Routes that acquire, renew, release and read a single lock.

use axum::Json;
use axum::extract::State;
use axum::response::Response;
use holdfast_api::{
    AcquireRequest, Acquisition, AttemptRequest, AttemptStatus, CheckRequest, FenceCheck, Grant, Lock,
    ReleaseRequest, Released, RenewRequest, Why,
};
use holdfast_core::{Wait, WaitKind};
use holdfast_service::{ServiceError, ServiceResult, UndeliveredGrant};

use super::params::{LongPoll, Read, Since};
use crate::http::{
    ApiResult, App, AppState, Call, Elapsed, Name, Query, Valid, ValidOrDefault, await_grant, grant_response,
};

/// Acquires a lock, optionally waiting for it.
///
/// With `once`, send the header `Holdfast-Elapsed-Ms` in every retry: how many milliseconds ago this call began. The period
/// then begins with the first call that gets the lock.
// The header is not declared as a parameter, because generated clients would take it before the optional body.
#[utoipa::path(post, path = "/v1/locks/{name}/acquire", request_body = Option<AcquireRequest>,
    responses((status = OK, description = "The grant.", body = Grant)))]
pub(super) async fn acquire(
    State(app): AppState,
    call: Call,
    Name(lock): Name,
    elapsed: ApiResult<Elapsed>,
    request: ApiResult<ValidOrDefault<AcquireRequest>>,
) -> ApiResult<Response> {
    let request = request.and_then(|request| Ok(Acquisition { elapsed_ms: elapsed?.0, ..request.0 }));
    let acquire =
        Box::pin(app.service.acquire(&call.context, &lock, WaitKind::Lock, admit_wait(&app, &call, request)));
    let UndeliveredGrant { grant, delivery } = await_grant(&call, acquire).await?;
    Ok(grant_response(&grant, delivery))
}

/// Rejects a request with a non-zero wait if the node is at its limit of waiting connections.
pub(super) fn admit_wait(
    app: &App,
    call: &Call,
    request: ApiResult<Acquisition>,
) -> ServiceResult<Acquisition> {
    let request = request.map_err(|error| ServiceError(error.0))?;
    if request.wait != Wait::NONE {
        app.begin_wait(call)?;
    }
    Ok(request)
}

/// Resets a lease to its TTL.
#[utoipa::path(post, path = "/v1/locks/{name}/renew", request_body = RenewRequest,
    responses((status = OK, description = "The grant.", body = Grant)))]
pub(super) async fn renew(
    State(app): AppState,
    call: Call,
    Name(lock): Name,
    Valid((token, ttl)): Valid<RenewRequest>,
) -> ApiResult<Json<Grant>> {
    Ok(Json(app.service.renew(&call.context, &lock, token, ttl).await?))
}

/// Releases a lock, or leaves its queue.
#[utoipa::path(post, path = "/v1/locks/{name}/release", request_body = ReleaseRequest,
    responses((status = OK, description = "The attempt has ended.", body = Released)))]
pub(super) async fn release(
    State(app): AppState,
    call: Call,
    Name(lock): Name,
    Valid((token, run)): Valid<ReleaseRequest>,
) -> ApiResult<Json<Released>> {
    Ok(Json(app.service.release(&call.context, &lock, &token, run).await?))
}

/// Shows the state of an attempt whose response was lost.
///
/// The cluster can still take back a grant that this read reports as `held`. Before you start work, renew the lock or retry
/// the acquire with the same token.
#[utoipa::path(post, path = "/v1/locks/{name}/attempt", request_body = AttemptRequest,
    responses((status = OK, description = "The state of the attempt.", body = AttemptStatus)))]
pub(super) async fn look_up_attempt(
    State(app): AppState,
    call: Call,
    Name(lock): Name,
    Valid(token): Valid<AttemptRequest>,
) -> ApiResult<Json<AttemptStatus>> {
    Ok(Json(app.service.look_up_attempt(&call.context, &lock, &token).await?))
}

/// Checks whether a fence belongs to a current hold.
#[utoipa::path(post, path = "/v1/locks/{name}/check", request_body = CheckRequest,
    responses((status = OK, description = "Whether the fence is current.", body = FenceCheck)))]
pub(super) async fn check_fence(
    State(app): AppState,
    call: Call,
    Name(lock): Name,
    Valid(fence): Valid<CheckRequest>,
) -> ApiResult<Json<FenceCheck>> {
    Ok(Json(app.service.check_fence(&call.context, &lock, fence).await?))
}

/// Shows the holders and the queue of a lock.
#[utoipa::path(get, path = "/v1/locks/{name}", params(Read, Since, LongPoll),
    responses((status = OK, description = "The lock.", body = Lock)))]
pub(super) async fn get_lock(
    State(app): AppState,
    call: Call,
    Name(lock): Name,
    Query(Read { consistency }): Query<Read>,
    Query(Since { since }): Query<Since>,
    Query(LongPoll { wait_ms }): Query<LongPoll>,
) -> ApiResult<Json<Lock>> {
    let Some(wait) = wait_ms else {
        return Ok(Json(app.service.get_lock(&call.context, &lock, consistency).await?));
    };
    app.begin_wait(&call)?;
    Ok(Json(app.service.poll_lock(&call.context, &lock, consistency, since, wait).await?))
}

/// Explains what would block an acquire now.
#[utoipa::path(get, path = "/v1/locks/{name}/why", params(Read),
    responses((status = OK, description = "The explanation.", body = Why)))]
pub(super) async fn explain_lock(
    State(app): AppState,
    call: Call,
    Name(lock): Name,
    Query(Read { consistency }): Query<Read>,
) -> ApiResult<Json<Why>> {
    Ok(Json(app.service.explain_lock(&call.context, &lock, consistency).await?))
}
