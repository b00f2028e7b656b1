//! The index of the slots in use, which finds the lowest free ones without visiting the holders.

use std::collections::BTreeMap;
use std::ops::Range;

use crate::values::slots::Slots;
use crate::values::text::LockName;

/// The allocated slots of each semaphore.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Pools(BTreeMap<LockName, Pool>);

impl Pools {
    /// Takes the lowest free slots of a lock.
    pub(crate) fn take(&mut self, name: &LockName, count: u32) -> Slots {
        if count == 0 {
            return Slots::NONE;
        }
        let pool = self.0.entry(name.clone()).or_default();
        let (mut ranges, mut missing) = (Vec::new(), count);
        while missing > 0 {
            let free = pool.first_free();
            let range = free.start..free.end.min(free.start + missing);
            missing -= range.end - range.start;
            pool.insert(range.clone());
            ranges.push(range);
        }
        Slots::from_ranges(ranges)
    }

    /// Frees the slots of a hold that has ended.
    pub(crate) fn free(&mut self, name: &LockName, slots: &Slots) {
        if !slots.is_empty()
            && let Some(pool) = self.0.get_mut(name)
        {
            slots.ranges().iter().for_each(|range| pool.remove(range));
            if pool.0.is_empty() {
                self.0.remove(name);
            }
        }
    }

    /// Marks the slots of a hold in a snapshot as used. False if another hold has one of them.
    pub(crate) fn restore(&mut self, name: &LockName, slots: &Slots) -> bool {
        slots.ranges().iter().all(|range| {
            let pool = self.0.entry(name.clone()).or_default();
            let is_free = pool.last_before(range.end).is_none_or(|used| used.end <= range.start);
            pool.insert(range.clone());
            is_free
        })
    }
}

/// The used ranges of one lock, as start and end. Adjacent ranges are merged.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct Pool(BTreeMap<u32, u32>);

impl Pool {
    fn first_free(&self) -> Range<u32> {
        let start = self.0.get(&0).copied().unwrap_or(0);
        start..self.0.range(start..).next().map_or(u32::MAX, |(next, _)| *next)
    }

    /// The last used range that starts below `slot`.
    fn last_before(&self, slot: u32) -> Option<Range<u32>> {
        self.0.range(..slot).next_back().map(|(start, end)| *start..*end)
    }

    fn insert(&mut self, range: Range<u32>) {
        let before = self.last_before(range.start).filter(|before| before.end == range.start);
        let end = self.0.remove(&range.end).unwrap_or(range.end);
        self.0.insert(before.map_or(range.start, |before| before.start), end);
    }

    fn remove(&mut self, range: &Range<u32>) {
        let Some(used) = self.last_before(range.end).filter(|used| used.end >= range.end) else { return };
        self.0.remove(&used.start);
        for rest in [used.start..range.start, range.end..used.end] {
            if !rest.is_empty() {
                self.0.insert(rest.start, rest.end);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn gpus() -> LockName {
        LockName::new("gpus").unwrap()
    }

    #[test]
    fn the_index_of_a_pool_without_gaps_has_one_entry() {
        let mut pools = Pools::default();
        let held: Vec<_> = (0..10_000).map(|_| pools.take(&gpus(), 1)).collect();
        pools.free(&gpus(), &held[5_000]);
        assert_eq!(pools.take(&gpus(), 1), held[5_000]);
        assert_eq!(pools.0[&gpus()].0.len(), 1);
    }

    proptest! {
        #[test]
        fn the_lowest_free_slots_are_taken_and_an_unused_pool_is_dropped(
            steps in prop::collection::vec((0..6_u32, any::<prop::sample::Index>()), 1..80),
        ) {
            let (mut pools, mut held) = (Pools::default(), Vec::<Slots>::new());
            for (count, index) in steps {
                if count > 3 && !held.is_empty() {
                    pools.free(&gpus(), &held.swap_remove(index.index(held.len())));
                    continue;
                }
                let free = (0..).filter(|slot| held.iter().flat_map(Slots::iter).all(|used| used != *slot));
                let expected: Slots = free.take(count as usize).collect();
                prop_assert_eq!(&pools.take(&gpus(), count), &expected);
                held.push(expected);
            }
            held.iter().for_each(|slots| pools.free(&gpus(), slots));
            prop_assert!(pools.0.is_empty());
        }
    }
}
