use holdfast_core::{
    Acquire, AttemptKey, Batch, ClusterId, ClusterTime, EVENTS_KEPT, Fence, Holds, LockName, LockTable,
    Metadata, Op, Origin, Owner, Reseed, Ttl, Wait,
};

use super::block::{blocks_of, read_block};
use super::*;
use crate::storage::node_store::MemoryNodeStore;

const BEGUN_MS: u64 = 1_700_000_000_000;
const MINUTE_MS: u64 = 60_000;
const DAY_MS: u64 = 24 * 60 * MINUTE_MS;
/// This many holds push all earlier events out of the table.
const HOLDS_IN_TABLE: usize = EVENTS_KEPT / 2;

/// A table and its history store, on a simulated clock.
struct Node {
    table: LockTable,
    history: Arc<HistoryStore>,
    now_ms: u64,
    attempts: u128,
}

impl Node {
    fn new(version: ClusterVersion, bytes_max: usize) -> Self {
        let history =
            Arc::new(HistoryStore { bytes_max, ..HistoryStore::new(Arc::new(MemoryNodeStore::new())) });
        let mut node =
            Self { table: LockTable::default().at_version(version), history, now_ms: 0, attempts: 0 };
        node.apply(vec![Op::RecordWallClock { unix_ms: BEGUN_MS }]);
        node
    }

    fn with_limit(bytes_max: usize) -> Self {
        Self::new(ClusterVersion::FIFTH, bytes_max)
    }

    fn apply(&mut self, ops: Vec<Op>) {
        self.table.apply(&Batch { now: ClusterTime(self.now_ms), ops });
    }

    /// Acquires and releases a lock `times` times.
    fn hold(&mut self, name: &str, times: usize) {
        let lock = LockName::new(name).unwrap();
        let mut ops = Vec::new();
        for _ in 0..times {
            self.attempts += 1;
            let key = AttemptKey(self.attempts.to_le_bytes());
            ops.push(Op::Acquire(Acquire {
                lock: lock.clone(),
                key,
                owner: Owner::new("worker-17.example:42").unwrap(),
                ttl: Ttl::default(),
                wait: Wait::NONE,
                metadata: Metadata::default(),
                origin: Origin { node: 1, boot: 1, call: 1 },
            }));
            ops.push(Op::Release { lock: lock.clone(), key });
        }
        self.apply(ops);
    }

    /// Lets time pass, and records once.
    fn pass(&mut self, ms: u64) {
        self.now_ms += ms;
        self.history.record(&RecentEvents::of(&self.table), BEGUN_MS + self.now_ms);
    }

    fn restart(&mut self) {
        let fresh = HistoryStore::new(self.history.node_store.clone());
        self.history = Arc::new(HistoryStore { bytes_max: self.history.bytes_max, ..fresh });
    }

    fn of(&self, name: &str) -> LockHistory {
        let lock = LockName::new(name).unwrap();
        LockHistory { store: self.history.clone(), lock, recent: RecentEvents::of(&self.table) }
    }

    fn fences(&self, name: &str) -> Vec<u64> {
        self.of(name).page(None, usize::MAX).iter().map(|hold| hold.fence.0).collect()
    }

    /// The start of the period that a search covers, in simulated milliseconds.
    fn searched_since(&self) -> u64 {
        self.of("never-held").searched_since_ms().unwrap() - BEGUN_MS
    }

    /// The blocks of endings.
    fn blocks(&self) -> Vec<bytes::Bytes> {
        let store = &self.history.node_store;
        store.history_blocks().range(1..).map(|number| store.history_block(*number).unwrap()).collect()
    }

    fn stored_bytes(&self) -> usize {
        self.blocks().iter().map(bytes::Bytes::len).sum()
    }
}

#[test]
fn two_releases_a_second_fill_whole_blocks_and_evict_nothing() {
    let mut node = Node::with_limit(BYTES_MAX);
    node.hold("nightly", 1);
    for _ in 0..9_000 {
        node.hold("busy", 2);
        node.pass(1_000);
    }
    assert_eq!(node.fences("nightly"), [1]);
    assert!(node.fences("busy").into_iter().eq((2..=18_001).rev()));
    assert!(node.stored_bytes() / node.blocks().len() > 3_900);
}

#[test]
fn a_busy_lock_evicts_only_its_own_history() {
    let mut node = Node::with_limit(1 << 20);
    node.hold("nightly", 3);
    for _ in 0..12 {
        node.hold("hourly", 1);
        node.hold("busy", 5_000);
        node.pass(60 * MINUTE_MS);
        assert!(node.stored_bytes() <= 1 << 20);
    }
    for _ in 0..2 {
        assert_eq!(node.fences("nightly"), [3, 2, 1]);
        assert_eq!(node.of("nightly").highest_fence(), Some(Fence(3)));
        assert_eq!(node.fences("hourly").len(), 12);
        let busy = node.fences("busy");
        assert!((HOLDS_IN_TABLE..30_000).contains(&busy.len()), "{}", busy.len());
        assert_eq!(busy[0], node.table.last_fence());
        assert!(busy.windows(2).all(|pair| (1..=2).contains(&(pair[0] - pair[1]))), "it has no holes");
        assert_eq!(node.searched_since(), 0);
        node.restart();
    }
}

