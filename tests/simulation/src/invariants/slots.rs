//! From version 3 on, a grant of permits has the lowest free slots and keeps them. Its client is told the same slots.

use std::collections::BTreeMap;

use holdfast_core::{ClusterVersion, Event, EventKind, LockName, Op, Slots};

use super::Violation;
use crate::coverage::saw;
use crate::history::{Action, CallRecord, CallResult};
use crate::journal::Journal;

const NAME: &str = "a grant of permits has the lowest free slots and keeps them";

pub(crate) fn check(journal: &Journal, lines: &[CallRecord]) -> Vec<Violation> {
    let mut model = Model::default();
    let mut found = Vec::new();
    for entry in journal.entries.values() {
        for event in &entry.events {
            let expected = model.apply(event);
            if event.slots != expected {
                found.push(Violation::in_entry(
                    NAME,
                    entry,
                    format!("the slots should be {expected:?} in {event:?}"),
                ));
            }
        }
        model.has_slots |=
            entry.ops.iter().any(|op| matches!(op, Op::RaiseVersion { to } if *to >= ClusterVersion::SLOTS));
    }
    // The response to a session renewal includes no slots.
    for line in lines.iter().filter(|line| line.action != Action::RenewSession) {
        if let CallResult::Granted(fence, _, slots) = &line.result
            && let Some(granted) = model.granted.get(fence).filter(|granted| *granted != slots)
        {
            let what = format!("the slots {granted:?} were granted, but the client got {line:?}");
            found.push(Violation::new(NAME, what).at(line.returned));
        }
    }
    found
}

#[derive(Default)]
struct Model {
    /// Whether the cluster is known to be at version 3.
    has_slots: bool,
    /// The holds of each lock by fence, with their permits and slots.
    locks: BTreeMap<LockName, BTreeMap<u64, (u32, Slots)>>,
    /// The slots of each hold that was granted with slots, by fence.
    granted: BTreeMap<u64, Slots>,
}

impl Model {
    /// Returns the slots that the event should have.
    fn apply(&mut self, event: &Event) -> Slots {
        let Some(fence) = event.fence().map(|fence| fence.0) else { return Slots::NONE };
        self.has_slots |= !event.slots.is_empty();
        let holds = self.locks.entry(event.lock.clone()).or_default();
        let is_grant = matches!(event.what, EventKind::Acquired { .. });
        if is_grant {
            holds.insert(fence, (event.share.permits(), Slots::NONE));
        }
        if self.has_slots {
            assign_slots(holds, is_grant.then_some(fence));
        }
        let slots = holds.get(&fence).map(|(_, slots)| slots.clone()).unwrap_or_default();
        if is_grant && !slots.is_empty() {
            self.granted.insert(fence, slots.clone());
        } else if matches!(event.what, EventKind::Ended { .. }) {
            holds.remove(&fence);
        }
        slots
    }
}

/// Gives the lowest free slots to each hold that has none, the oldest first. All but `new` are from before version 3.
fn assign_slots(holds: &mut BTreeMap<u64, (u32, Slots)>, new: Option<u64>) {
    let mut used: Vec<u32> = holds.values().flat_map(|(_, slots)| slots.iter()).collect();
    for (fence, (permits, slots)) in
        holds.iter_mut().filter(|(_, (permits, slots))| *permits > 0 && slots.is_empty())
    {
        *slots = (0..).filter(|slot| !used.contains(slot)).take(*permits as usize).collect();
        if new != Some(*fence) {
            saw("a hold from before the upgrade got slots");
        } else if used.iter().max().copied() > slots.iter().next() {
            saw("a grant filled a gap between slots");
        }
        used.extend(slots.iter());
    }
}

#[cfg(test)]
mod tests {
    use holdfast_core::{Cause, CommandOutput, Permits, Share};

    use super::super::sample::{acquired, ended, journal};
    use super::*;

    fn in_slots(slots: &[u32], event: Event) -> Event {
        let share = Share::Permits(Permits::new(3, 1).unwrap());
        Event { share, slots: slots.iter().copied().collect(), ..event }
    }

    #[test]
    fn only_the_lowest_free_slot_passes() {
        for (slots, is_valid) in [(&[0][..], true), (&[1], false), (&[2], false), (&[], false)] {
            let events = vec![
                in_slots(&[0], acquired(1, 1, false)),
                in_slots(&[1], acquired(2, 2, false)),
                in_slots(&[0], ended(1, 1, Cause::Expired)),
                in_slots(slots, acquired(3, 3, false)),
            ];
            assert_eq!(check(&journal(vec![(0, vec![], events)]), &[]).is_empty(), is_valid, "{slots:?}");
        }
    }

    #[test]
    fn a_hold_from_before_the_upgrade_occupies_a_slot() {
        for (slots, is_valid) in [(&[1][..], true), (&[0], false), (&[], false)] {
            let raise = (Op::RaiseVersion { to: ClusterVersion::SLOTS }, Ok(CommandOutput::Done));
            let journal = journal(vec![
                (0, vec![raise], vec![in_slots(&[], acquired(1, 1, false))]),
                (1, vec![], vec![in_slots(slots, acquired(2, 2, false))]),
            ]);
            assert_eq!(check(&journal, &[]).is_empty(), is_valid, "{slots:?}");
        }
    }
}
