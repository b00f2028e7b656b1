//! Sums up the kept events: grants and waits over time, and the holds that were lost.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use crate::events::cause::Cause;
use crate::events::event::{Event, EventKind};
use crate::events::history::{EVENTS_KEPT, EventHistory};
use crate::time::units::ClusterTime;
use crate::views::ranking::RANKED_MAX;

const STEPS: usize = 60;
const LOSS_WINDOW_MS: u64 = 60 * 60 * 1000;

/// What has happened lately.
#[derive(Debug)]
pub struct ActivityView {
    /// One hour, or the age of the oldest kept event if later events have displaced some of that hour.
    pub covers_ms: u64,
    /// Grants per step, the current step last.
    pub grants: [u64; STEPS],
    /// New waits per step, the current step last.
    pub waits: [u64; STEPS],
    /// The longest wait that ended with one of these grants.
    pub longest_wait_ms: u64,
    /// The last expiry of each lock and the number of its expiries, newest first. At most [`RANKED_MAX`].
    pub losses: Vec<(Event, u64)>,
    /// How many locks had an expiry.
    pub losses_total: u64,
}

impl ActivityView {
    /// The length of a step.
    pub const STEP_MS: u64 = 10_000;

    /// Sums up the events of the locks whose names `is_wanted` accepts.
    pub fn of(history: &EventHistory, now: ClusterTime, is_wanted: impl Fn(&str) -> bool) -> Self {
        let (mut grants, mut waits, mut longest_wait_ms) = ([0; STEPS], [0; STEPS], 0);
        let mut losses = BTreeMap::new();
        let recent = history.kept().iter().rev().take_while(|event| now.since(event.at) < LOSS_WINDOW_MS);
        for event in recent.filter(|event| is_wanted(event.lock.as_str())) {
            let steps_ago = (now.0 / Self::STEP_MS).saturating_sub(event.at.0 / Self::STEP_MS);
            match (&event.what, (STEPS - 1).checked_sub(steps_ago as usize)) {
                (EventKind::Queued, Some(step)) => waits[step] += 1,
                (EventKind::Acquired { waited_ms, .. }, Some(step)) => {
                    grants[step] += 1;
                    longest_wait_ms = waited_ms.unwrap_or(0).max(longest_wait_ms);
                }
                (EventKind::Ended { cause: Cause::Expired | Cause::SessionExpired, .. }, _) => {
                    losses.entry(&event.lock).or_insert((event, 0)).1 += 1;
                }
                _ => {}
            }
        }
        let mut losses: Vec<_> = losses.into_values().collect();
        losses.sort_unstable_by_key(|(event, _)| Reverse(event.seq));
        let oldest = history.kept().front().filter(|_| history.kept().len() == EVENTS_KEPT);
        Self {
            covers_ms: oldest.map_or(LOSS_WINDOW_MS, |event| now.since(event.at).min(LOSS_WINDOW_MS)),
            grants,
            waits,
            longest_wait_ms,
            losses_total: losses.len() as u64,
            losses: losses
                .into_iter()
                .take(RANKED_MAX)
                .map(|(event, count)| (event.clone(), count))
                .collect(),
        }
    }
}
