//! Taking, keeping, releasing and reading single locks.

use std::sync::Arc;

use axum::Json;
use axum::extract::State;
use axum::response::{IntoResponse, Response};
use futures_util::FutureExt;
use holdfast_api::latest::{
    AcquireRequest, Acquisition, AttemptRequest, AttemptStatus, CheckRequest, ErrorCode, FenceCheck, Grant,
    Lock, ReleaseRequest, Released, RenewRequest, Token,
};
use holdfast_core::{LockName, LockTable, Place, Ttl, Wait};
use holdfast_replica::requests::{Acquired, Attempt, Consistency};
use serde::Serialize;

use super::answers;
use super::keys::{KeyFn, attempt_key, session_ref, token_or_new};
use super::params::{LongPoll, Read, Since};
use crate::http::{
    ApiError, ApiResult, App, AppState, Call, Deferred, Name, Query, Valid, ValidOrDefault, grant_response,
};

/// Takes a lock, or waits for it.
#[utoipa::path(post, path = "/v1/locks/{name}/acquire", request_body = Option<AcquireRequest>,
    responses((status = OK, description = "The grant.", body = Grant)))]
pub(super) async fn acquire(
    State(app): AppState,
    call: Call,
    Name(lock): Name,
    request: ApiResult<ValidOrDefault<AcquireRequest>>,
) -> ApiResult<Response> {
    acquire_as::<Grant>(app, &call, lock, attempt_key, request.map(|request| request.0)).await
}

/// Acquires a lock and answers with the grant as `T`. An invalid request is passed in too, because the metrics count it.
pub(super) async fn acquire_as<T: From<Grant> + Serialize + 'static>(
    app: Arc<App>,
    call: &Call,
    lock: LockName,
    key_of: KeyFn,
    request: ApiResult<Acquisition>,
) -> ApiResult<Response> {
    let counter = app.lock_metrics.begin_acquire(lock.as_str());
    let (attempt, token) = match request.and_then(|request| admit(&app, call, lock.clone(), key_of, request))
    {
        Ok(admitted) => admitted,
        Err(error) => {
            counter.answered(Some(error.code()));
            return Err(error);
        }
    };
    let call = call.clone();
    let may_wait = attempt.wait != Wait::NONE;
    let response = app.replica.acquire(attempt).map(move |result| {
        let (acquired, delivery) = result.map_err(|failure| app.rejection_for(&call, failure.into()))?;
        let error = match acquired {
            Acquired::Granted(grant) => {
                return Ok(grant_response(&T::from(answers::grant(&lock, token, &grant)), delivery));
            }
            Acquired::WaitTimeout => wait_timeout(&app, &lock),
            Acquired::Ended(rejection) => app.rejection_for(&call, rejection.into()),
        };
        delivery.delivered();
        Err(error)
    });
    let response = response.inspect(|result| counter.answered(result.as_ref().err().map(ApiError::code)));
    if may_wait { Ok(Deferred::response(response)) } else { response.await }
}

/// Builds the attempt, if the node has room for its wait.
fn admit(
    app: &App,
    call: &Call,
    lock: LockName,
    key_of: KeyFn,
    request: Acquisition,
) -> ApiResult<(Attempt, Token)> {
    let Acquisition { wait, token, session, owner, ttl, metadata, share, options } = request;
    let token = token_or_new(token)?;
    let session = session.map(|(id, token)| session_ref(&id, &token)).transpose()?;
    if wait != Wait::NONE {
        app.begin_long_call(call)?;
    }
    let key = key_of(&lock, &token);
    Ok((
        Attempt { key, lock, owner, ttl, session, wait, metadata, share, options, caller: call.caller() },
        token,
    ))
}

fn wait_timeout(app: &App, lock: &LockName) -> ApiError {
    let detail = "The lock did not become free within the wait. The attempt has left the queue.";
    let error = ApiError::new(ErrorCode::WaitTimeout, detail);
    match app.replica.blocker([lock]) {
        Some((_, rejection)) => error.with_fields_of(&rejection),
        None => error,
    }
}

/// Resets a lease to its TTL.
#[utoipa::path(post, path = "/v1/locks/{name}/renew", request_body = RenewRequest,
    responses((status = OK, description = "The grant.", body = Grant)))]
