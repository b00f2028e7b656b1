//! Notes which clients wait for a lock, and wakes them when an operator ends its hold. No script signals that end.

use std::collections::BTreeSet;
use std::convert::Infallible;
use std::time::Duration;

use bytes::Bytes;
use holdfast_api::latest::RedisClients;
use holdfast_core::{Cause, EventKind, LockName, LockTable, WaitMethod};
use holdfast_replica::requests::Consistency;

use crate::redis::connection::caller::RedisCaller;
use crate::redis::pubsub::channels::{Subscriber, Topic};
use crate::redis::state::RedisService;
use crate::redis_clients::{Registry, Signal, Sleeping};

/// Looking at the events in intervals costs a grant nothing.
const INTERVAL: Duration = Duration::from_millis(200);
/// What Redisson publishes at a release.
const RELEASE_MESSAGE: &str = "0";

impl RedisService {
    /// Sets, once, who lists the open connections of this node. Each item is one connection.
    pub fn list_connections_with(&self, list: impl Fn() -> Vec<RedisClients> + Send + Sync + 'static) {
        self.service.redis_clients.list_connections.get_or_init(|| Box::new(list));
    }

    /// Counts the client as a waiter, if it seems to sleep for a lock.
    pub(crate) fn begin_sleep(
        &self,
        caller: &RedisCaller,
        signal: &Signal<'_>,
        wake: impl Fn() + Send + 'static,
    ) -> Option<Sleeping> {
        let clients = &self.service.redis_clients;
        let sleeping = clients.sleepers.begin(signal, &caller.owner, caller.connection, wake)?;
        clients.pollers.stop(&sleeping.key, caller.connection);
        Some(sleeping)
    }

    /// Notes a subscription on which the client may wait for locks.
    pub(crate) fn note_subscription(
        &self,
        caller: &RedisCaller,
        subscriber: &mut Subscriber,
        topic: Topic,
        name: Bytes,
    ) {
        if let Some(registry) = Registry::new(&caller.owner, &name, topic == Topic::Pattern) {
            let registry = self.service.redis_clients.registries.subscribed(registry);
            subscriber.registries[topic as usize].insert(name.clone(), registry);
        }
        if topic == Topic::Channel {
            let signal = Signal { method: WaitMethod::Subscribed, db: caller.db, name: &name };
            let sleeping =
                self.begin_sleep(caller, &signal, subscriber.sender(name.clone(), RELEASE_MESSAGE));
            subscriber.sleeps.extend(sleeping.map(|sleeping| (name, sleeping)));
        }
    }

    pub(crate) async fn follow_holds(&self) -> Infallible {
        let clients = &self.service.redis_clients;
        let mut seen = None;
        loop {
            tokio::time::sleep(INTERVAL).await;
            clients.pollers.prune();
            let locks = [clients.sleepers.locks_to_review(), clients.registries.locks_to_review()].concat();
            let look = |table: &LockTable, _| {
                let with_hold = |name: &LockName| (name.clone(), table.highest_of_holders(name));
                (table.event_history(), locks.iter().map(with_hold).collect::<Vec<_>>())
            };
            let Ok((events, holds)) = self.service.replica.read(Consistency::Stale, look).await else {
                continue;
            };
            let forced: BTreeSet<_> = events
                .rest_after(seen.replace(events.seq()).unwrap_or(0))
                .filter(|event| matches!(event.what, EventKind::Ended { cause: Cause::Forced, .. }))
                .map(|event| event.lock.clone())
                .collect();
            if !forced.is_empty() {
                clients.sleepers.wake(&forced);
                for message in clients.registries.release_messages(&forced) {
                    self.channels.deliver_release(message);
                }
            }
            clients.registries.review(&holds);
            clients.sleepers.review(holds);
        }
    }
}
