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
pub(super) const LAZY_DELAY: Duration = Duration::from_millis(5);

/// What a leader knows of how quick the members are. Followers keep it too, and use it once they lead.
#[derive(Default)]
pub(crate) struct Pacing(Mutex<Members>);

#[derive(Default)]
struct Members {
    /// Those who get entries at once: a majority.
    eager: BTreeSet<NodeId>,
    /// Up to which index each voter has the log on disk.
    stored: BTreeMap<NodeId, u64>,
    urgencies: BTreeMap<NodeId, Watched<Urgency>>,
}

/// What makes it urgent that a member hears of what is new.
#[derive(Clone, Copy, Default)]
pub(super) struct Urgency {
    /// It is one of the first.
    pub(super) is_eager: bool,
    /// Up to which index somebody there waits to hear that the log is committed. There may be no such entry yet.
    pub(super) awaited: u64,
}

impl Pacing {
    /// Takes up who votes now.
    pub(crate) fn set_voters(&self, voters: &BTreeSet<NodeId>) {
        let mut members = self.lock();
        let majority = voters.len() / 2 + 1;
        members.stored = voters
            .iter()
            .map(|node| (*node, members.stored.get(node).copied().unwrap_or_default()))
            .collect();
        let stay = members.eager.intersection(voters);
        let join = voters.difference(&members.eager);
        let eager: BTreeSet<_> = stay.chain(join).take(majority).copied().collect();
        for node in members.eager.union(&eager).copied().collect::<Vec<_>>() {
            members.set_eager(node, eager.contains(&node));
        }
    }

    /// The member has the log on disk up to `index`.
    pub(crate) fn has_stored(&self, node: NodeId, index: u64) {
        let mut members = self.lock();
        let Some(stored) = members.stored.get_mut(&node) else { return }; // A learner makes no majority.
        *stored = index;
        let reached = |node: &NodeId| members.stored.get(node).copied().unwrap_or_default();
        let slowest = members.eager.iter().copied().min_by_key(reached);
        if let Some(slowest) = slowest.filter(|slowest| reached(slowest) < index)
            && !members.eager.contains(&node)
        {
            members.set_eager(slowest, false);
            members.set_eager(node, true);
        }
    }

    /// Somebody at the member waits to hear that the log is committed up to this entry.
    pub(crate) fn await_at(&self, node: NodeId, index: u64) {
        self.urgency_of(node).change(|urgency| {
            let is_new = urgency.awaited < index;
            urgency.awaited = urgency.awaited.max(index);
            is_new
        });
    }

    pub(super) fn urgency_of(&self, node: NodeId) -> Watched<Urgency> {
        self.lock().urgency_of(node).clone()
    }

    fn lock(&self) -> MutexGuard<'_, Members> {
        self.0.lock().expect("no code panics while it holds this")
    }
}

impl Members {
    fn urgency_of(&mut self, node: NodeId) -> &Watched<Urgency> {
        self.urgencies.entry(node).or_insert_with(|| Watched::new(Urgency::default()))
    }

    fn set_eager(&mut self, node: NodeId, is_eager: bool) {
        match is_eager {
            true => self.eager.insert(node),
            false => self.eager.remove(&node),
        };
        self.urgency_of(node)
            .change(|urgency| std::mem::replace(&mut urgency.is_eager, is_eager) != is_eager);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pacing(voters: u64) -> Pacing {
        let pacing = Pacing::default();
        pacing.set_voters(&(1..=voters).collect());
        pacing
    }

    fn eager(pacing: &Pacing) -> Vec<NodeId> {
        pacing.lock().eager.iter().copied().collect()
    }

    fn is_eager(pacing: &Pacing, node: NodeId) -> bool {
        pacing.urgency_of(node).get().is_eager
    }

    #[test]
    fn as_many_as_make_a_majority_are_first() {
        assert_eq!([1, 2, 3, 4, 5].map(|voters| eager(&pacing(voters)).len()), [1, 2, 2, 3, 3]);
    }

    #[test]
    fn who_is_quicker_than_one_of_the_first_takes_its_place() {
        let pacing = pacing(5);
        (1..=3).for_each(|node| pacing.has_stored(node, if node == 2 { 6 } else { 7 }));
        pacing.has_stored(5, 6);
        assert_eq!(eager(&pacing), [1, 2, 3], "it is not quicker");
        pacing.has_stored(5, 7);
        assert_eq!(eager(&pacing), [1, 3, 5]);
        pacing.has_stored(2, 8);
        assert_eq!(eager(&pacing).len(), 3);
        assert!(is_eager(&pacing, 2));
    }

    #[test]
    fn a_learner_takes_nobodys_place_however_quick_it_is() {
        let pacing = pacing(3);
        pacing.has_stored(4, 7);
        assert_eq!(eager(&pacing), [1, 2]);
    }

    #[test]
    fn members_that_come_and_go_leave_a_majority() {
        let pacing = pacing(3);
        pacing.has_stored(3, 1);
        assert!(is_eager(&pacing, 3));
        pacing.set_voters(&BTreeSet::from([2, 3, 4, 5]));
        assert_eq!(eager(&pacing).len(), 3);
        assert!(is_eager(&pacing, 3));
        pacing.set_voters(&BTreeSet::from([3]));
        assert_eq!(eager(&pacing), [3]);
    }
}
