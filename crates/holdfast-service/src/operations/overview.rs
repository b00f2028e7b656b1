//! Lists of locks, and the details of one lock.

use holdfast_access::{Permission, RequiredPermission};
use holdfast_api::{AttemptOptions, Lock, LockDetails, LockList};
use holdfast_core::{
    ClusterTime, Criteria, LockName, LockPage, LockRow, LockTable, LockView, MINUTE_MS, OptionsView, Order,
    RANKED_MAX, ReportPage, ReportQuery,
};
use holdfast_replica::requests::Consistency;

use super::responses;
use crate::context::RequestContext;
use crate::error::ServiceResult;
use crate::operation::{Operation, Scope};
use crate::overview::Selection;
use crate::service::Service;
use crate::timestamp::rfc_3339;

/// The order of a list of locks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ListOrder<'a> {
    /// By name, after this one.
    Name(Option<&'a str>),
    /// By the time that the first waiter has waited.
    Waiting,
    /// By the time that the oldest hold has lasted.
    Held,
}

impl Service {
    /// Lists the locks that are held, waited for or delayed, and that meet the criteria.
    pub async fn list_locks(
        &self,
        context: &RequestContext,
        selection: &Selection,
        criteria: Criteria,
        order: ListOrder<'_>,
        limit: usize,
        consistency: Consistency,
    ) -> ServiceResult<LockList> {
        self.run(context, Operation::ListLocks, Scope::Selection(selection), || async move {
            let (page, total) = match order {
                ListOrder::Name(after) if criteria == Criteria::default() => {
                    let limit = if matches!(selection, Selection::Name(_)) { 1 } else { limit };
                    self.wait_to_read(|table| table.list_rows(selection.start(), after, limit)).await?;
                    let list = |table: &LockTable, now| table.list(selection.start(), after, limit, now);
                    let mut page = self.replica.read(consistency, list).await?;
                    if let Selection::Name(name) = selection {
                        page.locks.retain(|lock| lock.name.as_str() == name);
                        page.next = None;
                    }
                    (page, None)
                }
                ListOrder::Name(after) => {
                    (self.matching(selection, criteria, after, limit, consistency).await?, None)
                }
                ListOrder::Waiting => {
                    let criteria = Criteria { is_waited_for: true, ..criteria };
                    self.ranked(selection, criteria, Order::LongestWait, limit, consistency).await?
                }
                ListOrder::Held => self.ranked(selection, criteria, Order::Held, limit, consistency).await?,
            };
            Ok(LockList {
                locks: self.lock_responses(&page.locks, consistency).await,
                next: page.next.as_ref().map(LockName::to_string),
                total,
                seq: page.seq,
                stale: consistency == Consistency::Stale,
            })
        })
        .await
    }

    /// Converts lock views to responses, adding Redis waiters and any blocking Redis key.
    async fn lock_responses(&self, views: &[LockView], consistency: Consistency) -> Vec<Lock> {
        let read =
            |table: &LockTable, now| views.iter().map(|view| table.plain_key(&view.name, now)).collect();
        // A node that is catching up serves linearizable reads, but rejects stale reads.
        let plain_keys: Vec<_> =
            self.replica.read(Consistency::Stale, read).await.unwrap_or_else(|_| vec![None; views.len()]);
        let waiters = self.redis_clients.waiters(None);
        views
            .iter()
            .zip(plain_keys)
            .map(|(view, key)| responses::lock(view, key, &waiters, consistency))
            .collect()
    }

    fn has_waiters(&self, lock: &LockView) -> bool {
        lock.queue_length > 0 || !self.redis_clients.waiters(Some(&lock.name)).is_empty()
    }

