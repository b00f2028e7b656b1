//! Tracks open connections, and closes idle ones after a timeout or at the connection limit.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, SystemTime};

use tokio::task::AbortHandle;
use tokio::time::Instant;

use super::connection::Connection;
use crate::tls::ExpiringClients;

/// A new connection is not evicted for this long, so that it can send its first request.
const GRACE: Duration = Duration::from_secs(1);
/// The same for a handshake that waits for a thread, as every handshake does for a moment.
const QUEUED_GRACE: Duration = Duration::from_millis(100);
/// A node that is full of idle connections evicts them to make room for this many handshakes in progress, or for one in
/// [`HANDSHAKES_SHARE`] of its connections if that is more.
const HANDSHAKES_MIN: usize = 8;
const HANDSHAKES_SHARE: usize = 32;
/// A connection that is idle for this long is evicted even before a handshake. If it has a lease, that lease is long.
const LONG_IDLE: Duration = Duration::from_secs(60);
/// The timeout for an incomplete request head. The sweep may add half a minute.
const HEAD_TIMEOUT: Duration = Duration::from_secs(60);

/// All open connections, by age.
#[derive(Clone, Debug)]
pub(super) struct ConnectionRegistry(Arc<Mutex<Table>>);

#[derive(Debug, Default)]
struct Table {
    /// The timeout for a connection without a request. The sweep may add half a minute.
    idle_timeout: Duration,
    open: BTreeMap<u64, Tracked>,
    /// The connections that were handshaking when they were last checked.
    handshakes: BTreeSet<u64>,
    /// The connections that the sweep found idle for [`LONG_IDLE`].
    long_idle: BTreeSet<u64>,
    is_eviction_postponed: bool,
    last: u64,
    /// The clock hand of the eviction: where its last search ended.
    hand: u64,
    /// The position of the idle sweep, and how many connections it checks per call.
    sweep: (u64, u128),
}

#[derive(Debug)]
struct Tracked {
    connection: Arc<Connection>,
    /// The activity counter at the last eviction search.
    seen: u64,
    since: Instant,
    /// The activity counter and the time when the sweep last found the connection in use.
    active: (u64, Instant),
    go_away_requested: bool,
    task: AbortHandle,
}

/// Removes its connection from the registry when dropped.
#[derive(Debug)]
pub(super) struct Registration {
    registry: ConnectionRegistry,
    serial: u64,
}

impl ConnectionRegistry {
    pub(super) fn new(idle_timeout: Duration) -> Self {
        Self(Arc::new(Mutex::new(Table { idle_timeout, ..Table::default() })))
    }

    /// Registers a connection and spawns its task, which must keep the registration.
    pub(super) fn register(
        &self,
        connection: Arc<Connection>,
        spawn: impl FnOnce(Registration) -> AbortHandle,
    ) {
        // The task deregisters under the same lock, so it cannot do so before the insertion.
        let mut table = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        table.last += 1;
        let serial = table.last;
        let task = spawn(Registration { registry: self.clone(), serial });
        table.handshakes.extend(connection.is_handshaking.get().then_some(serial));
        let now = Instant::now();
        let tracked =
            Tracked { connection, seen: 0, since: now, active: (0, now), go_away_requested: false, task };
        table.open.insert(serial, tracked);
    }

    /// Closes up to `wanted` connections, and returns how many it closed.
    ///
    /// Long-idle connections go first. Unfinished handshakes are next, so that a storm of them does not evict a holder
    /// between its renewals. Then come the other connections without a request, least recently used first.
    pub(super) fn evict(&self, wanted: usize) -> usize {
        let mut table = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let (mut closed, start) = (table.evict_long_idle(wanted), table.hand);
        closed += table.evict_handshakes(wanted - closed);
        table.is_eviction_postponed = closed < wanted && table.is_busy_with_handshakes();
        if table.is_eviction_postponed {
            return closed;
        }
        // The first pass gives recently used connections a second chance.
        for _ in 0..2 {
            closed += table.search(wanted - closed, (Bound::Excluded(start), Bound::Unbounded));
            closed += table.search(wanted - closed, (Bound::Unbounded, Bound::Included(start)));
        }
        closed
    }

