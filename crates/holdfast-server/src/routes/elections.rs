//! Leader elections. An election is the lock of the same name, and the leader's value is the hold's metadata.

use axum::Json;
use axum::extract::State;
use axum::response::Response;
use holdfast_api::{
    CampaignRequest, Election, HandOverRequest, HandedOver, Leadership, ProclaimRequest, Released,
    RenewRequest, ResignRequest,
};
use holdfast_core::{Run, WaitKind};
use holdfast_service::UndeliveredGrant;

use super::locks::admit_wait;
use super::params::Read;
use crate::http::{
    ApiResult, AppState, Call, Name, Query, Valid, ValidOrDefault, await_grant, grant_response,
};

/// Becomes the leader of an election, or waits as a candidate.
#[utoipa::path(post, path = "/v1/elections/{name}/campaign", request_body = Option<CampaignRequest>,
    responses((status = OK, description = "The leadership.", body = Leadership)))]
pub(super) async fn campaign(
    State(app): AppState,
    call: Call,
    Name(election): Name,
    request: ApiResult<ValidOrDefault<CampaignRequest>>,
) -> ApiResult<Response> {
    let acquire = Box::pin(app.service.acquire(
        &call.context,
        &election,
        WaitKind::Campaign,
        admit_wait(&app, &call, request.map(|request| request.0)),
    ));
    let UndeliveredGrant { grant, delivery } = await_grant(&call, acquire).await?;
    Ok(grant_response(&Leadership::from(grant), delivery))
}

/// Resets the leader's lease to its TTL.
#[utoipa::path(post, path = "/v1/elections/{name}/renew", request_body = RenewRequest,
    responses((status = OK, description = "The leadership.", body = Leadership)))]
pub(super) async fn renew_lead(
    State(app): AppState,
    call: Call,
    Name(election): Name,
    Valid((token, ttl)): Valid<RenewRequest>,
) -> ApiResult<Json<Leadership>> {
    Ok(Json(app.service.renew(&call.context, &election, token, ttl).await?.into()))
}

/// Changes the leader's value without renewing the lease.
#[utoipa::path(post, path = "/v1/elections/{name}/proclaim", request_body = ProclaimRequest,
    responses((status = OK, description = "The leadership.", body = Leadership)))]
pub(super) async fn proclaim(
    State(app): AppState,
    call: Call,
    Name(election): Name,
    Valid((token, value)): Valid<ProclaimRequest>,
) -> ApiResult<Json<Leadership>> {
    Ok(Json(app.service.proclaim(&call.context, &election, token, value).await?))
}

/// Gives up the leadership or the candidacy.
#[utoipa::path(post, path = "/v1/elections/{name}/resign", request_body = ResignRequest,
    responses((status = OK, description = "The attempt has ended.", body = Released)))]
pub(super) async fn resign(
    State(app): AppState,
    call: Call,
    Name(election): Name,
    Valid(token): Valid<ResignRequest>,
) -> ApiResult<Json<Released>> {
    Ok(Json(app.service.release(&call.context, &election, &token, Run::Incomplete).await?))
}

/// Passes the leadership to a chosen candidate in one step.
#[utoipa::path(post, path = "/v1/elections/{name}/hand-over", request_body = HandOverRequest,
    responses((status = OK, description = "The candidate is now the leader.", body = HandedOver)))]
pub(super) async fn hand_over(
    State(app): AppState,
    call: Call,
    Name(election): Name,
    Valid((token, to)): Valid<HandOverRequest>,
) -> ApiResult<Json<HandedOver>> {
    Ok(Json(app.service.hand_over(&call.context, &election, &token, to).await?))
}

/// Shows the leader and the candidates of an election.
#[utoipa::path(get, path = "/v1/elections/{name}", params(Read),
    responses((status = OK, description = "The election.", body = Election)))]
pub(super) async fn get_election(
    State(app): AppState,
    call: Call,
    Name(election): Name,
    Query(Read { consistency }): Query<Read>,
) -> ApiResult<Json<Election>> {
    Ok(Json(app.service.get_election(&call.context, &election, consistency).await?))
}
