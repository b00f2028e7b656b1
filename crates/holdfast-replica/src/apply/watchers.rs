//! Wakes only the watchers that an event matches.
//!
//! A watcher that has read all events subscribes to the next one that matches its filter. Until then, it costs nothing
//! when entries are applied, and its position follows the table's. It therefore never needs the unrelated events,
//! which may have left the history long ago. A subscription ends with its first event, and the watcher reads on from
//! there in the table's history.

mod event_index;

use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::{Arc, Mutex, MutexGuard};

use holdfast_core::{Event, LockName};

use self::event_index::EventIndex;
use crate::runtime::watch::Watched;

/// Selects the locks of a watcher.
#[derive(Clone, Debug)]
pub(crate) struct Filter {
    pub(crate) prefix: Arc<[u8]>,
    /// Whether `prefix` is the whole name.
    pub(crate) is_exact: bool,
}

impl Filter {
    pub(crate) fn matches(&self, lock: &LockName) -> bool {
        let rest = lock.as_str().as_bytes().strip_prefix(&*self.prefix);
        rest.is_some_and(|rest| !self.is_exact || rest.is_empty())
    }
}

/// The subscriptions of one node.
#[derive(Clone, Default)]
pub(crate) struct Watchers(Arc<Mutex<Index>>);

#[derive(Default)]
struct Index {
    /// The sequence number of the last applied event.
    seq: u64,
    by_name: Groups,
    by_prefix: Groups,
    events: EventIndex,
}

type Groups = BTreeMap<Arc<[u8]>, Group>;

/// The subscriptions that have the same filter. A group is removed when it is woken.
#[derive(Default)]
struct Group {
    len: usize,
    /// The sequence number after which the woken watchers must read the history.
    woken_after: Watched<Option<u64>>,
}

/// One watcher's wait for its next event.
pub(crate) struct Subscription {
    watchers: Watchers,
    filter: Filter,
    woken_after: Watched<Option<u64>>,
}

impl Watchers {
    /// Subscribes to the next matching event. Call it with the state machine locked, so that no event is missed.
    pub(crate) fn subscribe(&self, filter: &Filter) -> Subscription {
        let mut index = self.index();
        let group = index.groups_of(filter).entry(filter.prefix.clone()).or_default();
        group.len += 1;
        Subscription {
            watchers: self.clone(),
            filter: filter.clone(),
            woken_after: group.woken_after.clone(),
        }
    }

    /// The index of the table's history. Call it with the state machine locked, so that it belongs to that history.
    pub(crate) fn event_index(&self) -> EventIndex {
        self.index().events.clone()
    }

    /// Wakes the watchers that `events` match. `seq` is the table's sequence number after these events.
    pub(crate) fn applied(&self, events: &[Event], seq: u64) {
        let mut index = self.index();
        if index.seq + events.len() as u64 == seq {
            for event in events {
                index.wake_matching(event.lock.as_str().as_bytes(), event.seq - 1);
            }
        } else {
            // Advancing the fences after a restore leaves a gap, which every watcher must report.
            index.start_over();
        }
        index.seq = seq;
    }

    /// Wakes all watchers after a snapshot. Each finds out from the new history whether it has missed events.
    pub(crate) fn installed(&self, seq: u64) {
        let mut index = self.index();
        index.start_over();
        index.seq = seq;
    }

    fn index(&self) -> MutexGuard<'_, Index> {
        self.0.lock().expect("the mutex is not poisoned")
    }
}

impl Index {
    fn groups_of(&mut self, filter: &Filter) -> &mut Groups {
        if filter.is_exact { &mut self.by_name } else { &mut self.by_prefix }
    }

    fn wake_matching(&mut self, name: &[u8], after: u64) {
        let exact = self.by_name.remove(name);
        for group in exact.into_iter().chain(std::iter::from_fn(|| self.remove_longest_prefix(name))) {
            group.woken_after.set(Some(after));
        }
    }

