//! Measures what a lock costs in memory: run it with `--release`.
//!
//! Prints the bytes of heap per held lock, per waiter, per tombstone and per key, counted by the allocator, and what a million
//! held locks keep resident: in the table that granted them, and in one that was read from its snapshot.

#![allow(clippy::print_stdout, reason = "a report for whoever runs it")]
#![allow(clippy::disallowed_types, reason = "an allocator counts across threads")]
#![allow(clippy::disallowed_methods, reason = "the kernel tells in a file what is resident")]

use std::alloc::{GlobalAlloc, Layout, System};
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

use holdfast_core::keys::{Author, CallId, Change, Effect, Expiry, Key, Transaction, TransactionId};
use holdfast_core::{
    Acquire, AttemptKey, Batch, ClusterTime, LockName, LockTable, Metadata, Op, Origin, Owner,
    SnapshotReader, Ttl, Wait,
};

const LOCKS: usize = 100_000;
const MANY_LOCKS: usize = 1_000_000;

/// The system allocator, with a count of live bytes.
struct Counting;

static LIVE: AtomicUsize = AtomicUsize::new(0);

/// What malloc takes for a request: a header of 8 bytes, in steps of 16, at least 32.
fn taken(layout: Layout) -> usize {
    (layout.size() + 8).next_multiple_of(16).max(32)
}

// SAFETY: every call is passed on to the system's allocator as it is.
unsafe impl GlobalAlloc for Counting {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        LIVE.fetch_add(taken(layout), Relaxed);
        // SAFETY: the caller's promise is passed on.
        unsafe { System.alloc(layout) }
    }

    unsafe fn dealloc(&self, at: *mut u8, layout: Layout) {
        LIVE.fetch_sub(taken(layout), Relaxed);
        // SAFETY: the caller's promise is passed on.
        unsafe { System.dealloc(at, layout) }
    }
}

#[global_allocator]
static ALLOCATOR: Counting = Counting;

fn key(number: usize, salt: u8) -> AttemptKey {
    // Spread as a hash is: the order of the keys has nothing to do with the order of the attempts.
    let spread = (number as u64).wrapping_mul(0x9e37_79b9_7f4a_7c15).to_be_bytes();
    let mut bytes = [salt; 16];
    bytes[..8].copy_from_slice(&spread);
    AttemptKey(bytes)
}

fn padded(number: usize, len: usize) -> String {
    format!("{number:0len$}")
}

fn acquire(lock: &str, number: usize, salt: u8, owner_len: usize, wait_ms: u64) -> Op {
    Op::Acquire(Acquire {
        lock: LockName::new(lock).expect("digits are a name"),
        key: key(number, salt),
        owner: Owner::new(&padded(number, owner_len)).expect("digits are a label"),
        ttl: Ttl::default(),
        wait: Wait::from_ms(wait_ms).expect("in range"),
        metadata: Metadata::default(),
        origin: Origin { node: 1, boot: 1, call: 1 },
    })
}

fn apply(table: &mut LockTable, now: u64, op: Op) {
    let applied = table.apply(&Batch { now: ClusterTime(now), ops: vec![op] });
    assert!(applied.outcomes[0].is_ok());
}

/// Bytes per item that `fill` adds to the heap.
fn per_item(fill: impl FnOnce()) -> usize {
    let before = LIVE.load(Relaxed);
    fill();
    (LIVE.load(Relaxed) - before) / LOCKS
}

fn report(name_len: usize, owner_len: usize) {
    let mut table = LockTable::default();
    let names: Vec<_> = (0..LOCKS).map(|n| padded(n.wrapping_mul(7_919) % LOCKS, name_len)).collect();
    let held = per_item(|| {
        for (n, name) in names.iter().enumerate() {
            apply(&mut table, 0, acquire(name, n, 1, owner_len, 0));
        }
    });
    let mut queued = LockTable::default();
    apply(&mut queued, 0, acquire("busy", LOCKS, 2, owner_len, 0));
    let waiter = per_item(|| {
        for n in 0..LOCKS {
            apply(&mut queued, 0, acquire("busy", n, 2, owner_len, 60_000));
        }
    });
    let before = LIVE.load(Relaxed);
    for (n, name) in names.iter().enumerate() {
        let lock = LockName::new(name).expect("digits are a name");
        apply(&mut table, 1, Op::Release { lock, key: key(n, 1) });
    }
    let ending = held - (before - LIVE.load(Relaxed)) / LOCKS;
    println!(
        "names of {name_len} bytes, owners of {owner_len}: a held lock {held} B, a waiter {waiter} B, an ending {ending} B"
    );
}

/// The resident set size, in bytes.
fn resident() -> usize {
    let status = std::fs::read_to_string("/proc/self/status").expect("procfs is mounted");
    let line = status.lines().find_map(|line| line.strip_prefix("VmRSS:")).expect("VmRSS is listed");
    let kib: usize = line.trim().trim_end_matches(" kB").parse().expect("VmRSS is a number");
    kib * 1024
}

fn report_resident() {
    let before = resident();
    let mut table = LockTable::default();
    for n in 0..MANY_LOCKS {
        let now = n as u64 / 100; // A hundred thousand a second.
        apply(&mut table, now, acquire(&padded(n, 64), n, 1, 32, 0));
    }
    let granted = resident();
    let (mut snapshot, mut reader) = (table.snapshot(), SnapshotReader::default());
    while let Some(piece) = snapshot.next_piece() {
        reader.push(&piece).expect("the snapshot is valid");
    }
    let read = reader.finish().expect("the snapshot is valid");
    assert_eq!(read.counts(), table.counts());
    println!(
        "a million held locks, names of 64 bytes, owners of 32: {} B resident each, {} B out of a snapshot",
        (granted - before) / MANY_LOCKS,
        (resident() - granted) / MANY_LOCKS
    );
}

/// Takes of the Redis port, with a TTL and a token of 36 bytes.
fn report_keys(name_len: usize) {
    let (mut table, before) = (LockTable::default(), LIVE.load(Relaxed));
    for number in 0..MANY_LOCKS as u64 {
        let mut draft = table.draft(table.now(), u64::MAX);
        let key = Key::new(0, padded(number as usize, name_len).as_bytes()).expect("a valid key");
        draft.get(&key);
        let token = Change::Set(padded(number as usize, 36).as_str().into(), Expiry::AfterMs(30_000));
        draft.apply(Effect::Write(key, token)).expect("the key is absent");
        let id = TransactionId { call: CallId { node: 1, boot: 1, number }, number, oldest_awaited: number };
        let author = Author { owner: Owner::default(), connection: 1 };
        let proposal = draft.into_proposal().expect("the draft is small");
        apply(
            &mut table,
            number / 100,
            Op::Transact(Box::new(Transaction { id, reserves: false, author, proposal })),
        );
    }
    assert_eq!(table.key_usage().redis_locks, MANY_LOCKS as u64);
    let each = (LIVE.load(Relaxed) - before) / MANY_LOCKS;
    println!("a million taken keys, names of {name_len} bytes, values of 36: {each} B each");
}

fn main() {
    report_resident();
    report(20, 9);
    report(64, 32);
    report_keys(32);
    report_keys(64);
}
