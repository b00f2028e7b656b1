//! Queries between nodes for state that is not replicated: scripts, addresses, subscribers and blocked clients.

use std::collections::{BTreeMap, BTreeSet};
use std::future::ready;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::{Stream, StreamExt};
use holdfast_core::ClusterVersion;
use holdfast_core::keys::Key;
use holdfast_redis::CHANNEL_LEN_MAX;
use holdfast_replica::start::NodeReplica;
use parking_lot::{Mutex, MutexGuard};
use serde::{Deserialize, Serialize};
use tokio::time::Instant;

use crate::peer_query::{NoResponse, Payload, PeerQuery};
use crate::redis::pubsub::channels::{Channels, Topic};
use crate::redis::scripts::cache::ScriptCache;
use crate::redis::waiters::key_listeners::{KeyListeners, Ticket};

const TIMEOUT: Duration = Duration::from_millis(500);
/// The work budget for pattern matching in one query.
const COUNTING_WORK_MAX: u64 = 128_000;
/// How long a member can be unresponsive before it is marked as down, and before it is forgotten.
const DOWN_AFTER: Duration = Duration::from_secs(3);
const FORGOTTEN_AFTER: Duration = Duration::from_secs(60);

/// A node's advertised `HOST:PORT` addresses. A disabled port has none.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RedisAddresses {
    /// The Redis port.
    pub redis: Option<String>,
    /// The Sentinel port.
    pub sentinel: Option<String>,
}

/// The Redis port or the Sentinel port of a member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MemberPort {
    /// The member.
    pub node_id: u64,
    /// `HOST:PORT`.
    pub address: String,
    /// Whether the member has responded recently.
    pub is_up: bool,
}

/// Hashes of scripts, channels or patterns.
type Names = Vec<Vec<u8>>;

const ADDRESSES: PeerQuery<RedisAddresses, (), RedisAddresses> = PeerQuery::new(&[0], |own, ()| own.clone());
/// The text of the script with this hash.
const SCRIPT: PeerQuery<ScriptCache, Vec<u8>, Option<Vec<u8>>> =
    PeerQuery::new(&[1], |scripts, sha| scripts.get(&sha).map(|known| known.text().to_vec()));
const HAS_SCRIPTS: PeerQuery<ScriptCache, Names, Vec<bool>> =
    PeerQuery::new(&[2], |scripts, hashes| hashes.iter().map(|sha| scripts.get(sha).is_some()).collect());
const LOAD_SCRIPT: PeerQuery<ScriptCache, Vec<u8>, ()> =
    PeerQuery::new(&[3], |scripts, text| scripts.add_text(text.into()));
const FLUSH_SCRIPTS: PeerQuery<ScriptCache, (), ()> = PeerQuery::new(&[4], |scripts, ()| scripts.clear());
const FIRST_WAITER: PeerQuery<KeyListeners, Key, Option<Ticket>> =
    PeerQuery::new(&[5], |listeners, list| listeners.first_waiter(&list));
/// The subscriber count of each channel. This query and the following ones were added in cluster version 4.
const SUBSCRIBERS: PeerQuery<Channels, Names, Vec<usize>> =
    PeerQuery::new(&[6], |channels, names| channels.subscribers_of(&names));
/// The number of subscriptions that a message on each channel reaches.
const RECEIVERS: PeerQuery<Channels, Names, Vec<usize>> = PeerQuery::new(&[7], |channels, names| {
    let mut work_left = COUNTING_WORK_MAX;
    names.iter().map(|name| channels.receivers(name, &mut work_left)).collect()
});
/// The channels or patterns that match a pattern; none if they are too many.
const NAMES: PeerQuery<Channels, (Topic, Vec<u8>), Option<Names>> =
    PeerQuery::new(&[8], |channels, (topic, pattern)| channels.names(topic, &pattern));

pub(crate) struct Peers {
    replica: NodeReplica,
    /// What Sentinel clients are told about this node.
    pub(crate) own: Arc<RedisAddresses>,
    directory: Mutex<Directory>,
}

#[derive(Default)]
struct Directory {
    addresses: BTreeMap<u64, (RedisAddresses, Instant)>,
    /// Members whose last address query timed out. Best-effort queries skip them, so that clients do not wait.
    silent: BTreeSet<u64>,
}

impl Peers {
    /// Registers the handlers for queries from other members.
    pub(crate) fn new(
        replica: NodeReplica,
        own: RedisAddresses,
        scripts: Arc<ScriptCache>,
        listeners: Arc<KeyListeners>,
        channels: Arc<Channels>,
    ) -> Self {
        let own = Arc::new(own);
        ADDRESSES.serve(&replica, &own);
        SCRIPT.serve(&replica, &scripts);
        HAS_SCRIPTS.serve(&replica, &scripts);
        LOAD_SCRIPT.serve(&replica, &scripts);
        FLUSH_SCRIPTS.serve(&replica, &scripts);
        FIRST_WAITER.serve(&replica, &listeners);
        SUBSCRIBERS.serve(&replica, &channels);
        RECEIVERS.serve(&replica, &channels);
        NAMES.serve(&replica, &channels);
        Self { replica, own, directory: Mutex::default() }
    }

    pub(crate) async fn share_script(&self, text: &[u8]) {
        self.ask(LOAD_SCRIPT, &text.into()).count().await;
    }

    pub(crate) async fn flush_scripts(&self) {
        self.ask(FLUSH_SCRIPTS, &()).count().await;
    }

