//! Tracks the acquire requests that are waiting on this node, and notifies them as entries are applied.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Mutex;

use futures_channel::mpsc as unbounded;
use holdfast_core::{
    Arrival, AttemptKey, AttemptState, Cause, Event, EventKind, Grant, LockName, LockTable, NodeId, Op,
    Origin,
};
use tokio::sync::mpsc;

use crate::raft::listener::Position;

/// The number of answered calls to remember. It must cover all calls whose entries this node has yet to apply.
const FINISHED_MAX: usize = 100_000;

/// Tells a waiting call what happened to its attempt.
#[derive(Clone, Debug)]
pub(crate) enum Notice {
    Acquired {
        grant: Grant,
        at: Position,
        /// The grant must be claimed before the client gets it.
        from_queue: bool,
    },
    Left(Cause),
    Ended(Cause),
    /// An installed snapshot may hide the call's acquire, or the end of its wait. Later notices may belong to an earlier call.
    Gap,
    /// This node's disk is hung, so the client must retry on another node.
    DiskHangs,
}

/// Boxed, because an empty channel already allocates one slot.
pub(crate) type Notices = unbounded::UnboundedReceiver<Box<Notice>>;

#[derive(Debug)]
struct WaitingCall {
    number: u32,
    lock: LockName,
    /// Whether this call's acquire is applied here. Earlier events belong to earlier calls of the attempt.
    has_arrived: bool,
    notify: unbounded::UnboundedSender<Box<Notice>>,
}

#[derive(Debug)]
pub(crate) struct Waiters {
    node: NodeId,
    boot: u32,
    calls: Mutex<BTreeMap<AttemptKey, Vec<WaitingCall>>>,
    /// Recent calls that got their grant in the leader's reply.
    responded: Mutex<FinishedCalls>,
    /// Commands that no caller waits for.
    deferred: mpsc::UnboundedSender<Op>,
}

/// A bounded set that evicts in insertion order. Call numbers cannot give that order, because they wrap at 2^32.
#[derive(Debug, Default)]
struct FinishedCalls {
    numbers: BTreeSet<u32>,
    order: VecDeque<u32>,
}

impl FinishedCalls {
    fn insert(&mut self, number: u32) {
        if !self.numbers.insert(number) {
            return;
        }
        self.order.push_back(number);
        if self.order.len() > FINISHED_MAX
            && let Some(oldest) = self.order.pop_front()
        {
            self.numbers.remove(&oldest);
        }
    }
}

impl Waiters {
    pub(crate) fn new(node: NodeId, boot: u32, deferred: mpsc::UnboundedSender<Op>) -> Self {
        Self { node, boot, calls: Mutex::default(), responded: Mutex::default(), deferred }
    }

    /// Subscribes a call to its attempt's events, starting when its acquire is applied.
    pub(crate) fn register(&self, key: AttemptKey, lock: LockName, number: u32) -> Notices {
        let (notify, notices) = unbounded::unbounded();
        // Nearly every attempt has one call.
        let call = WaitingCall { number, lock, has_arrived: false, notify };
        self.lock().entry(key).or_insert_with(|| Vec::with_capacity(1)).push(call);
        notices
    }

    /// Delivers the events of the entry that was last applied to `table`.
    pub(crate) fn notify_all(&self, at: Position, events: &[Event], table: &LockTable) {
        let mut arrivals = table.arrivals().iter().peekable();
        for (before, event) in events.iter().enumerate() {
            while let Some(arrival) = arrivals.next_if(|arrival| arrival.events_before <= before) {
                self.note_arrival(arrival);
            }
            self.notify(at, event, table);
        }
        for arrival in arrivals {
            self.note_arrival(arrival);
        }
    }

    /// Marks a call's acquire as applied.
    fn note_arrival(&self, arrival: &Arrival) {
        if !self.is_mine(arrival.origin) {
            return;
        }
        let mut calls = self.lock();
        let of_key = calls.get_mut(&arrival.key).into_iter().flatten();
        for call in of_key.filter(|call| call.number == arrival.origin.call) {
            call.has_arrived = true;
        }
    }

    pub(crate) fn deregister(&self, key: &AttemptKey, number: u32) {
        let mut calls = self.lock();
        if let Some(of_key) = calls.get_mut(key) {
            of_key.retain(|call| call.number != number);
            if of_key.is_empty() {
                calls.remove(key);
            }
        }
    }

    /// Protects a grant that came in the leader's reply. This node may apply it only after the call has ended.
    ///
    /// A call that is proposed twice can be granted from the queue in between. The second reply then carries the grant.
    pub(crate) fn mark_finished(&self, number: u32) {
        self.responded.lock().expect("the mutex is not poisoned").insert(number);
    }

    fn has_response(&self, number: u32) -> bool {
        self.responded.lock().expect("the mutex is not poisoned").numbers.contains(&number)
    }

