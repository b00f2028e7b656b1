//! The table's estimate of its memory covers what it allocates, both live and after loading a snapshot.

#![allow(clippy::unwrap_used, reason = "a test")]
#![allow(
    clippy::disallowed_macros,
    clippy::disallowed_types,
    reason = "an allocator counts outside the rules"
)]

use std::alloc::{GlobalAlloc, Layout, System};
use std::cell::Cell;

use holdfast_core::keys::{
    Author, CallId, Change, Effect, End, Expiry, Key, Score, Transaction, TransactionId,
};
use holdfast_core::{
    Acquire, AcquireMany, AcquireWithOptions, AttemptKey, AttemptRef, Batch, ClusterTime, EVENTS_KEPT,
    HoldOptions, Item, LockList, LockName, LockTable, Metadata, Op, Origin, Owner, Permits, SessionId,
    SessionKey, SessionRef, Share, SnapshotReader, Ttl, VersionRange, Wait,
};

const RECORDS: u64 = 8_200;
/// For each record. The events and statistics, which the estimate leaves out, differ slightly between the tables.
const TOLERANCE_BYTES: i64 = 8;
const ORIGIN: Origin = Origin { node: 1, boot: 1, call: 1 };

/// Counts this thread's allocations in the size classes of mimalloc, which nodes use.
struct SizeClasses;

thread_local! {
    static ALLOCATED: Cell<i64> = const { Cell::new(0) };
}

fn size_class(layout: Layout) -> i64 {
    layout.size().next_multiple_of((layout.size().next_power_of_two() / 8).max(16)) as i64
}

// SAFETY: every call is passed on to the system's allocator unchanged.
unsafe impl GlobalAlloc for SizeClasses {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        ALLOCATED.set(ALLOCATED.get() + size_class(layout));
        // SAFETY: the caller meets the same requirements.
        unsafe { System.alloc(layout) }
    }

    unsafe fn dealloc(&self, at: *mut u8, layout: Layout) {
        ALLOCATED.set(ALLOCATED.get() - size_class(layout));
        // SAFETY: the caller meets the same requirements.
        unsafe { System.dealloc(at, layout) }
    }
}

#[global_allocator]
static ALLOCATOR: SizeClasses = SizeClasses;

fn name(number: u64) -> LockName {
    LockName::new(&format!("{number:0213}")).unwrap()
}

/// Spreads the keys as a hash does.
fn key(number: u64) -> AttemptKey {
    AttemptKey(u128::from(number.wrapping_mul(0x9e37_79b9_7f4a_7c15)).to_be_bytes())
}

fn attempt(number: u64) -> Acquire {
    Acquire {
        lock: name(number),
        key: key(number),
        owner: Owner::new(&format!("host-{number}")).unwrap(),
        ttl: Ttl::default(),
        wait: Wait::from_ms(60_000).unwrap(),
        metadata: Metadata::NONE,
        origin: ORIGIN,
    }
}

fn with_options(acquire: Acquire, options: HoldOptions) -> Op {
    Op::AcquireWithOptions(Box::new(AcquireWithOptions {
        acquire,
        share: Share::Exclusive,
        session: None,
        options,
    }))
}

fn many(number: u64, locks: impl Iterator<Item = u64>) -> Op {
    let item = |lock| Item {
        part: AttemptRef { lock: name(lock), key: key((number + 1) * RECORDS * 2 + lock) },
        share: Share::Exclusive,
    };
    let Acquire { key, owner, ttl, wait, origin, .. } = attempt(number);
    Op::AcquireMany(AcquireMany {
        key,
        items: LockList::new(locks.map(item).collect()).unwrap(),
        owner,
        ttl,
        wait,
        origin,
    })
}

fn apply(table: &mut LockTable, op: Op) {
    table.apply(&Batch { now: table.now(), ops: vec![op] }).outcomes.remove(0).unwrap();
}

fn advance(table: &mut LockTable, ms: u64) {
    table.apply(&Batch { now: ClusterTime(table.now().0 + ms), ops: Vec::new() });
}

