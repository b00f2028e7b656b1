//! Taking, keeping and releasing many locks in one call.

use std::time::Duration;

use axum::Json;
use axum::extract::State;
use axum::response::Response;
use holdfast_api::latest::{
    AcquireManyRequest, ErrorCode, GrantMany, GrantedLock, InvalidArgument, ReleaseManyRequest, ReleasedLock,
    ReleasedMany, RenewManyRequest, SLOTS_GRANTED_MAX, Token,
};
use holdfast_core::{
    Item, LockList, LockListError, LockName, MANY_MAX, ManyGrant, Place, Rejection, TokenPlaces, Ttl, Wait,
};
use holdfast_replica::requests::{Acquired, CallFailure, Consistency, ManyAttempt};

use super::keys::{attempt_key, many_key, token_or_new};
use crate::http::{ApiError, ApiResult, App, AppState, Call, Deferred, Valid, grant_response};

/// How long a call waits for its turn to search for the locks of its token.
const SEARCH_QUEUE_TIMEOUT: Duration = Duration::from_secs(2);

/// Takes up to 64 locks atomically, or waits until all are free.
#[utoipa::path(post, path = "/v1/acquire", request_body = AcquireManyRequest,
    responses((status = OK, description = "The grants, in the order of the request.", body = GrantMany)))]
pub(super) async fn acquire_many(
    State(app): AppState,
    call: Call,
    Valid((locks, token, owner, ttl, wait)): Valid<AcquireManyRequest>,
) -> ApiResult<Response> {
    app.authorize_locks(&call, locks.iter().map(|(lock, _)| lock.clone()))?;
    let token = token_or_new(token)?;
    let items = locks.into_iter().map(|(lock, share)| Item { place: place(lock, &token), share });
    let attempt = ManyAttempt {
        key: many_key(&token),
        items: lock_list(items, "locks")?,
        owner,
        ttl,
        wait,
        caller: call.caller(),
    };
    if wait != Wait::NONE {
        app.begin_long_call(&call)?;
    }
    Ok(Deferred::response(async move {
        let names: Vec<_> = attempt.items.iter().map(|item| item.place.lock.clone()).collect();
        let counters: Vec<_> =
            names.iter().map(|lock| app.lock_metrics.begin_acquire(lock.as_str())).collect();
        let result =
            acquire(&app, token, attempt, &names).await.map_err(|error| app.rejection_for(&call, error));
        let code = result.as_ref().err().map(ApiError::code);
        counters.into_iter().for_each(|counter| counter.answered(code));
        result
    }))
}

async fn acquire(app: &App, token: Token, attempt: ManyAttempt, names: &[LockName]) -> ApiResult<Response> {
    let (acquired, delivery) = app.replica.acquire_many(attempt).await?;
    let error = match acquired {
        Acquired::Granted(grant) => return Ok(grant_response(&grant_many(token, &grant), delivery)),
        Acquired::WaitTimeout => {
            let detail =
                "The locks did not all become free within the wait. The attempt has left all queues.";
            let error = ApiError::new(ErrorCode::WaitTimeout, detail);
            match app.replica.blocker(names) {
                Some((lock, why)) => error.with_fields_of(&Rejection::Of { lock, why: Box::new(why) }),
                None => error,
            }
        }
        Acquired::Ended(rejection) => rejection.into(),
    };
    delivery.delivered();
    Err(error)
}

/// Renews all locks of a token, or the named ones.
#[utoipa::path(post, path = "/v1/renew", request_body = RenewManyRequest,
    responses((status = OK, description = "The grants.", body = GrantMany)))]
pub(super) async fn renew_many(
    State(app): AppState,
    call: Call,
    Valid((token, ttl, names)): Valid<RenewManyRequest>,
) -> ApiResult<Json<GrantMany>> {
    let has_names = names.is_some();
    let mut renewed = renew(&app, &call, &token, named(names, &token)?, ttl).await;
    if !has_names && renewed.as_ref().is_err_and(|error| error.code() == ErrorCode::NotHolder) {
        let TokenPlaces { holds, ended, .. } = search(&app, &token).await?;
        if let Some(found) = found([holds, ended].concat())? {
            renewed = renew(&app, &call, &token, Some(found), ttl).await;
        }
    }
    Ok(Json(grant_many(token, &renewed?)))
}

