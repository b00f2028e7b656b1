//! Coverage counters: they show that the seeds reach the rare situations.

use std::cell::RefCell;
use std::collections::BTreeMap;

/// The situations that the mixed profile must reach.
pub const ALL: [&str; 64] = [
    "a grant from the queue after a failover",
    "a retry answered from memory",
    "a snapshot installed under load",
    "an expiry at the instant of a renewal",
    "a leader restored after a power cut",
    "a torn tail trimmed",
    "a claim revoked",
    "a leader deposed with proposals in flight",
    "a write waited for room on a full disk",
    "a node refused new attempts on a full disk",
    "a snapshot built",
    "the log purged",
    "a node started from a snapshot",
    "all nodes down at once",
    "an unknown outcome that had been applied",
    "an unknown outcome that had not been applied",
    "a waiter came back through another node",
    "a client hung up while it waited",
    "a gone waiter was skipped",
    "an old request was refused",
    "a message arrived twice",
    "leadership handed over by a node that stops",
    "a node cut off while it led",
    "five nodes",
    "a pause longer than a lease",
    "several readers at once",
    "a reader queued behind a writer that waited for readers",
    "a large request was served while small ones waited behind it",
    "a limit changed under load",
    "a session ended with holds and waits",
    "a session expired with holds",
    "a session expired with waits",
    "a session waited for what it held itself",
    "a grant to a session from the queue",
    "many locks granted at once from their queues",
    "a free lock reserved for a waiter for many",
    "many grants taken back at once",
    "a deadlock refused",
    "a deadlock refused to an attempt at many or in a session",
    "a hand-over that skipped earlier waiters",
    "a hand-over refused without the candidate",
    "a value proclaimed while others campaign",
    "a watcher resumed at another node",
    "a watcher resumed within an entry",
    "a watcher got the events that it had missed",
    "a hold ended by force",
    "a force that came too late was refused",
    "a wait ended by force",
    "a forced holder got lease_forced",
    "a delay blocked the waiters of a free lock",
    "an attempt was refused during a delay",
    "a run was done already",
    "a completed run was cleared",
    "a scheduled job was completed in consecutive periods",
    "a scheduled job was skipped",
    "a run of another schedule was cleared",
    "a node compared its lock table with a peer's",
    "a maximum hold cut a lease",
    "a lease outlasted its TTL while nothing was committed",
    "the cluster was upgraded",
    "a hold from before the upgrade got slots",
    "a grant filled a gap between slots",
    "a minimum hold outlasted its release",
    "an early release was repeated",
];

/// The situations that only the storage profile reaches.
pub const STORAGE_ONLY: [&str; 1] = ["an fsync failed"];

/// The situations that only the upstream profile reaches.
const UPSTREAM_ONLY: [&str; 3] = ["a take-over", "a hand-back", "an answer of the upstream was withheld"];

/// How often each situation occurred.
pub type Coverage = BTreeMap<&'static str, u64>;

thread_local! {
    static SEEN: RefCell<Coverage> = const { RefCell::new(Coverage::new()) };
}

/// Counts a situation.
pub(crate) fn saw(what: &'static str) {
    assert!(
        ALL.contains(&what) || STORAGE_ONLY.contains(&what) || UPSTREAM_ONLY.contains(&what),
        "{what} is in the list"
    );
    SEEN.with(|seen| *seen.borrow_mut().entry(what).or_default() += 1);
}

/// Returns and resets this thread's counters.
pub(crate) fn take() -> Coverage {
    SEEN.with(RefCell::take)
}
