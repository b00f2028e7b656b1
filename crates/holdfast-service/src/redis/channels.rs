//! The subscribers of one node, and the messages that wait for each.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicU64, AtomicUsize};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use bytes::Bytes;
use holdfast_core::keys::Key;
use holdfast_redis::{Reply, glob_matches};
use tokio::sync::Notify;

/// The most channels and patterns of one connection, and of a node.
const SUBSCRIPTIONS_MAX: usize = 10_000;
const NODE_SUBSCRIPTIONS_MAX: usize = 250_000;
/// The most different patterns of a node. Each message is compared with all of them.
const PATTERNS_MAX: usize = 1_000;
/// The most bytes of messages that wait for one subscriber.
const BACKLOG_BYTES_MAX: usize = 4 << 20;
/// What each message counts beyond its length.
const MESSAGE_OVERHEAD_BYTES: usize = 256;

/// What is subscribed to.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Topic {
    /// The channel of this name.
    Channel,
    /// All channels that match a glob pattern.
    Pattern,
}

/// A published message.
pub(super) struct Message {
    /// That of the key space. A subscription gets only messages that are later than itself.
    pub(super) revision: u64,
    pub(super) channel: Bytes,
    pub(super) payload: Bytes,
}

#[derive(Default)]
pub(super) struct Channels {
    /// By topic, name and subscriber.
    topics: Mutex<[HashMap<Bytes, BTreeMap<u64, Subscription>>; 2]>,
    subscriptions: AtomicUsize,
    last_subscriber: AtomicU64,
}

struct Subscription {
    mailbox: Arc<Mailbox>,
    after_revision: u64,
}

#[derive(Default)]
struct Mailbox {
    backlog: Mutex<Backlog>,
    filled: Notify,
}

#[derive(Default)]
struct Backlog {
    messages: Vec<Reply>,
    bytes: usize,
    /// The last message is an error, after which the connection ends.
    is_closed: bool,
}

/// The subscriptions of one connection. They end when this is dropped.
pub struct Subscriber {
    channels: Arc<Channels>,
    id: u64,
    mailbox: Arc<Mailbox>,
    names: [BTreeSet<Bytes>; 2],
    /// The access policy under which its subscriptions were last checked.
    pub(super) checked_revision: AtomicU64,
}

impl Channels {
    pub(super) fn subscriber(self: &Arc<Self>) -> Subscriber {
        Subscriber {
            channels: self.clone(),
            id: self.last_subscriber.fetch_add(1, Relaxed),
            mailbox: Arc::default(),
            names: Default::default(),
            checked_revision: AtomicU64::new(u64::MAX),
        }
    }

    pub(super) fn subscriptions(&self) -> usize {
        self.subscriptions.load(Relaxed)
    }

    pub(super) fn deliver(&self, message: &Message) {
        let [channels, patterns] = &*self.topics();
        let exact = channels.get(&message.channel).map(|subscriptions| (None, subscriptions));
        let matching = patterns.iter().filter(|(pattern, _)| glob_matches(pattern, &message.channel));
        for (pattern, subscriptions) in exact.into_iter().chain(matching.map(|(name, all)| (Some(name), all)))
        {
            let kind = Bytes::from_static(if pattern.is_some() { b"pmessage" } else { b"message" });
            let parts = [Some(&kind), pattern, Some(&message.channel), Some(&message.payload)];
            let bytes = MESSAGE_OVERHEAD_BYTES + parts.iter().flatten().map(|part| part.len()).sum::<usize>();
            let push = Reply::Push(parts.into_iter().flatten().cloned().map(Reply::Bulk).collect());
            let later = subscriptions.values().filter(|own| message.revision > own.after_revision);
            later.for_each(|subscription| subscription.mailbox.push(push.clone(), bytes));
        }
    }

    /// How many subscriptions of this node get a message on this channel.
    pub(super) fn receivers(&self, channel: &[u8]) -> usize {
        let [channels, patterns] = &*self.topics();
        let matching = patterns.iter().filter(|(pattern, _)| glob_matches(pattern, channel));
        channels.get(channel).into_iter().chain(matching.map(|(_, all)| all)).map(BTreeMap::len).sum()
    }

    pub(super) fn subscribers_of(&self, channel: &[u8]) -> usize {
        self.topics()[Topic::Channel as usize].get(channel).map_or(0, BTreeMap::len)
    }

    pub(super) fn names(&self, topic: Topic) -> Vec<Bytes> {
        self.topics()[topic as usize].keys().cloned().collect()
    }

    /// Ends every subscriber's connection with this error. Clients then connect and subscribe again.
    pub(super) fn close_all(&self, error: &Reply) {
        self.each_mailbox(|mailbox| mailbox.close(error.clone()));
    }

    /// Makes every subscriber look into its mailbox.
    pub(super) fn wake_all(&self) {
        self.each_mailbox(|mailbox| mailbox.filled.notify_one());
    }

    fn each_mailbox(&self, visit: impl Fn(&Mailbox)) {
        let topics = self.topics();
        let all = topics.iter().flat_map(HashMap::values).flat_map(BTreeMap::values);
        all.for_each(|subscription| visit(&subscription.mailbox));
    }

