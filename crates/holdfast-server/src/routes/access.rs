//! The access policy, and what a caller may do.

use axum::Json;
use axum::extract::State;
use holdfast_access::TEXT_LEN_MAX;
use holdfast_api::{AccessApplied, AccessText, ApplyAccessRequest, WhoAmI};

use crate::http::{ApiResult, AppState, Call, Valid};

/// The body limit for an access policy. JSON escaping can expand one byte to six.
pub(super) const BODY_LEN_MAX: usize = 6 * TEXT_LEN_MAX + 1024;

/// Shows the caller's name and permissions.
#[utoipa::path(get, path = "/v1/whoami",
    responses((status = OK, description = "The caller and its permissions.", body = WhoAmI)))]
pub(super) async fn whoami(State(app): AppState, call: Call) -> ApiResult<Json<WhoAmI>> {
    Ok(Json(app.service.whoami(&call.context).await?))
}

/// Shows the access policy and its revision.
#[utoipa::path(get, path = "/v1/access",
    responses((status = OK, description = "The access policy.", body = AccessText)))]
pub(super) async fn get_access(State(app): AppState, call: Call) -> ApiResult<Json<AccessText>> {
    Ok(Json(app.service.get_access(&call.context).await?))
}

/// Replaces the access policy, and waits until the members use it.
#[utoipa::path(put, path = "/v1/access", request_body = ApplyAccessRequest,
    responses((status = OK, description = "The policy is committed.", body = AccessApplied)))]
pub(super) async fn apply_access(
    State(app): AppState,
    call: Call,
    Valid((text, replaces)): Valid<ApplyAccessRequest>,
) -> ApiResult<Json<AccessApplied>> {
    Ok(Json(app.service.apply_access(&call.context, &text, replaces).await?))
}
