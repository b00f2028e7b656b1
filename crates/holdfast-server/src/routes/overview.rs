//! Lists and rankings of locks, recent activity, and the details of one lock.

use axum::Json;
use axum::extract::State;
use holdfast_api::{Activity, LockDetails, LockList, Overview, RedisOverview};
use holdfast_core::ReportPage;
use holdfast_service::ListOrder;

use super::params::{AfterLock, OneLock, Order, Page, Prefix, Read};
use super::report_params::{Search, Sort, Step};
use crate::http::{ApiResult, AppState, Call, Name, Query, Selected};

/// Lists the locks that are held, waited for or delayed.
#[utoipa::path(get, path = "/v1/locks", params(Prefix, OneLock, Search, Order, Page, AfterLock, Read),
    responses((status = OK, description = "One page of locks.", body = LockList)))]
#[expect(clippy::too_many_arguments, reason = "one for each group of parameters")]
pub(super) async fn list_locks(
    State(app): AppState,
    call: Call,
    Selected(selection): Selected,
    Query(Read { consistency }): Query<Read>,
    Query(Page { limit }): Query<Page>,
    Query(search): Query<Search>,
    Query(Order { order }): Query<Order>,
    Query(AfterLock { after }): Query<AfterLock>,
) -> ApiResult<Json<LockList>> {
    let after = Some(after.as_str()).filter(|after| !after.is_empty());
    let order = order.unwrap_or(ListOrder::Name(after));
    Ok(Json(
        app.service.list_locks(&call.context, &selection, search.into(), order, limit, consistency).await?,
    ))
}

/// Counts and ranks all locks that the caller may read.
#[utoipa::path(get, path = "/v1/overview", params(Prefix, OneLock, Search, Sort, Step, Page, AfterLock, Read),
    responses((status = OK, description = "Totals, rankings, prefixes, losses and the last hour.", body = Overview)))]
#[expect(clippy::too_many_arguments, reason = "one for each group of parameters")]
pub(super) async fn get_overview(
    State(app): AppState,
    call: Call,
    Selected(selection): Selected,
    Query(Read { consistency }): Query<Read>,
    Query(Page { limit }): Query<Page>,
    Query(search): Query<Search>,
    Query(Sort { order, reverse }): Query<Sort>,
    Query(Step { step_ms }): Query<Step>,
    Query(AfterLock { after }): Query<AfterLock>,
) -> ApiResult<Json<Overview>> {
    let page = ReportPage {
        order,
        is_reversed: reverse,
        after: Some(after).filter(|after| !after.is_empty()),
        limit,
    };
    Ok(Json(
        app.service
            .get_overview(&call.context, &selection, search.into(), page, step_ms, consistency)
            .await?,
    ))
}

/// Counts the keys that the caller may read by prefix, and the clients and errors of the Redis ports.
#[utoipa::path(get, path = "/v1/redis/overview", params(Prefix, Read),
    responses((status = OK, description = "Memory, keys, clients and errors. Values are never included.", body = RedisOverview)))]
pub(super) async fn get_redis_overview(
    State(app): AppState,
    call: Call,
    Selected(selection): Selected,
    Query(Read { consistency }): Query<Read>,
) -> ApiResult<Json<RedisOverview>> {
    Ok(Json(app.service.get_redis_overview(&call.context, &selection, consistency).await?))
}

/// Shows recent grants, waits and expired holds.
#[utoipa::path(get, path = "/v1/activity", params(Prefix, OneLock, Read),
    responses((status = OK, description = "The last ten minutes, and the losses of the last hour.", body = Activity)))]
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