/// Fills the event history with small events, so that it has the same size in every measurement.
fn replace_events(table: &mut LockTable) {
    let Acquire { lock, key, .. } = attempt(u64::MAX);
    let values = ["1", "2"].map(|json| Metadata::new(json).unwrap());
    let proclaim = |metadata| Op::Proclaim { lock: lock.clone(), key, metadata };
    apply(table, Op::Acquire(Acquire { ttl: Ttl::from_ms(3_600_000).unwrap(), ..attempt(u64::MAX) }));
    table.apply(&Batch {
        now: table.now(),
        ops: values.into_iter().cycle().take(EVENTS_KEPT).map(proclaim).collect(),
    });
}

/// Returns the estimate, the allocations of the table, and those of a copy that was loaded from its snapshot.
fn measure(add_record: impl Fn(&mut LockTable, u64)) -> [i64; 3] {
    let start = ALLOCATED.get();
    let mut table = LockTable::default().at_version(VersionRange::SUPPORTED.newest);
    (0..RECORDS).for_each(|number| add_record(&mut table, number));
    replace_events(&mut table);
    let live = ALLOCATED.get() - start;
    let (mut snapshot, mut reader) = (table.snapshot(), SnapshotReader::default());
    std::iter::from_fn(move || snapshot.next_piece()).for_each(|piece| reader.push(&piece).unwrap());
    let loaded = reader.finish().unwrap();
    assert_eq!(loaded.memory(), table.memory());
    [table.memory().total() as i64, live, ALLOCATED.get() - start - live]
}

#[track_caller]
fn check(add_record: impl Fn(&mut LockTable, u64)) {
    compare(measure(|_, _| {}), measure(add_record));
}

#[track_caller]
fn compare(empty: [i64; 3], filled: [i64; 3]) {
    let [estimate, live, loaded] = [0, 1, 2].map(|at| (filled[at] - empty[at]) / RECORDS as i64);
    let sizes = format!("bytes per record: {estimate} estimated, {live} live, {loaded} loaded");
    // Small Redis collections and long queues are overestimated the most.
    assert!(live.max(loaded) <= estimate + TOLERANCE_BYTES && estimate <= live * 9 / 4, "{sizes}");
    // A snapshot is sorted, and inserting in order leaves the nodes of a tree half empty.
    assert!(loaded <= live + 48, "{sizes}");
}

#[test]
fn renewed_holds_are_counted() {
    check(|table, number| {
        apply(table, Op::Acquire(attempt(number)));
        apply(table, Op::Renew { lock: name(number), key: key(number), ttl: None });
    });
}

#[test]
fn multi_lock_holds_and_waiters_are_counted() {
    for len in [1, 64] {
        check(|table, number| {
            if number.is_multiple_of(len) {
                apply(table, many(number, number..number + len));
            }
        });
    }
    check(|table, number| {
        if number.is_multiple_of(50) {
            apply(table, many(number, (number..number + 50).chain([RECORDS])));
        }
    });
}

#[test]
fn original_and_replaced_metadata_are_counted() {
    check(|table, number| {
        let metadata = |len| Metadata::new(&"1".repeat(len)).unwrap();
        apply(table, Op::Acquire(Acquire { metadata: metadata(600), ..attempt(number) }));
        apply(table, Op::Proclaim { lock: name(number), key: key(number), metadata: metadata(900) });
    });
}

#[test]
fn semaphores_are_counted() {
    check(|table, number| {
        apply(table, Op::AcquireShare(attempt(number), Share::Permits(Permits::new(5, 2).unwrap())))
    });
}

#[test]
fn waiters_are_counted_in_short_and_long_queues() {
    for len in [2, 100] {
        check(|table, number| {
            apply(table, Op::Acquire(Acquire { lock: name(number / len), ..attempt(number) }))
        });
    }
}

#[test]
fn open_and_closed_sessions_are_counted() {
    let open = |table: &mut LockTable, number| {
        let Acquire { key, owner, ttl, .. } = attempt(number);
        apply(table, Op::OpenSession { key: SessionKey(key.0), owner, ttl });
        SessionRef { id: SessionId(table.last_ticket()), key: SessionKey(key.0) }
    };
    check(|table, number| {
        let session = open(table, number);
        apply(table, Op::AcquireInSession(attempt(number), Share::Exclusive, session));
    });
    check(|table, number| {
        let session = open(table, number);
        apply(table, Op::EndSession(session));
    });
}

