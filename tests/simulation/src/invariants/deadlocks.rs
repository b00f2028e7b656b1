//! A wait that closes a cycle is refused, and each reported cycle exists.
//!
//! Uncertain edges are ignored for accepted waits, and assumed for refused ones.

use std::collections::{BTreeMap, BTreeSet};

use holdfast_core::{
    AttemptKey, Event, EventKind, LockName, Op, Origin, Outcome, Owner, Rejection, SessionId, Share,
};

use super::Violation;
use super::attempts::{Asked, wanted};
use super::presence::{Presence, Unsettled, given_up};
use super::releasing::Releasing;
use super::shares::{Shares, Users};
use crate::journal::{Entry, Journal};

const NAME: &str = "no cycle of waits is let in, and none is made up";

pub(crate) fn check(journal: &Journal) -> Vec<Violation> {
    let mut model = Model { asked: Asked::of(journal), ..Model::default() };
    for entry in journal.entries.values() {
        let unsettled = model.presence.unsettled(entry, &model.asked);
        model.shares.begin(entry);
        model.releasing.begin(entry); // The order within an entry is unknown.
        model.note_owners(entry);
        let is_refused = |outcome: &Outcome| matches!(outcome, Err(Rejection::Deadlock { .. }));
        let mut ever = entry.outcomes.iter().any(is_refused).then(|| Ever::of(&model));
        for event in &entry.events {
            if event.what == EventKind::Queued {
                model.check_wait(entry, event, &unsettled);
                model.result.insert(event.key, model.result.len());
            }
            model.shares.take(event);
            if let Some(ever) = &mut ever {
                ever.take(&model, event);
            }
        }
        drop(model.shares.end(entry)); // Limits are not looked at here.
        if let Some(ever) = ever {
            model.check_refusals(entry, &ever);
        }
        model.learn(entry);
    }
    model.violations
}

/// A vertex of the wait-for graph.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Party {
    Session(SessionId),
    Label(Owner),
}

/// A request for one lock, with its queue position.
struct AttemptSpec<'a> {
    lock: &'a LockName,
    share: Share,
    result: usize,
}

/// An attempt that waits.
struct Waiter<'a> {
    key: AttemptKey,
    lock: &'a LockName,
    share: Share,
}

#[derive(Default)]
struct Model<'a> {
    asked: Asked<'a>,
    shares: Shares<'a>,
    presence: Presence,
    releasing: Releasing,
    owners: BTreeMap<AttemptKey, &'a Owner>,
    /// The origin of each attempt's last call, unless that call was abandoned.
    origins: BTreeMap<AttemptKey, Origin>,
    /// The arrival order. It survives a revoked grant.
    result: BTreeMap<AttemptKey, usize>,
    violations: Vec<Violation>,
}

impl<'a> Model<'a> {
    fn note_owners(&mut self, entry: &'a Entry) {
        for wanted in entry.ops.iter().flat_map(wanted) {
            self.owners.entry(wanted.key).or_insert(wanted.owner);
        }
    }

    /// `None` for an attempt without an owner label.
    fn party(&self, key: &AttemptKey) -> Option<Party> {
        if let Some(session) = self.asked.session_of(key) {
            return Some(Party::Session(session));
        }
        let owner = self.owners.get(key).filter(|owner| owner.as_str() != Owner::ANONYMOUS);
        owner.map(|owner| Party::Label((*owner).clone()))
    }

