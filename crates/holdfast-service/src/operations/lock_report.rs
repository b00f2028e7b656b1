//! Counts and rankings over all locks.

use std::sync::Arc;

use holdfast_access::Permission;
use holdfast_api::{
    Activity, Durations, HoldSummary, HostSummary, LockState, LockSummary, LockTotals, LostHold, Overview,
    PrefixTotals, Timeline, TimelineStep,
};
use holdfast_core::{
    Counts, Criteria, Filter, HOUR_MS, HoldRow, HostRow, LockName, LockRow, LockScan, LossRow, Order, Owner,
    ReportPage, ReportQuery, STEP_MS, Totals,
};
use holdfast_replica::requests::Consistency;
use tokio::time::Instant;

use crate::context::RequestContext;
use crate::error::ServiceResult;
use crate::operation::{Operation, Scope};
use crate::overview::{LockReportSnapshot, Selection};
use crate::service::Service;

impl Service {
    /// Counts and ranks the selected locks that the caller may read.
    pub async fn get_overview(
        &self,
        context: &RequestContext,
        selection: &Selection,
        criteria: Criteria,
        page: ReportPage,
        step_ms: u64,
        consistency: Consistency,
    ) -> ServiceResult<Overview> {
        self.run(context, Operation::GetOverview, Scope::Selection(selection), || async move {
            let scan = self.scan(consistency).await?;
            let ranges = self.ranges_with(context, Permission::Read, selection);
            let (restricted, is_by_name) = (!ranges.contains(&selection.range()), page.order == Order::Name);
            let query = ReportQuery {
                filter: Filter::new(ranges, criteria),
                parent: selection.start().into(),
                page,
                step_ms,
            };
            let LockReportSnapshot { lock_report, seq, at } =
                &*self.lock_report(scan, query, consistency).await?;
            let prefix = |(prefix, sums): &(String, Totals)| PrefixTotals {
                prefix: prefix.clone(),
                totals: totals(sums),
            };
            Ok(Overview {
                totals: totals(&lock_report.totals),
                sessions: lock_report.sessions,
                contended: lock_report.contended.iter().map(summary).collect(),
                locks: lock_report.locks.iter().map(summary).collect(),
                next: lock_report
                    .locks
                    .last()
                    .filter(|_| lock_report.has_more && is_by_name)
                    .map(|last| last.name.clone()),
                prefixes: lock_report.prefixes.iter().map(prefix).collect(),
                prefixes_total: lock_report.prefixes_total,
                losses: lock_report.losses.iter().map(lost_hold).collect(),
                losses_total: lock_report.losses_total,
                hosts: lock_report.hosts.iter().map(host).collect(),
                hosts_total: lock_report.hosts_total,
                timeline: Timeline {
                    step_ms: lock_report.timeline.step_ms,
                    covers_ms: lock_report.timeline.covers_ms,
                    steps: lock_report.timeline.steps.iter().map(step).collect(),
                },
                complete: lock_report.covers_ms == HOUR_MS,
                covers_ms: lock_report.covers_ms,
                restricted,
                age_ms: at.elapsed().as_millis() as u64,
                seq: *seq,
                stale: consistency == Consistency::Stale,
            })
        })
        .await
    }

    /// Shows the grants and waits of the last ten minutes, and the expired holds of the last hour.
    pub async fn get_activity(
        &self,
        context: &RequestContext,
        selection: &Selection,
        consistency: Consistency,
    ) -> ServiceResult<Activity> {
        self.run(context, Operation::GetActivity, Scope::Selection(selection), || async move {
            let (scan, filter) = (self.scan(consistency).await?, selection.filter(Criteria::default()));
            let sum_up = move || (scan.timeline(&filter, STEP_MS), scan.losses(&filter));
            let (timeline, losses) = self.overview.scans.fresh(sum_up).await?;
            Ok(Activity {
                covers_ms: timeline.covers_ms.min(losses.timeline.covers_ms),
                step_ms: timeline.step_ms,
                grants: timeline.steps.iter().map(|step| step.grants).collect(),
                waits: timeline.steps.iter().map(|step| step.waits).collect(),
                longest_wait_ms: timeline.total().waited.longest_ms,
                losses: losses.latest.iter().map(lost_hold).collect(),
                losses_total: losses.locks,
            })
        })
        .await
    }

