//! Sessions: one lease that keeps many locks.

use axum::Json;
use axum::extract::State;
use holdfast_api::{
    Fenced, OpenSessionRequest, Session, SessionEnded, SessionInfo, SessionList, SessionRenewed,
    SessionSummary, SessionTokenRequest, Token, parse_session_id,
};
use holdfast_core::{LockName, Rejection, SessionGrant};
use holdfast_replica::requests::Consistency;

use super::keys::{session_key, session_ref, token_or_new};
use super::params::{AfterSession, Page, Read};
use crate::http::{ApiResult, AppState, Id, Query, Valid, ValidOrDefault};

/// Opens a session: one lease for many locks.
#[utoipa::path(post, path = "/v1/sessions", request_body = Option<OpenSessionRequest>,
    responses((status = OK, description = "The session.", body = Session)))]
pub(super) async fn open_session(
    State(app): AppState,
    ValidOrDefault((token, owner, ttl)): ValidOrDefault<OpenSessionRequest>,
) -> ApiResult<Json<Session>> {
    let token = token_or_new(token)?;
    let grant = app.replica.open_session(session_key(&token), owner, ttl, None).await?;
    Ok(Json(session(token, &grant)))
}

/// Resets a session's lease to its TTL.
#[utoipa::path(post, path = "/v1/sessions/{id}/renew", request_body = SessionTokenRequest,
    params(("id" = String, Path, min_length = 1, description = "The id of the session.")),
    responses((status = OK, description = "The session.", body = SessionRenewed)))]
pub(super) async fn renew_session(
    State(app): AppState,
    Id(id): Id,
    Valid(token): Valid<SessionTokenRequest>,
) -> ApiResult<Json<SessionRenewed>> {
    let (grant, forced) = app.replica.renew_session(session_ref(&id, &token)?).await?;
    let forced = forced.iter().map(|(lock, fence)| Fenced { name: lock.to_string(), fence: fence.0 });
    Ok(Json(SessionRenewed { session: session(token, &grant), forced: forced.collect() }))
}

/// Ends a session with all its holds and waits, atomically.
#[utoipa::path(post, path = "/v1/sessions/{id}/end", request_body = SessionTokenRequest,
    params(("id" = String, Path, min_length = 1, description = "The id of the session.")),
    responses((status = OK, description = "The session has ended.", body = SessionEnded)))]
pub(super) async fn end_session(
    State(app): AppState,
    Id(id): Id,
    Valid(token): Valid<SessionTokenRequest>,
) -> ApiResult<Json<SessionEnded>> {
    let released = app.replica.end_session(session_ref(&id, &token)?).await?;
    Ok(Json(SessionEnded { id, ended: true, released }))
}

/// Shows a session with its holds and waits.
#[utoipa::path(get, path = "/v1/sessions/{id}",
    params(("id" = String, Path, min_length = 1, description = "The id of the session."), Read),
    responses((status = OK, description = "The session.", body = SessionInfo)))]
pub(super) async fn get_session(
    State(app): AppState,
    Id(id): Id,
    Query(Read { consistency }): Query<Read>,
) -> ApiResult<Json<SessionInfo>> {
    let id = parse_session_id(&id).ok_or(Rejection::SessionNotFound)?;
    let detail = app.replica.read(consistency, |table, now| table.session(id, now)).await?;
    let detail = detail.ok_or(Rejection::SessionNotFound)?;
    let names = |names: &[LockName]| names.iter().map(LockName::to_string).collect();
    Ok(Json(SessionInfo {
        id: detail.session.id.to_string(),
        owner: detail.session.owner.to_string(),
        ttl_ms: detail.session.ttl.ms(),
        expires_in_ms: detail.session.expires_in_ms,
        caller: None,
        hidden: None,
        holds: names(&detail.holds),
        waits: names(&detail.waits),
        seq: detail.seq,
        stale: consistency == Consistency::Stale,
    }))
}

/// Lists the open sessions, oldest first.
#[utoipa::path(get, path = "/v1/sessions", params(Page, AfterSession, Read),
    responses((status = OK, description = "One page of sessions.", body = SessionList)))]
pub(super) async fn list_sessions(
    State(app): AppState,
    Query(Read { consistency }): Query<Read>,
    Query(Page { limit }): Query<Page>,
    Query(AfterSession { after }): Query<AfterSession>,
) -> ApiResult<Json<SessionList>> {
    let page = app.replica.read(consistency, |table, now| table.list_sessions(after, limit, now)).await?;
    let summaries = page.sessions.iter().map(|session| SessionSummary {
        id: session.id.to_string(),
        owner: session.owner.to_string(),
        ttl_ms: session.ttl.ms(),
        expires_in_ms: session.expires_in_ms,
        caller: None,
        held: session.held,
        waiting: session.waiting,
    });
    Ok(Json(SessionList {
        sessions: summaries.collect(),
        next: page.next.map(|id| id.to_string()),
        seq: page.seq,
        stale: consistency == Consistency::Stale,
    }))
}

fn session(token: Token, grant: &SessionGrant) -> Session {
    Session {
        id: grant.id.to_string(),
        owner: grant.owner.to_string(),
        token,
        ttl_ms: grant.ttl.ms(),
        expires_in_ms: grant.expires_in_ms,
    }
}
