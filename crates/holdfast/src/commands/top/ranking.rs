//! Which locks are held longest, and which have the longest queues, found by reading one page of locks at a time.
//!
//! There may be a million locks, so only the top ones are kept.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use holdfast_api::latest::{LockEvent, LockList};

/// Locks that are kept for each order.
const KEPT_MAX: usize = 100;

/// A lock in the ranking.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Ranked {
    pub(super) name: String,
    pub(super) holders: Vec<HeldSince>,
    pub(super) queue_length: u64,
    /// When the first in the queue took its place; none if nobody waits.
    pub(super) waiting_since_ms: Option<i64>,
}

/// A hold. Times are milliseconds since the view started, and negative for older holds.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct HeldSince {
    pub(super) owner: String,
    pub(super) fence: u64,
    pub(super) since_ms: i64,
    pub(super) ends_ms: i64,
}

impl Ranked {
    /// When its oldest hold began.
    pub(super) fn since_ms(&self) -> Option<i64> {
        self.holders.iter().map(|holder| holder.since_ms).min()
    }

    /// The earliest expiry of its holds.
    pub(super) fn ends_ms(&self) -> Option<i64> {
        self.holders.iter().map(|holder| holder.ends_ms).min()
    }
}

/// The top locks among those scanned so far.
#[derive(Debug, Default)]
pub(super) struct Ranking {
    locks: BTreeMap<String, Ranked>,
    /// The number of locks in the current scan.
    scanned: u64,
    /// Whether all locks fit into one page.
    is_one_page: bool,
}

impl Ranking {
    /// Merges a page of the list.
    pub(super) fn take_page(&mut self, after: Option<&str>, page: &LockList, now: Duration) {
        let last = page.next.as_deref();
        let is_covered =
            |name: &str| after.is_none_or(|after| name > after) && last.is_none_or(|last| name <= last);
        self.locks.retain(|name, _| !is_covered(name));
        let now_ms = ms(now);
        self.locks.extend(page.locks.iter().map(|lock| (lock.name.clone(), ranked(lock, now_ms))));
        self.is_one_page = after.is_none() && last.is_none();
        self.scanned = if after.is_none() { 0 } else { self.scanned };
        self.scanned += page.locks.len() as u64;
        self.retain_top();
    }

    /// Updates a lock from an event between two scans.
    pub(super) fn take_event(&mut self, kind: &str, event: &LockEvent) {
        let Some(lock) = self.locks.get_mut(&event.name) else { return };
        match kind {
            "queued" => lock.queue_length += 1,
            "left" => lock.queue_length = lock.queue_length.saturating_sub(1),
            "acquired" if event.waited_ms.is_some() => {
                lock.queue_length = lock.queue_length.saturating_sub(1);
            }
            "released" | "expired" | "forced" | "handed_over" => {
                lock.holders.retain(|holder| Some(holder.fence) != event.fence);
            }
            _ => {}
        }
        if lock.holders.is_empty() && lock.queue_length == 0 {
            self.locks.remove(&event.name);
        }
    }

    fn retain_top(&mut self) {
        if self.locks.len() <= 2 * KEPT_MAX {
            return;
        }
        let names =
            |ranked: Vec<&Ranked>| ranked.into_iter().map(|lock| lock.name.clone()).collect::<Vec<_>>();
        let held = names(self.by(|lock| lock.since_ms().unwrap_or(i64::MAX)).take(KEPT_MAX).collect());
        let queues = names(self.longest_queues().take(KEPT_MAX).collect());
        let kept: BTreeSet<_> = held.into_iter().chain(queues).collect();
        self.locks.retain(|name, _| kept.contains(name));
    }

    /// Sorts by a key, then by name.
    fn by(&self, key: impl Fn(&Ranked) -> i64) -> impl Iterator<Item = &Ranked> {
        let mut locks: Vec<_> = self.locks.values().collect();
        locks.sort_by_key(|lock| key(lock));
        locks.into_iter()
    }

    /// The held locks in the given order.
    pub(super) fn held(&self, order: Order) -> Vec<&Ranked> {
        let held = self.by(|lock| match order {
            Order::Held => lock.since_ms().unwrap_or(i64::MAX),
            Order::Left => lock.ends_ms().unwrap_or(i64::MAX),
            Order::Name => 0,
        });
        held.filter(|lock| !lock.holders.is_empty()).collect()
    }

    /// The locks with waiters, longest queue first.
    pub(super) fn longest_queues(&self) -> impl Iterator<Item = &Ranked> {
        let key = |lock: &Ranked| -i64::try_from(lock.queue_length).unwrap_or(i64::MAX);
        self.by(key).filter(|lock| lock.queue_length > 0)
    }

    /// The progress of the current scan, or `None` if all locks fit into one page.
    pub(super) fn scanned(&self) -> Option<u64> {
        (!self.is_one_page && self.scanned > 0).then_some(self.scanned)
    }
}