    fn waiters(&self) -> impl Iterator<Item = Waiter<'a>> {
        let waiting = |(lock, users): (&'a LockName, &Users)| {
            let waiting: Vec<_> = users.waiting.clone();
            waiting.into_iter().map(move |(key, share)| Waiter { key, lock, share })
        };
        self.shares.locks().flat_map(waiting).collect::<Vec<_>>().into_iter()
    }

    fn is_there(&self, key: &AttemptKey, now_ms: u64, unsettled: &Unsettled) -> bool {
        let origin = self.origins.get(key).filter(|_| !unsettled.has(key));
        origin.is_some_and(|origin| self.presence.is_present(origin, now_ms, unsettled))
    }

    /// A new wait is about to be taken.
    fn check_wait(&mut self, entry: &'a Entry, event: &'a Event, unsettled: &Unsettled) {
        if self.asked.representative_of(&event.key) != event.key {
            return; // It was looked at with the first of its places.
        }
        let Some(me) = self.party(&event.key) else { return };
        let wanted: Vec<(&LockName, Share)> = match self.asked.whole_of(&event.key) {
            None => vec![(&event.lock, self.shares.share_of(&event.key))],
            Some(whole) => {
                let places = self.asked.places(&whole).iter();
                places.map(|place| (&place.lock, self.shares.share_of(&place.key))).collect()
            }
        };
        let there: Vec<_> =
            self.waiters().filter(|waiter| self.is_there(&waiter.key, entry.cluster_ms, unsettled)).collect();
        if self.closes_a_cycle(&me, &wanted, &there) {
            let (index, lock, key) = (entry.index, event.lock.as_str(), event.key);
            let what = format!("entry {index}: {key:?} waits for {lock}, which closes a cycle of waits");
            self.violations.push(Violation::new(NAME, what));
        }
    }

    /// Whether a blocker of this wait depends on a hold of the requester.
    fn closes_a_cycle(&self, me: &Party, wanted: &[(&LockName, Share)], there: &[Waiter<'_>]) -> bool {
        let mut reached: BTreeSet<AttemptKey> = BTreeSet::new();
        let new = wanted.iter().map(|(lock, share)| AttemptSpec { lock, share: *share, result: usize::MAX });
        let mut specs: Vec<_> = new.collect();
        while let Some(spec) = specs.pop() {
            let result = |waiter: &Waiter<'_>| self.result.get(&waiter.key).copied().unwrap_or(usize::MAX);
            let ahead: Vec<_> = there
                .iter()
                .filter(|waiter| waiter.lock == spec.lock && result(waiter) < spec.result)
                .collect();
            let holders = self.in_the_way(me, &spec, &ahead);
            if holders.contains(me) && wanted.iter().all(|(lock, _)| *lock != spec.lock) {
                return true;
            }
            let of_holders = there.iter().filter(|waiter| {
                self.party(&waiter.key).is_some_and(|party| party != *me && holders.contains(&party))
            });
            for one in of_holders.chain(ahead) {
                let whole = self.asked.whole_of(&one.key);
                let is_part = |waiter: &&Waiter<'_>| {
                    waiter.key == one.key || whole.is_some() && self.asked.whole_of(&waiter.key) == whole
                };
                for part in there.iter().filter(is_part) {
                    if reached.insert(part.key) {
                        specs.push(AttemptSpec { lock: part.lock, share: part.share, result: result(part) });
                    }
                }
            }
        }
        false
    }

    /// The holders that block this request or an earlier one.
    fn in_the_way(&self, me: &Party, spec: &AttemptSpec<'_>, ahead: &[&Waiter<'_>]) -> BTreeSet<Party> {
        let Some(users) = self.shares.of(spec.lock) else { return BTreeSet::new() };
        let stays = |party: &Party| {
            party == me || self.waiters().any(|waiter| self.party(&waiter.key).as_ref() == Some(party))
        };
        let staying: Vec<(Party, Share)> = users
            .holders
            .iter()
            .filter(|(key, ..)| !self.releasing.has(key)) // It will go by itself.
            .filter_map(|(key, _, share)| Some((self.party(key)?, *share)))
            .filter(|(party, _)| stays(party))
            .collect();
        let kept: u64 = staying.iter().map(|(_, share)| u64::from(share.permits())).sum();
        let needs = |wanted: Share, held: Share| match wanted {
            Share::Exclusive => true,
            Share::Shared => held != Share::Shared,
            Share::Permits(permits) => kept + u64::from(permits.taken()) > users.permits_max(),
        };
        let wanted: Vec<_> = ahead.iter().map(|waiter| waiter.share).chain([spec.share]).collect();
        let is_needed = |held: Share| wanted.iter().any(|wanted| needs(*wanted, held));
        staying.into_iter().filter(|(_, held)| is_needed(*held)).map(|(party, _)| party).collect()
    }

    /// In a reported cycle, a blocker at each lock must wait for the next lock.
    fn check_refusals(&mut self, entry: &Entry, ever: &Ever<'_>) {
        for (op, outcome) in entry.ops.iter().zip(&entry.outcomes) {
            let Err(Rejection::Deadlock { cycle }) = outcome else { continue };
            let mut asks = wanted(op);
            let Some(me) = asks.next().and_then(|wanted| self.party(&wanted.key)) else { continue };
            let is_asked = cycle.first().is_some_and(|first| wanted(op).any(|wanted| wanted.lock == first));
            if !is_asked || !ever.is_cycle(&me, cycle) {
                let names: Vec<_> = cycle.iter().map(LockName::as_str).collect();
                let index = entry.index;
                let what = format!("entry {index}: {me:?} is refused for a cycle that is none: {names:?}");
                self.violations.push(Violation::new(NAME, what));
            }
        }
    }

    fn learn(&mut self, entry: &'a Entry) {
        for op in &entry.ops {
            self.origins.extend(wanted(op).map(|wanted| (wanted.key, wanted.origin)));
            if let Op::Abandon { key, origin, .. } = op {
                for key in given_up(key, &self.asked) {
                    if self.origins.get(&key) == Some(origin) {
                        self.origins.remove(&key);
                    }
                }
            }
        }
        let waits = |key: &AttemptKey| {
            self.shares.locks().any(|(_, users)| users.waiting.iter().any(|(waiter, _)| waiter == key))
        };
        self.presence.learn(entry, waits);
        self.releasing.end(entry);
    }
}