    /// Whether the last eviction stopped at handshakes that were too new to close. It should be retried soon.
    pub(super) fn is_eviction_postponed(&self) -> bool {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).is_eviction_postponed
    }

    /// Closes connections whose certificate is revoked, expired or no longer trusted, even during a request. Records the
    /// certificates that expire soon.
    pub(super) fn check_certificates(&self, expiring: &ExpiringClients) {
        let now = SystemTime::now();
        self.0.lock().unwrap_or_else(PoisonError::into_inner).open.retain(
            |_, Tracked { connection, task, .. }| {
                let Some(Some(certificate)) = connection.tls.get() else { return true };
                expiring.note_connection(certificate, now);
                let Err(reason) = certificate.check(now) else { return true };
                task.abort();
                tracing::warn!(
                    client = connection.client_address().map(|address| address.to_string()),
                    "client connection closed: {reason}"
                );
                false
            },
        );
    }

    /// Checks the next few connections and closes those that have timed out. Returns how many it closed.
    ///
    /// Call it once per `interval`. A full sweep then takes half of [`HEAD_TIMEOUT`]. A timer per connection would
    /// wake tens of thousands of waiting clients.
    pub(super) fn close_idle(&self, interval: Duration) -> usize {
        let mut table = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let needed = table.open.len() as u128 * interval.as_millis() / (HEAD_TIMEOUT / 2).as_millis() + 1;
        // The rate does not drop during a sweep, although connections are closed. Otherwise the sweep would slow
        // down.
        table.sweep.1 = table.sweep.1.max(needed);
        (0..table.sweep.1).filter(|_| table.sweep_next()).count()
    }
}

impl Table {
    fn evict_long_idle(&mut self, wanted: usize) -> usize {
        let mut closed = 0;
        while closed < wanted
            && let Some(serial) = self.long_idle.pop_first()
        {
            if let Entry::Occupied(tracked) = self.open.entry(serial)
                && tracked.get().is_long_idle()
            {
                tracked.remove().task.abort();
                closed += 1;
            }
        }
        closed
    }

    /// Closes up to `wanted` unfinished handshakes whose grace period is over, oldest first.
    fn evict_handshakes(&mut self, wanted: usize) -> usize {
        let (mut closed, mut last, now) = (0, 0, Instant::now());
        while closed < wanted
            && let Some(&serial) = self.handshakes.range(last + 1..).next()
        {
            last = serial;
            if let Entry::Occupied(tracked) = self.open.entry(serial)
                && tracked.get().connection.is_handshaking.get()
            {
                let Tracked { connection, since, .. } = tracked.get();
                if now < connection.queued_since().map_or(*since + GRACE, |queued| queued + QUEUED_GRACE) {
                    continue;
                }
                tracked.remove().task.abort();
                closed += 1;
            }
            self.handshakes.remove(&serial);
        }
        closed
    }

    fn is_busy_with_handshakes(&self) -> bool {
        let is_queued =
            |serial| self.open.get(serial).is_some_and(|tracked| tracked.connection.queued_since().is_some());
        self.handshakes.len() > HANDSHAKES_MIN.max(self.open.len() / HANDSHAKES_SHARE)
            || self.handshakes.iter().any(is_queued)
    }

    fn search(&mut self, wanted: usize, range: (Bound<u64>, Bound<u64>)) -> usize {
        let mut closed = Vec::new();
        for (serial, tracked) in self.open.range_mut(range) {
            if closed.len() == wanted {
                break;
            }
            self.hand = *serial;
            let activity = tracked.connection.activity();
            let was_active = std::mem::replace(&mut tracked.seen, activity) != activity;
            if !was_active && !tracked.connection.is_busy() && tracked.since.elapsed() >= GRACE {
                tracked.task.abort();
                closed.push(*serial);
            }
        }
        for serial in &closed {
            self.open.remove(serial);
        }
        closed.len()
    }