    /// Every stored prefix of `name` is also a prefix of the closest key below `name`, so only their common start
    /// needs another lookup.
    fn remove_longest_prefix(&mut self, mut name: &[u8]) -> Option<Group> {
        loop {
            let (closest, _) =
                self.by_prefix.range::<[u8], _>((Bound::Unbounded, Bound::Included(name))).next_back()?;
            name = &name[..closest.iter().zip(name).take_while(|(a, b)| a == b).count()];
            if name.len() == closest.len() {
                return self.by_prefix.remove(name);
            }
        }
    }

    /// Wakes all watchers and replaces the event index, because the events may have new sequence numbers.
    fn start_over(&mut self) {
        self.events = EventIndex::default();
        let all = [&mut self.by_name, &mut self.by_prefix].map(std::mem::take);
        for group in all.into_iter().flat_map(BTreeMap::into_values) {
            group.woken_after.set(Some(self.seq));
        }
    }
}

impl Subscription {
    /// No matching event has happened between the subscription and this sequence number.
    pub(crate) fn quiet_until(&self) -> u64 {
        // The lock comes first, so that no entry is applied between the two reads.
        let index = self.watchers.index();
        self.woken_after.get().unwrap_or(index.seq)
    }

    /// Resolves when the history may have an event for this watcher. Cancel-safe.
    pub(crate) async fn woken(&self) {
        self.woken_after.wait_for(Option::is_some).await;
    }
}

impl Drop for Subscription {
    fn drop(&mut self) {
        let mut index = self.watchers.index();
        if self.woken_after.get().is_some() {
            return;
        }
        let groups = index.groups_of(&self.filter);
        let group = groups.get_mut(&self.filter.prefix).expect("a group stays until it is woken or empty");
        group.len -= 1;
        if group.len == 0 {
            groups.remove(&self.filter.prefix);
        }
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;
    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::*;

    fn filter(prefix: &str) -> Filter {
        Filter { prefix: prefix.as_bytes().into(), is_exact: false }
    }

    fn is_woken(subscription: &Subscription) -> bool {
        subscription.woken().now_or_never().is_some()
    }

    proptest! {
        #[test]
        fn a_subscription_is_woken_by_its_first_matching_event_only(
            filters in vec(("[aäö]{0,3}", any::<bool>()), 0..20),
            names in vec("[aäö]{1,4}", 0..5),
        ) {
            let watchers = Watchers::default();
            let filters = filters.into_iter().map(|(prefix, is_exact)| Filter { is_exact, ..filter(&prefix) });
            let subscriptions: Vec<_> = filters.map(|filter| watchers.subscribe(&filter)).collect();
            for (after, name) in (0..).zip(&names) {
                watchers.index().wake_matching(name.as_bytes(), after);
            }
            for subscription in subscriptions {
                let first = names.iter().position(|name| subscription.filter.matches(&LockName::new(name).unwrap()));
                prop_assert_eq!(subscription.woken_after.get(), first.map(|at| at as u64));
            }
            let index = watchers.index();
            prop_assert!(index.by_name.is_empty() && index.by_prefix.is_empty());
        }
    }

    #[test]
    fn a_snapshot_or_a_gap_wakes_every_watcher_at_its_last_position() {
        for skip in [Watchers::installed, |watchers: &Watchers, seq| watchers.applied(&[], seq)] {
            let watchers = Watchers::default();
            watchers.installed(7);
            let subscription = watchers.subscribe(&filter("a"));
            watchers.applied(&[], 7);
            assert!(!is_woken(&subscription));
            skip(&watchers, 9);
            assert_eq!((is_woken(&subscription), subscription.quiet_until()), (true, 7));
        }
    }

    #[test]
    fn a_watcher_that_leaves_does_not_end_another_subscription_with_its_filter() {
        let watchers = Watchers::default();
        let woken = watchers.subscribe(&filter("a"));
        watchers.index().wake_matching(b"a", 0);
        let [leaves, stays] = [(); 2].map(|()| watchers.subscribe(&filter("a")));
        drop((woken, leaves));
        assert!(!is_woken(&stays));
        watchers.index().wake_matching(b"a", 1);
        assert!(is_woken(&stays));
    }
}
