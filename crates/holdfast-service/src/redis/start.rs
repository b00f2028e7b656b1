//! Starts the Redis service and runs its background tasks.

use std::convert::Infallible;
use std::io;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use bytes::Bytes;
use holdfast_core::keys::KeyChange;
use holdfast_lua::Engine;
use holdfast_redis::{ErrorKind, Reply};
use holdfast_replica::apply::KeyFeed;
use parking_lot::Mutex;
use tokio::sync::{mpsc, watch};
use tokio::time::{Instant, sleep};

use super::cluster::peers::Peers;
use super::pubsub::channels::{Channels, Message};
use super::scripts::cache::ScriptCache;
use super::state::{Master, RedisOptions, RedisService};
use super::waiters::key_listeners::KeyListeners;
use crate::service::Service;

/// How many applied entries with messages may wait for their delivery.
const FEED_LEN_MAX: usize = 4_096;
const REFRESH_INTERVAL: Duration = Duration::from_secs(1);
/// After this long without a leader, subscribers and blocked clients get an error, so that they try another node.
const LISTENERS_LEAVE_AFTER: Duration = Duration::from_secs(10);
/// After this long without a leader, a `LOADING` error also closes the connection.
const CUT_OFF_AFTER: Duration = Duration::from_secs(30);

impl RedisService {
    /// Starts the script threads, and begins to follow the keys and to answer peers.
    ///
    /// # Errors
    /// The operating system refuses a thread.
    pub fn start(service: Arc<Service>, options: RedisOptions) -> io::Result<Arc<Self>> {
        let (scripts, key_listeners) = (Arc::<ScriptCache>::default(), Arc::<KeyListeners>::default());
        let (channels, (sender, messages)) = (Arc::<Channels>::default(), mpsc::channel(FEED_LEN_MAX));
        let has_missed_messages = Arc::<AtomicBool>::default();
        let feed = Feed {
            key_listeners: key_listeners.clone(),
            channels: channels.clone(),
            messages: sender,
            has_missed_messages: has_missed_messages.clone(),
        };
        service.replica.on_key_changes(Arc::new(move |item| feed.report(item)));
        service.redis_metrics.set_key_bytes_max(options.key_bytes_max);
        let replica = service.replica.clone();
        service.redis_clients.handle_member_queries(&replica);
        let engine = Engine::start()?;
        Ok(Arc::new_cyclic(|this| Self {
            this: this.clone(),
            peers: Peers::new(
                replica,
                options.addresses.clone(),
                scripts.clone(),
                key_listeners.clone(),
                channels.clone(),
            ),
            commit_groups: Default::default(),
            heavy_throttles: Default::default(),
            unread: Default::default(),
            engine,
            messages: messages.into(),
            is_cut_off: AtomicBool::new(false),
            sentinel_channels: Arc::default(),
            master: watch::Sender::new(Master { address: None, announced: None, known_at: Instant::now() }),
            failures: watch::Sender::new(0),
            redlock_logged: Mutex::default(),
            browser_logged: Mutex::default(),
            limit_logged: Mutex::default(),
            subscriber_logged: Mutex::default(),
            other_store: OnceLock::new(),
            password_logged: OnceLock::new(),
            service,
            options,
            scripts,
            key_listeners,
            channels,
            has_missed_messages,
        }))
    }

    /// Runs the background tasks, such as message delivery and group commits. Poll it while the node is running.
    pub async fn maintain(&self) -> Infallible {
        tokio::select! {
            never = self.deliver_messages() => never,
            never = self.serve_commit_groups() => never,
            never = self.follow_peers() => never,
            never = self.follow_policy() => never,
            never = self.follow_holds() => never,
            never = self.follow_master() => never,
        }
    }

    /// Whether this node has been without a leader for so long that its clients should try another.
    pub fn is_cut_off(&self) -> bool {
        self.is_cut_off.load(Ordering::Relaxed)
    }

    async fn follow_peers(&self) -> Infallible {
        let (mut in_touch, mut sent_away) = (Instant::now(), Instant::now());
        loop {
            self.peers.refresh().await;
            self.metrics().set_subscriptions(self.channels.subscriptions());
            if self.serving_leader().is_some() {
                in_touch = Instant::now();
            } else if in_touch.max(sent_away).elapsed() >= LISTENERS_LEAVE_AFTER {
                sent_away = Instant::now();
                self.channels.close_all(&Reply::failure(
                    ErrorKind::Loading,
                    "This node has no leader, so it cannot receive messages.",
                ));
                self.key_listeners.wake_all();
            }
            self.is_cut_off.store(in_touch.elapsed() >= CUT_OFF_AFTER, Ordering::Relaxed);
            sleep(REFRESH_INTERVAL).await;
        }
    }

    /// Subscribers and waiters check their permissions when they are woken.
    async fn follow_policy(&self) -> Infallible {
        let mut revisions = self.service.access.subscribe();
        loop {
            revisions.changed().await.expect("`self` owns the sender");
            self.channels.wake_all();
            self.key_listeners.wake_all();
        }
    }
}

/// Receives applied changes. It runs under the state machine's lock, so it leaves delivery to a task.
struct Feed {
    key_listeners: Arc<KeyListeners>,
    channels: Arc<Channels>,
    messages: mpsc::Sender<Vec<Message>>,
    has_missed_messages: Arc<AtomicBool>,
}

impl Feed {
    fn report(&self, item: KeyFeed<'_>) {
        let KeyFeed::Changes(changes) = item else {
            self.key_listeners.snapshot_installed();
            self.has_missed_messages.store(true, Ordering::Relaxed);
            return self.send(Vec::new());
        };
        self.key_listeners.changed(changes);
        if self.channels.subscriptions() == 0 {
            return;
        }
        let messages = changes.iter().filter_map(|(revision, change)| match change {
            KeyChange::Key(_) | KeyChange::ListDropped(_) => None,
            KeyChange::Message { channel, message } => Some(Message {
                revision: *revision,
                channel: Bytes::copy_from_slice(channel),
                payload: Bytes::copy_from_slice(message),
            }),
        });
        let messages: Vec<_> = messages.collect();
        if !messages.is_empty() {
            self.send(messages);
        }
    }

    fn send(&self, messages: Vec<Message>) {
        if self.messages.try_send(messages).is_err() {
            self.has_missed_messages.store(true, Ordering::Relaxed);
        }
    }
}