    /// The number of attempts with a client connected to this node.
    pub(crate) fn len(&self) -> usize {
        self.lock().len()
    }

    /// Ends all waiting calls, because this node's disk hangs. Their attempts keep their places.
    pub(crate) fn send_away(&self) {
        for call in self.lock().values().flatten() {
            let _ = call.notify.unbounded_send(Box::new(Notice::DiskHangs));
        }
    }

    /// Passes an event on to the calls that it concerns.
    ///
    /// Abandons a grant from the queue for local calls whose client has disconnected.
    fn notify(&self, at: Position, event: &Event, table: &LockTable) {
        let calls = self.lock();
        let of_key = calls.get(&event.key).map_or(&[][..], Vec::as_slice);
        if let Some(notice) = notice_of(at, event) {
            for call in of_key.iter().filter(|call| call.has_arrived) {
                let _ = call.notify.unbounded_send(Box::new(notice.clone())); // A call that has ended deregisters itself.
            }
        }
        if let EventKind::Acquired { fence, from_queue: true, .. } = event.what {
            let mine = table.unclaimed_calls(&event.lock, fence).filter(|origin| self.is_mine(*origin));
            for origin in mine.filter(|origin| !of_key.iter().any(|call| call.number == origin.call)) {
                self.abandon(event, origin);
            }
        }
    }

    fn is_mine(&self, origin: Origin) -> bool {
        origin.node == self.node && origin.boot == self.boot
    }

    fn abandon(&self, event: &Event, origin: Origin) {
        if !self.has_response(origin.call) {
            self.defer(Op::Abandon { lock: event.lock.clone(), key: event.key, origin });
        }
    }

    /// Queues a command that no caller waits for.
    pub(crate) fn defer(&self, op: Op) {
        let _ = self.deferred.send(op);
    }

    /// Sends each call its attempt's state after a snapshot was installed.
    pub(crate) fn resync(&self, at: Position, table: &LockTable) {
        for (key, of_key) in self.lock().iter_mut() {
            for call in of_key {
                let attempt_state = table.attempt_state(&call.lock, key);
                let is_in_table = matches!(attempt_state, AttemptState::Held(_) | AttemptState::Queued);
                if is_in_table && !call.has_arrived {
                    // The snapshot does not show whether this call or an earlier one created the attempt.
                    call.has_arrived = true;
                    let _ = call.notify.unbounded_send(Box::new(Notice::Gap));
                }
                let notice = match attempt_state {
                    AttemptState::Held(grant) => Notice::Acquired { grant, at, from_queue: true },
                    AttemptState::Queued => continue,
                    // An earlier call was abandoned. This one starts the attempt again, or gets a rejection.
                    AttemptState::Ended(Cause::Abandoned) if !call.has_arrived => Notice::Gap,
                    AttemptState::Ended(cause) => Notice::Ended(cause),
                    // The attempt's acquire is not applied yet, or its wait has ended.
                    AttemptState::Unknown => Notice::Gap,
                };
                let _ = call.notify.unbounded_send(Box::new(notice));
            }
        }
    }

    fn lock(&self) -> std::sync::MutexGuard<'_, BTreeMap<AttemptKey, Vec<WaitingCall>>> {
        self.calls.lock().expect("the mutex is not poisoned")
    }
}

fn notice_of(at: Position, event: &Event) -> Option<Notice> {
    match &event.what {
        EventKind::Queued | EventKind::Changed { .. } => None,
        EventKind::Left(cause) => Some(Notice::Left(*cause)),
        EventKind::Ended { cause, .. } => Some(Notice::Ended(*cause)),
        EventKind::Acquired { fence, ttl, expires_in_ms, metadata, from_queue, max_left_ms, .. } => {
            Some(Notice::Acquired {
                grant: Grant {
                    fence: *fence,
                    owner: event.owner.clone(),
                    ttl: *ttl,
                    expires_in_ms: *expires_in_ms,
                    metadata: metadata.clone(),
                    max_left_ms: *max_left_ms,
                    slots: event.slots.clone(),
                },
                at,
                from_queue: *from_queue,
            })
        }
    }
}

#[cfg(test)]
mod tests {
    use holdfast_core::{Acquire, Batch, ClusterTime, Metadata, Owner, Ttl, Wait};

    use super::*;

    const HOLDER: AttemptKey = AttemptKey([1; 16]);
    const WAITER: AttemptKey = AttemptKey([2; 16]);

    fn origin(node: u64, call: u32) -> Origin {
        Origin { node, boot: 1, call }
    }

    fn lock() -> LockName {
        LockName::new("db").unwrap()
    }

    fn acquire(key: AttemptKey, origin: Origin) -> Op {
        Op::Acquire(Acquire {
            lock: lock(),
            key,
            owner: Owner::default(),
            ttl: Ttl::default(),
            wait: Wait::from_ms(60_000).unwrap(),
            metadata: Metadata::default(),
            origin,
        })
    }

