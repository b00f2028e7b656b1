//! Claims: tracks each grant from the queue until the waiter's node confirms that it can deliver it.
//!
//! When a lock is released, the state machine grants it to the first waiter. That waiter's node may have just crashed,
//! in which case the lock would stay blocked for a whole TTL. So the node must *claim* the grant from the leader before
//! it responds to its client (`requests::acquire::claim`). If no claim arrives in time, the leader revokes the grant
//! with `Op::Unclaim` (`leader::waiter_liveness`), and the waiter keeps its place in the queue.
//!
//! A confirmed grant must never be revoked. Logging claims would guarantee that, but would double the log entries for a
//! contended lock. Claims therefore stay in memory, which is safe for three reasons:
//!
//! - Only the leader that made a grant may revoke it, and only in the same term.
//! - That leader confirms and revokes under one mutex, so only one of the two can succeed.
//! - A new leader confirms claims only after it has applied an entry of its own term. By then, any earlier `Unclaim`
//!   has been applied or can no longer commit.
//!
//! A multi-lock grant is claimed by its first fence. It is revoked through the first of its locks that is still held,
//! because an operator may have released some. See `docs/design/waiters.md`.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Mutex, MutexGuard};

use holdfast_core::{Event, EventKind, Fence, LockName, LockTable, NodeId, Origin};

#[derive(Clone, Debug, PartialEq, Eq)]
struct Unclaimed {
    lock: LockName,
    /// The first fence of the grant.
    grant: Fence,
    term: u64,
    is_revoked: bool,
}

#[derive(Debug)]
pub(crate) struct Claims {
    node: NodeId,
    boot: u32,
    unclaimed: Mutex<BTreeMap<Fence, Unclaimed>>,
}

impl Claims {
    pub(crate) fn new(node: NodeId, boot: u32) -> Self {
        Self { node, boot, unclaimed: Mutex::default() }
    }

    /// Updates the unclaimed grants from an applied event. Returns the remote node that must claim the grant, if any.
    /// Waiters of this node's current boot need no claim.
    pub(crate) fn note(&self, term: u64, event: &Event, table: &LockTable) -> Option<NodeId> {
        match event.what {
            EventKind::Acquired { fence, from_queue, .. } if !self.is_here(event.origin) => {
                let grant = table.claimed_by(&event.key, fence);
                let mut unclaimed = self.lock();
                // In a multi-lock grant only the first event has `from_queue` set.
                let is_unclaimed = if grant == fence { from_queue } else { unclaimed.contains_key(&grant) };
                if is_unclaimed {
                    let lock = event.lock.clone();
                    unclaimed.insert(fence, Unclaimed { lock, grant, term, is_revoked: false });
                }
                event.origin.map(|origin| origin.node).filter(|node| is_unclaimed && *node != self.node)
            }
            EventKind::Ended { fence, .. } => {
                self.lock().remove(&fence);
                None
            }
            EventKind::Acquired { .. }
            | EventKind::Queued
            | EventKind::Left(_)
            | EventKind::Changed { .. } => None,
        }
    }

    fn is_here(&self, origin: Option<Origin>) -> bool {
        origin.is_some_and(|origin| origin.node == self.node && origin.boot == self.boot)
    }

    /// Marks the grant as claimed. Returns false if it is being revoked.
    pub(crate) fn confirm(&self, fence: Fence) -> bool {
        let mut unclaimed = self.lock();
        if unclaimed.get(&fence).is_some_and(|hold| hold.is_revoked) {
            return false;
        }
        // The fences of one grant are consecutive.
        let of_grant = unclaimed.range(fence..).take_while(|(_, hold)| hold.grant == fence);
        for fence in of_grant.map(|(fence, _)| *fence).collect::<Vec<_>>() {
            unclaimed.remove(&fence);
        }
        true
    }

    /// The unclaimed grants of `term`. Drops those of other terms.
    pub(crate) fn open_in(&self, term: u64) -> BTreeSet<Fence> {
        let mut unclaimed = self.lock();
        unclaimed.retain(|_, hold| hold.term == term);
        unclaimed.values().filter(|hold| !hold.is_revoked).map(|hold| hold.grant).collect()
    }

    /// Drops the grants up to `term`, which this node can no longer revoke.
    pub(crate) fn forget_upto(&self, term: u64) {
        self.lock().retain(|_, hold| hold.term > term);
    }

    /// Marks a grant of `term` as revoked, so that claims fail. Returns the hold to release.
    pub(crate) fn revoke(&self, grant: Fence, term: u64) -> Option<(LockName, Fence)> {
        let mut unclaimed = self.lock();
        let mut holds = unclaimed
            .range_mut(grant..)
            .take_while(|(_, hold)| hold.grant == grant && hold.term == term && !hold.is_revoked);
        let (fence, first) = holds.next()?;
        let taken_back = (first.lock.clone(), *fence);
        first.is_revoked = true;
        for (_, hold) in holds {
            hold.is_revoked = true;
        }
        Some(taken_back)
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<Fence, Unclaimed>> {
        self.unclaimed.lock().expect("the mutex is not poisoned")
    }
}

#[cfg(test)]
mod tests {
    use holdfast_core::{
        AcquireMany, AttemptKey, AttemptRef, Batch, Cause, ClusterTime, Intervention, Item, LockList,
        Metadata, Op, Owner, Reason, Share, Ttl, Wait,
    };

    use super::*;

