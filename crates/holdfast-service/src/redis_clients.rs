//! Tracks which Redis clients are connected, and which are waiting for a lock.
//!
//! Redis locks have no queue, so each node infers waiters from their commands: `pollers` retry, `sleepers` block on a
//! release signal, and `registries` covers Spring's shared subscription. This state is not replicated. Members query
//! each other for it. `wakeups` decides when the node must send a release signal itself.

mod pollers;
mod registries;
mod signals;
mod sleepers;
mod wakeups;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::future::ready;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use futures_util::StreamExt;
use holdfast_api::{RedisClients as OwnerConnections, RedisPortStatus};
use holdfast_core::keys::Key;
use holdfast_core::{LockName, Owner, RedisWaiter, RedisWaiters, covers_owner};
use holdfast_replica::start::NodeReplica;
use parking_lot::Mutex;
use tokio::time::Instant;

use self::pollers::Pollers;
pub(crate) use self::pollers::{Blocker, RefusedAcquire};
use self::registries::Registries;
pub(crate) use self::registries::{Registry, ReleaseMessage};
pub(crate) use self::signals::{Listen, Signal};
use self::sleepers::Sleepers;
pub(crate) use self::sleepers::{Sleep, Sleeping};
pub(crate) use self::wakeups::POLL_INTERVAL;
use crate::metrics::RedisMetrics;
use crate::peer_query::{Payload, PeerQuery};

const TIMEOUT: Duration = Duration::from_millis(500);
const REFRESH_INTERVAL: Duration = Duration::from_secs(1);
/// The waiters of a member that does not answer are forgotten after this time.
const FORGOTTEN_AFTER: Duration = Duration::from_secs(5);
/// The approximate size limit for one member's list of waiters or of owners.
const REPORT_BYTES_MAX: usize = 512 << 10;

/// Lists the open connections of this node, one item for each.
pub(crate) type ListConnections = Box<dyn Fn() -> Vec<OwnerConnections> + Send + Sync>;

/// The waiters of one lock, or of all.
const WAITERS: PeerQuery<RedisClients, Option<LockName>, RedisWaiters> =
    PeerQuery::new(&[0x7f, 0], |clients, only| by_lock(longest(clients.own_waiters(only.as_ref()))));
const PORT: PeerQuery<RedisClients, (), PortReport> =
    PeerQuery::new(&[0x7f, 1], |clients, ()| clients.own_port());
/// The number of connections whose label matches this owner.
const CONNECTIONS: PeerQuery<RedisClients, String, u64> =
    PeerQuery::new(&[0x7f, 2], |clients, owner| clients.own_connections_of(&owner));

/// A member's port, and its owners with the most connections.
type PortReport = Option<(RedisPortStatus, Vec<OwnerConnections>)>;

pub(crate) struct RedisClients {
    node_id: u64,
    metrics: Arc<RedisMetrics>,
    pub(crate) pollers: Pollers,
    pub(crate) registries: Registries,
    pub(crate) sleepers: Arc<Sleepers>,
    /// Unset without a Redis port.
    pub(crate) list_connections: OnceLock<ListConnections>,
    /// The last reply of each other member that has a Redis port.
    reported: Mutex<BTreeMap<u64, (Instant, RedisWaiters)>>,
}

impl RedisClients {
    pub(crate) fn new(node_id: u64, metrics: Arc<RedisMetrics>) -> Self {
        Self {
            node_id,
            metrics,
            pollers: Pollers::default(),
            registries: Registries::default(),
            sleepers: Arc::default(),
            list_connections: OnceLock::new(),
            reported: Mutex::default(),
        }
    }

    /// Records a failed lock attempt.
    pub(crate) fn refused(&self, acquire: &RefusedAcquire, owner: &Owner, connection: u64) {
        let name = acquire.key.display_name();
        let is_retry = self.pollers.refused(&name, acquire, owner, connection);
        if acquire.blocker == Blocker::PlainKey {
            return;
        }
        self.sleepers.refused(acquire, owner, connection);
        if self.registries.refused(acquire, owner, connection, is_retry) {
            self.pollers.stop(&acquire.key, connection);
        }
    }

    /// Records that the connection has acquired a lock.
    pub(crate) fn granted(&self, key: &Key, connection: u64) {
        self.pollers.stop(key, connection);
        self.sleepers.granted(key, connection);
        self.registries.granted(key, connection);
    }

    /// Keeps the waiters of the other members current. Never returns.
    pub(crate) async fn follow_members(&self, replica: &NodeReplica) {
        loop {
            tokio::time::sleep(REFRESH_INTERVAL).await;
            let replies = ask(replica, WAITERS, &None).await;
            let mut reported = self.reported.lock();
            reported.extend(replies.into_iter().map(|(node, waiters)| (node, (Instant::now(), waiters))));
            reported.retain(|_, (at, _)| at.elapsed() < FORGOTTEN_AFTER);
        }
    }

    /// The waiters of one lock, or of all. Data from other members is about a second old.
    pub(crate) fn waiters(&self, only: Option<&LockName>) -> RedisWaiters {
        let mut all = self.own_waiters(only);
        for (at, waiters) in self.reported.lock().values() {
            for (name, waiters) in selected(waiters, only) {
                let aged = |waiter: &RedisWaiter| RedisWaiter {
                    waiting_ms: waiter.waiting_ms + ms_since(*at),
                    ..waiter.clone()
                };
                all.extend(waiters.iter().map(|waiter| (name.clone(), aged(waiter))));
            }
        }
        by_lock(all)
    }

