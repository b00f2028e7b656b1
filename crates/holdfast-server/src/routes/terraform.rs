//! State locking for the `http` backend of Terraform and OpenTofu.

use axum::Json;
use axum::extract::State;
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use holdfast_api::{ErrorCode, Grant, InvalidArgument, Released};
use holdfast_service::{LockInfo, StateLock, UndeliveredGrant};

use super::params::TerraformTtl;
use crate::http::{ApiError, ApiResult, AppState, Call, JSON, JsonBytes, Name, Query, grant_response};

/// Locks a Terraform or OpenTofu state.
#[utoipa::path(post, path = "/v1/terraform/{name}", params(TerraformTtl),
    request_body(content = ref("#/components/schemas/LockInfo"), content_type = "application/json"),
    responses((status = OK, description = "The grant.", body = Grant),
        (status = LOCKED, description = "The holder's `LockInfo`.", body = ref("#/components/schemas/LockInfo"))))]
pub(super) async fn lock_terraform(
    State(app): AppState,
    call: Call,
    Name(lock): Name,
    Query(TerraformTtl { ttl_ms }): Query<TerraformTtl>,
    JsonBytes(body): JsonBytes,
) -> ApiResult<Response> {
    Ok(match app.service.lock_state(&call.context, &lock, parse_info(&body)?, ttl_ms).await? {
        StateLock::Granted(UndeliveredGrant { grant, delivery }) => grant_response(&grant, delivery),
        StateLock::Held(info) => {
            (StatusCode::LOCKED, ApiError::new(ErrorCode::Held, "").with_body(JSON, info)).into_response()
        }
    })
}

/// Unlocks a Terraform or OpenTofu state; without a body, by force.
#[utoipa::path(delete, path = "/v1/terraform/{name}",
    request_body(content = Option<Object>, description = "The `LockInfo` of the lock, or only its `ID`. Without a body, every hold on the lock is force-released."),
    responses((status = OK, description = "The hold has ended.", body = Released)))]
pub(super) async fn unlock_terraform(
    State(app): AppState,
    call: Call,
    Name(lock): Name,
    JsonBytes(body): JsonBytes,
) -> ApiResult<Json<Released>> {
    let info = (!body.is_empty()).then(|| parse_info(&body)).transpose()?;
    Ok(Json(app.service.unlock_state(&call.context, &lock, info).await?))
}

fn parse_info(body: &[u8]) -> Result<LockInfo, InvalidArgument> {
    serde_json::from_slice(body).map_err(|_| InvalidArgument::new("body", "must be a JSON object"))
}