/// What the locks that are held are sorted by.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Order {
    /// Longest held first.
    #[default]
    Held,
    /// Earliest expiry first.
    Left,
    /// By name.
    Name,
}

fn ranked(lock: &holdfast_api::latest::Lock, now_ms: i64) -> Ranked {
    let ago = |ms: u64| now_ms.saturating_sub(signed(ms));
    let holder = |holder: &holdfast_api::latest::Holder| HeldSince {
        owner: crate::output::print::with_caller(&holder.owner, holder.caller.as_deref()),
        fence: holder.fence,
        since_ms: ago(holder.held_ms),
        ends_ms: now_ms.saturating_add(signed(holder.expires_in_ms)),
    };
    Ranked {
        name: lock.name.clone(),
        holders: lock.holders.iter().map(holder).collect(),
        queue_length: lock.queue_length,
        waiting_since_ms: lock.queue.first().map(|first| ago(first.waiting_ms)),
    }
}

fn signed(ms: u64) -> i64 {
    i64::try_from(ms).unwrap_or(i64::MAX)
}

/// On the view's clock.
pub(super) fn ms(at: Duration) -> i64 {
    i64::try_from(at.as_millis()).unwrap_or(i64::MAX)
}

#[cfg(test)]
mod tests {
    use holdfast_api::latest::{Holder, Lock, LockState, Mode, Waiter};

    use super::*;

    fn lock(name: &str, fence: u64, held_ms: u64, waiting: u64) -> Lock {
        let holder = Holder {
            owner: "me".into(),
            caller: None,
            fence,
            ttl_ms: 60_000,
            expires_in_ms: 60_000,
            held_ms,
            mode: Mode::Exclusive,
            permits: None,
            slots: Vec::new(),
            session: None,
            metadata: serde_json::Value::Null,
            max_left_ms: None,
            releasing: false,
        };
        let queue = vec![
            Waiter { owner: "other".into(), caller: None, waiting_ms: 5 };
            usize::try_from(waiting).unwrap()
        ];
        Lock {
            name: name.into(),
            state: LockState::Held,
            holders: vec![holder],
            limit: None,
            permits_out: None,
            queue,
            queue_length: waiting,
            seq: 1,
            stale: true,
            delay_ms: None,
        }
    }

    fn page(locks: Vec<Lock>, next: Option<&str>) -> LockList {
        LockList { locks, next: next.map(Into::into), total: None, seq: 1, stale: true }
    }

    fn names(ranking: &Ranking) -> Vec<&str> {
        ranking.held(Order::Held).iter().map(|lock| lock.name.as_str()).collect()
    }

    const NOW: Duration = Duration::from_secs(10);

    #[test]
    fn a_lock_missing_from_its_page_is_dropped_and_other_pages_stay() {
        let mut ranking = Ranking::default();
        ranking.take_page(None, &page(vec![lock("a", 1, 10, 0), lock("c", 2, 90, 0)], Some("c")), NOW);
        ranking.take_page(Some("c"), &page(vec![lock("d", 3, 50, 0)], None), NOW);
        assert_eq!((names(&ranking), ranking.scanned()), (vec!["c", "d", "a"], Some(3)));
        ranking.take_page(None, &page(vec![lock("b", 4, 1, 0)], Some("c")), NOW);
        assert_eq!((names(&ranking), ranking.scanned()), (vec!["d", "b"], Some(1)));
    }

    #[test]
    fn of_many_locks_those_that_stand_out_are_kept() {
        let mut ranking = Ranking::default();
        for number in 0..50_u64 {
            let locks =
                (0..100).map(|at| lock(&format!("l-{number:02}-{at:02}"), 1, number * 100 + at, at % 7));
            let locks: Vec<_> = locks.collect();
            let (after, next) = (format!("l-{number:02}-"), format!("l-{number:02}-99"));
            ranking.take_page((number > 0).then_some(&*after), &page(locks, Some(&next)), NOW);
            assert!(ranking.locks.len() <= 2 * KEPT_MAX);
        }
        assert_eq!(names(&ranking)[..2], ["l-49-99", "l-49-98"]);
        assert_eq!(ranking.longest_queues().next().unwrap().queue_length, 6);
    }

    #[test]
    fn a_hold_that_has_ended_is_not_shown_until_the_next_look() {
        let mut ranking = Ranking::default();
        ranking.take_page(None, &page(vec![lock("a", 1, 10, 0), lock("b", 2, 20, 1)], None), NOW);
        let event = |name: &str, fence| -> LockEvent {
            let text = format!(
                "{{\"seq\":2,\"name\":\"{name}\",\"owner\":\"me\",\"fence\":{fence},\"cause\":null}}"
            );
            serde_json::from_str(&text).unwrap()
        };
        ranking.take_event("released", &event("a", 1));
        ranking.take_event("expired", &event("b", 7));
        assert_eq!(names(&ranking), ["b"]);
        ranking.take_event("left", &event("b", 7));
        assert_eq!(ranking.longest_queues().count(), 0);
    }
}