    /// The waiter has calls at nodes 1 and 2 when it gets the lock.
    fn granted_to_one_who_asked_twice() -> (LockTable, Event) {
        let mut table = LockTable::default();
        let ops = [
            Op::NodeHeartbeat { node: 1, boot: 1 },
            Op::NodeHeartbeat { node: 2, boot: 1 },
            acquire(HOLDER, origin(1, 1)),
            acquire(WAITER, origin(1, 7)),
            acquire(WAITER, origin(2, 9)),
            Op::Release { lock: lock(), key: HOLDER },
        ];
        let mut applied = table.apply(&Batch { now: ClusterTime(10), ops: ops.into() });
        (table, applied.events.pop().unwrap())
    }

    fn abandoned(number: Option<u32>, has_responded: bool) -> Vec<Op> {
        let (deferred, mut run) = mpsc::unbounded_channel();
        let waiters = Waiters::new(2, 1, deferred);
        let (table, granted) = granted_to_one_who_asked_twice();
        let _notices = number.map(|number| waiters.register(WAITER, lock(), number));
        if has_responded {
            waiters.mark_finished(9);
        }
        waiters.notify(Position { term: 1, index: 1 }, &granted, &table);
        std::iter::from_fn(|| run.try_recv().ok()).collect()
    }

    #[test]
    fn a_disconnected_call_is_abandoned_despite_a_call_at_another_node() {
        assert_eq!(abandoned(None, false), [Op::Abandon { lock: lock(), key: WAITER, origin: origin(2, 9) }]);
    }

    #[test]
    fn a_disconnected_call_is_abandoned_despite_a_newer_local_call() {
        assert_eq!(
            abandoned(Some(12), false),
            [Op::Abandon { lock: lock(), key: WAITER, origin: origin(2, 9) }]
        );
    }

    /// The notices for an attempt's second call after `entries` are applied.
    fn heard_by_one_who_asks_again(entries: Vec<Vec<Op>>) -> Vec<Notice> {
        let (deferred, _run) = mpsc::unbounded_channel();
        let waiters = Waiters::new(1, 1, deferred);
        let mut table = LockTable::default();
        let first = vec![acquire(HOLDER, origin(1, 1)), acquire(WAITER, origin(1, 7))];
        table.apply(&Batch { now: ClusterTime(10), ops: first });
        let mut notices = waiters.register(WAITER, lock(), 8);
        for (index, ops) in (2..).zip(entries) {
            let applied = table.apply(&Batch { now: ClusterTime(10), ops });
            waiters.notify_all(Position { term: 1, index }, &applied.events, &table);
        }
        std::iter::from_fn(|| notices.try_recv().ok()).map(|notice| *notice).collect()
    }

    #[test]
    fn a_call_gets_no_events_from_before_its_acquire() {
        let gives_up = || Op::Abandon { lock: lock(), key: WAITER, origin: origin(1, 7) };
        let asks_again = || acquire(WAITER, origin(1, 8));
        let free = || Op::Release { lock: lock(), key: HOLDER };
        for entries in [
            vec![vec![gives_up()], vec![asks_again()], vec![free()]],
            vec![vec![gives_up(), asks_again(), free()]],
            vec![vec![asks_again()], vec![gives_up(), free()]],
        ] {
            let heard = heard_by_one_who_asks_again(entries);
            assert!(matches!(heard[..], [Notice::Acquired { from_queue: true, .. }]), "{heard:?}");
        }
    }

    #[test]
    fn a_call_is_notified_when_its_wait_ends() {
        let wait_is_over = Op::Release { lock: lock(), key: WAITER };
        let heard = heard_by_one_who_asks_again(vec![vec![acquire(WAITER, origin(1, 8)), wait_is_over]]);
        assert!(matches!(heard[..], [Notice::Left(Cause::Released)]), "{heard:?}");
    }

    #[test]
    fn finished_calls_are_remembered_when_call_numbers_wrap() {
        let mut responded = FinishedCalls::default();
        let last = u32::try_from(FINISHED_MAX).unwrap();
        for ago in 0..last {
            responded.insert(u32::MAX - last + 1 + ago);
        }
        responded.insert(0);
        responded.insert(1);
        assert!(
            responded.numbers.contains(&0)
                && responded.numbers.contains(&1)
                && responded.numbers.contains(&u32::MAX)
        );
        assert!(!responded.numbers.contains(&(u32::MAX - last + 1)), "the oldest is forgotten");
        assert_eq!(responded.numbers.len(), FINISHED_MAX);
    }

    #[test]
    fn a_waiting_or_finished_call_keeps_its_grant() {
        assert_eq!(abandoned(Some(9), false), []);
        assert_eq!(abandoned(None, true), []);
    }
}
