//! Leader elections. An election is the lock of the same name, and the leader's value is the hold's metadata.

use axum::Json;
use axum::extract::State;
use axum::response::Response;
use holdfast_api::latest::{
    CampaignRequest, Election, HandOverRequest, HandedOver, Leader, Leadership, ProclaimRequest, Released,
    RenewRequest, ResignRequest,
};
use holdfast_core::{Run, Share};
use holdfast_replica::requests::Consistency;

use super::answers;
use super::keys::attempt_key;
use super::locks::{acquire_as, renew_lease};
use super::params::Read;
use crate::http::{ApiResult, AppState, Call, Name, Query, Valid, ValidOrDefault};

/// Becomes the leader of an election, or waits as a candidate.
#[utoipa::path(post, path = "/v1/elections/{name}/campaign", request_body = Option<CampaignRequest>,
    responses((status = OK, description = "The leadership.", body = Leadership)))]
pub(super) async fn campaign(
    State(app): AppState,
    call: Call,
    Name(election): Name,
    request: ApiResult<ValidOrDefault<CampaignRequest>>,
) -> ApiResult<Response> {
    acquire_as::<Leadership>(app, &call, election, attempt_key, request.map(|request| request.0)).await
}

/// Resets the leader's lease to its TTL.
#[utoipa::path(post, path = "/v1/elections/{name}/renew", request_body = RenewRequest,
    responses((status = OK, description = "The leadership.", body = Leadership)))]
pub(super) async fn renew_lead(
    State(app): AppState,
    Name(election): Name,
    Valid((token, ttl)): Valid<RenewRequest>,
) -> ApiResult<Json<Leadership>> {
    Ok(Json(renew_lease(&app, &election, token, ttl).await?.into()))
}

/// Changes the leader's value without renewing the lease.
#[utoipa::path(post, path = "/v1/elections/{name}/proclaim", request_body = ProclaimRequest,
    responses((status = OK, description = "The leadership.", body = Leadership)))]
pub(super) async fn proclaim(
    State(app): AppState,
    Name(election): Name,
    Valid((token, value)): Valid<ProclaimRequest>,
) -> ApiResult<Json<Leadership>> {
    let grant = app.replica.proclaim(election.clone(), attempt_key(&election, &token), value).await?;
    Ok(Json(answers::grant(&election, token, &grant).into()))
}

/// Gives up the leadership or the candidacy.
#[utoipa::path(post, path = "/v1/elections/{name}/resign", request_body = ResignRequest,
    responses((status = OK, description = "The attempt has ended.", body = Released)))]
pub(super) async fn resign(
    State(app): AppState,
    Name(election): Name,
    Valid(token): Valid<ResignRequest>,
) -> ApiResult<Json<Released>> {
    let released =
        app.replica.release_run(election.clone(), attempt_key(&election, &token), Run::Incomplete).await?;
    Ok(Json(answers::released(&election, &released)))
}

/// Passes the leadership to a chosen candidate in one step.
#[utoipa::path(post, path = "/v1/elections/{name}/hand-over", request_body = HandOverRequest,
    responses((status = OK, description = "The candidate leads.", body = HandedOver)))]
pub(super) async fn hand_over(
    State(app): AppState,
    Name(election): Name,
    Valid((token, to)): Valid<HandOverRequest>,
) -> ApiResult<Json<HandedOver>> {
    let fence = app.replica.hand_over(election.clone(), attempt_key(&election, &token), to.clone()).await?;
    Ok(Json(HandedOver { name: election.to_string(), fence: fence.0, to: to.to_string(), handed_over: true }))
}

/// Shows the leader and the candidates of an election.
#[utoipa::path(get, path = "/v1/elections/{name}", params(Read),
    responses((status = OK, description = "The election.", body = Election)))]
pub(super) async fn get_election(
    State(app): AppState,
    Name(election): Name,
    Query(Read { consistency }): Query<Read>,
) -> ApiResult<Json<Election>> {
    let view = app.replica.read(consistency, |table, now| table.view(&election, now)).await?;
    let leader = view.holders.iter().find(|holder| holder.share == Share::Exclusive).map(|holder| Leader {
        owner: holder.owner.to_string(),
        caller: holder.owner.caller().map(Into::into),
        fence: holder.fence.0,
        value: answers::metadata(&holder.metadata),
        expires_in_ms: holder.expires_in_ms,
    });
    Ok(Json(Election {
        name: election.to_string(),
        leader,
        candidates: view.queue.iter().map(answers::waiter).collect(),
        candidate_count: view.queue_length,
        seq: view.seq,
        stale: consistency == Consistency::Stale,
    }))
}