    pub(crate) async fn fetch_script(&self, sha: &[u8]) -> Option<Bytes> {
        self.ask(SCRIPT, &sha.into()).filter_map(ready).next().await.map(Bytes::from)
    }

    /// Sets the flag of each hash whose script another member has.
    pub(crate) async fn find_scripts(&self, hashes: Vec<Vec<u8>>, exist: &mut [bool]) {
        let mut replies = self.ask(HAS_SCRIPTS, &hashes);
        while let Some(response) = replies.next().await {
            exist.iter_mut().zip(response).for_each(|(exists, there)| *exists |= there);
        }
    }

    /// Returns the earliest waiter for this list among the other members that respond.
    pub(crate) async fn first_waiter(&self, key: &Key) -> Option<Ticket> {
        let firsts: Vec<_> = self.ask(FIRST_WAITER, key).collect().await;
        firsts.into_iter().flatten().min()
    }

    /// Counts the receivers of each channel on the other members that respond.
    pub(crate) async fn count_receivers(&self, mut channels: Vec<Vec<u8>>) -> Vec<usize> {
        for channel in &mut channels {
            channel.truncate(CHANNEL_LEN_MAX); // A message on a longer one is refused anyway.
        }
        let none = vec![0; channels.len()];
        add_up(none, self.ask(RECEIVERS, &channels).collect().await)
    }

    /// Adds the other members' subscriber counts to `own`. Fails with the id of a member that did not respond.
    pub(crate) async fn add_subscribers(
        &self,
        channels: Vec<Vec<u8>>,
        own: Vec<usize>,
    ) -> Result<Vec<usize>, u64> {
        Ok(add_up(own, self.ask_all(SUBSCRIBERS, &channels).await?))
    }

    /// Runs [`Channels::names`] on the other members. Fails with the id of a member that did not respond.
    pub(crate) async fn names(&self, topic: Topic, pattern: &[u8]) -> Result<Vec<Option<Vec<Vec<u8>>>>, u64> {
        self.ask_all(NAMES, &(topic, pattern.into())).await
    }

    /// Asks all members for their addresses.
    pub(crate) async fn refresh(&self) {
        let asked = Instant::now();
        let mut replies = ADDRESSES.ask(&self.replica, &(), TIMEOUT, &BTreeSet::new());
        while let Some((node, response)) = replies.next().await {
            let mut directory = self.directory();
            directory.silent.remove(&node);
            if response != Err(NoResponse::Silent) {
                directory.addresses.insert(node, (response.unwrap_or_default(), Instant::now()));
            } else if asked.elapsed() >= TIMEOUT / 2 {
                directory.silent.insert(node);
            }
        }
        self.directory().addresses.retain(|_, (_, seen)| seen.elapsed() < FORGOTTEN_AFTER);
    }

    /// Returns `None` if the member has not reported its addresses yet.
    pub(crate) fn addresses_of(&self, node: u64) -> Option<RedisAddresses> {
        self.directory().addresses.get(&node).map(|(addresses, _)| addresses.clone())
    }

    /// Lists the other members' Redis ports or Sentinel ports, as selected by `choose`.
    pub(crate) fn ports(&self, choose: fn(&RedisAddresses) -> Option<String>) -> Vec<MemberPort> {
        let port = |(node, (addresses, seen)): (&u64, &(RedisAddresses, Instant))| {
            let (address, is_up) = (choose(addresses)?, seen.elapsed() < DOWN_AFTER);
            Some(MemberPort { node_id: *node, address, is_up })
        };
        self.directory().addresses.iter().filter_map(port).collect()
    }

    /// A best-effort query: yields the responses that arrive in time from members with a Redis port.
    fn ask<S: Send + Sync + 'static, Q: Payload, A: Payload>(
        &self,
        peer_query: PeerQuery<S, Q, A>,
        argument: &Q,
    ) -> impl Stream<Item = A> + Unpin + use<S, Q, A> {
        let silent = self.directory().silent.clone();
        peer_query
            .ask(&self.replica, argument, TIMEOUT, &silent)
            .filter_map(|(_, response)| ready(response.ok()))
    }

    /// Queries every member that has a Redis port. Fails with the id of a member that did not respond.
    async fn ask_all<Q: Payload, A: Payload>(
        &self,
        peer_query: PeerQuery<Channels, Q, A>,
        argument: &Q,
    ) -> Result<Vec<A>, u64> {
        let all_understand = self.replica.cluster_version() >= ClusterVersion::PUBSUB_QUERIES;
        let mut replies = peer_query.ask(&self.replica, argument, 2 * TIMEOUT, &BTreeSet::new());
        let mut all = Vec::new();
        while let Some((node, response)) = replies.next().await {
            match response {
                Ok(response) => all.push(response),
                // An older version responds in the same way as a member without a Redis port.
                Err(NoResponse::NotUnderstood)
                    if all_understand || self.addresses_of(node).is_some_and(|its| its.redis.is_none()) => {}
                Err(_) => return Err(node),
            }
        }
        Ok(all)
    }

    fn directory(&self) -> MutexGuard<'_, Directory> {
        self.directory.lock()
    }
}

fn add_up(mut sums: Vec<usize>, replies: Vec<Vec<usize>>) -> Vec<usize> {
    for response in replies {
        for (sum, count) in sums.iter_mut().zip(response) {
            *sum += count;
        }
    }
    sums
}
