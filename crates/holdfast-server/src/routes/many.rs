//! Routes that acquire, renew and release multiple locks in one request.

use axum::Json;
use axum::extract::State;
use axum::response::Response;
use holdfast_api::{AcquireManyRequest, GrantMany, ReleaseManyRequest, ReleasedMany, RenewManyRequest};
use holdfast_core::Wait;
use holdfast_service::UndeliveredGrant;

use crate::http::{ApiResult, AppState, Call, Valid, await_grant, grant_response};

/// Acquires up to 64 locks atomically, optionally waiting for them.
#[utoipa::path(post, path = "/v1/acquire", request_body = AcquireManyRequest,
    responses((status = OK, description = "The grants, in the order of the request.", body = GrantMany)))]
pub(super) async fn acquire_many(
    State(app): AppState,
    call: Call,
    Valid((locks, token, owner, ttl, wait)): Valid<AcquireManyRequest>,
) -> ApiResult<Response> {
    if wait != Wait::NONE {
        app.begin_wait(&call)?;
    }
    let acquire = Box::pin(app.service.acquire_many(&call.context, (locks, token, owner, ttl, wait)));
    let UndeliveredGrant { grant, delivery } = await_grant(&call, acquire).await?;
    Ok(grant_response(&grant, delivery))
}

/// Renews all locks of a token, or the named ones.
#[utoipa::path(post, path = "/v1/renew", request_body = RenewManyRequest,
    responses((status = OK, description = "The grants.", body = GrantMany)))]
pub(super) async fn renew_many(
    State(app): AppState,
    call: Call,
    Valid((token, names, ttl)): Valid<RenewManyRequest>,
) -> ApiResult<Json<GrantMany>> {
    Ok(Json(app.service.renew_many(&call.context, token, ttl, names).await?))
}

/// Releases all locks of a token, or the named ones.
#[utoipa::path(post, path = "/v1/release", request_body = ReleaseManyRequest,
    responses((status = OK, description = "The locks are released, or the waits are cancelled.", body = ReleasedMany)))]
pub(super) async fn release_many(
    State(app): AppState,
    call: Call,
    Valid((token, names)): Valid<ReleaseManyRequest>,
) -> ApiResult<Json<ReleasedMany>> {
    Ok(Json(app.service.release_many(&call.context, &token, names).await?))
}