    fn topics(&self) -> MutexGuard<'_, [HashMap<Bytes, BTreeMap<u64, Subscription>>; 2]> {
        self.topics.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Mailbox {
    fn push(&self, message: Reply, bytes: usize) {
        let mut backlog = self.backlog();
        if backlog.is_closed {
            return;
        }
        backlog.bytes += bytes;
        backlog.is_closed = backlog.bytes > BACKLOG_BYTES_MAX;
        let message = match backlog.is_closed {
            false => message,
            true => Reply::error(format!(
                "ERR this subscriber is more than {BACKLOG_BYTES_MAX} bytes behind, and is disconnected"
            )),
        };
        backlog.messages.push(message);
        self.filled.notify_one();
    }

    fn close(&self, error: Reply) {
        let mut backlog = self.backlog();
        if !std::mem::replace(&mut backlog.is_closed, true) {
            backlog.messages.push(error);
        }
        self.filled.notify_one();
    }

    fn backlog(&self) -> MutexGuard<'_, Backlog> {
        self.backlog.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Subscriber {
    /// The number of its channels and patterns.
    pub fn count(&self) -> usize {
        self.names.iter().map(BTreeSet::len).sum()
    }

    /// The number of its channels, and that of its patterns.
    pub fn counts(&self) -> (usize, usize) {
        self.names.each_ref().map(BTreeSet::len).into()
    }

    /// Its channels, or its patterns.
    pub fn names(&self, topic: Topic) -> Vec<Bytes> {
        self.names[topic as usize].iter().cloned().collect()
    }

    /// Resolves when its mailbox needs a look. Cancel-safe.
    pub async fn next_message(&self) {
        self.mailbox.filled.notified().await;
    }

    /// Ends one subscription, if it has it.
    pub fn unsubscribe(&mut self, topic: Topic, name: &[u8]) {
        if !self.names[topic as usize].remove(name) {
            return;
        }
        self.channels.subscriptions.fetch_sub(1, Relaxed);
        let names = &mut self.channels.topics()[topic as usize];
        let is_unused = names.get_mut(name).is_some_and(|subscriptions| {
            subscriptions.remove(&self.id);
            subscriptions.is_empty()
        });
        if is_unused {
            names.remove(name);
        }
    }

    /// Subscribes to all names or to none, and returns the number of its subscriptions after each.
    pub(super) fn subscribe(
        &mut self,
        topic: Topic,
        names: &[Bytes],
        after_revision: u64,
    ) -> Result<Vec<usize>, Reply> {
        let channels = self.channels.clone();
        let known = &mut channels.topics()[topic as usize];
        self.check_limits(topic, names, known)?;
        let subscribe = |name: &Bytes| {
            // A copy, because the name would keep the whole read buffer alive.
            let name = Bytes::copy_from_slice(name);
            if self.names[topic as usize].insert(name.clone()) {
                channels.subscriptions.fetch_add(1, Relaxed);
                let subscription = Subscription { mailbox: self.mailbox.clone(), after_revision };
                known.entry(name).or_default().insert(self.id, subscription);
            }
            self.count()
        };
        Ok(names.iter().map(subscribe).collect())
    }

    fn check_limits<T>(&self, topic: Topic, names: &[Bytes], known: &HashMap<Bytes, T>) -> Result<(), Reply> {
        let added = names.iter().filter(|name| !self.names[topic as usize].contains(*name)).count();
        let unknown = names.iter().filter(|name| !known.contains_key(*name)).count();
        let limit = if names.iter().any(|name| name.len() > Key::LEN_MAX) {
            format!("a channel or a pattern has at most {} bytes", Key::LEN_MAX)
        } else if self.count() + added > SUBSCRIPTIONS_MAX {
            format!("a connection has at most {SUBSCRIPTIONS_MAX} subscriptions")
        } else if self.channels.subscriptions() + added > NODE_SUBSCRIPTIONS_MAX {
            format!("a node has at most {NODE_SUBSCRIPTIONS_MAX} subscriptions")
        } else if topic == Topic::Pattern && known.len() + unknown > PATTERNS_MAX {
            format!("a node has at most {PATTERNS_MAX} different patterns")
        } else {
            return Ok(());
        };
        Err(Reply::error(format!("ERR {limit}")))
    }

    pub(super) fn take_messages(&self) -> Vec<Reply> {
        let mut backlog = self.mailbox.backlog();
        backlog.bytes = 0;
        std::mem::take(&mut backlog.messages)
    }

    pub(super) fn is_of(&self, channels: &Arc<Channels>) -> bool {
        Arc::ptr_eq(&self.channels, channels)
    }
}

impl Drop for Subscriber {
    fn drop(&mut self) {
        for topic in [Topic::Channel, Topic::Pattern] {
            self.names(topic).iter().for_each(|name| self.unsubscribe(topic, name));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn message(revision: u64, payload: &[u8]) -> Message {
        Message { revision, channel: "jobs".into(), payload: Bytes::copy_from_slice(payload) }
    }

    #[test]
    fn a_subscription_gets_no_message_that_is_older_than_itself() {
        let channels = Arc::<Channels>::default();
        let mut subscriber = channels.subscriber();
        subscriber.subscribe(Topic::Channel, &["jobs".into()], 7).unwrap();
        [message(7, b"old"), message(8, b"new")].iter().for_each(|message| channels.deliver(message));
        let expected = Reply::Push(["message", "jobs", "new"].map(Reply::bulk).into());
        assert_eq!(subscriber.take_messages(), [expected]);
        drop(subscriber);
        assert_eq!((channels.subscriptions(), channels.names(Topic::Channel)), (0, Vec::new()));
    }

    #[test]
    fn a_subscriber_that_is_too_far_behind_gets_an_error_and_nothing_after_it() {
        let channels = Arc::<Channels>::default();
        let mut subscriber = channels.subscriber();
        subscriber.subscribe(Topic::Pattern, &["j*".into()], 0).unwrap();
        (1..=5).for_each(|revision| channels.deliver(&message(revision, &vec![0; BACKLOG_BYTES_MAX / 3])));
        let errors: Vec<_> = subscriber.take_messages().iter().map(Reply::is_error).collect();
        assert_eq!(errors, [false, false, true]);
    }
}
