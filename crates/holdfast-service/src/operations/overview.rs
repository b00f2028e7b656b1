//! Lists of locks, recent activity, and the details of one lock.

use std::cmp::Reverse;

use holdfast_access::{Need, Right};
use holdfast_api::latest::{Activity, AttemptOptions, LockDetails, LockList, LockState, LostHold};
use holdfast_core::{ActivityView, LockName, LockPage, LockTable, LockView, OptionsView};
use holdfast_replica::requests::Consistency;

use super::answers::{self, rfc_3339};
use crate::context::RequestContext;
use crate::error::ServiceResult;
use crate::operation::{Operation, Scope};
use crate::overview::Selection;
use crate::service::Service;

/// What locks are ranked by.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RankBy {
    /// The time that the first waiter has waited.
    Waiting,
    /// The time that the oldest hold has lasted.
    Held,
}

impl Service {
    /// Lists the locks that are held, waited for or delayed: ranked, or by name from `after` on.
    pub async fn list_locks(
        &self,
        context: &RequestContext,
        selection: &Selection,
        order: Option<RankBy>,
        after: Option<&str>,
        limit: usize,
        consistency: Consistency,
    ) -> ServiceResult<LockList> {
        self.run(context, Operation::ListLocks, Scope::Selection(selection), || async move {
            let (page, total) = match order {
                Some(order) => {
                    let (page, total) = self.ranked(selection.clone(), order, limit, consistency).await?;
                    (page, Some(total))
                }
                None => {
                    let mut page = self
                        .replica
                        .read(consistency, |table, now| table.list(selection.start(), after, limit, now))
                        .await?;
                    if let Selection::Name(name) = selection {
                        page.locks.retain(|lock| lock.name.as_str() == name);
                        page.next = None;
                    }
                    (page, None)
                }
            };
            Ok(LockList {
                locks: page.locks.iter().map(|view| answers::lock(view, consistency)).collect(),
                next: page.next.as_ref().map(LockName::to_string),
                total,
                seq: page.seq,
                stale: consistency == Consistency::Stale,
            })
        })
        .await
    }

    /// Takes the names from the shared ranking, and reads their locks now. Also returns the total.
    async fn ranked(
        &self,
        selection: Selection,
        order: RankBy,
        limit: usize,
        consistency: Consistency,
    ) -> ServiceResult<(LockPage, u64)> {
        let (scan, now) = self.replica.read(consistency, |table, now| (table.scan(), now)).await?;
        let rank = move |selection: &Selection| scan.rank(selection.start(), |lock| selection.contains(lock));
        let rankings = self.overview.rankings.get(selection, rank).await?;
        let (ranking, span): (_, fn(&LockView) -> Option<u64>) = match order {
            RankBy::Waiting => (&rankings.waiting, |lock| Some(lock.queue.first()?.waiting_ms)),
            RankBy::Held => (&rankings.held, |lock| lock.holders.iter().map(|holder| holder.held_ms).max()),
        };
        // The first read has made this node catch up.
        let read = |table: &LockTable, _| {
            (ranking.first.iter().map(|name| table.view(name, now)).collect(), table.seq())
        };
        let (mut locks, seq): (Vec<_>, _) = self.replica.read(Consistency::Stale, read).await?;
        locks.retain(|lock| span(lock).is_some());
        let total = ranking.total - (ranking.first.len() - locks.len()) as u64;
        locks.sort_by_key(|lock| Reverse(span(lock)));
        locks.truncate(limit);
        Ok((LockPage { locks, next: None, seq }, total))
    }

    /// Shows recent grants, waits and expired holds.
    pub async fn get_activity(
        &self,
        context: &RequestContext,
        selection: &Selection,
        consistency: Consistency,
    ) -> ServiceResult<Activity> {
        self.run(context, Operation::GetActivity, Scope::Selection(selection), || async move {
            let (history, now) =
                self.replica.read(consistency, |table, now| (table.event_history(), now)).await?;
            let sum_up =
                move |selection: &Selection| ActivityView::of(&history, now, |lock| selection.contains(lock));
            let view = self.overview.activity.get(selection.clone(), sum_up).await?;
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
            Ok(Activity {
                covers_ms: view.covers_ms,
                step_ms: ActivityView::STEP_MS,
                grants: view.grants.into(),
                waits: view.waits.into(),
                longest_wait_ms: view.longest_wait_ms,
                losses: self.replica.read(Consistency::Stale, losses).await?,
                losses_total: view.losses_total,
            })
        })
        .await
    }

    /// Shows a lock with the options of each holder and waiter.
    pub async fn get_lock_details(
        &self,
        context: &RequestContext,
        lock: &LockName,
        consistency: Consistency,
    ) -> ServiceResult<LockDetails> {
        self.run(context, Operation::GetLockDetails, Scope::Lock(lock), || async move {
            let read = |table: &LockTable, now| {
                let options = [table.holder_options(lock), table.waiter_options(lock)];
                (table.view(lock, now), table.done_run(lock, now), options)
            };
            let (view, done, options) = self.replica.read(consistency, read).await?;
            let [holder_options, waiter_options] =
                options.map(|views| views.iter().map(|view| self.attempt_options(context, view)).collect());
            let (lock, done) = (answers::lock(&view, consistency), done.map(answers::done_run));
            Ok(LockDetails { lock, holder_options, waiter_options, done })
        })
        .await
    }

    fn attempt_options(&self, context: &RequestContext, view: &OptionsView) -> AttemptOptions {
        let readable = view
            .together_with
            .iter()
            .filter(|lock| self.may(context, Need::Lock(Right::Read, lock.as_str())));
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
}