    /// Checks the next connection of the sweep. Returns true if it has timed out.
    fn sweep_next(&mut self) -> bool {
        let mut rest = self.open.range((Bound::Excluded(self.sweep.0), Bound::Unbounded));
        let Some((&serial, _)) = rest.next() else {
            self.sweep = (0, 0);
            return false;
        };
        self.sweep.0 = serial;
        let Entry::Occupied(mut tracked) = self.open.entry(serial) else { return false };
        let is_idle = tracked.get_mut().has_timed_out(self.idle_timeout);
        self.long_idle.extend(tracked.get().is_long_idle().then_some(serial));
        if is_idle && !tracked.get_mut().request_go_away() {
            tracked.remove().task.abort();
        }
        is_idle
    }
}

impl Tracked {
    fn is_long_idle(&self) -> bool {
        let (activity, since) = self.active;
        activity == self.connection.activity() && !self.connection.is_busy() && since.elapsed() >= LONG_IDLE
    }

    /// Asks a multiplexed connection, once, to close gracefully. Returns false if the task must be aborted instead.
    fn request_go_away(&mut self) -> bool {
        self.active.1 = Instant::now();
        self.connection.go_away.notify_one();
        !std::mem::replace(&mut self.go_away_requested, true) && self.connection.is_multiplexed.get()
    }

    fn has_timed_out(&mut self, idle_timeout: Duration) -> bool {
        let activity = self.connection.activity();
        if self.active.0 != activity || self.connection.is_busy() || self.connection.may_idle.get() {
            self.active = (activity, Instant::now());
        }
        let has_partial_head = self.connection.has_new_bytes.get() && !self.connection.is_multiplexed.get();
        let limit = if has_partial_head { HEAD_TIMEOUT.min(idle_timeout) } else { idle_timeout };
        self.active.1.elapsed() >= limit
    }
}

impl Drop for Registration {
    fn drop(&mut self) {
        let mut table = self.registry.0.lock().unwrap_or_else(PoisonError::into_inner);
        table.open.remove(&self.serial);
        table.handshakes.remove(&self.serial);
        table.long_idle.remove(&self.serial);
    }
}

#[cfg(test)]
mod tests {
    use tokio::task::JoinSet;

    use super::*;

    const IDLE_TIMEOUT: Duration = Duration::from_secs(660);

    impl Default for ConnectionRegistry {
        fn default() -> Self {
            Self::new(IDLE_TIMEOUT)
        }
    }

    fn open(registry: &ConnectionRegistry, tasks: &mut JoinSet<()>) -> Arc<Connection> {
        register(registry, tasks, Arc::default())
    }

    fn begin_handshake(registry: &ConnectionRegistry, tasks: &mut JoinSet<()>) -> Arc<Connection> {
        let connection = Arc::<Connection>::default();
        connection.is_handshaking.set(true);
        register(registry, tasks, connection)
    }

    fn serials(registry: &ConnectionRegistry) -> Vec<u64> {
        registry.0.lock().unwrap().open.keys().copied().collect()
    }

    fn register(
        registry: &ConnectionRegistry,
        tasks: &mut JoinSet<()>,
        connection: Arc<Connection>,
    ) -> Arc<Connection> {
        registry.register(Arc::clone(&connection), |entry| {
            tasks.spawn(async move {
                let _entry = entry;
                std::future::pending().await
            })
        });
        connection
    }

