//! A hold has one slot for each permit, below its limit. It keeps them, and no concurrent hold has one of them.
//!
//! A response without slots says nothing about them: older clusters have none, and a client may not record them.

use std::collections::{BTreeMap, HashMap};

use crate::history::Operation;
use crate::holds::{Hold, Lock};
use crate::lease::ms;
use crate::outcome::{Outcome, Success};
use crate::verdict::{Check, Violation};

pub(super) fn check(lock: &Lock<'_>) -> Vec<Violation> {
    let mut violations = Vec::new();
    // For each fence, the first response that shows its slots.
    let mut known: BTreeMap<u64, (&[u32], &Operation)> = BTreeMap::new();
    for operation in &lock.operations {
        let seen = slots_seen(operation);
        violations.extend(shared_in_one_response(&seen, operation));
        for (fence, slots) in seen {
            let (first, by) = *known.entry(fence).or_insert((slots, operation));
            if first != slots {
                let what = format!("fence {fence} has the slots {first:?} and later {slots:?}");
                violations.push(Violation::new(Check::Slots, what, &[by, operation]));
            }
        }
    }
    // For each slot, the earlier hold that is known to have occupied it until the latest time.
    let mut users: HashMap<u32, (&Hold<'_>, &Operation)> = HashMap::new();
    for (fence, (slots, by)) in known {
        let Some(hold) = lock.hold(fence) else { continue };
        violations.extend(malformed(lock, hold, slots).map(|what| Violation::new(Check::Slots, what, &[by])));
        for slot in slots {
            let user = users.entry(*slot).or_insert((hold, by));
            let (earlier, earlier_by) = *user;
            if earlier.fence != fence && earlier.sure_until.at > hold.known_at() {
                let what = format!(
                    "fence {fence} with slot {slot} was observed at {}, but fence {} had that slot until at least {}",
                    ms(hold.known_at()),
                    earlier.fence,
                    ms(earlier.sure_until.at)
                );
                violations.push(Violation::new(
                    Check::Slots,
                    what,
                    &[earlier_by, earlier.sure_until.proven_by, by],
                ));
            }
            if hold.sure_until.at > earlier.sure_until.at {
                *user = (hold, by);
            }
        }
    }
    violations
}

/// The fences whose slots a response shows.
fn slots_seen(operation: &Operation) -> Vec<(u64, &[u32])> {
    let mut seen: Vec<(u64, &[u32])> = match &operation.outcome {
        Outcome::Ok(Success::Granted { fence, slots, .. }) => vec![(*fence, slots)],
        Outcome::Ok(Success::Seen { holders, .. }) => {
            holders.iter().map(|holder| (holder.fence, &holder.slots[..])).collect()
        }
        Outcome::Ok(_) | Outcome::Refused(_) | Outcome::Unknown { .. } => Vec::new(),
    };
    seen.retain(|(_, slots)| !slots.is_empty());
    seen
}

fn shared_in_one_response(seen: &[(u64, &[u32])], by: &Operation) -> Option<Violation> {
    let mut users = HashMap::new();
    let mut all = seen.iter().flat_map(|(fence, slots)| slots.iter().map(move |slot| (*fence, *slot)));
    let what = all.find_map(|(fence, slot)| {
        let other = users.insert(slot, fence).filter(|other| *other != fence)?;
        Some(format!("a read from {} saw fences {other} and {fence} in slot {slot}", by.node))
    })?;
    Some(Violation::new(Check::Slots, what, &[by]))
}

/// Validates a hold's slots. A grant gets the lowest free slots, so they must be below the limit at the time of the grant.
fn malformed(lock: &Lock<'_>, hold: &Hold<'_>, slots: &[u32]) -> Option<String> {
    let limit = lock.limit_max(hold).filter(|limit| slots.iter().any(|slot| u64::from(*slot) >= *limit));
    let fault = if !slots.is_sorted_by(|one, next| one < next) {
        "which are not in ascending order".to_owned()
    } else if hold.share.is_some() && hold.permits() != slots.len() as u64 {
        format!("but {}", crate::describe::permits(hold.permits()))
    } else {
        format!("but a limit of {}", limit?)
    };
    Some(format!("fence {} has the slots {slots:?}, {fault}", hold.fence))
}

#[cfg(test)]
mod tests {
    use crate::checks::story::Story;
    use crate::verdict::Check::Slots;

    /// Fence 1 holds slot 0 of 3 for a second.
    fn one_holder() -> Story {
        let mut story = Story::default();
        story.takes((1, 3), "a", 0..5, 1_000).granted_slots(1, &[0]);
        story
    }

    #[test]
    fn a_slot_may_be_reused_after_a_release_a_force_or_an_expiry() {
        let mut story = one_holder();
        story.releases("a", 100..120).released(1);
        story.takes((2, 3), "b", 105..110, 1_000).granted_slots(2, &[0, 1]);
        story.forces(200..220, 2).forced(2);
        story.takes((1, 3), "c", 205..210, 1_000).granted_slots(3, &[0]);
        story.takes((1, 3), "d", 1_300..1_310, 1_000).granted_slots(4, &[0]);
        story.assert_clean();
    }

    #[test]
    fn a_slot_that_is_granted_within_another_lease_is_found() {
        let mut story = one_holder();
        story.takes((2, 3), "b", 100..110, 1_000).granted_slots(2, &[0, 1]);
        story.assert_found(Slots, "fence 1 had that slot");
    }

    #[test]
    fn a_read_that_shows_one_slot_twice_is_found() {
        let mut story = Story::default();
        story.reads(0..5).sees_slots(&[(1, &[0, 1]), (2, &[1])]);
        story.assert_found(Slots, "fences 1 and 2 in slot 1");
    }

    #[test]
    fn a_renewal_that_changes_the_slots_is_found() {
        let mut story = one_holder();
        story.renews("a", 100..110).granted_slots(1, &[1]);
        story.assert_found(Slots, "[0] and later [1]");
    }

    #[test]
    fn a_hold_from_before_the_upgrade_may_get_only_free_slots() {
        for (slot, is_valid) in [(0, true), (1, false)] {
            let mut story = Story::default();
            story.takes((1, 3), "a", 0..5, 1_000).granted(1);
            story.takes((1, 3), "b", 100..110, 1_000).granted_slots(2, &[1]);
            story.renews("a", 200..210).granted_slots(1, &[slot]);
            assert_eq!(story.verdict().violations.is_empty(), is_valid, "slot {slot}");
        }
    }

    #[test]
    fn slots_that_do_not_match_the_permits_or_the_limit_are_found() {
        for (slots, words) in
            [(&[0][..], "2 permits"), (&[1, 1], "are not in ascending order"), (&[2, 3], "a limit of 3")]
        {
            let mut story = Story::default();
            story.takes((2, 3), "a", 0..5, 1_000).granted_slots(1, slots);
            story.assert_found(Slots, words);
        }
    }
}
