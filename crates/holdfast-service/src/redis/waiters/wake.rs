//! Tracks clients that wait for a lock, and wakes them when their library's release script does not: after a
//! force-release, and when a native lock becomes free.

use std::convert::Infallible;

use bytes::Bytes;
use holdfast_api::RedisClients;
use holdfast_core::keys::Key;
use holdfast_core::{LockTable, WaitMethod};
use holdfast_replica::requests::Consistency;

use crate::redis::connection::caller::RedisCaller;
use crate::redis::pubsub::channels::{Subscriber, Topic};
use crate::redis::state::RedisService;
use crate::redis_clients::{Listen, POLL_INTERVAL, Registry, Signal, Sleep, Sleeping};

impl RedisService {
    /// Registers the callback that lists this node's open connections. Only the first call has an effect.
    pub fn list_connections_with(&self, list: impl Fn() -> Vec<RedisClients> + Send + Sync + 'static) {
        self.service.redis_clients.list_connections.get_or_init(|| Box::new(list));
    }

    /// Counts the client as a waiter for the lock that has one of these names.
    pub(super) fn begin_sleep(
        &self,
        caller: &RedisCaller,
        method: WaitMethod,
        names: &[String],
        wake: impl Fn() + Send + 'static,
    ) -> Option<Sleeping> {
        let clients = &self.service.redis_clients;
        let sleeping = clients.sleepers.begin(Sleep {
            owner: caller.owner.clone(),
            connection: caller.connection,
            method,
            locks: names.iter().filter_map(|name| Key::new(caller.db, name.as_bytes()).ok()).collect(),
            wake: Box::new(wake),
        })?;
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
        let listen = match topic {
            Topic::Channel => Listen::Channel,
            Topic::Pattern => Listen::Pattern,
        };
        match Signal::of(listen, &name) {
            Some(Signal::Lock { names, payload }) => {
                let wake = subscriber.sender(name.clone(), payload);
                let sleeping = self.begin_sleep(caller, WaitMethod::Subscribed, &names, wake);
                subscriber.sleeps.extend(sleeping.map(|sleeping| (name, sleeping)));
            }
            Some(Signal::Registry(registry)) => {
                let pattern = (topic == Topic::Pattern).then(|| name.clone());
                let registry = Registry::new(&caller.owner, &registry, pattern);
                let registry = self.service.redis_clients.registries.subscribed(registry);
                subscriber.registries[topic as usize].insert(name, registry);
            }
            None => {}
        }
    }

    pub(crate) async fn follow_holds(&self) -> Infallible {
        let clients = &self.service.redis_clients;
        let mut seen = 0;
        loop {
            tokio::time::sleep(POLL_INTERVAL).await;
            let copy = |table: &LockTable, now| clients.copy_table(table, now);
            let Ok(table) = self.service.replica.read(Consistency::Stale, copy).await else { continue };
            for message in clients.poll(&table, &mut seen) {
                if self.scripts.spring_keys.covers(&message.payload) {
                    self.channels.deliver_release(message);
                }
            }
        }
    }
}
