//! Sessions: one lease shared by many locks.

use axum::Json;
use axum::extract::State;
use holdfast_api::{
    OpenSessionRequest, Session, SessionEnded, SessionInfo, SessionList, SessionRenewed, SessionTokenRequest,
};

use super::params::{AfterSession, Page, Read};
use crate::http::{ApiResult, AppState, Call, Id, Query, Valid, ValidOrDefault};

/// Opens a session: one lease for many locks.
#[utoipa::path(post, path = "/v1/sessions", request_body = Option<OpenSessionRequest>,
    responses((status = OK, description = "The session.", body = Session)))]
pub(super) async fn open_session(
    State(app): AppState,
    call: Call,
    ValidOrDefault((owner, token, ttl)): ValidOrDefault<OpenSessionRequest>,
) -> ApiResult<Json<Session>> {
    Ok(Json(app.service.open_session(&call.context, token, owner, ttl).await?))
}

/// Resets a session's lease to its TTL.
#[utoipa::path(post, path = "/v1/sessions/{id}/renew", request_body = SessionTokenRequest,
    params(("id" = String, Path, min_length = 1, description = "The id of the session.")),
    responses((status = OK, description = "The session.", body = SessionRenewed)))]
pub(super) async fn renew_session(
    State(app): AppState,
    call: Call,
    Id(id): Id,
    Valid(token): Valid<SessionTokenRequest>,
) -> ApiResult<Json<SessionRenewed>> {
    Ok(Json(app.service.renew_session(&call.context, &id, token).await?))
}

/// Ends a session with all its holds and waits, atomically.
#[utoipa::path(post, path = "/v1/sessions/{id}/end", request_body = SessionTokenRequest,
    params(("id" = String, Path, min_length = 1, description = "The id of the session.")),
    responses((status = OK, description = "The session has ended.", body = SessionEnded)))]
pub(super) async fn end_session(
    State(app): AppState,
    call: Call,
    Id(id): Id,
    Valid(token): Valid<SessionTokenRequest>,
) -> ApiResult<Json<SessionEnded>> {
    Ok(Json(app.service.end_session(&call.context, id, &token).await?))
}

/// Shows a session with its holds and waits.
#[utoipa::path(get, path = "/v1/sessions/{id}",
    params(("id" = String, Path, min_length = 1, description = "The id of the session."), Read),
    responses((status = OK, description = "The session.", body = SessionInfo)))]
pub(super) async fn get_session(
    State(app): AppState,
    call: Call,
    Id(id): Id,
    Query(Read { consistency }): Query<Read>,
) -> ApiResult<Json<SessionInfo>> {
    Ok(Json(app.service.get_session(&call.context, &id, consistency).await?))
}

/// Lists the open sessions, oldest first.
#[utoipa::path(get, path = "/v1/sessions", params(Page, AfterSession, Read),
    responses((status = OK, description = "One page of sessions.", body = SessionList)))]
pub(super) async fn list_sessions(
    State(app): AppState,
    call: Call,
    Query(Read { consistency }): Query<Read>,
    Query(Page { limit }): Query<Page>,
    Query(AfterSession { after }): Query<AfterSession>,
) -> ApiResult<Json<SessionList>> {
    Ok(Json(app.service.list_sessions(&call.context, after, limit, consistency).await?))
}
