//! Lists of locks, recent activity, and the details of one lock.

use std::cmp::Reverse;

use axum::Json;
use axum::extract::State;
use holdfast_access::{Need, Right};
use holdfast_api::latest::{Activity, AttemptOptions, LockDetails, LockList, LockState, LostHold};
use holdfast_core::{ActivityView, LockName, LockPage, LockTable, LockView, OptionsView};
use holdfast_replica::requests::Consistency;

use super::answers;
use super::events::rfc_3339;
use super::params::{AfterLock, OneLock, Order, Page, Prefix, RankBy, Read};
use crate::http::{ApiResult, App, AppState, Call, Name, Query};
use crate::overview::Selection;

/// Lists the locks that are held, waited for or delayed.
#[utoipa::path(get, path = "/v1/locks", params(Prefix, OneLock, Order, Page, AfterLock, Read),
    responses((status = OK, description = "One page of locks.", body = LockList)))]
pub(super) async fn list_locks(
    State(app): AppState,
    Query(Read { consistency }): Query<Read>,
    Query(Page { limit }): Query<Page>,
    Query(Prefix { prefix }): Query<Prefix>,
    Query(OneLock { name }): Query<OneLock>,
    Query(Order { order }): Query<Order>,
    Query(AfterLock { after }): Query<AfterLock>,
) -> ApiResult<Json<LockList>> {
    let selection = Selection::new(prefix, name);
    let after = Some(after.as_str()).filter(|after| !after.is_empty());
    let (page, total) = match order {
        Some(order) => {
            let (page, total) = ranked(&app, selection, order, limit, consistency).await?;
            (page, Some(total))
        }
        None => {
            let mut page = app
                .replica
                .read(consistency, |table, now| table.list(selection.start(), after, limit, now))
                .await?;
            if let Selection::Name(name) = &selection {
                page.locks.retain(|lock| lock.name.as_str() == name);
                page.next = None;
            }
            (page, None)
        }
    };
    Ok(Json(LockList {
        locks: page.locks.iter().map(|view| answers::lock(view, consistency)).collect(),
        next: page.next.as_ref().map(LockName::to_string),
        total,
        seq: page.seq,
        stale: consistency == Consistency::Stale,
    }))
}

/// Takes the names from the shared ranking, and reads their locks now. Also returns the total.
async fn ranked(
    app: &App,
    selection: Selection,
    order: RankBy,
    limit: usize,
    consistency: Consistency,
) -> ApiResult<(LockPage, u64)> {
    let (scan, now) = app.replica.read(consistency, |table, now| (table.scan(), now)).await?;
    let rank = move |selection: &Selection| scan.rank(selection.start(), |lock| selection.contains(lock));
    let rankings = app.overview.rankings.get(selection, rank).await?;
    let (ranking, span): (_, fn(&LockView) -> Option<u64>) = match order {
        RankBy::Waiting => (&rankings.waiting, |lock| Some(lock.queue.first()?.waiting_ms)),
        RankBy::Held => (&rankings.held, |lock| lock.holders.iter().map(|holder| holder.held_ms).max()),
    };
    // The first read has made this node catch up.
    let read = |table: &LockTable, _| {
        (ranking.first.iter().map(|name| table.view(name, now)).collect(), table.seq())
    };
    let (mut locks, seq): (Vec<_>, _) = app.replica.read(Consistency::Stale, read).await?;
    locks.retain(|lock| span(lock).is_some());
    let total = ranking.total - (ranking.first.len() - locks.len()) as u64;
    locks.sort_by_key(|lock| Reverse(span(lock)));
    locks.truncate(limit);
    Ok((LockPage { locks, next: None, seq }, total))
}

/// Shows recent grants, waits and expired holds.
#[utoipa::path(get, path = "/v1/activity", params(Prefix, OneLock, Read),
    responses((status = OK, description = "A summary that is at most a second old.", body = Activity)))]
pub(super) async fn get_activity(
    State(app): AppState,
    Query(Read { consistency }): Query<Read>,
    Query(Prefix { prefix }): Query<Prefix>,
    Query(OneLock { name }): Query<OneLock>,
) -> ApiResult<Json<Activity>> {
    let selection = Selection::new(prefix, name);
    let (history, now) = app.replica.read(consistency, |table, now| (table.event_history(), now)).await?;
    let sum_up =
        move |selection: &Selection| ActivityView::of(&history, now, |lock| selection.contains(lock));
    let view = app.overview.activity.get(selection, sum_up).await?;
    let losses = |table: &LockTable, _| {
        let losses = view.losses.iter().map(|(event, count)| LostHold {
            name: event.lock.to_string(),
            owner: event.owner.to_string(),
            cause: event.cause().expect("a loss is an ending").as_str().into(),
            age_ms: now.since(event.at),
            count: *count,
            state: table.highest_of_holders(&event.lock).map_or(LockState::Free, |_| LockState::Held),
        });
        losses.collect()
    };
    Ok(Json(Activity {
        covers_ms: view.covers_ms,
        step_ms: ActivityView::STEP_MS,
        grants: view.grants.into(),
        waits: view.waits.into(),
        longest_wait_ms: view.longest_wait_ms,
        losses: app.replica.read(Consistency::Stale, losses).await?,
        losses_total: view.losses_total,
    }))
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
    let read = |table: &LockTable, now| {
        let options = [table.holder_options(&lock), table.waiter_options(&lock)];
        (table.view(&lock, now), table.done_run(&lock, now), options)
    };
    let (view, done, options) = app.replica.read(consistency, read).await?;
    let [holder_options, waiter_options] =
        options.map(|views| views.iter().map(|view| attempt_options(&app, &call, view)).collect());
    let (lock, done) = (answers::lock(&view, consistency), done.map(answers::done_run));
    Ok(Json(LockDetails { lock, holder_options, waiter_options, done }))
}

fn attempt_options(app: &App, call: &Call, view: &OptionsView) -> AttemptOptions {
    let readable =
        view.together_with.iter().filter(|lock| app.may(call, Need::Lock(Right::Read, lock.as_str())));
    AttemptOptions {
        since: view.since_unix_ms.and_then(rfc_3339),
        mode: answers::mode(view.share),
        permits: answers::permits(view.share),
        session: view.session.map(|session| session.to_string()),
        delay_ms: view.options.delay_ms(),
        min_hold_ms: view.options.min_hold_ms(),
        period_ms: view.options.period_ms(),
        together_count: view.together_with.len() as u64,
        together_with: readable.map(LockName::to_string).collect(),
        proclaimed: view.has_proclaimed,
    }
}