pub(super) async fn renew(
    State(app): AppState,
    Name(lock): Name,
    Valid((token, ttl)): Valid<RenewRequest>,
) -> ApiResult<Json<Grant>> {
    renew_lease(&app, &lock, token, ttl).await.map(Json)
}

/// Renews a lease, and records how much of it was left.
pub(super) async fn renew_lease(
    app: &App,
    lock: &LockName,
    token: Token,
    ttl: Option<Ttl>,
) -> ApiResult<Grant> {
    let place = Place { lock: lock.clone(), key: attempt_key(lock, &token) };
    let margin = app.replica.lease_margin(&place);
    let grant = app.replica.renew(place.lock, place.key, ttl).await?;
    app.lock_metrics.renewed(lock.as_str(), margin);
    Ok(answers::grant(lock, token, &grant))
}

/// Releases a lock, or leaves its queue.
#[utoipa::path(post, path = "/v1/locks/{name}/release", request_body = ReleaseRequest,
    responses((status = OK, description = "The attempt has ended.", body = Released)))]
pub(super) async fn release(
    State(app): AppState,
    Name(lock): Name,
    Valid((token, run)): Valid<ReleaseRequest>,
) -> ApiResult<Json<Released>> {
    let released = app.replica.release_run(lock.clone(), attempt_key(&lock, &token), run).await?;
    Ok(Json(answers::released(&lock, &released)))
}

/// Shows the state of an attempt whose answer was lost.
#[utoipa::path(post, path = "/v1/locks/{name}/attempt", request_body = AttemptRequest,
    responses((status = OK, description = "The state of the attempt.", body = AttemptStatus)))]
pub(super) async fn look_up_attempt(
    State(app): AppState,
    Name(lock): Name,
    Valid(token): Valid<AttemptRequest>,
) -> ApiResult<Json<AttemptStatus>> {
    let key = attempt_key(&lock, &token);
    let found =
        app.replica.read(Consistency::Linearizable, |table, now| table.look_up(&lock, &key, now)).await?;
    Ok(Json(answers::attempt_status(&lock, found)))
}

/// Checks whether a fence belongs to a current hold.
#[utoipa::path(post, path = "/v1/locks/{name}/check", request_body = CheckRequest,
    responses((status = OK, description = "Whether the fence is current.", body = FenceCheck)))]
pub(super) async fn check_fence(
    State(app): AppState,
    Name(lock): Name,
    Valid(fence): Valid<CheckRequest>,
) -> ApiResult<Json<FenceCheck>> {
    let read = |table: &LockTable, _| {
        // An exclusive holder has the highest fence. Without one, the events or the history have it.
        let sole = table.sole_holder(&lock);
        let events = sole.is_none().then(|| table.event_history());
        (table.is_held_by(&lock, fence), sole, table.highest_of_holders(&lock), events)
    };
    let (current, sole, held, events) = app.replica.read(Consistency::Linearizable, read).await?;
    let mut highest = sole.or_else(|| events?.highest_fence(&lock));
    if highest.is_none() {
        let history = app.replica.history(lock.clone()).await?;
        highest = app.read_disk(move || history.highest_fence()).await?.max(held);
    }
    let highest = highest.map_or(0, |fence| fence.0);
    Ok(Json(FenceCheck { name: lock.to_string(), fence: fence.0, current, highest }))
}

/// Shows the holders and the queue of a lock.
#[utoipa::path(get, path = "/v1/locks/{name}", params(Read, Since, LongPoll),
    responses((status = OK, description = "The lock.", body = Lock)))]
pub(super) async fn get_lock(
    State(app): AppState,
    call: Call,
    Name(lock): Name,
    Query(Read { consistency }): Query<Read>,
    Query(Since { since }): Query<Since>,
    Query(LongPoll { wait_ms }): Query<LongPoll>,
) -> ApiResult<Response> {
    let Some(wait) = wait_ms else { return read_lock(&app, &lock, consistency).await };
    app.begin_long_call(&call)?;
    Ok(Deferred::response(async move {
        app.replica.wait_for_event(&lock, since, wait).await?;
        read_lock(&app, &lock, consistency).await
    }))
}

async fn read_lock(app: &App, lock: &LockName, consistency: Consistency) -> ApiResult<Response> {
    let view = app.replica.read(consistency, |table, now| table.view(lock, now)).await?;
    Ok(Json(answers::lock(&view, consistency)).into_response())
}
