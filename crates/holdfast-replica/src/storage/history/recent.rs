//! The part of the lock table that the history store reads.

use holdfast_core::{ClusterTime, ClusterVersion, Event, EventHistory, EventKind, LockTable, WallClock};

use super::block::PastHold;

/// The events that a table has at one moment, and their clock times.
pub struct RecentEvents {
    pub(super) events: EventHistory,
    pub(super) version: ClusterVersion,
    /// False until a restored cluster has renumbered its events.
    pub(super) has_final_numbers: bool,
    wall_clock: WallClock,
}

impl RecentEvents {
    /// Captures the table's events in constant time.
    pub fn of(table: &LockTable) -> Self {
        Self {
            events: table.event_history(),
            version: table.version(),
            has_final_numbers: table.fence_advance_since_ms().is_none(),
            wall_clock: table.wall_clock_samples(),
        }
    }

    /// The number of the last event.
    pub(crate) fn seq(&self) -> u64 {
        self.events.seq()
    }

    /// The number of the last event that the table has dropped, or 0.
    pub(super) fn last_dropped(&self) -> u64 {
        self.events.first_seq() - 1
    }

    /// The hold that an event ends, if it ends one.
    pub(super) fn ending(&self, event: &Event) -> Option<PastHold> {
        let EventKind::Ended { fence, cause, held_ms } = event.what else { return None };
        Some(PastHold {
            seq: event.seq,
            lock: event.lock.clone(),
            fence,
            owner: event.owner.clone(),
            share: event.share,
            slots: event.slots.clone(),
            held_ms,
            cause,
            by: event.by.as_deref().cloned(),
            unix_ms: self.wall_clock.at(event.at),
            run: event.run,
        })
    }

    /// The ending with this number, if the table still has it.
    pub(super) fn ending_at(&self, seq: u64) -> Option<PastHold> {
        let event = self.events.rest_after(seq.saturating_sub(1)).next().filter(|event| event.seq == seq)?;
        self.ending(event)
    }

    /// The number that the ending of this hold has now. A recovery changes it.
    pub(super) fn seq_of(&self, hold: &PastHold) -> Option<u64> {
        let mut endings = self.events.of_lock(&hold.lock).filter_map(|event| self.ending(event));
        endings.find(|ending| ending.fence == hold.fence).map(|ending| ending.seq)
    }

    /// When the cluster began, in Unix milliseconds.
    pub(super) fn begun_ms(&self) -> Option<u64> {
        self.wall_clock.at(ClusterTime(0))
    }

    /// The time from which the table has all events, in Unix milliseconds.
    pub(super) fn complete_since_ms(&self) -> Option<u64> {
        match self.events.rest_after(0).next() {
            Some(oldest) if oldest.seq > 1 => self.wall_clock.at(oldest.at),
            _ => self.begun_ms(),
        }
    }
}