    #[tokio::test(start_paused = true)]
    async fn idle_connections_are_evicted_unused_first_and_never_during_a_request() {
        let (registry, mut tasks) = (ConnectionRegistry::default(), JoinSet::new());
        let busy = open(&registry, &mut tasks);
        let _request = busy.begin();
        let used = open(&registry, &mut tasks);
        drop(used.begin());
        let _idle = [open(&registry, &mut tasks), open(&registry, &mut tasks)];
        tokio::time::advance(GRACE).await;
        assert_eq!(registry.evict(2), 2);
        for _ in 0..2 {
            assert!(tasks.join_next().await.unwrap().unwrap_err().is_cancelled());
        }
        assert_eq!(serials(&registry), [1, 2]);
        assert_eq!(registry.evict(2), 1, "the one with a request stays");
        assert_eq!(serials(&registry), [1]);
    }

    #[tokio::test(start_paused = true)]
    async fn a_new_connection_is_not_evicted_during_its_grace_period() {
        let (registry, mut tasks) = (ConnectionRegistry::default(), JoinSet::new());
        let _state = open(&registry, &mut tasks);
        assert_eq!(registry.evict(1), 0);
        tokio::time::advance(GRACE).await;
        assert_eq!(registry.evict(1), 1);
    }

    #[tokio::test(start_paused = true)]
    async fn the_oldest_queued_handshake_is_evicted_before_any_established_connection() {
        let (registry, mut tasks) = (ConnectionRegistry::default(), JoinSet::new());
        begin_handshake(&registry, &mut tasks).is_handshaking.set(false);
        tokio::time::advance(GRACE).await;
        for is_queued in [false, true, true] {
            begin_handshake(&registry, &mut tasks).set_queued_since(is_queued.then(Instant::now));
        }
        assert_eq!((registry.evict(1), registry.is_eviction_postponed()), (0, true));
        tokio::time::advance(QUEUED_GRACE).await;
        for left in [&[1, 2, 4][..], &[1, 2], &[2]] {
            assert_eq!((registry.evict(1), registry.is_eviction_postponed()), (1, false));
            assert_eq!(serials(&registry), left);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_crowd_of_stalled_handshakes_evicts_no_established_connection() {
        let (registry, mut tasks) = (ConnectionRegistry::default(), JoinSet::new());
        open(&registry, &mut tasks);
        tokio::time::advance(GRACE).await;
        for _ in 0..=HANDSHAKES_MIN {
            begin_handshake(&registry, &mut tasks);
        }
        assert_eq!(registry.evict(1), 0);
        tokio::time::advance(GRACE).await;
        assert_eq!(registry.evict(1), 1);
        assert_eq!(serials(&registry)[..2], [1, 3]);
    }

    #[tokio::test(start_paused = true)]
    async fn a_late_hello_gets_its_grace_period_in_the_queue() {
        let (registry, mut tasks) = (ConnectionRegistry::default(), JoinSet::new());
        let connection = begin_handshake(&registry, &mut tasks);
        tokio::time::advance(2 * QUEUED_GRACE).await;
        connection.set_queued_since(Some(Instant::now()));
        assert_eq!(registry.evict(1), 0);
    }

    #[tokio::test(start_paused = true)]
    async fn a_long_idle_connection_is_evicted_before_a_handshake_unless_it_is_used_again() {
        let (registry, mut tasks) = (ConnectionRegistry::default(), JoinSet::new());
        let [used, _forgotten] = [(); 2].map(|()| open(&registry, &mut tasks));
        closed_within(&registry, 2 * LONG_IDLE).await;
        drop(used.begin());
        begin_handshake(&registry, &mut tasks).set_queued_since(Some(Instant::now()));
        tokio::time::advance(GRACE).await;
        assert_eq!((registry.evict(1), serials(&registry)), (1, vec![1, 3]));
        assert_eq!((registry.evict(1), serials(&registry)), (1, vec![1]));
    }

    /// Sweeps for this long. Returns how many connections timed out.
    async fn closed_within(registry: &ConnectionRegistry, span: Duration) -> usize {
        const INTERVAL: Duration = Duration::from_millis(250);
        let end = Instant::now() + span;
        let mut closed = 0;
        while Instant::now() < end {
            tokio::time::advance(INTERVAL).await;
            closed += registry.close_idle(INTERVAL);
        }
        closed
    }

    #[tokio::test(start_paused = true)]
    async fn connections_without_a_request_are_closed_after_the_idle_timeout() {
        let (registry, mut tasks) = (ConnectionRegistry::default(), JoinSet::new());
        let idle: Vec<_> = (0..1_000).map(|_| open(&registry, &mut tasks)).collect();
        assert_eq!(closed_within(&registry, IDLE_TIMEOUT - Duration::from_secs(1)).await, 0);
        assert_eq!(closed_within(&registry, HEAD_TIMEOUT).await, idle.len());
        assert!(registry.0.lock().unwrap().open.is_empty());
    }

    #[tokio::test(start_paused = true)]
    async fn an_idle_timeout_of_a_day_holds_for_few_connections_and_for_many() {
        let day = Duration::from_hours(24);
        for count in [1, 1_000] {
            let registry = ConnectionRegistry::new(day);
            let mut tasks = JoinSet::new();
            let _idle: Vec<_> = (0..count).map(|_| open(&registry, &mut tasks)).collect();
            assert_eq!(closed_within(&registry, HEAD_TIMEOUT).await, 0);
            tokio::time::advance(day - 2 * HEAD_TIMEOUT - Duration::from_secs(1)).await;
            assert_eq!(closed_within(&registry, HEAD_TIMEOUT).await, 0);
            assert_eq!(closed_within(&registry, HEAD_TIMEOUT).await, count);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_connection_that_waits_for_a_lock_is_never_idle() {
        let (registry, mut tasks) = (ConnectionRegistry::default(), JoinSet::new());
        let connection = open(&registry, &mut tasks);
        let request = connection.begin();
        assert_eq!(closed_within(&registry, IDLE_TIMEOUT * 10).await, 0);
        drop(request); // The connection is idle from now on.
        assert_eq!(closed_within(&registry, IDLE_TIMEOUT - Duration::from_secs(1)).await, 0);
        assert_eq!(closed_within(&registry, HEAD_TIMEOUT).await, 1);
    }

    #[tokio::test(start_paused = true)]
    async fn a_connection_that_may_idle_has_no_timeout_and_can_be_evicted() {
        let (registry, mut tasks) = (ConnectionRegistry::default(), JoinSet::new());
        open(&registry, &mut tasks).may_idle.set(true);
        assert_eq!(closed_within(&registry, IDLE_TIMEOUT * 2).await, 0);
        assert_eq!(registry.evict(1), 1);
    }

    #[tokio::test(start_paused = true)]
    async fn an_idle_http2_connection_gets_goaway_before_it_is_aborted() {
        let (registry, mut tasks) = (ConnectionRegistry::default(), JoinSet::new());
        let connection = open(&registry, &mut tasks);
        connection.is_multiplexed.set(true);
        assert_eq!(closed_within(&registry, IDLE_TIMEOUT + HEAD_TIMEOUT).await, 1);
        connection.go_away.notified().await;
        assert_eq!(registry.0.lock().unwrap().open.len(), 1);
        assert_eq!(closed_within(&registry, IDLE_TIMEOUT + HEAD_TIMEOUT).await, 1);
        assert!(registry.0.lock().unwrap().open.is_empty());
    }

    #[tokio::test]
    async fn a_connection_that_has_ended_is_forgotten() {
        let (registry, mut tasks) = (ConnectionRegistry::default(), JoinSet::new());
        registry.register(Arc::default(), |entry| tasks.spawn(async move { drop(entry) }));
        tasks.join_next().await.unwrap().unwrap();
        assert!(registry.0.lock().unwrap().open.is_empty());
    }
}