#[test]
fn completed_runs_are_counted() {
    check(|table, number| {
        apply(table, with_options(attempt(number), HoldOptions::new(0, 0, None, Some(3_600_000)).unwrap()));
        apply(table, Op::ReleaseDone { lock: name(number), key: key(number) });
    });
}

#[test]
fn call_times_and_the_records_of_slow_and_incomplete_runs_are_counted() {
    let start = |table: &mut LockTable, number, period_ms| {
        let options = HoldOptions::new(0, 0, None, Some(period_ms)).unwrap();
        let Op::AcquireWithOptions(attempt) = with_options(attempt(number), options) else { unreachable!() };
        apply(table, Op::SetEpoch { unix_ms: 0 });
        apply(table, Op::AcquireRun(attempt, 0));
    };
    check(|table, number| start(table, number, 1));
    check(|table, number| {
        start(table, number, 1);
        advance(table, 1);
        apply(table, Op::ReleaseDone { lock: name(number), key: key(number) });
    });
    check(|table, number| {
        start(table, number, 1);
        apply(table, Op::Release { lock: name(number), key: key(number) });
    });
}

#[test]
fn lock_delays_are_counted() {
    // The statistics remember the locks that expired last, so both tables end with the same expiries.
    let with_delay = |table: &mut LockTable, number, delay_ms| {
        let acquire = Acquire { ttl: Ttl::from_ms(100).unwrap(), ..attempt(number) };
        apply(table, with_options(acquire, HoldOptions::new(delay_ms, 0, None, None).unwrap()));
        advance(table, 2);
    };
    let expire_others = |table: &mut LockTable, number| {
        if number == RECORDS - 1 {
            (RECORDS..2 * RECORDS).for_each(|other| with_delay(table, other, 0));
        }
    };
    let filled = measure(|table, number| {
        with_delay(table, number, 300_000);
        expire_others(table, number);
    });
    compare(measure(expire_others), filled);
}

#[test]
fn tombstones_are_counted() {
    check(|table, number| {
        apply(table, Op::Acquire(Acquire { lock: name(0), owner: Owner::default(), ..attempt(number) }));
        apply(table, Op::Release { lock: name(0), key: key(number) });
    });
}

#[test]
fn dismissed_standbys_are_counted_in_short_and_long_queues() {
    let once = HoldOptions::new(0, 0, None, Some(1)).unwrap();
    for len in [2, 100] {
        check(|table, number| {
            apply(table, with_options(Acquire { lock: name(0), ..attempt(number) }, once));
            if (number + 1).is_multiple_of(len) {
                advance(table, 1);
                apply(table, Op::ReleaseDone { lock: name(0), key: key(number + 1 - len) });
            }
        });
    }
}

#[test]
fn redis_keys_are_counted() {
    let changes: [(u8, fn() -> Change); 6] = [
        (0, || Change::Set("token".into(), Expiry::AfterMs(30_000))),
        (1, || Change::Set("token".into(), Expiry::AfterMs(30_000))),
        (0, || Change::Set("v".repeat(4_096).as_str().into(), Expiry::Never)),
        (0, || Change::HashSet("field".into(), "value".into())),
        (0, || Change::SortedSetAdd("member".into(), Score::new(1.0).unwrap())),
        (0, || Change::ListPush(End::Back, "e".repeat(4_096).as_str().into())),
    ];
    let empty = measure(|_, _| {});
    for (db, change) in changes {
        let filled = measure(|table, number| {
            let mut draft = table.draft(table.now(), u64::MAX);
            let key = Key::new(db, name(number).as_str().as_bytes()).unwrap();
            draft.get(&key);
            draft.apply(Effect::Write(key, change())).unwrap();
            let id =
                TransactionId { call: CallId { node: 1, boot: 1, number }, number, oldest_awaited: number };
            let author = Author { owner: attempt(number).owner, connection: 1 };
            let proposal = draft.into_proposal().unwrap();
            apply(table, Op::Transact(Box::new(Transaction { id, reserves: false, author, proposal })));
        });
        compare(empty, filled);
    }
}
