//! Concurrent grants of a lock are compatible and within its limit. Fences only rise. No hold ends without a cause.

use holdfast_core::{AttemptKey, Cause, CommandOutput, Event, EventKind, Fence, LockName, Op};

use super::Violation;
use super::attempts::Asked;
use super::releasing::Releasing;
use super::shares::{Shares, Users};
use crate::journal::{Entry, Journal};

const NAME: &str = "never more grants than fit, with a higher fence each";

pub(crate) fn check(journal: &Journal) -> Vec<Violation> {
    let mut model = Model { asked: Asked::of(journal), ..Model::default() };
    for entry in journal.entries.values() {
        model.shares.begin(entry);
        for event in &entry.events {
            model.take(entry, event);
        }
        for (lock, conflict) in model.shares.end(entry) {
            let (lock, key) = (lock.as_str(), conflict.key);
            model.found(entry, format!("{lock} lets {key:?} in, who names the limit {:?}", conflict.named));
        }
        model.check_renewals(entry);
        model.releasing.begin(entry);
        model.releasing.end(entry);
    }
    model.violations
}

#[derive(Default)]
struct Model<'a> {
    asked: Asked<'a>,
    shares: Shares<'a>,
    releasing: Releasing,
    highest: u64,
    violations: Vec<Violation>,
}

impl<'a> Model<'a> {
    fn found(&mut self, entry: &Entry, what: String) {
        self.violations.push(Violation::in_entry(NAME, entry, what));
    }

    fn take(&mut self, entry: &Entry, event: &'a Event) {
        let lock = event.lock.as_str();
        match event.what {
            EventKind::Acquired { fence, .. } => {
                if let Some(others) = self.others_in_the_way(event) {
                    self.found(entry, format!("{lock} is granted with fence {fence} while {others}"));
                }
                if fence.0 <= self.highest {
                    self.found(entry, format!("fence {fence} follows fence {}", self.highest));
                }
                self.highest = self.highest.max(fence.0);
                self.shares.take(event);
            }
            EventKind::Ended { fence, cause, .. } => {
                if !self.shares.take(event) {
                    self.found(entry, format!("fence {fence} of {lock} ends without having held it"));
                }
                let is_due = self.releasing.has(&event.key);
                if cause == Cause::Released && !is_due && !self.is_released(entry, &event.key) {
                    self.found(entry, format!("fence {fence} of {lock} is released by somebody else"));
                }
            }
            EventKind::Queued | EventKind::Left(_) | EventKind::Changed { .. } => {
                self.shares.take(event);
            }
        }
    }

    /// Describes the holders that conflict with a new grant.
    fn others_in_the_way(&self, event: &Event) -> Option<String> {
        let users = self.shares.of(&event.lock)?;
        let share = self.shares.share_of(&event.key);
        let holds_already = users.holders.iter().any(|(key, ..)| *key == event.key);
        if users.may_have_room_for(share) && !holds_already {
            return None;
        }
        let fences: Vec<_> = users.holders.iter().map(|(_, fence, _)| fence.to_string()).collect();
        let others = match fences.len() {
            1 => format!("fence {} holds it", fences[0]),
            _ => format!("fences {} hold it", fences.join(", ")),
        };
        match share.permits() {
            0 => Some(others),
            wanted => {
                let (out, limit) = (users.permits_out(), users.permits_max());
                Some(format!("{others}, and takes {wanted} permits beside {out} of {limit}"))
            }
        }
    }

    fn check_renewals(&mut self, entry: &Entry) {
        for (op, outcome) in entry.ops.iter().zip(&entry.outcomes) {
            if let (Op::Renew { key, .. }, Ok(_)) = (op, outcome)
                && self.releasing.has(key)
            {
                self.found(entry, format!("{key:?} renews what it has given back"));
            }
            let renewed = match (op, outcome) {
                (Op::Renew { lock, .. } | Op::Proclaim { lock, .. }, Ok(CommandOutput::Granted(grant))) => {
                    vec![(lock, grant.fence)]
                }
                (Op::RenewMany { .. }, Ok(CommandOutput::GrantedMany(grant))) => {
                    grant.fences.iter().map(|(lock, fence)| (lock, *fence)).collect()
                }
                _ => continue,
            };
            for (lock, fence) in renewed {
                if !self.is_held(entry, lock, fence) {
                    let lock = lock.as_str();
                    self.found(entry, format!("fence {fence} of {lock} is renewed without holding it"));
                }
            }
        }
    }

