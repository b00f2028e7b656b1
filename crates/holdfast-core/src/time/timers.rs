//! The ordered index of all deadlines.
//!
//! Every held lock has a deadline here, and most are inserted at the end. That pattern leaves a B-tree's nodes half
//! empty, but fills these pages.

use std::collections::BTreeMap;

use crate::comparison::{Difference, compare, compare_fields};
use crate::time::units::ClusterTime;
use crate::values::ids::{SessionId, Ticket};
use crate::values::text::LockName;

/// The maximum number of deadlines per page.
const PAGE_LEN: usize = 32;

/// The sort key of a deadline.
type TimerKey = (ClusterTime, Ticket);

/// A key that sorts before every deadline.
const FIRST_KEY: TimerKey = (ClusterTime(0), Ticket(0));

/// Deadlines of leases, waits and sessions, in order of (deadline, ticket). Derived: not part of a snapshot.
#[derive(Clone, Debug)]
pub(crate) struct Timers {
    /// Each page is keyed by a lower bound of its deadlines. The page at [`FIRST_KEY`] always exists, and only it may be
    /// empty.
    pages: BTreeMap<TimerKey, Vec<Timer>>,
    len: usize,
}

#[derive(Clone, Debug, PartialEq, Eq)]
struct Timer {
    at: TimerKey,
    /// None for a session. Session ids and tickets share one counter.
    lock: Option<LockName>,
}

/// The owner of a deadline that has passed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Due {
    Attempt(Ticket, LockName),
    Session(SessionId),
}

impl Default for Timers {
    fn default() -> Self {
        Self { pages: BTreeMap::from([(FIRST_KEY, Vec::new())]), len: 0 }
    }
}

impl Timers {
    pub(crate) fn set(&mut self, at: ClusterTime, ticket: Ticket, lock: &LockName) {
        self.insert(Timer { at: (at, ticket), lock: Some(lock.clone()) });
    }

    pub(crate) fn clear(&mut self, at: ClusterTime, ticket: Ticket) {
        self.remove((at, ticket));
    }

    /// Moves a deadline. It keeps its lock name, which shares memory with the table, unlike the name in a command.
    pub(crate) fn reschedule(&mut self, from: ClusterTime, to: ClusterTime, ticket: Ticket, lock: &LockName) {
        let lock = self.remove((from, ticket)).map_or_else(|| Some(lock.clone()), |timer| timer.lock);
        self.insert(Timer { at: (to, ticket), lock });
    }

    pub(crate) fn set_session(&mut self, at: ClusterTime, session: SessionId) {
        self.insert(Timer { at: (at, Ticket(session.0)), lock: None });
    }

    pub(crate) fn clear_session(&mut self, at: ClusterTime, session: SessionId) {
        self.clear(at, Ticket(session.0));
    }

    pub(crate) fn next_due(&self) -> Option<ClusterTime> {
        self.first().map(|(at, _)| at)
    }

    /// Takes the first deadline that `now` has reached.
    pub(crate) fn pop_due(&mut self, now: ClusterTime) -> Option<Due> {
        let first = self.first().filter(|(at, _)| *at <= now)?;
        let Timer { at: (_, ticket), lock } = self.remove(first)?;
        Some(match lock {
            Some(lock) => Due::Attempt(ticket, lock),
            None => Due::Session(SessionId(ticket.0)),
        })
    }

    pub(crate) fn len(&self) -> usize {
        self.len
    }

    fn first(&self) -> Option<TimerKey> {
        self.pages.values().find_map(|page| page.first()).map(|timer| timer.at)
    }

    /// The page for a key, with its lower bound. The last page is the common case and needs no search.
    fn page_mut(&mut self, at: TimerKey) -> (TimerKey, &mut Vec<Timer>) {
        let is_in_last = self.pages.last_key_value().is_some_and(|(begin, _)| *begin <= at);
        let page = match is_in_last {
            true => self.pages.iter_mut().next_back(),
            false => self.pages.range_mut(..=at).next_back(),
        };
        let (begin, page) = page.expect("the first page is always there");
        (*begin, page)
    }

    fn insert(&mut self, timer: Timer) {
        let (_, page) = self.page_mut(timer.at);
        match page.binary_search_by_key(&timer.at, |timer| timer.at) {
            Ok(at) => {
                page[at] = timer;
                return;
            }
            Err(at) if page.len() < PAGE_LEN => page.insert(at, timer),
            Err(PAGE_LEN) => drop(self.pages.insert(timer.at, vec![timer])),
            Err(at) => {
                let mut rest = page.split_off(PAGE_LEN / 2);
                match at.checked_sub(PAGE_LEN / 2) {
                    None | Some(0) => page.insert(at, timer),
                    Some(at) => rest.insert(at, timer),
                }
                self.pages.insert(rest[0].at, rest);
            }
        }
        self.len += 1;
    }

    fn remove(&mut self, at: TimerKey) -> Option<Timer> {
        let (begin, page) = self.page_mut(at);
        let index = page.binary_search_by_key(&at, |timer| timer.at).ok()?;
        let timer = page.remove(index);
        if page.len() <= PAGE_LEN / 4 && begin != FIRST_KEY {
            self.merge_page(begin);
        }
        self.len -= 1;
        Some(timer)
    }

    /// Merges a nearly empty page into its predecessor, if that has room.
    fn merge_page(&mut self, begin: TimerKey) {
        let mut pages = self.pages.range_mut(..=begin).map(|(_, page)| page);
        let (Some(page), Some(before)) = (pages.next_back(), pages.next_back()) else { return };
        if page.is_empty() || page.len() + before.len() <= PAGE_LEN / 2 {
            before.append(page);
            self.pages.remove(&begin);
        }
    }

    /// The same deadlines may be divided into pages differently.
    pub(crate) fn compare_with(&self, rebuilt: &Self) -> Result<(), Difference> {
        let deadlines = |timers: &Self| Vec::from_iter(timers.pages.values().flatten().cloned());
        compare("pages", &deadlines(self), &deadlines(rebuilt))?;
        compare_fields! { self, rebuilt;
            equal: len;
            custom: pages;
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        /// Few distinct keys cause collisions. Many steps cause page splits and merges.
        #[test]
        fn deadlines_come_in_the_order_of_a_plain_map(
            steps in prop::collection::vec((0..4_u8, 0..300_u64, 0..3_u64), 0..2_000),
        ) {
            let (mut timers, mut naive) = (Timers::default(), std::collections::BTreeSet::new());
            let lock = LockName::new("a").unwrap();
            for (step, at, ticket) in steps {
                let (at, ticket) = (ClusterTime(at), Ticket(ticket));
                match step {
                    0 | 1 => {
                        timers.set(at, ticket, &lock);
                        naive.insert((at, ticket));
                    }
                    2 => {
                        timers.clear(at, ticket);
                        naive.remove(&(at, ticket));
                    }
                    _ => {
                        let due = naive.first().copied().filter(|first| first.0.0 <= at.0 / 8);
                        naive.retain(|moment| Some(*moment) != due);
                        let popped = timers.pop_due(ClusterTime(at.0 / 8));
                        prop_assert_eq!(popped, due.map(|due| Due::Attempt(due.1, lock.clone())));
                    }
                }
                prop_assert_eq!((timers.next_due(), timers.len()), (naive.first().map(|first| first.0), naive.len()));
                prop_assert!(timers.pages.values().skip(1).all(|page| (1..=PAGE_LEN).contains(&page.len())));
            }
        }
    }
}
