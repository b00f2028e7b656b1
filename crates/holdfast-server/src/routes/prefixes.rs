//! The prefixes of the lock names that the cluster owns.

use axum::Json;
use axum::extract::State;
use holdfast_api::{ClusterPrefixes, SetPrefixesRequest};

use super::params::ForeignLocks;
use crate::http::{ApiResult, AppState, Call, Query, Valid};

/// Shows which names the cluster owns.
#[utoipa::path(get, path = "/v1/prefixes", params(ForeignLocks),
    responses((status = OK, description = "The prefixes.", body = ClusterPrefixes)))]
pub(super) async fn get_prefixes(
    State(app): AppState,
    call: Call,
    Query(ForeignLocks { prefix }): Query<ForeignLocks>,
) -> ApiResult<Json<ClusterPrefixes>> {
    Ok(Json(app.service.get_prefixes(&call.context, &prefix).await?))
}

/// Replaces the prefixes that the cluster owns.
#[utoipa::path(put, path = "/v1/prefixes", request_body = SetPrefixesRequest,
    responses((status = OK, description = "The prefixes after the change.", body = ClusterPrefixes)))]
pub(super) async fn set_prefixes(
    State(app): AppState,
    call: Call,
    Valid(change): Valid<SetPrefixesRequest>,
) -> ApiResult<Json<ClusterPrefixes>> {
    Ok(Json(app.service.set_prefixes(&call.context, change).await?))
}