    /// The waiters of one lock, as the members report them now.
    pub(crate) async fn current_waiters(&self, replica: &NodeReplica, name: &LockName) -> RedisWaiters {
        let mut all = self.own_waiters(Some(name));
        for (_, waiters) in ask(replica, WAITERS, &Some(name.clone())).await {
            all.extend(waiters.into_values().flatten().map(|waiter| (name.clone(), waiter)));
        }
        by_lock(all)
    }

    /// Returns the Redis port status of each responding member, and the owners, with the most connections first.
    pub(crate) async fn ports(&self, replica: &NodeReplica) -> (Vec<RedisPortStatus>, Vec<OwnerConnections>) {
        let mut reports = ask(replica, PORT, &()).await;
        reports.insert(self.node_id, self.own_port());
        let (nodes, owners): (Vec<_>, Vec<_>) = reports.into_values().flatten().unzip();
        (nodes, by_owner(owners.concat()))
    }

    /// Counts an owner's open connections on all responding members.
    pub(crate) async fn connections_of(&self, replica: &NodeReplica, owner: &str) -> u64 {
        let others = ask(replica, CONNECTIONS, &owner.into()).await;
        self.own_connections_of(owner) + others.values().sum::<u64>()
    }

    /// Registers the handlers for queries from other members.
    pub(crate) fn handle_member_queries(self: &Arc<Self>, replica: &NodeReplica) {
        WAITERS.serve(replica, self);
        PORT.serve(replica, self);
        CONNECTIONS.serve(replica, self);
    }

    fn own_waiters(&self, only: Option<&LockName>) -> Vec<(LockName, RedisWaiter)> {
        let mut waiters = self.sleepers.waiters(only);
        waiters.extend(self.registries.waiters(only));
        // A client often retries on another connection before it blocks, and should not also be listed as a poller.
        let sleeping: BTreeSet<_> =
            waiters.iter().map(|(name, it)| (name.clone(), it.owner.clone())).collect();
        waiters.extend(
            self.pollers.waiters(only, |name, owner| sleeping.contains(&(name.clone(), owner.clone()))),
        );
        waiters
    }

    fn own_port(&self) -> PortReport {
        let (mut owners, mut bytes) = (by_owner(self.list_connections.get()?()), 0);
        owners.retain(|it| {
            bytes += it.owner.len() + it.library.len() + 3 * size_of::<u64>();
            bytes <= REPORT_BYTES_MAX
        });
        Some((self.metrics.report(self.node_id), owners))
    }

    fn own_connections_of(&self, owner: &str) -> u64 {
        let all = self.list_connections.get().map(|list| list()).unwrap_or_default();
        all.iter().filter(|connection| covers_owner(owner, &connection.owner)).count() as u64
    }
}

impl fmt::Debug for RedisClients {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("RedisClients").finish_non_exhaustive()
    }
}

/// Collects the responses that arrive in time. Members with an older version or no Redis port are omitted.
async fn ask<Q: Payload, A: Payload>(
    replica: &NodeReplica,
    peer_query: PeerQuery<RedisClients, Q, A>,
    argument: &Q,
) -> BTreeMap<u64, A> {
    let replies = peer_query.ask(replica, argument, TIMEOUT, &BTreeSet::new());
    replies
        .filter_map(|(node, response)| ready(response.ok().map(|response| (node, response))))
        .collect()
        .await
}

/// The longest waits that fit into a report.
fn longest(mut waiters: Vec<(LockName, RedisWaiter)>) -> Vec<(LockName, RedisWaiter)> {
    waiters.sort_by_key(|(_, waiter)| std::cmp::Reverse(waiter.waiting_ms));
    let mut bytes = 0;
    waiters.retain(|(name, waiter)| {
        bytes += name.as_str().len() + waiter.owner.as_str().len() + size_of::<u64>();
        bytes <= REPORT_BYTES_MAX
    });
    waiters
}

fn by_lock(mut waiters: Vec<(LockName, RedisWaiter)>) -> RedisWaiters {
    waiters.sort_by_key(|(_, waiter)| std::cmp::Reverse(waiter.waiting_ms));
    let mut locks = RedisWaiters::new();
    for (name, waiter) in waiters {
        locks.entry(name).or_default().push(waiter);
    }
    locks
}

/// Sums up connections by owner, with the most connections first.
fn by_owner(connections: Vec<OwnerConnections>) -> Vec<OwnerConnections> {
    let mut owners = BTreeMap::<String, OwnerConnections>::new();
    for part in connections {
        let sum = owners.entry(part.owner.clone()).or_default();
        sum.owner = part.owner;
        sum.connections += part.connections;
        sum.blocked += part.blocked;
        sum.subscribed += part.subscribed;
        if sum.library.is_empty() {
            sum.library = part.library;
        }
    }
    let mut owners: Vec<_> = owners.into_values().collect();
    owners.sort_by_key(|owner| std::cmp::Reverse(owner.connections));
    owners
}

fn selected<'a, V>(
    locks: &'a BTreeMap<LockName, V>,
    only: Option<&LockName>,
) -> impl Iterator<Item = (&'a LockName, &'a V)> + use<'a, V> {
    match only {
        Some(name) => locks.range::<LockName, _>(name..=name),
        None => locks.range::<LockName, _>(..),
    }
}

fn ms_since(at: Instant) -> u64 {
    at.elapsed().as_millis() as u64
}