    /// Whether the hold exists after the entry or existed within it.
    fn is_held(&self, entry: &Entry, lock: &LockName, fence: Fence) -> bool {
        let has_ended = |event: &Event| {
            let is_it = matches!(event.what, EventKind::Ended { fence: ended, .. } if ended == fence);
            is_it && event.lock == *lock
        };
        let holds = |users: &Users| users.holders.iter().any(|(_, held, _)| *held == fence.0);
        self.shares.of(lock).is_some_and(holds) || entry.events.iter().any(has_ended)
    }

    fn is_released(&self, entry: &Entry, key: &AttemptKey) -> bool {
        entry.ops.iter().any(|op| match op {
            Op::Release { key: released, .. } | Op::ReleaseDone { key: released, .. } => released == key,
            Op::ReleaseMany { key: whole, named } => self.asked.parts(whole, named.as_ref()).contains(key),
            _ => false,
        })
    }
}

#[cfg(test)]
mod tests {
    use holdfast_core::{Permits, Share};

    use super::super::sample::{
        Row, acquire, acquire_share, acquired, ended, journal, key, release, release_early, set_limit,
    };
    use super::*;

    fn done() -> holdfast_core::Outcome {
        Ok(CommandOutput::Done)
    }

    #[test]
    fn two_concurrent_holders_and_a_duplicate_fence_are_found() {
        let first = (0, vec![(acquire(1, 1, 1_000, 0), done())], vec![acquired(1, 5, false)]);
        assert_eq!(check(&journal(vec![first.clone()])), []);
        let second = (1, vec![(acquire(2, 1, 1_000, 0), done())], vec![acquired(2, 5, false)]);
        let found = check(&journal(vec![first, second]));
        assert!(found[0].what.contains("while fence 5 holds it"), "{found:?}");
        assert!(found[1].what.contains("fence 5 follows fence 5"), "{found:?}");
    }

    #[test]
    fn a_release_by_another_token_is_found() {
        let first = (0, vec![(acquire(1, 1, 1_000, 0), done())], vec![acquired(1, 5, false)]);
        let other = (1, vec![(release(2), done())], vec![ended(1, 5, Cause::Released)]);
        let found = check(&journal(vec![first, other]));
        assert!(found[0].what.contains("released by somebody else"), "{found:?}");
    }

    fn renewed(at_ms: u64) -> Row {
        let lock = holdfast_core::LockName::new("db").unwrap();
        let grant = holdfast_core::Grant {
            fence: holdfast_core::Fence(5),
            owner: holdfast_core::Owner::default(),
            ttl: holdfast_core::Ttl::default(),
            expires_in_ms: 1_000,
            metadata: holdfast_core::Metadata::default(),
            max_left_ms: None,
            slots: holdfast_core::Slots::NONE,
        };
        (at_ms, vec![(Op::Renew { lock, key: key(1), ttl: None }, Ok(CommandOutput::Granted(grant)))], vec![])
    }

    #[test]
    fn a_renewal_of_a_lease_that_is_over_is_found() {
        let first = (0, vec![(acquire(1, 1, 1_000, 0), done())], vec![acquired(1, 5, false)]);
        let over = (1_000, vec![], vec![ended(1, 5, Cause::Expired)]);
        let found = check(&journal(vec![first, over, renewed(1_100)]));
        assert!(found[0].what.contains("renewed without holding it"), "{found:?}");
    }

    #[test]
    fn a_renewal_during_a_delayed_release_is_found() {
        let first = (0, vec![(acquire(1, 1, 1_000, 0), done())], vec![acquired(1, 5, false)]);
        let early = (100, vec![release_early(1, 400)], vec![]);
        let over = (500, vec![], vec![ended(1, 5, Cause::Released)]);
        assert_eq!(check(&journal(vec![first.clone(), renewed(50), early.clone(), over.clone()])), []);
        assert!(check(&journal(vec![first.clone(), over]))[0].what.contains("released by somebody else"));
        let found = check(&journal(vec![first, early, renewed(200)]));
        assert!(found[0].what.contains("renews what it has given back"), "{found:?}");
    }