    /// Counts a lock attempt that was rejected from this node's state, without a log entry.
    pub(crate) fn count_refusal(&self, lock: &LockName, owner: &Owner) {
        self.overview.refusals.count(lock, owner);
    }

    pub(super) async fn scan(&self, consistency: Consistency) -> ServiceResult<LockScan> {
        let scan = self.replica.read(consistency, |table, now| table.scan(now)).await?;
        Ok(scan.with_redis_waiters(self.redis_clients.waiters(None)))
    }

    pub(super) async fn lock_report(
        &self,
        scan: LockScan,
        query: ReportQuery,
        consistency: Consistency,
    ) -> ServiceResult<Arc<LockReportSnapshot>> {
        let at = Instant::now();
        let lock_report = move |(query, _): &(_, _)| LockReportSnapshot {
            lock_report: scan.lock_report(query),
            seq: scan.seq(),
            at,
        };
        Ok(self.overview.scans.shared((query, consistency), lock_report).await?)
    }
}

fn totals(totals: &Totals) -> LockTotals {
    let Totals {
        locks,
        held,
        contended,
        waiting,
        standby,
        refused,
        lost,
        stuck,
        overdue,
        never_expiring,
        ..
    } = *totals;
    LockTotals { locks, held, contended, stuck, overdue, never_expiring, waiting, standby, refused, lost }
}

fn host(row: &HostRow) -> HostSummary {
    let HostRow { host, overdue, expires_in_ms, first_overdue_lock, lost, lost_ms_ago, first_lost_lock } =
        row.clone();
    let first_lock = first_overdue_lock.iter().chain(&first_lost_lock).min().cloned().unwrap_or_default();
    HostSummary {
        host,
        overdue,
        expires_in_ms,
        first_overdue_lock,
        lost,
        lost_ms_ago,
        first_lost_lock,
        first_lock,
    }
}

fn summary(row: &LockRow) -> LockSummary {
    LockSummary {
        name: row.name.clone(),
        holders: row.holders,
        hold: row.hold.as_ref().map(hold),
        expires_in_ms: row.expires_in_ms,
        election: row.is_election,
        redis: row.is_redis_lock,
        blocked_by_key: row.plain_key.is_some(),
        no_progress_ms: row.stats.no_progress_ms,
        stuck: row.stats.is_stuck(),
        silent: row.stats.overdue > 0,
        limit: row.permits.map(|(_, limit)| limit),
        permits_out: row.permits.map(|(out, _)| out),
        delay_ms: row.delay_ms,
        contended: row.stats.is_contended,
        waiting: row.stats.waiters,
        longest_wait_ms: row.stats.longest_wait_ms,
        waited_ms: row.stats.waited_ms,
        refused: row.stats.refused,
        refused_during_hold: row.stats.refused_during_hold,
        last_refused_owner: row.last_refusal.as_ref().map(|(owner, _)| owner.to_string()),
        last_refused_ms_ago: row.last_refusal.as_ref().map(|(_, ago_ms)| *ago_ms),
        lost: row.stats.lost,
    }
}

fn hold(hold: &HoldRow) -> HoldSummary {
    HoldSummary {
        owner: hold.owner.to_string(),
        caller: hold.owner.caller().map(Into::into),
        fence: hold.fence.0,
        held_ms: hold.held_ms,
        ttl_ms: hold.lease.map(|(ttl_ms, _)| ttl_ms),
        expires_in_ms: hold.lease.map(|(_, left_ms)| left_ms),
        session: hold.session.map(|id| id.to_string()),
    }
}

fn lost_hold(loss: &LossRow) -> LostHold {
    LostHold {
        name: loss.name.clone(),
        owner: loss.owner.to_string(),
        cause: loss.cause.as_str().into(),
        age_ms: loss.age_ms,
        count: loss.count,
        state: if loss.is_held { LockState::Held } else { LockState::Free },
    }
}

fn step(counts: &Counts) -> TimelineStep {
    let [waited, held] = [counts.waited, counts.held].map(|spans| Durations {
        count: spans.count,
        total_ms: spans.total_ms,
        longest_ms: spans.longest_ms,
    });
    TimelineStep { grants: counts.grants, refusals: counts.refusals, losses: counts.losses, waited, held }
}