/// The holders and waiters of each lock at any time during an entry.
#[derive(Default)]
struct Ever<'a> {
    held: BTreeMap<&'a LockName, BTreeSet<Party>>,
    waited: BTreeMap<&'a LockName, BTreeSet<Party>>,
}

impl<'a> Ever<'a> {
    fn of(model: &Model<'a>) -> Self {
        let mut ever = Self::default();
        for (lock, users) in model.shares.locks() {
            let held = users.holders.iter().filter_map(|(key, ..)| model.party(key));
            ever.held.entry(lock).or_default().extend(held);
            let waited = users.waiting.iter().filter_map(|(key, _)| model.party(key));
            ever.waited.entry(lock).or_default().extend(waited);
        }
        ever
    }

    fn take(&mut self, model: &Model<'a>, event: &'a Event) {
        let list = match event.what {
            EventKind::Acquired { .. } => &mut self.held,
            EventKind::Queued | EventKind::Ended { .. } => &mut self.waited,
            EventKind::Left(_) | EventKind::Changed { .. } => return,
        };
        list.entry(&event.lock).or_default().extend(model.party(&event.key));
    }

    fn is_cycle(&self, me: &Party, cycle: &[LockName]) -> bool {
        let has = |list: &BTreeMap<&LockName, BTreeSet<Party>>, lock: &LockName, party: &Party| {
            list.get(lock).is_some_and(|parties| parties.contains(party))
        };
        let steps = cycle.windows(2).all(|step| {
            let held = self.held.get(&step[0]).into_iter().flatten();
            let mut in_the_way = held.chain(self.waited.get(&step[0]).into_iter().flatten());
            in_the_way.any(|party| party != me && has(&self.waited, &step[1], party))
        });
        steps && cycle.len() > 1 && cycle.last().is_some_and(|last| has(&self.held, last, me))
    }
}

#[cfg(test)]
mod tests {
    use super::super::sample::{
        Row, acquire_at, acquire_many, acquired, at_lock, deadlock_at, journal, queued, queued_of,
        release_early,
    };
    use super::*;

    /// Alice has the first lock and Bob the second.
    fn each_holds() -> Vec<Row> {
        vec![
            (0, vec![acquire_at(1, 11, "alice")], vec![at_lock(1, acquired(11, 1, false))]),
            (10, vec![acquire_at(2, 12, "bob")], vec![at_lock(2, acquired(12, 2, false))]),
        ]
    }

    fn waits(at_ms: u64, lock: u8, number: u8, label: &str) -> Row {
        (at_ms, vec![acquire_at(lock, number, label)], vec![at_lock(lock, queued(number))])
    }

    fn found(then: Vec<Row>) -> String {
        let rows = [each_holds(), then].concat();
        check(&journal(rows)).into_iter().map(|violation| violation.what + "\n").collect()
    }

    #[test]
    fn two_parties_that_wait_for_each_other_are_found() {
        let (alice, bob) = (waits(20, 2, 21, "alice"), waits(30, 1, 22, "bob"));
        assert_eq!(found(vec![alice.clone(), waits(30, 2, 23, "carol")]), "");
        assert!(found(vec![alice, bob]).contains("closes a cycle"));
    }

    #[test]
    fn a_releasing_hold_is_in_no_cycle() {
        let (alice, bob) = (waits(20, 2, 21, "alice"), waits(30, 1, 22, "bob"));
        let early = (10, vec![release_early(12, 500)], vec![]);
        assert_eq!(found(vec![early, alice, bob]), "");
    }

    #[test]
    fn a_cycle_whose_clients_are_not_all_there_is_none() {
        let (alice, bob) = (waits(20, 2, 21, "alice"), waits(5_000, 1, 22, "bob"));
        assert_eq!(found(vec![alice, bob]), "");
    }

    #[test]
    fn a_cycle_through_a_waiter_for_many_is_found() {
        // The third lock is free, and reserved for the waiter that also needs the first.
        let many = (20, vec![acquire_many(9, &[1, 3])], vec![queued_of(1), queued_of(3)]);
        assert!(found(vec![many, waits(30, 3, 21, "alice")]).contains("closes a cycle"));
    }

    #[test]
    fn a_refusal_for_a_cycle_that_is_none_is_found() {
        let refused = |cycle: &[u8]| (30, vec![deadlock_at(1, 22, "bob", cycle)], vec![]);
        let alice = || waits(20, 2, 21, "alice");
        assert_eq!(found(vec![alice(), refused(&[1, 2])]), "");
        assert!(found(vec![alice(), refused(&[1, 3])]).contains("a cycle that is none"));
        assert!(found(vec![alice(), refused(&[1])]).contains("a cycle that is none"));
        assert!(found(vec![refused(&[1, 2])]).contains("a cycle that is none"));
    }
}