    fn granted(fence: u64, node: u64) -> Event {
        Event {
            seq: fence,
            at: ClusterTime(0),
            share: Share::Exclusive,
            by: None,
            run: None,
            slots: holdfast_core::Slots::NONE,
            lock: LockName::new("db").unwrap(),
            owner: Owner::default(),
            key: AttemptKey([1; 16]),
            origin: Some(Origin { node, boot: 1, call: 1 }),
            what: EventKind::Acquired {
                expires_in_ms: Ttl::default().ms(),
                fence: Fence(fence),
                ttl: Ttl::default(),
                metadata: Metadata::default(),
                from_queue: true,
                max_left_ms: None,
                waited_ms: Some(0),
            },
        }
    }

    #[test]
    fn a_confirmed_grant_is_never_taken_back() {
        let claims = Claims::new(1, 1);
        claims.note(3, &granted(7, 2), &LockTable::default());
        assert!(claims.confirm(Fence(7)));
        assert_eq!(claims.open_in(3), BTreeSet::new());
        assert_eq!(claims.revoke(Fence(7), 3), None);
    }

    #[test]
    fn a_grant_that_is_being_taken_back_is_not_confirmed() {
        let claims = Claims::new(1, 1);
        claims.note(3, &granted(7, 2), &LockTable::default());
        assert!(claims.revoke(Fence(7), 3).is_some());
        assert!(!claims.confirm(Fence(7)));
    }

    #[test]
    fn a_grant_of_an_earlier_term_is_not_taken_back() {
        let claims = Claims::new(1, 1);
        claims.note(3, &granted(7, 2), &LockTable::default());
        assert_eq!(claims.revoke(Fence(7), 4), None);
        assert_eq!(claims.open_in(4), BTreeSet::new());
        assert!(claims.confirm(Fence(7)));
    }

    #[test]
    fn grants_of_another_leaders_term_are_forgotten() {
        let claims = Claims::new(1, 1);
        claims.note(3, &granted(7, 2), &LockTable::default());
        claims.note(4, &granted(8, 2), &LockTable::default());
        claims.forget_upto(3);
        assert_eq!(claims.lock().len(), 1);
        assert_eq!(claims.open_in(4), BTreeSet::from([Fence(8)]));
    }

    #[test]
    fn a_waiter_from_an_earlier_boot_of_the_leader_needs_a_claim() {
        let claims = Claims::new(1, 2);
        claims.note(3, &granted(7, 1), &LockTable::default());
        assert_eq!(claims.open_in(3), BTreeSet::from([Fence(7)]));
    }

    #[test]
    fn a_waiter_of_the_leader_itself_and_an_ended_hold_need_no_claim() {
        let claims = Claims::new(1, 1);
        claims.note(3, &granted(7, 1), &LockTable::default());
        claims.note(3, &granted(8, 2), &LockTable::default());
        let mut ended = granted(8, 2);
        ended.what = EventKind::Ended { fence: Fence(8), cause: Cause::Released, held_ms: 1 };
        claims.note(3, &ended, &LockTable::default());
        assert_eq!(claims.open_in(3), BTreeSet::new());
    }

    /// A waiter at node 2 has just been granted two locks.
    fn granted_many() -> (LockTable, Vec<Event>) {
        let key = |number| AttemptKey([number; 16]);
        let item = |name: &str, number| Item {
            part: AttemptRef { lock: LockName::new(name).unwrap(), key: key(number) },
            share: Share::Exclusive,
        };
        let origin = |call| Origin { node: 2, boot: 1, call };
        let many = |number: u8| {
            Op::AcquireMany(AcquireMany {
                key: key(number),
                items: LockList::new(vec![item("a", number + 1), item("b", number + 2)]).unwrap(),
                owner: Owner::default(),
                ttl: Ttl::default(),
                wait: Wait::from_ms(60_000).unwrap(),
                origin: origin(number.into()),
            })
        };
        let free = Op::ReleaseMany { key: key(10), named: None };
        let ops = vec![Op::NodeHeartbeat { node: 2, boot: 1 }, many(10), many(20), free];
        let mut table = LockTable::default();
        let events = table.apply(&Batch { now: ClusterTime(10), ops }).events;
        (table, events)
    }

    fn claims_of(table: &LockTable, events: &[Event]) -> Claims {
        let claims = Claims::new(1, 1);
        for event in events {
            claims.note(3, event, table);
        }
        claims
    }

    #[test]
    fn many_locks_are_claimed_and_taken_back_by_the_first_of_them() {
        let (table, events) = granted_many();
        let claims = claims_of(&table, &events);
        assert_eq!(claims.open_in(3), BTreeSet::from([Fence(3)]));
        assert!(claims.confirm(Fence(3)));
        assert_eq!(claims.open_in(3), BTreeSet::new());
        let claims = claims_of(&table, &events);
        assert_eq!(claims.revoke(Fence(3), 3), Some((LockName::new("a").unwrap(), Fence(3))));
        assert_eq!(claims.open_in(3), BTreeSet::new());
    }

    #[test]
    fn a_multi_lock_grant_is_taken_back_after_its_first_lock_was_forced() {
        let (mut table, events) = granted_many();
        let claims = claims_of(&table, &events);
        let by = Intervention { by: Owner::default(), reason: Reason::new("it hangs").unwrap() };
        let force = Op::ForceRelease { lock: LockName::new("a").unwrap(), fence: Fence(3), by };
        let forced = table.apply(&Batch { now: ClusterTime(11), ops: vec![force] }).events;
        for event in &forced {
            claims.note(3, event, &table);
        }
        assert_eq!(claims.open_in(3), BTreeSet::from([Fence(3)]));
        let (lock, fence) = claims.revoke(Fence(3), 3).unwrap();
        assert_eq!((lock.as_str(), fence), ("b", Fence(4)));
        let unclaim = Op::Unclaim { lock, fence };
        let outcomes = table.apply(&Batch { now: ClusterTime(12), ops: vec![unclaim] }).outcomes;
        assert!(outcomes[0].is_ok(), "{outcomes:?}");
    }
}