    /// The page has the `seq` of the scan, so that a watch from there misses nothing.
    async fn matching(
        &self,
        selection: &Selection,
        criteria: Criteria,
        after: Option<&str>,
        limit: usize,
        consistency: Consistency,
    ) -> ServiceResult<LockPage> {
        let scan = self.scan(consistency).await?;
        let (seq, now, filter, after) =
            (scan.seq(), scan.now(), selection.filter(criteria), after.map(str::to_owned));
        let mut names =
            self.overview.scans.fresh(move || scan.names(&filter, after.as_deref(), limit + 1)).await?;
        let next = (names.len() > limit).then(|| names[limit - 1].clone());
        names.truncate(limit);
        Ok(LockPage { locks: self.views(&names, now).await?, next, seq })
    }

    /// Also returns how many locks were ranked.
    async fn ranked(
        &self,
        selection: &Selection,
        criteria: Criteria,
        order: Order,
        limit: usize,
        consistency: Consistency,
    ) -> ServiceResult<(LockPage, Option<u64>)> {
        let scan = self.scan(consistency).await?;
        let (now, filter) = (scan.now(), selection.filter(criteria));
        let page = ReportPage { order, is_reversed: false, after: None, limit: limit.min(RANKED_MAX) };
        let snapshot = self
            .lock_report(
                scan,
                ReportQuery { filter, parent: String::new(), page, step_ms: MINUTE_MS },
                consistency,
            )
            .await?;
        let (rows, totals, is_held) =
            (&snapshot.lock_report.locks, snapshot.lock_report.totals, order == Order::Held);
        let name = |row: &LockRow| LockName::new(&row.name).ok();
        let names: Vec<_> = rows.iter().filter_map(name).collect();
        let mut locks = self.views(&names, now).await?;
        locks.retain(|lock| if is_held { !lock.holders.is_empty() } else { self.has_waiters(lock) });
        let total = if is_held { totals.held } else { totals.waited_for };
        Ok((LockPage { locks, next: None, seq: snapshot.seq }, Some(total)))
    }

    /// Reads the given locks, omitting those no longer in use. A local read suffices, because it follows the scan.
    async fn views(&self, names: &[LockName], now: ClusterTime) -> ServiceResult<Vec<LockView>> {
        self.wait_to_read(|table| names.iter().map(|name| table.view_rows(name)).sum()).await?;
        let read = |table: &LockTable, _| names.iter().map(|name| table.view(name, now)).collect();
        let mut views: Vec<_> = self.replica.read(Consistency::Stale, read).await?;
        views.retain(|lock| !lock.holders.is_empty() || self.has_waiters(lock) || lock.delay_ms.is_some());
        Ok(views)
    }

    /// Shows a lock with the options of each holder and waiter.
    pub async fn get_lock_details(
        &self,
        context: &RequestContext,
        lock: &LockName,
        consistency: Consistency,
    ) -> ServiceResult<LockDetails> {
        self.run(context, Operation::GetLockDetails, Scope::Lock(lock), || async move {
            self.wait_to_read(|table| table.view_rows(lock)).await?;
            let read = |table: &LockTable, now| {
                let options = [table.holder_options(lock), table.waiter_options(lock)];
                (table.view(lock, now), table.plain_key(lock, now), table.done_run(lock, now), options)
            };
            let (view, plain_key, done, options) = self.replica.read(consistency, read).await?;
            let [holder_options, waiter_options] =
                options.map(|views| views.iter().map(|view| self.attempt_options(context, view)).collect());
            let lock =
                responses::lock(&view, plain_key, &self.redis_clients.waiters(Some(lock)), consistency);
            let done = done.map(responses::done_run);
            Ok(LockDetails { lock, holder_options, waiter_options, done })
        })
        .await
    }

    fn attempt_options(&self, context: &RequestContext, view: &OptionsView) -> AttemptOptions {
        let readable = view
            .together_with
            .iter()
            .filter(|lock| self.may(context, RequiredPermission::Lock(Permission::Read, lock.as_str())));
        AttemptOptions {
            since: view.since_unix_ms.map(rfc_3339),
            mode: responses::mode(view.share),
            permits: responses::permits(view.share),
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
