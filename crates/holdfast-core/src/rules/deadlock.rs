//! Deadlock detection: checks whether a new wait would create a cycle in the wait-for graph.
//!
//! An attempt waits for the holders of its locks and for the waiters ahead of it, which may need other locks
//! too. A party (a session or an owner) is assumed to keep its holds while any of its attempts waits. Absent
//! waiters are ignored, and so are campaigns, because a standby does not block its party.
//!
//! A party's holds are not indexed, because that would cost memory for every held lock. The search follows
//! each wait to the holders that block it, and then follows their waits. It is bounded, so it can miss a very
//! large cycle, whose waits then time out.

use std::collections::{BTreeSet, VecDeque};

use crate::commands::outcome::Rejection;
use crate::locks::lock::Lock;
use crate::locks::wait_index::Party;
use crate::planted::if_planted;
use crate::table::LockTable;
use crate::values::ids::{AttemptKey, Ticket};
use crate::values::lock_list::AttemptRef;
use crate::values::share::Share;
use crate::values::text::LockName;

/// The maximum number of holders and waiters that one search visits.
const VISITS_MAX: usize = 1_024;

/// A node in the wait-for graph: a waiting attempt that blocks another.
struct Step {
    /// The locks that the attempt waits for.
    parts: Vec<AttemptRef>,
    /// The previous step; none if the new wait depends on this one directly.
    from: Option<usize>,
    /// The lock at which this attempt blocks the previous step.
    via: LockName,
}

/// The search is breadth first, so it reports a shortest cycle.
struct Search<'a> {
    table: &'a LockTable,
    me: Party,
    wanted: &'a [(&'a LockName, Share)],
    steps: Vec<Step>,
    todo: VecDeque<usize>,
    /// The attempts already visited, each identified by its first key.
    seen: BTreeSet<AttemptKey>,
    seen_parties: BTreeSet<Party>,
    visits: usize,
}

/// One wait at one lock.
struct Wait<'a> {
    name: &'a LockName,
    lock: &'a Lock,
    /// A new wait has the highest ticket.
    ticket: Ticket,
    share: Share,
}

impl LockTable {
    /// Rejects a new wait that would cause a deadlock.
    pub(crate) fn check_cycle(
        &self,
        me: Option<Party>,
        wanted: &[(&LockName, Share)],
    ) -> Result<(), Rejection> {
        let Some(me) = me else { return Ok(()) };
        let (steps, todo) = (Vec::new(), VecDeque::new());
        let (seen, seen_parties) = (BTreeSet::new(), BTreeSet::new());
        let mut search = Search { table: self, me, wanted, steps, todo, seen, seen_parties, visits: 0 };
        match search.run() {
            Some(cycle) => Err(Rejection::Deadlock { cycle }),
            None => Ok(()),
        }
    }
}

impl Search<'_> {
    /// The locks of the cycle, beginning with the one that is wanted.
    fn run(&mut self) -> Option<Vec<LockName>> {
        let table = self.table;
        for (name, share) in self.wanted {
            let Some(lock) = table.locks.get(*name) else { continue };
            // Waiting for one's own hold is not a cycle.
            self.follow(None, &Wait { name, lock, ticket: Ticket(u64::MAX), share: *share });
        }
        while let Some(at) = self.todo.pop_front() {
            for part in self.steps[at].parts.clone() {
                let Some(lock) = table.locks.get(&part.lock) else { continue };
                let Some(waiter) = table.waiter(&part.lock, &part.key) else { continue };
                let (ticket, share) = (waiter.ticket, waiter.share);
                if self.follow(Some(at), &Wait { name: &part.lock, lock, ticket, share }) {
                    return Some(self.cycle(at, part.lock));
                }
                if self.visits > VISITS_MAX {
                    return None;
                }
            }
        }
        None
    }

    /// Queues all attempts that block this wait. Returns true if the requester is one of them.
    fn follow(&mut self, from: Option<usize>, wait: &Wait<'_>) -> bool {
        let table = self.table;
        for party in self.blocking_holders(wait) {
            if party == self.me {
                if self.wanted.iter().all(|(name, _)| *name != wait.name) {
                    return true;
                }
            } else if self.seen_parties.insert(party.clone()) {
                for (ticket, name) in table.indexes.waits.locks_awaited_by(&party) {
                    let waiter = table.locks.get(name).and_then(|lock| lock.waiter(ticket));
                    if let Some(waiter) = waiter {
                        self.push_blocker(from, wait, name, waiter.key);
                    }
                }
            }
        }
        for key in table.indexes.waits.for_many_before(wait.name, wait.ticket) {
            if_planted!(CyclesThroughManyUnseen, break);
            self.push_blocker(from, wait, wait.name, key);
        }
        false
    }

    /// Queues a blocking attempt, given one of its parts.
    fn push_blocker(&mut self, from: Option<usize>, wait: &Wait<'_>, name: &LockName, key: AttemptKey) {
        self.visits += 1;
        let is_present = self.table.waiter(name, &key).is_some_and(|waiter| self.table.is_present(waiter));
        if self.visits > VISITS_MAX || !is_present {
            return;
        }
        let parts = match self.table.many.of(&key) {
            Some(many) => many.parts.clone(),
            None => vec![AttemptRef { lock: name.clone(), key }],
        };
        if self.seen.insert(parts[0].key) {
            self.todo.push_back(self.steps.len());
            self.steps.push(Step { parts, from, via: wait.name.clone() });
        }
    }

    /// The parties whose shares block this wait or one ahead of it. Only waiting parties count: the others may
    /// release at any time.
    fn blocking_holders(&mut self, wait: &Wait<'_>) -> Vec<Party> {
        let mut keepers = Vec::new();
        for hold in wait.lock.holders.iter().take(VISITS_MAX.saturating_sub(self.visits)) {
            self.visits += 1;
            let Some(party) = Party::of_hold(hold).filter(|_| !hold.is_releasing()) else { continue };
            if party == self.me || self.table.indexes.waits.is_waiting(&party) {
                keepers.push((party, hold.share));
            }
        }
        if keepers.is_empty() {
            return Vec::new();
        }
        let kept: u64 = keepers.iter().map(|(_, share)| u64::from(share.permits())).sum();
        let limit = u64::from(wait.lock.extras.limit.unwrap_or(0));
        let wanted = self.largest_share(wait);
        let is_in_the_way = |share: Share| match wanted {
            Share::Exclusive => true,
            Share::Shared => share != Share::Shared,
            Share::Permits(permits) => kept + u64::from(permits.taken()) > limit,
        };
        keepers.into_iter().filter(|(_, share)| is_in_the_way(*share)).map(|(party, _)| party).collect()
    }

    /// The largest share requested by this waiter or a waiter ahead of it. Either all of them request permits, or none does.
    fn largest_share(&mut self, wait: &Wait<'_>) -> Share {
        let mut most = wait.share;
        for waiter in wait.lock.waiters().take_while(|waiter| waiter.ticket < wait.ticket) {
            self.visits += 1;
            if most == Share::Exclusive || self.visits > VISITS_MAX {
                break;
            }
            let is_more = waiter.share == Share::Exclusive || waiter.share.permits() > most.permits();
            if is_more && self.table.is_present(waiter) {
                most = waiter.share;
            }
        }
        most
    }

    /// The locks along the cycle, starting with the requested one.
    fn cycle(&self, last: usize, via: LockName) -> Vec<LockName> {
        let mut names = vec![via];
        let mut at = Some(last);
        while let Some(step) = at.map(|at| &self.steps[at]) {
            names.push(step.via.clone());
            at = step.from;
        }
        names.reverse();
        names
    }
}
