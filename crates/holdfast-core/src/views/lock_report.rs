//! Counts and ranks all locks that match a filter in a single pass, keeping only the top rows in memory.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use crate::activity::recent::first_segment;
use crate::activity::series::{Counts, MINUTE_MS};
use crate::values::ids::SessionId;
use crate::views::contention::{ContentionStats, LockRow, Order, Rank};
use crate::views::filter::Filter;
use crate::views::hosts::{HostRow, Hosts};
use crate::views::scan::{Entry, LockScan};
use crate::views::timeline::{LossRow, Losses, RANKED_MAX, Timeline};

/// The parameters of a lock report.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReportQuery {
    /// Selects the locks to include.
    pub filter: Filter,
    /// The prefix whose children are counted.
    pub parent: String,
    /// The page to return in [`LockReport::locks`].
    pub page: ReportPage,
    /// The step of [`LockReport::timeline`]: a multiple of [`crate::STEP_MS`], up to a minute.
    pub step_ms: u64,
}

/// The sort order and pagination of a lock report.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReportPage {
    /// The order.
    pub order: Order,
    /// Whether the order is reversed.
    pub is_reversed: bool,
    /// For [`Order::Name`]: the name at which the previous page ended.
    pub after: Option<String>,
    /// The page size, at least 1.
    pub limit: usize,
}

/// The result of a lock report.
#[derive(Debug)]
pub struct LockReport {
    /// The totals for all matching locks. If the filter has no criteria and selects all names or whole top-level prefixes,
    /// refusals and losses are exact even when `covers_ms` is short.
    pub totals: Totals,
    /// The number of sessions that hold or wait for these locks. Includes sessions without locks if names are not filtered.
    pub sessions: u64,
    /// How far back the rows' refusal and loss counts are complete, up to one hour.
    pub covers_ms: u64,
    /// The most contended locks.
    pub contended: Vec<LockRow>,
    /// The page that was asked for.
    pub locks: Vec<LockRow>,
    /// Whether more locks follow the page.
    pub has_more: bool,
    /// The children of the parent with the most contended locks, and then with the most locks.
    pub prefixes: Vec<(String, Totals)>,
    /// How many children there are.
    pub prefixes_total: u64,
    /// The latest losses.
    pub losses: Vec<LossRow>,
    /// How many locks had a loss.
    pub losses_total: u64,
    /// The hosts with the most overdue holds, and then with the most losses.
    pub hosts: Vec<HostRow>,
    /// How many such hosts there are.
    pub hosts_total: u64,
    /// The last 60 steps. Each step is one minute if the filter requires per-lock counters.
    pub timeline: Timeline,
}

/// Totals for a group of locks.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Totals {
    /// Locks that are in use, or had a refusal, a wait or a loss in the last hour.
    pub locks: u64,
    /// Locks that are held.
    pub held: u64,
    /// Locks with a present waiter.
    pub waited_for: u64,
    /// Locks that are contended.
    pub contended: u64,
    /// Present waiters.
    pub waiting: u64,
    /// See [`ContentionStats::standby`].
    pub standby: u64,
    /// Refusals in the last hour.
    pub refused: u64,
    /// Expired holds in the last hour.
    pub lost: u64,
    /// Locks that are stuck.
    pub stuck: u64,
    /// Holds whose renewal is overdue.
    pub overdue: u64,
    /// Holds without a TTL.
    pub never_expiring: u64,
}

impl Totals {
    fn add(&mut self, entry: &Entry<'_>, stats: &ContentionStats) {
        self.locks += 1;
        self.stuck += u64::from(stats.is_stuck());
        self.overdue += stats.overdue;
        self.never_expiring += u64::from(entry.never_expires());
        self.held += u64::from(entry.holders().next().is_some());
        self.waited_for += u64::from(stats.waiters > 0);
        self.contended += u64::from(stats.is_contended);
        self.waiting += stats.waiters;
        self.standby += stats.standby;
        self.refused = self.refused.saturating_add(stats.refused);
        self.lost = self.lost.saturating_add(stats.lost);
    }
}

impl LockScan {
    /// Looks at every lock that passes the filter.
    pub fn lock_report(&self, query: &ReportQuery) -> LockReport {
        let ReportQuery { filter, parent, page, step_ms } = query;
        let mut hosts = Hosts::default();
        let (mut contended, mut locks) = (Top::new(RANKED_MAX), Top::new(page.limit + 1));
        let (mut totals, mut children) = (Totals::default(), Children::of(parent));
        let Losses { latest: losses, locks: losses_total, timeline: mut by_lock } = self.losses(filter);
        let mut sessions = BTreeSet::new();
        let is_everything = filter.has_all_names() && !filter.has_criteria();
        for entry in self.entries(filter, None) {
            let stats = self.stats(&entry);
            if !entry.is_in_use() && stats == ContentionStats::default() {
                continue;
            }
            totals.add(&entry, &stats);
            children.add(&entry, &stats);
            self.add_to_hosts(&mut hosts, filter, &entry, &stats);
            if stats.is_contended {
                contended.offer(self.rank(Order::Contention, &entry, &stats, 0), entry);
            }
            if page.may_have(entry.name) {
                let rank = self.rank(page.order, &entry, &stats, totals.locks);
                locks.offer(if page.is_reversed { rank.map(|part| !part) } else { rank }, entry);
            }
            for (at, refusals) in
                entry.recent.refusals.into_iter().flat_map(|tally| tally.last_hour(self.now))
            {
                by_lock.add(at, &Counts { refusals, ..Counts::default() });
            }
            if !is_everything {
                sessions.extend(self.sessions_at(filter, &entry));
            }
        }
        by_lock.miss(self.activity.refusals.gap);
        let timeline = self.complete_timeline(filter, &by_lock);
        let Counts { refusals: refused, losses: lost, .. } = timeline.total();
        let rows = |entries: &[Entry<'_>]| entries.iter().map(|entry| self.row(filter, entry)).collect();
        let (locks, (prefixes, prefixes_total)) = (locks.finish(), children.finish());
        let (hosts, hosts_total) = hosts.finish();
        LockReport {
            totals: Totals { refused, lost, ..totals },
            sessions: (sessions.len() + self.other_sessions(filter, &sessions)) as u64,
            covers_ms: by_lock.covers_ms,
            contended: rows(&contended.finish()),
            locks: rows(&locks[..locks.len().min(page.limit)]),
            has_more: locks.len() > page.limit,
            prefixes,
            prefixes_total,
            losses,
            losses_total,
            hosts,
            hosts_total,
            timeline: self.counted_timeline(filter, *step_ms).unwrap_or(timeline),
        }
    }

    fn add_to_hosts<'a>(
        &'a self,
        hosts: &mut Hosts<'a>,
        filter: &Filter,
        entry: &Entry<'a>,
        stats: &ContentionStats,
    ) {
        if stats.overdue > 0 {
            for (owner, left_ms) in self.overdue(entry).filter(|(owner, _)| filter.is_owner(owner)) {
                hosts.add_overdue(owner.as_str(), entry.name, left_ms);
            }
        }
        if let Some(last) =
            entry.recent.losses.filter(|last| stats.lost > 0 && filter.is_owner(&last.note.owner))
        {
            hosts.add_lost(last.note.owner.as_str(), entry.name, self.now.since(last.last_at));
        }
    }

