//! Sessions: one lease that keeps many locks.

use axum::Json;
use axum::extract::State;
use holdfast_api::latest::{
    Fenced, OpenSessionRequest, Session, SessionEnded, SessionInfo, SessionList, SessionRenewed,
    SessionSummary, SessionTokenRequest, Token, parse_session_id,
};
use holdfast_core::{LockName, Rejection, SessionGrant};
use holdfast_replica::requests::Consistency;

use super::keys::{session_key, session_ref, token_or_new};
use super::params::{AfterSession, Page, Read};
use crate::http::{ApiResult, App, AppState, Call, Id, Query, Valid, ValidOrDefault};

/// Opens a session: one lease for many locks.
#[utoipa::path(post, path = "/v1/sessions", request_body = Option<OpenSessionRequest>,
    responses((status = OK, description = "The session.", body = Session)))]
pub(super) async fn open_session(
    State(app): AppState,
    call: Call,
    ValidOrDefault((token, owner, ttl)): ValidOrDefault<OpenSessionRequest>,
) -> ApiResult<Json<Session>> {
    let token = token_or_new(token)?;
    // Opening a session again renews it.
    authorize_renewal(&app, &call, &token).await?;
    let opened = app.replica.open_session(session_key(&token), owner, ttl, call.caller()).await;
    let grant = opened.map_err(|failure| app.rejection_for(&call, failure.into()))?;
    Ok(Json(session(token, &grant)))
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
    authorize_renewal(&app, &call, &token).await?;
    let (grant, forced) = app.replica.renew_session(session_ref(&id, &token)?).await?;
    let forced = forced.iter().map(|(lock, fence)| Fenced { name: lock.to_string(), fence: fence.0 });
    Ok(Json(SessionRenewed { session: session(token, &grant), forced: forced.collect() }))
}

/// A renewal extends all holds of the session, so it needs the right for each.
async fn authorize_renewal(app: &App, call: &Call, token: &Token) -> ApiResult<()> {
    if app.replica.access().revision == 0 {
        return Ok(());
    }
    // The node's own state is as recent as the text that it checks by.
    let consistency =
        if app.replica.has_recovered() { Consistency::Stale } else { Consistency::Linearizable };
    let key = session_key(token);
    app.require_hold(call, &app.replica.read(consistency, |table, _| table.session_holds(&key)).await?)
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
    call: Call,
    Id(id): Id,
    Query(Read { consistency }): Query<Read>,
) -> ApiResult<Json<SessionInfo>> {
    let id = parse_session_id(&id).ok_or(Rejection::SessionNotFound)?;
    let detail = app.replica.read(consistency, |table, now| table.session(id, now)).await?;
    let detail = detail.ok_or(Rejection::SessionNotFound)?;
    let names = |names: &[LockName]| names.iter().map(LockName::to_string).collect();
    let (mut holds, mut waits) = (names(&detail.holds), names(&detail.waits));
    let hidden = app.retain_readable(&call, &mut holds) + app.retain_readable(&call, &mut waits);
    Ok(Json(SessionInfo {
        id: detail.session.id.to_string(),
        owner: detail.session.owner.to_string(),
        ttl_ms: detail.session.ttl.ms(),
        expires_in_ms: detail.session.expires_in_ms,
        caller: detail.session.owner.caller().map(Into::into),
        hidden: (hidden > 0).then_some(hidden),
        holds,
        waits,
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
        caller: session.owner.caller().map(Into::into),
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
