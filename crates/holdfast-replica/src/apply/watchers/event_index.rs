//! Finds a watcher's events in the history without scanning the events of other locks.
//!
//! With a scan, a watcher would cost more the later it runs, which would make the next one later still. So the history
//! is divided into blocks by sequence number. The first watcher that is behind by a whole block sorts it by name, and
//! each watcher then finds its prefix with a binary search.
//!
//! An index belongs to one numbering of the events. It must be replaced when they are renumbered, because a reader with
//! an older history could refill an index that was only cleared.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::{Arc, Mutex};

use holdfast_core::{EVENTS_KEPT, Event, EventHistory};

use super::Filter;

/// The events of a block, so that an offset fits into a byte.
const BLOCK_LEN: u64 = 256;
const BLOCKS_MAX: usize = EVENTS_KEPT / BLOCK_LEN as usize;

/// The offsets of a block's events, sorted by lock name.
type Block = [u8; BLOCK_LEN as usize];

/// The blocks that watchers have needed, by their first sequence number. Clones share them.
#[derive(Clone, Default)]
pub(crate) struct EventIndex(Arc<Mutex<BTreeMap<u64, Block>>>);

impl EventIndex {
    /// The matching events after `seq`, in order. Returns `None` if the history no longer has all events after `seq`.
    pub(crate) fn matching_after<'a>(
        &'a self,
        history: &'a EventHistory,
        seq: u64,
        filter: &'a Filter,
    ) -> Option<impl Iterator<Item = &'a Event>> {
        let end = history.seq() + 1;
        let start = end - history.after(seq)?.len() as u64;
        let candidates = (start / BLOCK_LEN..end.div_ceil(BLOCK_LEN)).flat_map(move |number| {
            let block = number * BLOCK_LEN..(number + 1) * BLOCK_LEN;
            let wanted = block.start.max(start)..block.end.min(end);
            let (found, scanned) = match wanted == block && !filter.prefix.is_empty() {
                true => (self.search(history, block, filter), 0..0),
                false => (Vec::new(), wanted),
            };
            found.into_iter().chain(scanned)
        });
        Some(candidates.map(|seq| event(history, seq)).filter(|event| filter.matches(&event.lock)))
    }

    /// The sequence numbers of the matching events in a block, in order.
    fn search(&self, history: &EventHistory, block: Range<u64>, filter: &Filter) -> Vec<u64> {
        let seq = |offset: &u8| block.start + u64::from(*offset);
        let lock = |offset: &u8| &event(history, seq(offset)).lock;
        let sorted = self.sorted(history, block.clone());
        let rest =
            &sorted[sorted.partition_point(|offset| lock(offset).as_str().as_bytes() < &*filter.prefix)..];
        let mut found: Vec<_> =
            rest.iter().take_while(|offset| filter.matches(lock(offset))).map(seq).collect();
        found.sort_unstable();
        found
    }

    fn sorted(&self, history: &EventHistory, block: Range<u64>) -> Block {
        let mut blocks = self.0.lock().expect("the mutex is not poisoned");
        let sorted = *blocks.entry(block.start).or_insert_with(|| {
            let names: Vec<_> = block.map(|seq| event(history, seq).lock.as_str()).collect();
            let mut offsets: Block = std::array::from_fn(|offset| offset as u8);
            offsets.sort_unstable_by_key(|offset| names[usize::from(*offset)]);
            offsets
        });
        if blocks.len() > BLOCKS_MAX {
            blocks.pop_first();
        }
        sorted
    }
}

fn event(history: &EventHistory, seq: u64) -> &Event {
    history.get(seq).expect("the history has the events that follow a retained one")
}

#[cfg(test)]
mod tests {
    use std::sync::LazyLock;

    use holdfast_core::{
        Acquire, AttemptKey, Batch, ClusterTime, LockName, LockTable, Metadata, Op, Origin, Owner, Ttl, Wait,
    };
    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::super::Watchers;
    use super::*;

    /// Causes one event for each name, or two if the lock's previous lease expires.
    fn acquire(table: &mut LockTable, names: impl IntoIterator<Item = String>) {
        for name in names {
            let acquire = Acquire {
                lock: LockName::new(&name).unwrap(),
                key: AttemptKey(u128::from(table.seq()).to_be_bytes()),
                owner: Owner::default(),
                ttl: Ttl::from_ms(100).unwrap(),
                wait: Wait::NONE,
                metadata: Metadata::default(),
                origin: Origin { node: 1, boot: 1, call: 1 },
            };
            table.apply(&Batch { now: ClusterTime(table.now().0 + 100), ops: vec![Op::Acquire(acquire)] });
        }
    }