/// Checks the retention that the manual states, with the production size limit.
#[test]
fn a_nightly_hold_survives_twelve_hours_of_new_names_and_a_busy_lock() {
    let mut node = Node::with_limit(BYTES_MAX);
    node.table = LockTable::bootstrap(ClusterId(1), [], BEGUN_MS); // Gives fences a realistic size.
    node.apply(vec![Op::AdvanceFences { unix_ms: BEGUN_MS }, Op::RecordWallClock { unix_ms: BEGUN_MS }]);
    node.hold("nightly", 1);
    let busy = "b".repeat(50);
    for minute in 0..12 * 60 {
        for order in 0..5 * 60 {
            node.hold(&format!("{minute:025}{order:025}"), 1);
        }
        node.hold(&busy, 4 * 60);
        node.pass(MINUTE_MS);
    }
    assert!((BYTES_MAX - 4_096..=BYTES_MAX).contains(&node.stored_bytes()), "the store is full");
    assert_eq!(node.fences("nightly").len(), 1);
    assert_eq!(node.searched_since(), 0);
}

#[test]
fn new_names_evict_a_locks_newest_record_last_and_the_search_reports_its_start_time() {
    let mut node = Node::with_limit(1 << 20);
    node.hold("nightly", 3);
    let mut lengths = Vec::new();
    for minute in 0..40 {
        for order in 0..1_000 {
            node.hold(&format!("{minute}/{order}"), 1);
        }
        node.hold("busy", 1_000);
        node.pass(MINUTE_MS);
        assert!(node.stored_bytes() <= 1 << 20);
        let nightly = node.fences("nightly");
        assert!([3, 2, 1].starts_with(&nightly));
        lengths.push(nightly.len());
    }
    assert!(lengths.starts_with(&[3]) && lengths.ends_with(&[0]), "{lengths:?}");
    let since = node.searched_since() / MINUTE_MS;
    assert!(node.fences(&format!("{since}/0")).is_empty());
    assert!((since + 1..40).all(|minute| node.fences(&format!("{minute}/0")).len() == 1));
    node.restart();
    assert_eq!(node.searched_since(), since * MINUTE_MS);
}

#[test]
fn a_past_hold_is_stored_for_30_days_at_a_low_and_a_high_rate() {
    for holds_a_day in [1, 2_000] {
        let mut node = Node::with_limit(1 << 20);
        let is_stored = |node: &Node| read_block(&node.blocks()[0])[0].lock.as_str() == "monthly";
        node.hold("monthly", 1);
        for _ in 0..30 {
            node.hold("busy", holds_a_day);
            node.pass(DAY_MS);
        }
        assert!(is_stored(&node));
        assert_eq!(node.fences("monthly"), [1]);
        node.pass(1);
        assert!(!is_stored(&node));
        let is_in_table = 30 * holds_a_day < HOLDS_IN_TABLE;
        assert_eq!(node.fences("monthly").len(), usize::from(is_in_table));
    }
}

#[test]
fn a_hold_stored_without_a_wall_clock_time_gets_one_later_and_ages_out() {
    let mut node = Node::with_limit(BYTES_MAX);
    node.table = LockTable::default();
    node.hold("first", 1);
    node.pass(0);
    node.apply(vec![Op::RecordWallClock { unix_ms: BEGUN_MS }]);
    assert_eq!(node.of("first").page(None, 1)[0].unix_ms, Some(BEGUN_MS));
    node.pass(AGE_MAX_MS);
    assert_eq!(node.blocks().len(), 1);
    node.pass(1);
    assert_eq!(node.blocks().len(), 0);
}

#[test]
fn a_node_does_not_claim_to_have_searched_the_time_that_it_missed() {
    let mut node = Node::with_limit(BYTES_MAX);
    node.hold("early", 1);
    node.pass(MINUTE_MS);
    node.hold("missed", 1);
    node.now_ms = DAY_MS;
    node.hold("busy", HOLDS_IN_TABLE);
    assert_eq!(node.searched_since(), DAY_MS);
    node.pass(DAY_MS);
    node.hold("busy", HOLDS_IN_TABLE);
    node.pass(1_000);
    node.restart();
    assert_eq!(node.searched_since(), DAY_MS);
    assert_eq!(node.fences("early"), [1]);
}

#[test]
fn a_store_of_an_older_version_is_read_whole_and_keeps_its_format_until_version_5() {
    let mut node = Node::new(ClusterVersion::FOURTH, BYTES_MAX);
    node.hold("old", 5);
    // Simulates the older version, which wrote one block per second. Its first block has been trimmed.
    let recent = RecentEvents::of(&node.table);
    let blocks = [4, 6, 8].into_iter().flat_map(|seq| blocks_of(recent.ending_at(seq).into_iter()));
    let store = node.history.node_store.clone();
    store.write_history(blocks.map(|(number, block)| (number, Some(block))).collect());
    assert_eq!(node.fences("old"), [5, 4, 3, 2, 1]);
    node.pass(1_000);
    assert_eq!(node.fences("old"), [5, 4, 3, 2, 1]);
    assert_eq!(store.history_block(0), None);
    node.apply(vec![Op::RaiseVersion { to: ClusterVersion::FIFTH }]);
    node.hold("busy", HOLDS_IN_TABLE);
    node.pass(1_000);
    assert_eq!(node.fences("old"), [5, 4, 3, 2]);
    assert_eq!(store.history_block(0).unwrap()[..], [3, 0x80, 0xd0, 0x95, 0xff, 0xbc, 0x31]);
}

#[test]
fn a_recovery_duplicates_no_history_record() {
    let mut node = Node::with_limit(BYTES_MAX);
    node.hold("job", 2);
    node.pass(1_000);
    node.hold("job", 1);
    let reseed =
        Reseed { cluster: ClusterId(2), since_unix_ms: BEGUN_MS, last_known_fence: None, holds: Holds::Kept };
    node.table.reseed(&reseed).unwrap();
    node.restart();
    node.pass(1_000);
    node.apply(vec![Op::AdvanceFences { unix_ms: BEGUN_MS + 2_000 }]);
    assert_eq!(node.fences("job"), [3, 2, 1]);
    node.pass(1_000);
    assert_eq!(node.fences("job"), [3, 2, 1]);
}
