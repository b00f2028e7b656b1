//! Benchmarks of the state machine: operations on a table of 100,000 locks, and snapshots of it.

#![allow(clippy::disallowed_types, reason = "divan keeps its list of benchmarks in a static")]

use divan::Bencher;
use divan::counter::ItemsCount;
use holdfast_core::{
    Acquire, AttemptKey, Batch, BatchEncoder, ClusterTime, EncodedOp, LockName, LockTable, Metadata, Op,
    Origin, Owner, SnapshotReader, Ttl, Wait,
};

const LOCKS: u64 = 100_000;
const GROUP_LEN: u64 = 128;

fn main() {
    divan::main();
}

fn key(number: u64) -> AttemptKey {
    // Spread as a hash is: the order of the keys has nothing to do with the order of the attempts.
    let spread = u128::from(number.wrapping_mul(0x9e37_79b9_7f4a_7c15)) << 64 | u128::from(number);
    AttemptKey(spread.to_be_bytes())
}

fn name(number: u64) -> LockName {
    LockName::new(&format!("warehouse/{:09}", number.wrapping_mul(7_919) % 1_000_003)).expect("a valid name")
}

fn attempt(lock: LockName, number: u64, wait_ms: u64) -> Op {
    Op::Acquire(Acquire {
        lock,
        key: key(number),
        owner: Owner::new("worker-17.rack-4.example").expect("a valid owner"),
        ttl: Ttl::default(),
        wait: Wait::from_ms(wait_ms).expect("in range"),
        metadata: Metadata::default(),
        origin: Origin { node: number % 3 + 1, boot: 1, call: 7 },
    })
}

fn release(lock: LockName, number: u64) -> Op {
    Op::Release { lock, key: key(number) }
}

fn batch(now: u64, ops: Vec<Op>) -> Batch {
    Batch { now: ClusterTime(now), ops }
}

/// A table with [`LOCKS`] held locks, whose attempts have the numbers below [`LOCKS`].
fn full_table() -> LockTable {
    let mut table = LockTable::default();
    for first in (0..LOCKS).step_by(500) {
        let ops = (first..first + 500).map(|n| attempt(name(n), n, 0)).collect();
        table.apply(&batch(0, ops));
    }
    table
}

/// Acquire and release of a lock of one's own, in batches of 128 operations. One item is one pair.
#[divan::bench]
fn own_lock_pair(bencher: Bencher) {
    let mut table = full_table();
    let mut next = LOCKS;
    let mut now = 0;
    bencher
        .counter(ItemsCount::new(GROUP_LEN / 2))
        .with_inputs(|| {
            let numbers = next..next + GROUP_LEN / 2;
            next = numbers.end;
            now += 1;
            let taken: Vec<_> = numbers.clone().map(|n| attempt(name(n), n, 0)).collect();
            let given: Vec<_> = numbers.map(|n| release(name(n), n)).collect();
            (batch(now, taken), batch(now, given))
        })
        .bench_local_values(|(taken, given)| (table.apply(&taken), table.apply(&given)));
}

/// Renewal of a held lock, in batches of 128.
#[divan::bench]
fn renewal(bencher: Bencher) {
    let mut table = full_table();
    let mut next = 0;
    let mut now = 0;
    bencher
        .counter(ItemsCount::new(GROUP_LEN))
        .with_inputs(|| {
            next += GROUP_LEN;
            now += 1;
            let ops = (next..next + GROUP_LEN)
                .map(|n| Op::Renew { lock: name(n % LOCKS), key: key(n % LOCKS), ttl: None })
                .collect();
            batch(now, ops)
        })
        .bench_local_refs(|batch| table.apply(batch));
}

/// One lock that many wait for: its holder releases it, and queues again at the end. One item is one hand-over.
#[divan::bench(args = [10, 1_000, 10_000])]
fn hand_over(bencher: Bencher, waiters: u64) {
    let hot = LockName::new("hot").expect("a valid name");
    let mut table = full_table();
    for n in 0..=waiters {
        table.apply(&batch(0, vec![attempt(hot.clone(), LOCKS + n, 600_000)]));
    }
    let mut first = LOCKS;
    bencher
        .with_inputs(|| {
            let last = first + waiters + 1;
            let ops = vec![release(hot.clone(), first), attempt(hot.clone(), last, 600_000)];
            first += 1;
            batch(1, ops)
        })
        .bench_local_refs(|batch| table.apply(batch));
}

