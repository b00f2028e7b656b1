//! Who gets an entry at once, and who a moment later.
//!
//! An entry is committed once a majority has it on disk. What the others do with it at the same moment helps nobody yet, and
//! takes from the machines, disks and networks that all share: for each message a follower wakes up, syncs and answers,
//! however much is in it. So a leader sends entries at once to as many members as make a majority, itself included, and to
//! the others after a turn, with all that has come meanwhile.
//!
//! Whoever has an entry on disk before a member that got it at once changes places with that one. So a member that is slow,
//! paused or gone holds up an entry for one turn at most.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Mutex, MutexGuard};
use std::time::Duration;

use crate::runtime::env::NodeId;
use crate::runtime::watch::Watched;

/// After so long at the latest a member that is not needed for the majority gets what is new.
pub(super) const TURN: Duration = Duration::from_millis(5);

/// What a leader knows of how quick the members are. Followers keep it too, and use it once they lead.
#[derive(Default)]
pub(crate) struct Pace(Mutex<Members>);

#[derive(Default)]
struct Members {
    /// Those who get entries at once: a majority.
    first: BTreeSet<NodeId>,
    /// Up to which index each voter has the log on disk.
    stored: BTreeMap<NodeId, u64>,
    needs: BTreeMap<NodeId, Watched<Need>>,
}

/// What makes it urgent that a member hears of what is new.
#[derive(Clone, Copy, Default)]
pub(super) struct Need {
    /// It is one of the first.
    pub(super) is_first: bool,
    /// Up to which index somebody there waits to hear that the log is committed. There may be no such entry yet.
    pub(super) awaited: u64,
}

impl Pace {
    /// Takes up who votes now.
    pub(crate) fn set_voters(&self, voters: &BTreeSet<NodeId>) {
        let mut members = self.lock();
        let majority = voters.len() / 2 + 1;
        members.stored = voters
            .iter()
            .map(|node| (*node, members.stored.get(node).copied().unwrap_or_default()))
            .collect();
        let stay = members.first.intersection(voters);
        let join = voters.difference(&members.first);
        let first: BTreeSet<_> = stay.chain(join).take(majority).copied().collect();
        for node in members.first.union(&first).copied().collect::<Vec<_>>() {
            members.set_first(node, first.contains(&node));
        }
    }

    /// The member has the log on disk up to `index`.
    pub(crate) fn has_stored(&self, node: NodeId, index: u64) {
        let mut members = self.lock();
        let Some(stored) = members.stored.get_mut(&node) else { return }; // A learner makes no majority.
        *stored = index;
        let reached = |node: &NodeId| members.stored.get(node).copied().unwrap_or_default();
        let slowest = members.first.iter().copied().min_by_key(reached);
        if let Some(slowest) = slowest.filter(|slowest| reached(slowest) < index)
            && !members.first.contains(&node)
        {
            members.set_first(slowest, false);
            members.set_first(node, true);
        }
    }

    /// Somebody at the member waits to hear that the log is committed up to this entry.
    pub(crate) fn await_at(&self, node: NodeId, index: u64) {
        self.need_of(node).change(|need| {
            let is_news = need.awaited < index;
            need.awaited = need.awaited.max(index);
            is_news
        });
    }

    pub(super) fn need_of(&self, node: NodeId) -> Watched<Need> {
        self.lock().need_of(node).clone()
    }

    fn lock(&self) -> MutexGuard<'_, Members> {
        self.0.lock().expect("no code panics while it holds this")
    }
}

impl Members {
    fn need_of(&mut self, node: NodeId) -> &Watched<Need> {
        self.needs.entry(node).or_insert_with(|| Watched::new(Need::default()))
    }

    fn set_first(&mut self, node: NodeId, is_first: bool) {
        match is_first {
            true => self.first.insert(node),
            false => self.first.remove(&node),
        };
        self.need_of(node).change(|need| std::mem::replace(&mut need.is_first, is_first) != is_first);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pace(voters: u64) -> Pace {
        let pace = Pace::default();
        pace.set_voters(&(1..=voters).collect());
        pace
    }

    fn first(pace: &Pace) -> Vec<NodeId> {
        pace.lock().first.iter().copied().collect()
    }

    fn is_first(pace: &Pace, node: NodeId) -> bool {
        pace.need_of(node).get().is_first
    }

    #[test]
    fn as_many_as_make_a_majority_are_first() {
        assert_eq!([1, 2, 3, 4, 5].map(|voters| first(&pace(voters)).len()), [1, 2, 2, 3, 3]);
    }

    #[test]
    fn who_is_quicker_than_one_of_the_first_takes_its_place() {
        let pace = pace(5);
        (1..=3).for_each(|node| pace.has_stored(node, if node == 2 { 6 } else { 7 }));
        pace.has_stored(5, 6);
        assert_eq!(first(&pace), [1, 2, 3], "it is not quicker");
        pace.has_stored(5, 7);
        assert_eq!(first(&pace), [1, 3, 5]);
        pace.has_stored(2, 8);
        assert_eq!(first(&pace).len(), 3);
        assert!(is_first(&pace, 2));
    }

    #[test]
    fn a_learner_takes_nobodys_place_however_quick_it_is() {
        let pace = pace(3);
        pace.has_stored(4, 7);
        assert_eq!(first(&pace), [1, 2]);
    }

    #[test]
    fn members_that_come_and_go_leave_a_majority() {
        let pace = pace(3);
        pace.has_stored(3, 1);
        assert!(is_first(&pace, 3));
        pace.set_voters(&BTreeSet::from([2, 3, 4, 5]));
        assert_eq!(first(&pace).len(), 3);
        assert!(is_first(&pace, 3));
        pace.set_voters(&BTreeSet::from([3]));
        assert_eq!(first(&pace), [3]);
    }
}