    /// Returns the pre-aggregated timeline if available. Otherwise combines the events with per-lock refusal and loss counts.
    fn complete_timeline(&self, filter: &Filter, by_lock: &Timeline) -> Timeline {
        self.counted_timeline(filter, MINUTE_MS).unwrap_or_else(|| {
            let mut timeline = self.timeline_of_events(filter, MINUTE_MS);
            for (step, counted) in timeline.steps.iter_mut().zip(&by_lock.steps) {
                (step.refusals, step.losses) = (counted.refusals, counted.losses);
            }
            timeline
        })
    }

    fn sessions_at<'a>(&'a self, filter: &'a Filter, entry: &Entry<'a>) -> impl Iterator<Item = SessionId> {
        let holds = entry.holders().map(|hold| (hold.owner, hold.lease.and_then(|lease| lease.session())));
        let waits = self.waiters(entry).map(|waiter| (&waiter.owner, waiter.requested.session()));
        holds.chain(waits).filter_map(|(owner, session)| session.filter(|_| filter.is_owner(owner)))
    }

    /// Counts further sessions whose own label matches the filter. Skipped if the filter restricts lock
    /// names.
    fn other_sessions(&self, filter: &Filter, counted: &BTreeSet<SessionId>) -> usize {
        let owners = self.sessions.iter().filter(|(id, _)| !counted.contains(id)).map(|(_, it)| &it.owner);
        match filter.has_all_names() && !filter.criteria.is_waited_for {
            true => owners.filter(|owner| filter.is_owner(owner) && filter.finds(owner.as_str())).count(),
            false => 0,
        }
    }
}

impl ReportPage {
    fn may_have(&self, name: &str) -> bool {
        match self.after.as_deref().filter(|_| self.order == Order::Name) {
            Some(after) if self.is_reversed => name < after,
            Some(after) => name > after,
            None => true,
        }
    }
}

/// Keeps the items with the highest ranks. On a tie, the earlier item wins.
struct Top<T> {
    limit: usize,
    items: Vec<(Rank, T)>,
    /// The rank that a new item has to beat.
    floor: Option<Rank>,
}

impl<T> Top<T> {
    fn new(limit: usize) -> Self {
        Self { limit, items: Vec::new(), floor: None }
    }

    fn offer(&mut self, rank: Rank, item: T) {
        if Some(rank) > self.floor {
            self.items.push((rank, item));
            if self.items.len() == 2 * self.limit {
                self.trim();
                self.floor = self.items.last().map(|(rank, _)| *rank);
            }
        }
    }

    fn trim(&mut self) {
        self.items.sort_by_key(|(rank, _)| Reverse(*rank));
        self.items.truncate(self.limit);
    }

    fn finish(mut self) -> Vec<T> {
        self.trim();
        self.items.into_iter().map(|(_, item)| item).collect()
    }
}

/// Aggregates locks by the segment after a prefix. Names arrive sorted, so each child's locks are contiguous.
struct Children<'a> {
    parent: &'a str,
    current: Option<(&'a str, Totals)>,
    top: Top<(&'a str, Totals)>,
    total: u64,
}

impl<'a> Children<'a> {
    fn of(parent: &'a str) -> Self {
        Self { parent, current: None, top: Top::new(RANKED_MAX), total: 0 }
    }

    fn add(&mut self, entry: &Entry<'a>, stats: &ContentionStats) {
        let Some(segment) = entry.name.strip_prefix(self.parent).and_then(first_segment) else { return };
        let child = &entry.name[..self.parent.len() + segment.len()];
        if self.current.is_some_and(|(current, _)| current != child) {
            self.end_run();
        }
        self.current.get_or_insert((child, Totals::default())).1.add(entry, stats);
    }

    fn end_run(&mut self) {
        if let Some((child, totals)) = self.current.take() {
            self.total += 1;
            self.top.offer([totals.contended, totals.locks, 0, 0], (child, totals));
        }
    }

    fn finish(mut self) -> (Vec<(String, Totals)>, u64) {
        self.end_run();
        (
            self.top.finish().into_iter().map(|(child, totals)| (child.to_owned(), totals)).collect(),
            self.total,
        )
    }
}