async fn renew(
    app: &App,
    call: &Call,
    token: &Token,
    named: Option<LockList<Place>>,
    ttl: Option<Ttl>,
) -> ApiResult<ManyGrant> {
    let key = many_key(token);
    let places = match &named {
        Some(places) => places.iter().cloned().collect(),
        None => app.replica.places_of_many(&key),
    };
    app.require_hold(call, places.iter().map(|place| &place.lock))?;
    let margins: Vec<_> = places.iter().map(|place| app.replica.lease_margin(place)).collect();
    let grant = app.replica.renew_many(key, named, ttl).await?;
    for (place, margin) in places.iter().zip(margins) {
        app.lock_metrics.renewed(place.lock.as_str(), margin);
    }
    Ok(grant)
}

/// Releases all locks of a token, or the named ones.
#[utoipa::path(post, path = "/v1/release", request_body = ReleaseManyRequest,
    responses((status = OK, description = "The locks are released, or their queues are left.", body = ReleasedMany)))]
pub(super) async fn release_many(
    State(app): AppState,
    Valid((token, names)): Valid<ReleaseManyRequest>,
) -> ApiResult<Json<ReleasedMany>> {
    let has_names = names.is_some();
    let mut released = app.replica.release_many(many_key(&token), named(names, &token)?).await;
    if !has_names && released == Err(CallFailure::Rejected(Rejection::NotHolder)) {
        let TokenPlaces { holds, waits, ended } = search(&app, &token).await?;
        if let Some(found) = found([holds, waits, ended].concat())? {
            released = app.replica.release_many(many_key(&token), Some(found)).await;
        }
    }
    let fences = released?;
    let locks = fences
        .iter()
        .map(|(lock, fence)| ReleasedLock { name: lock.to_string(), fence: fence.map(|fence| fence.0) });
    Ok(Json(ReleasedMany { released: true, locks: locks.collect() }))
}

fn grant_many(token: Token, grant: &ManyGrant) -> GrantMany {
    let grants = grant.fences.iter().map(|(lock, fence)| GrantedLock {
        name: lock.to_string(),
        fence: fence.0,
        slots: grant.slots_of(*fence).listed(SLOTS_GRANTED_MAX),
    });
    GrantMany { token, ttl_ms: grant.ttl.ms(), expires_in_ms: grant.expires_in_ms, grants: grants.collect() }
}

/// Finds the locks that a token has acquired one by one, on a blocking thread.
async fn search(app: &App, token: &Token) -> ApiResult<TokenPlaces> {
    let turn = tokio::time::timeout(SEARCH_QUEUE_TIMEOUT, app.token_searches.clone().acquire_owned()).await;
    let busy =
        "This node is busy with other calls without `names`. Nothing was done. Name the locks, or try again.";
    let permit = turn.map_err(|_| ApiError::new(ErrorCode::NoLeader, busy))?;
    let search = app.replica.read(Consistency::Linearizable, |table, _| table.token_search()).await?;
    let token = token.clone();
    let found = tokio::task::spawn_blocking(move || {
        let _permit = permit;
        search.run(|lock| attempt_key(lock, &token))
    });
    Ok(found.await?)
}

/// The result of a search as the list of one command; none if it is empty.
fn found(places: Vec<Place>) -> ApiResult<Option<LockList<Place>>> {
    if places.len() > MANY_MAX {
        let why = format!("is needed: the token has {} locks, and one call takes {MANY_MAX}", places.len());
        return Err(InvalidArgument::new("names", why).into());
    }
    Ok(LockList::new(places).ok())
}

fn named(names: Option<Vec<LockName>>, token: &Token) -> Result<Option<LockList<Place>>, ApiError> {
    let places = |names: Vec<_>| lock_list(names.into_iter().map(|name| place(name, token)), "names");
    names.map(places).transpose()
}

fn place(lock: LockName, token: &Token) -> Place {
    Place { key: attempt_key(&lock, token), lock }
}

fn lock_list<T: holdfast_core::OfLock>(
    list: impl Iterator<Item = T>,
    field: &'static str,
) -> Result<LockList<T>, ApiError> {
    Ok(LockList::new(list.collect()).map_err(|error| match error {
        LockListError::Twice(at) => {
            InvalidArgument::new(format!("{field}[{at}]"), "names a lock that was named before")
        }
        LockListError::Len(_) => InvalidArgument::new(field, error),
    })?)
}
