//! The cost of a read at a follower that serves it from a copy of its table.

use std::alloc::{GlobalAlloc, Layout, System};
use std::cell::Cell;
use std::time::Duration;

use futures_util::future::join_all;
use holdfast_core::{AttemptKey, VersionRange};
use holdfast_replica::requests::Attempt;
use holdfast_replica::runtime::env::Disk;
use holdfast_replica::storage::log::LogLimits;

use crate::in_memory::{adjusted_cluster, advance};
use crate::locks::{attempt, grant, holder};

/// Counts the bytes that each thread allocates. A test with a paused clock runs its whole cluster on one thread.
struct Counting;

thread_local! {
    static ALLOCATED: Cell<usize> = const { Cell::new(0) };
}

// SAFETY: every call is passed on to the system's allocator unchanged.
unsafe impl GlobalAlloc for Counting {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        ALLOCATED.set(ALLOCATED.get() + layout.size());
        // SAFETY: the caller meets the same requirements.
        unsafe { System.alloc(layout) }
    }

    unsafe fn dealloc(&self, at: *mut u8, layout: Layout) {
        // SAFETY: the caller meets the same requirements.
        unsafe { System.dealloc(at, layout) }
    }
}

#[global_allocator]
static ALLOCATOR: Counting = Counting;

fn numbered(number: u32) -> Attempt {
    Attempt { key: AttemptKey(u128::from(number).to_be_bytes()), ..attempt(&format!("lock-{number}")) }
}

/// The fewest bytes that a read of a new lock allocates, at a follower with a nearly full disk.
async fn bytes_per_read(locks: u32, fsync: Duration) -> usize {
    let limits = LogLimits { segment_bytes: 50_000, cache_bytes: 100_000 };
    let nodes = adjusted_cluster(3, &[VersionRange::SUPPORTED; 3], limits, &|parts| {
        parts.housekeeping = Default::default();
    })
    .await;
    let (leader, follower) = (&nodes[0].replica, &nodes[2]);
    join_all((0..locks).map(|number| grant(leader, numbered(number)))).await;
    advance(1_000).await;
    follower.disk.set_capacity(Some(1 << 30));
    let used = (1 << 30) - follower.disk.free_bytes().unwrap();
    follower.disk.set_capacity(Some(used + 200_000));
    follower.fsync.send_replace(fsync);
    advance(3_000).await;

    let mut fewest = usize::MAX;
    for number in locks..locks + 10 {
        let fence = grant(leader, numbered(number)).await;
        advance(20).await;
        let before = ALLOCATED.get();
        assert_eq!(holder(&follower.replica, &format!("lock-{number}")).await, Some(fence));
        fewest = fewest.min(ALLOCATED.get() - before);
    }
    fewest
}

#[tokio::test(start_paused = true)]
async fn a_read_costs_no_more_with_many_locks_whether_or_not_the_follower_still_applies_entries() {
    for fsync in [Duration::from_hours(1), Duration::from_millis(1)] {
        let (few, many) = (bytes_per_read(0, fsync).await, bytes_per_read(3_000, fsync).await);
        assert!(many < 2 * few, "{many} bytes instead of {few}, with fsyncs of {fsync:?}");
    }
}
