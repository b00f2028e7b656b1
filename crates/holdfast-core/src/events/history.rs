//! The bounded, replicated history of the latest events.

use imbl::Vector;

use crate::comparison::{Difference, compare_fields};
use crate::events::event::{Event, EventKind};
use crate::planted::{Bug, planted};
use crate::values::ids::Fence;
use crate::values::text::LockName;

/// The maximum number of events in the history.
pub const EVENTS_KEPT: usize = 32_768;

/// The last [`EVENTS_KEPT`] events. A clone costs nothing: it shares its memory.
#[derive(Clone, Debug, Default)]
pub struct EventHistory {
    /// Their sequence numbers are consecutive.
    pub(crate) kept: Vector<Event>,
    /// The sequence number of the latest event, even if that event is not retained.
    seq: u64,
}

impl EventHistory {
    /// Appends the events of an entry.
    pub(crate) fn extend(&mut self, events: &[Event]) {
        events[events.len().saturating_sub(EVENTS_KEPT)..].iter().for_each(|event| self.push(event));
    }

    fn push(&mut self, event: &Event) {
        self.seq = event.seq;
        // The origin matters only while the entry is applied.
        self.kept.push_back(Event { origin: None, ..event.clone() });
        if self.kept.len() > EVENTS_KEPT {
            self.kept.pop_front();
        }
    }

    /// Renumbers the events after a reseed, so that watchers see a gap.
    pub(crate) fn shift(&mut self, by: u64) {
        self.seq += by;
        self.kept.iter_mut().for_each(|event| event.seq += by);
    }

    /// Rebuilds the history from a snapshot; none unless the events are consecutive and end at `seq`.
    pub(crate) fn restore(kept: Vector<Event>, seq: u64) -> Option<Self> {
        let first = (seq + 1).checked_sub(kept.len() as u64)?;
        let is_gapless = (first..).zip(&kept).all(|(number, event)| event.seq == number);
        let is_whole =
            is_gapless || planted(Bug::EventLostInSnapshot) || planted(Bug::EventRepeatedAfterSnapshot);
        (is_whole && kept.len() <= EVENTS_KEPT).then(|| Self { kept, seq }.with_losses())
    }

    pub(crate) fn kept(&self) -> &Vector<Event> {
        &self.kept
    }

    /// The sequence number of the latest event, or 0 before the first event.
    pub fn seq(&self) -> u64 {
        self.seq
    }

    /// The event with this sequence number, if it is retained.
    pub fn get(&self, seq: u64) -> Option<&Event> {
        self.kept.get(usize::try_from(seq.checked_sub(self.first_seq())?).ok()?)
    }

    /// The retained events after `seq`.
    pub fn rest_after(&self, seq: u64) -> impl Iterator<Item = &Event> {
        let from = (seq + 1).saturating_sub(self.first_seq());
        let from = usize::try_from(from).unwrap_or(usize::MAX).min(self.kept.len());
        (from..self.kept.len()).map(|at| &self.kept[at])
    }

    /// The events after `seq`, or none if some were dropped. A future `seq` gives an empty iterator.
    pub fn after(&self, seq: u64) -> Option<impl DoubleEndedIterator<Item = &Event> + ExactSizeIterator> {
        let missing = usize::try_from(self.seq.saturating_sub(seq)).ok()?;
        let from = self.kept.len().checked_sub(missing)?;
        let from = if planted(Bug::RestOfEntrySkipped) { self.after_entry_at(from) } else { from };
        Some((from..self.kept.len()).map(|at| &self.kept[at]))
    }

    /// The sequence number of the oldest retained event, or of the next event if the history is empty.
    pub fn first_seq(&self) -> u64 {
        self.seq + 1 - self.kept.len() as u64
    }

    /// The events of one lock, newest first.
    pub fn of_lock<'a>(&'a self, lock: &'a LockName) -> impl Iterator<Item = &'a Event> {
        self.kept.iter().rev().filter(move |event| event.lock == *lock)
    }

    /// The highest fence granted for this lock in the retained events, if any.
    pub fn highest_fence(&self, lock: &LockName) -> Option<Fence> {
        // Fences only rise, so the last grant has the highest.
        self.of_lock(lock).find_map(|event| match event.what {
            EventKind::Acquired { fence, .. } => Some(fence),
            _ => None,
        })
    }

    pub(crate) fn compare_with(&self, rebuilt: &Self) -> Result<(), Difference> {
        compare_fields! { self, rebuilt;
            equal: kept, seq;
        }
    }
}