/// One acquire that does not wait, on a lock that many wait for.
#[divan::bench(args = [0, 1_000, 10_000])]
fn busy_try(bencher: Bencher, waiters: u64) {
    let hot = LockName::new("hot").expect("a valid name");
    let mut table = LockTable::default();
    for n in 0..=waiters {
        table.apply(&batch(0, vec![attempt(hot.clone(), n, 600_000)]));
    }
    let op = batch(1, vec![attempt(hot, u64::MAX, 0)]);
    bencher.bench_local(|| table.apply(&op));
}

/// A table with one lock whose waiters are all at absent nodes.
fn with_absent_waiters(waiters: u64) -> LockTable {
    let hot = LockName::new("hot").expect("a valid name");
    let mut table = LockTable::default();
    for n in 0..=waiters {
        table.apply(&batch(0, vec![attempt(hot.clone(), n, 60_000)]));
    }
    table
}

/// A grant skips many absent waiters. One item is one hand-over.
#[divan::bench(args = [1_000, 10_000])]
fn hand_over_past_the_absent(bencher: Bencher, absent: u64) {
    let hot = LockName::new("hot").expect("a valid name");
    let mut table = with_absent_waiters(absent);
    table.apply(&batch(2_000, vec![release(hot.clone(), 0)]));
    let mut next = absent + 1;
    bencher
        .with_inputs(|| {
            next += 1;
            batch(2_000, vec![attempt(hot.clone(), next, 0), release(hot.clone(), next)])
        })
        .bench_local_refs(|batch| table.apply(batch));
}

/// Many absent waiters time out in one entry, while the lock is free.
#[divan::bench(args = [1_000, 10_000, 100_000], sample_count = 5, sample_size = 1)]
fn waits_over_at_once(bencher: Bencher, absent: u64) {
    let hot = LockName::new("hot").expect("a valid name");
    bencher
        .with_inputs(|| {
            let mut table = with_absent_waiters(absent);
            table.apply(&batch(2_000, vec![release(hot.clone(), 0)]));
            table
        })
        .bench_local_values(|mut table| {
            table.apply(&batch(60_000, Vec::new()));
            table
        });
}

/// What the apply loop pays for a snapshot of 100,000 locks.
#[divan::bench]
fn snapshot_begin(bencher: Bencher) {
    let table = full_table();
    bencher.bench_local(|| table.snapshot());
}

/// Writing it out, beside the apply loop.
#[divan::bench(sample_count = 20)]
fn snapshot_write(bencher: Bencher) {
    let table = full_table();
    bencher.counter(ItemsCount::new(LOCKS)).bench_local(|| {
        let mut view = table.snapshot();
        let mut len = 0;
        while let Some(piece) = view.next_piece() {
            len += piece.len();
        }
        len
    });
}

/// Building a table from it.
#[divan::bench(sample_count = 20)]
fn snapshot_read(bencher: Bencher) {
    let mut view = full_table().snapshot();
    let pieces: Vec<_> = std::iter::from_fn(|| view.next_piece()).collect();
    bencher.counter(ItemsCount::new(LOCKS)).bench_local(|| {
        let mut reader = SnapshotReader::default();
        for piece in &pieces {
            reader.push(piece).expect("the snapshot is valid");
        }
        reader.finish().expect("the snapshot is complete")
    });
}

/// The digest of 100,000 locks.
#[divan::bench(sample_count = 20)]
fn digest(bencher: Bencher) {
    let table = full_table();
    bencher.counter(ItemsCount::new(LOCKS)).bench_local(|| table.digest());
}

/// Decoding a batch of 128 acquires.
#[divan::bench]
fn batch_decode(bencher: Bencher) {
    let mut encoder = BatchEncoder::new(ClusterTime(1));
    for n in 0..GROUP_LEN {
        encoder.push(&EncodedOp::new(&attempt(name(n), n, 0)));
    }
    let bytes = encoder.finish();
    bencher.counter(ItemsCount::new(GROUP_LEN)).bench_local(|| Batch::decode(&bytes));
}

/// The entries that end 100,000 leases which are over at the same time.
#[divan::bench(sample_count = 10, sample_size = 1)]
fn leases_over_at_once(bencher: Bencher) {
    let batch = batch(Ttl::default().ms(), Vec::new());
    bencher.with_inputs(full_table).bench_local_refs(|table| {
        table.apply(&batch);
        while table.has_overdue() {
            table.apply(&batch);
        }
    });
}

/// The first entry after a pause in which 100,000 tombstones have expired.
#[divan::bench(sample_count = 10, sample_size = 1)]
fn first_entry_after_a_pause(bencher: Bencher) {
    bencher
        .with_inputs(|| {
            let mut table = full_table();
            for n in 0..LOCKS {
                table.apply(&batch(n / 50, vec![release(name(n), n)]));
            }
            table
        })
        .bench_local_values(|mut table| {
            table.apply(&batch(1_000_000, Vec::new()));
            table
        });
}
