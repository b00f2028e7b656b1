//! The move from an old Redis.

use axum::Json;
use axum::extract::State;
use holdfast_api::upstream::{HandBackRequest, RedisStatus, RedisSwitched, TakeOverRequest};

use crate::http::{ApiResult, AppState, Call, Valid};

/// Shows who answers at the Redis port, and what stands in the way of a take-over.
#[utoipa::path(get, path = "/v1/redis/status",
    responses((status = OK, description = "The state of the move.", body = RedisStatus)))]
pub(super) async fn get_redis_status(State(app): AppState, call: Call) -> ApiResult<Json<RedisStatus>> {
    Ok(Json(app.upstream.status(&call.context).await?))
}

/// Copies keys from the old Redis, and lets the cluster answer by itself. It takes as long as its checks and the copy.
#[utoipa::path(post, path = "/v1/redis/take-over", request_body = TakeOverRequest,
    responses((status = OK, description = "The cluster answers, or a dry run has found no obstacle.", body = RedisSwitched)))]
pub(super) async fn take_over_redis(
    State(app): AppState,
    call: Call,
    Valid(request): Valid<TakeOverRequest>,
) -> ApiResult<Json<RedisSwitched>> {
    Ok(Json(app.upstream.take_over(&call.context, request).await?))
}

/// Copies the changed keys to the old Redis, and forwards to it. It takes as long as its checks and the copy.
#[utoipa::path(post, path = "/v1/redis/hand-back", request_body = HandBackRequest,
    responses((status = OK, description = "The old Redis answers, or a dry run has found no obstacle.", body = RedisSwitched)))]
pub(super) async fn hand_back_redis(
    State(app): AppState,
    call: Call,
    Valid(request): Valid<HandBackRequest>,
) -> ApiResult<Json<RedisSwitched>> {
    Ok(Json(app.upstream.hand_back(&call.context, request).await?))
}

/// Forgets which keys and commands have passed through to the old Redis.
#[utoipa::path(delete, path = "/v1/redis/traffic",
    responses((status = OK, description = "The state of the move.", body = RedisStatus)))]
pub(super) async fn forget_redis_traffic(State(app): AppState, call: Call) -> ApiResult<Json<RedisStatus>> {
    Ok(Json(app.upstream.forget(&call.context).await?))
}
