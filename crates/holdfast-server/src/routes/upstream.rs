//! The migration from an old Redis.

use axum::Json;
use axum::extract::State;
use axum::http::{HeaderMap, Uri};
use holdfast_api::{HandBackRequest, RedisStatus, RedisSwitched, TakeOverRequest};

use crate::http::{ApiResult, AppState, Call, Valid};

/// Shows which store serves Redis commands, and what blocks a take-over.
#[utoipa::path(get, path = "/v1/redis/status",
    responses((status = OK, description = "The migration status.", body = RedisStatus)))]
pub(super) async fn get_redis_status(
    State(app): AppState,
    call: Call,
    uri: Uri,
    headers: HeaderMap,
) -> ApiResult<Json<RedisStatus>> {
    Ok(Json(app.upstream.status(&call.context, call.locality(&uri, &headers)).await?))
}

/// Copies keys from the old Redis and switches to the cluster. Returns when the checks and the copy are done.
#[utoipa::path(post, path = "/v1/redis/take-over", request_body = TakeOverRequest,
    responses((status = OK, description = "The cluster now serves Redis commands, or the dry run passed.", body = RedisSwitched)))]
pub(super) async fn take_over_redis(
    State(app): AppState,
    call: Call,
    uri: Uri,
    headers: HeaderMap,
    Valid(request): Valid<TakeOverRequest>,
) -> ApiResult<Json<RedisSwitched>> {
    Ok(Json(app.upstream.take_over(&call.context, call.locality(&uri, &headers), request).await?))
}

/// Copies changed keys to the old Redis and resumes forwarding. Returns when the checks and the copy are done.
#[utoipa::path(post, path = "/v1/redis/hand-back", request_body = HandBackRequest,
    responses((status = OK, description = "The old Redis now serves commands, or the dry run passed.", body = RedisSwitched)))]
pub(super) async fn hand_back_redis(
    State(app): AppState,
    call: Call,
    uri: Uri,
    headers: HeaderMap,
    Valid(request): Valid<HandBackRequest>,
) -> ApiResult<Json<RedisSwitched>> {
    Ok(Json(app.upstream.hand_back(&call.context, call.locality(&uri, &headers), request).await?))
}

/// Clears the record of keys and commands forwarded to the old Redis.
#[utoipa::path(delete, path = "/v1/redis/traffic",
    responses((status = OK, description = "The migration status.", body = RedisStatus)))]
pub(super) async fn forget_redis_traffic(
    State(app): AppState,
    call: Call,
    uri: Uri,
    headers: HeaderMap,
) -> ApiResult<Json<RedisStatus>> {
    Ok(Json(app.upstream.forget(&call.context, call.locality(&uri, &headers)).await?))
}
