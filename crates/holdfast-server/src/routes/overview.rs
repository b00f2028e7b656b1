//! Lists of locks, recent activity, and the details of one lock.

use axum::Json;
use axum::extract::State;
use holdfast_api::latest::{Activity, LockDetails, LockList};

use super::params::{AfterLock, OneLock, Order, Page, Prefix, Read};
use crate::http::{ApiResult, AppState, Call, Name, Query, Selected};

/// Lists the locks that are held, waited for or delayed.
#[utoipa::path(get, path = "/v1/locks", params(Prefix, OneLock, Order, Page, AfterLock, Read),
    responses((status = OK, description = "One page of locks.", body = LockList)))]
pub(super) async fn list_locks(
    State(app): AppState,
    call: Call,
    Selected(selection): Selected,
    Query(Read { consistency }): Query<Read>,
    Query(Page { limit }): Query<Page>,
    Query(Order { order }): Query<Order>,
    Query(AfterLock { after }): Query<AfterLock>,
) -> ApiResult<Json<LockList>> {
    let after = Some(after.as_str()).filter(|after| !after.is_empty());
    Ok(Json(app.service.list_locks(&call.context, &selection, order, after, limit, consistency).await?))
}

/// Shows recent grants, waits and expired holds.
#[utoipa::path(get, path = "/v1/activity", params(Prefix, OneLock, Read),
    responses((status = OK, description = "A summary that is at most a second old.", body = Activity)))]
pub(super) async fn get_activity(
    State(app): AppState,
    call: Call,
    Selected(selection): Selected,
    Query(Read { consistency }): Query<Read>,
) -> ApiResult<Json<Activity>> {
    Ok(Json(app.service.get_activity(&call.context, &selection, consistency).await?))
}

/// Shows a lock with the options of each holder and waiter.
#[utoipa::path(get, path = "/v1/locks/{name}/details", params(Read),
    responses((status = OK, description = "The lock and the options.", body = LockDetails)))]
pub(super) async fn get_lock_details(
    State(app): AppState,
    call: Call,
    Name(lock): Name,
    Query(Read { consistency }): Query<Read>,
) -> ApiResult<Json<LockDetails>> {
    Ok(Json(app.service.get_lock_details(&call.context, &lock, consistency).await?))
}