    const READS: Share = Share::Shared;

    fn takes(taken: u64, limit: u64) -> Share {
        Share::Permits(Permits::new(limit, taken).unwrap())
    }

    /// Grants each share immediately, with its number as the fence.
    fn let_in(shares: &[Share]) -> Vec<Row> {
        let row = |(number, share): (u8, &Share)| {
            let ops = vec![(acquire_share(number, *share), done())];
            (u64::from(number), ops, vec![acquired(number, number.into(), false)])
        };
        (1..).zip(shares).map(row).collect()
    }

    fn found(rows: Vec<Row>) -> Vec<String> {
        check(&journal(rows)).into_iter().map(|violation| violation.what).collect()
    }

    #[test]
    fn concurrent_readers_pass_and_a_concurrent_writer_is_found() {
        assert_eq!(found(let_in(&[READS, READS])), [""; 0]);
        let found = found(let_in(&[READS, READS, Share::Exclusive]));
        assert!(found[0].contains("while fences 1, 2 hold it"), "{found:?}");
    }

    #[test]
    fn a_reader_beside_a_writer_and_two_writers_are_found() {
        assert!(found(let_in(&[Share::Exclusive, READS]))[0].contains("while fence 1 holds it"));
        assert!(found(let_in(&[Share::Exclusive, Share::Exclusive]))[0].contains("while fence 1 holds it"));
    }

    #[test]
    fn exceeding_the_permit_limit_is_found() {
        assert_eq!(found(let_in(&[takes(2, 5), takes(3, 5)])), [""; 0]);
        let found = found(let_in(&[takes(2, 5), takes(2, 5), takes(2, 5)]));
        assert!(found[0].contains("takes 2 permits beside 4 of 5"), "{found:?}");
    }

    #[test]
    fn a_grant_with_a_conflicting_limit_is_found() {
        assert!(found(let_in(&[takes(1, 5), takes(1, 4)]))[0].contains("names the limit Some(4)"));
        assert!(
            found(let_in(&[takes(1, 5), READS])).iter().any(|what| what.contains("names the limit None"))
        );
        let mut rows = let_in(&[takes(1, 5), takes(1, 4)]);
        rows.insert(1, (1, vec![(set_limit(4), done())], vec![]));
        assert_eq!(found(rows), [""; 0]);
        let mut rows = let_in(&[takes(1, 5), takes(1, 4)]);
        rows.insert(1, (1, vec![(release(1), done())], vec![ended(1, 1, Cause::Released)]));
        assert_eq!(found(rows), [""; 0]);
    }

    #[test]
    fn a_grant_that_is_taken_back_and_made_again_may_name_an_earlier_limit() {
        let mut rows = let_in(&[takes(1, 2), takes(1, 2)]);
        rows.push((3, vec![(set_limit(5), done())], vec![]));
        rows.push((4, vec![], vec![ended(2, 2, Cause::Unclaimed), acquired(2, 3, false)]));
        assert_eq!(found(rows), [""; 0]);
    }

    #[test]
    fn a_lowered_limit_ends_no_hold_and_admits_no_waiter() {
        let lowered = |third: Vec<Row>| {
            let mut rows = let_in(&[takes(2, 5), takes(2, 5)]);
            rows.push((3, vec![(set_limit(3), done())], vec![]));
            rows.extend(third);
            found(rows)
        };
        assert_eq!(lowered(vec![]), [""; 0]);
        let third = (4, vec![(acquire_share(3, takes(1, 3)), done())], vec![acquired(3, 3, false)]);
        assert!(lowered(vec![third])[0].contains("takes 1 permits beside 4 of 3"));
    }

    #[test]
    fn the_end_of_one_share_leaves_the_others() {
        let mut rows = let_in(&[READS, READS]);
        rows.push((3, vec![(release(1), done())], vec![ended(1, 1, Cause::Released)]));
        rows.push((4, vec![(acquire(3, 1, 1_000, 0), done())], vec![acquired(3, 3, false)]));
        assert!(found(rows)[0].contains("while fence 2 holds it"));
    }
}
