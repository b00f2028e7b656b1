//! The counts of the last hour over time, and the holds that were lost.

use std::cmp::Reverse;

use crate::activity::recent::first_segment;
use crate::activity::series::{Counts, HOUR_MS, MINUTE_MS, Series, is_in_last_hour};
use crate::events::cause::Cause;
use crate::events::history::EVENTS_KEPT;
use crate::time::units::ClusterTime;
use crate::values::owner::Owner;
use crate::views::filter::{Filter, NameRange};
use crate::views::scan::LockScan;

/// The maximum length of the lists of contended locks, prefixes and losses.
pub const RANKED_MAX: usize = 50;
const STEPS: usize = 60;

/// Lock activity counts, divided into 60 time buckets (steps) of equal length.
#[derive(Clone, Debug)]
pub struct Timeline {
    /// The current step is the last.
    pub steps: [Counts; STEPS],
    /// The length of a step.
    pub step_ms: u64,
    /// How far back the counts are complete, up to one hour.
    pub covers_ms: u64,
    now: ClusterTime,
}

/// The holds that expired in the last hour.
#[derive(Debug)]
pub struct Losses {
    /// The locks with the most recent losses, newest first.
    pub latest: Vec<LossRow>,
    /// The number of locks with a loss.
    pub locks: u64,
    /// The number of expired holds per minute.
    pub timeline: Timeline,
}

/// The last expired hold of a lock.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LossRow {
    /// The lock.
    pub name: String,
    /// The holder's label.
    pub owner: Owner,
    /// Whether its lease or its session expired.
    pub cause: Cause,
    /// How long ago.
    pub age_ms: u64,
    /// How many holds of the lock expired in the last hour.
    pub count: u64,
    /// Whether the lock is currently held.
    pub is_held: bool,
}

impl Timeline {
    pub(super) fn empty(now: ClusterTime, step_ms: u64) -> Self {
        Self { steps: [Counts::default(); STEPS], step_ms, covers_ms: HOUR_MS, now }
    }

    pub(super) fn add(&mut self, at: ClusterTime, counts: &Counts) {
        let steps_ago = (self.now.0 / self.step_ms).saturating_sub(at.0 / self.step_ms);
        if let Some(step) = usize::try_from(steps_ago).ok().and_then(|ago| (STEPS - 1).checked_sub(ago)) {
            self.steps[step].add(counts);
        }
    }

    /// Reduces `covers_ms` to account for missing data at the time `gap`.
    pub(super) fn miss(&mut self, gap: Option<ClusterTime>) {
        if let Some(gap) = gap.filter(|gap| is_in_last_hour(*gap, self.now)) {
            self.covers_ms = self.covers_ms.min(self.now.since(gap));
        }
    }

    fn add_series(&mut self, series: &Series) {
        series.steps.iter().for_each(|(at, counts)| self.add(*at, counts));
        self.miss(series.gap);
    }

    /// The sum of all steps.
    pub fn total(&self) -> Counts {
        let mut total = Counts::default();
        self.steps.iter().for_each(|counts| total.add(counts));
        total
    }
}

impl LockScan {
    /// The counts of the locks that pass the filter. `step_ms` is a multiple of [`crate::STEP_MS`], up to a minute.
    pub fn timeline(&self, filter: &Filter, step_ms: u64) -> Timeline {
        self.counted_timeline(filter, step_ms).unwrap_or_else(|| self.timeline_of_events(filter, step_ms))
    }

    /// The pre-aggregated timeline. It exists only for all locks, or for top-level prefixes with a full hour of data.
    pub(super) fn counted_timeline(&self, filter: &Filter, step_ms: u64) -> Option<Timeline> {
        let mut timeline = Timeline::empty(self.now, step_ms);
        if filter.has_criteria() {
            return None;
        } else if filter.has_all_names() {
            timeline.add_series(&self.activity.all);
            return Some(timeline);
        }
        for range in &filter.ranges {
            let NameRange::Prefix(prefix) = range else { return None };
            let group = first_segment(prefix).filter(|group| group == prefix)?;
            match self.activity.groups.get(group) {
                Some(series) => timeline.add_series(series),
                None => timeline.miss(self.activity.groups_gap),
            }
        }
        Some(timeline).filter(|timeline| timeline.covers_ms == HOUR_MS)
    }

    /// Builds a timeline from the retained events. The only refusals that they record are wait timeouts.
    pub(super) fn timeline_of_events(&self, filter: &Filter, step_ms: u64) -> Timeline {
        let (mut timeline, kept) = (Timeline::empty(self.now, step_ms), self.events.kept());
        let recent = kept.iter().rev().take_while(|event| is_in_last_hour(event.at, self.now));
        for event in recent.filter(|event| filter.accepts(event.lock.as_str(), &event.owner)) {
            timeline.add(event.at, &Counts::of_event(&event.what));
        }
        timeline.miss(kept.front().filter(|_| kept.len() == EVENTS_KEPT).map(|oldest| oldest.at));
        timeline
    }

    /// The losses of the last hour that pass the filter. A search includes those of every lock that it finds, whoever lost it.
    pub fn losses(&self, filter: &Filter) -> Losses {
        let (mut losses, mut timeline) = (Vec::new(), Timeline::empty(self.now, MINUTE_MS));
        timeline.miss(self.activity.losses.gap);
        for (name, tally) in &self.activity.losses.locks {
            let owner = &tally.note.owner;
            let is_selected = || {
                filter.accepts(name.as_str(), owner)
                    || filter.is_owner(owner) && self.selects(filter, name.as_str())
            };
            if is_in_last_hour(tally.last_at, self.now) && is_selected() {
                for (at, losses) in tally.last_hour(self.now) {
                    timeline.add(at, &Counts { losses, ..Counts::default() });
                }
                losses.push(LossRow {
                    name: name.to_string(),
                    owner: owner.clone(),
                    cause: tally.note.cause,
                    age_ms: self.now.since(tally.last_at),
                    count: tally.total(self.now),
                    is_held: self.is_held(name),
                });
            }
        }
        losses.sort_by_key(|loss| (loss.age_ms, Reverse(loss.count)));
        let locks = losses.len() as u64;
        losses.truncate(RANKED_MAX);
        Losses { latest: losses, locks, timeline }
    }
}