    fn table_of(names: impl IntoIterator<Item = String>) -> LockTable {
        let mut table = LockTable::default();
        acquire(&mut table, names);
        table
    }

    /// A table whose history has dropped its oldest events.
    static FULL: LazyLock<LockTable> = LazyLock::new(|| {
        table_of((0..EVENTS_KEPT / 2 + 400).map(|n| format!("{}{:o}", ["a", "ä", "ö"][n % 3], n * n % 73)))
    });

    fn filter(prefix: &str) -> Filter {
        Filter { prefix: prefix.as_bytes().into(), is_exact: false }
    }

    fn found(index: &EventIndex, history: &EventHistory, seq: u64, filter: &Filter) -> Option<Vec<u64>> {
        Some(index.matching_after(history, seq, filter)?.map(|event| event.seq).collect())
    }

    fn scanned(history: &EventHistory, seq: u64, filter: &Filter) -> Option<Vec<u64>> {
        Some(history.after(seq)?.filter(|event| filter.matches(&event.lock)).map(|event| event.seq).collect())
    }

    fn blocks(index: &EventIndex) -> usize {
        index.0.lock().unwrap().len()
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(24))]

        #[test]
        fn the_index_finds_the_same_events_as_a_scan(
            is_full: bool,
            rounds in vec(vec("[aäö][aäö1]{0,2}", 0..400), 1..4),
            readers in vec(("[aäö]?[aäö1]{0,2}", any::<bool>(), 0..1_500u64, any::<bool>(), 1..300usize), 1..5),
        ) {
            let mut table = if is_full { FULL.clone() } else { LockTable::default() };
            let index = EventIndex::default();
            for names in rounds {
                let older = table.event_history();
                acquire(&mut table, names);
                for history in [table.event_history(), older] {
                    for (prefix, is_exact, distance, is_near_oldest, batch_len) in &readers {
                        let filter = Filter { is_exact: *is_exact, ..filter(prefix) };
                        let seq = match is_near_oldest {
                            true => (history.first_seq() + distance % 300).saturating_sub(30),
                            false => (history.seq() + 30).saturating_sub(*distance),
                        };
                        let expected = scanned(&history, seq, &filter);
                        prop_assert_eq!(&found(&index, &history, seq, &filter), &expected);
                        // A batch that was cut continues after its last event.
                        if let Some((batch, rest)) = expected.as_ref().and_then(|all| all.split_at_checked(*batch_len)) {
                            let continued = found(&index, &history, batch[batch_len - 1], &filter);
                            prop_assert_eq!(continued.as_deref(), Some(rest));
                        }
                    }
                }
            }
        }
    }

    #[test]
    fn only_the_blocks_that_a_watcher_skips_are_sorted_and_the_index_is_bounded() {
        let (mut table, index) = (FULL.clone(), EventIndex::default());
        let history = table.event_history();
        found(&index, &history, history.seq() - (BLOCK_LEN - 1), &filter("a"));
        found(&index, &history, history.first_seq(), &filter(""));
        assert_eq!(blocks(&index), 0);
        found(&index, &history, history.first_seq(), &filter("a"));
        acquire(&mut table, vec!["a".into(); 1_000]);
        found(&index, &table.event_history(), history.seq(), &filter("a"));
        assert_eq!(blocks(&index), BLOCKS_MAX);
    }

    #[test]
    fn a_reader_from_before_a_snapshot_or_a_gap_does_not_affect_later_readers() {
        let history = |step: usize| table_of((0..600).map(|n| format!("{}", n * step % 7))).event_history();
        let (before, after, filter) = (history(1), history(3), filter("2"));
        for skip in [Watchers::installed, |watchers: &Watchers, seq| watchers.applied(&[], seq)] {
            let watchers = Watchers::default();
            let earlier = watchers.event_index();
            skip(&watchers, after.seq());
            found(&earlier, &before, 0, &filter);
            assert_eq!(found(&watchers.event_index(), &after, 0, &filter), scanned(&after, 0, &filter));
        }
    }
}
