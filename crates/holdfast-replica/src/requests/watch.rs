//! Event streams and long polls, served from this node's state.

use std::sync::Arc;
use std::time::Duration;

use holdfast_core::{Event, EventKind, LockName, Wait};
use openraft_rt::Instant as _;

use crate::apply::watchers::{Filter, Subscription};
use crate::propose::error::RequestError;
use crate::requests::components::Components;
use crate::requests::replica::Replica;
use crate::runtime::env::Runtime;
use crate::runtime::request_timing::{self, StepKind};

/// The maximum size of an update with several events. A watcher that stops reading keeps one update in memory.
const UPDATE_BYTES_MAX: usize = 16 << 10;
/// About how many bytes a client receives for an event's field names and numbers, and for each of its slots.
const EVENT_BYTES: usize = 180;
const SLOT_BYTES: usize = 6;
/// The pause of a stream that has caught up, so that events are batched under load.
const COALESCE: Duration = Duration::from_millis(5);

/// The next item of an event stream.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum WatchUpdate {
    /// The next matching events, in order and without gaps.
    Events {
        /// The events. Never empty.
        events: Vec<Event>,
        /// The stream is complete up to this sequence number.
        seq: u64,
    },
    /// Events were lost. The watcher must read the state again.
    Reset {
        /// The stream continues after this sequence number.
        seq: u64,
        /// A human-readable explanation.
        reason: &'static str,
    },
}

/// The events of all locks with a name prefix.
pub struct EventStream<R: Runtime> {
    inner: Arc<Components<R>>,
    filter: Filter,
    /// The stream has read the history up to this sequence number.
    seq: u64,
    /// The end of the history at the last read.
    newest_seq: u64,
    /// The reason for an initial reset.
    reset: Option<&'static str>,
    /// The update that follows a reset from position 0. A busy cluster could drop these events before the next read.
    oldest: Vec<Event>,
    /// Set if the last read reached the end of the history.
    subscription: Option<Subscription>,
    paused_until: Option<R::Instant>,
}

impl<R: Runtime> Replica<R> {
    /// Watches the locks whose names begin with `prefix`, from `since` on, or from now on.
    ///
    /// A reset skips to the newest event. Only from position 0 does it lead to the oldest retained one, because that
    /// watcher has seen no event that it could get twice.
    ///
    /// # Errors
    /// If the node cannot get a read index.
    pub async fn watch(&self, prefix: &str, since: Option<u64>) -> Result<EventStream<R>, RequestError> {
        let last = self.0.last_event().await?;
        let is_ahead = since.is_some_and(|since| since > last);
        Ok(EventStream {
            inner: self.0.clone(),
            filter: Filter { prefix: prefix.as_bytes().into(), is_exact: false },
            seq: if is_ahead { last } else { since.unwrap_or(last) },
            newest_seq: last,
            reset: is_ahead.then_some(
                "no event has that sequence number yet: it may come from another cluster, or from before a \
                 restore",
            ),
            oldest: Vec::new(),
            subscription: None,
            paused_until: None,
        })
    }

    /// Waits for an event of `lock` after `since`, a reset, or the timeout.
    ///
    /// # Errors
    /// If the node cannot get a read index, or shuts down.
    pub async fn wait_for_event(
        &self,
        lock: &LockName,
        since: Option<u64>,
        wait: Wait,
    ) -> Result<(), RequestError> {
        let mut stream = self.watch(lock.as_str(), since).await?.exact();
        let happened = async { stream.next().await.map(drop) };
        let _step = request_timing::step::<R>(StepKind::EventWait);
        R::timeout(Duration::from_millis(wait.ms()), Box::pin(happened)).await.unwrap_or(Ok(()))
    }
}

impl<R: Runtime> Components<R> {
    /// Reads the last sequence number linearizably.
    async fn last_event(&self) -> Result<u64, RequestError> {
        self.check_serving()?;
        self.read_now().await?;
        Ok(self.consensus.machine.read(|state| state.table.seq()))
    }
}

impl<R: Runtime> EventStream<R> {
    /// Restricts the stream to the lock whose name equals the prefix.
    #[must_use]
    pub fn exact(self) -> Self {
        Self { filter: Filter { is_exact: true, ..self.filter }, ..self }
    }

    /// The stream is complete up to this sequence number. It advances over unrelated events, but never past a matching
    /// event that was not returned.
    pub fn seq(&self) -> u64 {
        self.subscription.as_ref().map_or(self.seq, Subscription::quiet_until)
    }

    /// The sequence number of the node's newest event of any lock, as of the stream's last read.
    pub fn newest_seq(&self) -> u64 {
        self.newest_seq
    }

    /// Whether the stream's last read reached the newest event.
    pub fn has_caught_up(&self) -> bool {
        self.subscription.is_some()
    }

    /// Waits for the next update. Cancel-safe.
    ///
    /// # Errors
    /// If this node closes.
    pub async fn next(&mut self) -> Result<WatchUpdate, RequestError> {
        loop {
            self.readable().await?;
            if let Some(update) = self.read() {
                return Ok(update);
            }
        }
    }

    /// Waits until [`Self::read`] may return an update. Cancel-safe.
    ///
    /// # Errors
    /// If this node closes.
    pub async fn readable(&self) -> Result<(), RequestError> {
        if let Some(subscription) = &self.subscription {
            let closing = self.inner.node.is_draining.wait_for(|draining| *draining);
            R::select2(closing, subscription.woken()).await;
        }
        if let Some(until) = self.paused_until.filter(|until| *until > R::Instant::now()) {
            R::sleep_until(until).await;
        }
        self.inner.check_serving()
    }

    /// Returns the next update, if there is one.
    pub fn read(&mut self) -> Option<WatchUpdate> {
        if let Some(reason) = self.reset.take() {
            return Some(WatchUpdate::Reset { seq: self.seq, reason });
        }
        if let Some(last) = self.oldest.last() {
            self.seq = last.seq;
            return Some(WatchUpdate::Events { events: std::mem::take(&mut self.oldest), seq: self.seq });
        }
        let watchers = &self.inner.effects.watchers;
        let (after, history, index, subscription) = self.inner.consensus.machine.read(|state| {
            (
                self.seq(),
                state.table.event_history(),
                watchers.event_index(),
                watchers.subscribe(&self.filter),
            )
        });
        (self.seq, self.newest_seq, self.subscription) = (history.seq(), history.seq(), Some(subscription));
        let Some(matching) = index.matching_after(&history, after, &self.filter) else {
            if after == 0 {
                let retained = index.matching_after(&history, history.first_seq() - 1, &self.filter);
                self.oldest = Batch::collect(retained.into_iter().flatten()).events;
            }
            if let Some(first) = self.oldest.first() {
                (self.seq, self.subscription) = (first.seq - 1, None);
            }
            let reason = "the requested events are no longer retained";
            return Some(WatchUpdate::Reset { seq: self.seq, reason });
        };
        let Batch { events, is_cut } = Batch::collect(matching);
        let last = events.last()?;
        if is_cut {
            (self.seq, self.subscription) = (last.seq, None);
        } else {
            self.paused_until = Some(R::Instant::now() + COALESCE);
        }
        Some(WatchUpdate::Events { events, seq: self.seq })
    }

    /// Checks that the node is not partitioned, which would look like an idle stream.
    ///
    /// # Errors
    /// If the node cannot get a read index.
    pub async fn check(&self) -> Result<(), RequestError> {
        self.inner.last_event().await.map(|_| ())
    }
}

/// The events of one update.
struct Batch {
    events: Vec<Event>,
    /// The history has more matching events, which did not fit.
    is_cut: bool,
}

impl Batch {
    fn collect<'a>(matching: impl Iterator<Item = &'a Event>) -> Self {
        let (mut events, mut bytes) = (Vec::new(), 0);
        for event in matching {
            bytes += estimated_bytes(event);
            if bytes > UPDATE_BYTES_MAX && !events.is_empty() {
                return Self { events, is_cut: true };
            }
            events.push(event.clone());
        }
        Self { events, is_cut: false }
    }
}

fn estimated_bytes(event: &Event) -> usize {
    let metadata = match &event.what {
        EventKind::Acquired { metadata, .. } | EventKind::Changed { metadata, .. } => {
            metadata.as_json().len()
        }
        EventKind::Queued | EventKind::Left(_) | EventKind::Ended { .. } => 0,
    };
    let names =
        event.lock.as_str().len() + event.owner.as_str().len() + event.owner.caller().map_or(0, str::len);
    let intervention = event.by.as_ref().map_or(0, |by| by.by.as_str().len() + by.reason.as_str().len());
    EVENT_BYTES + names + metadata + intervention + SLOT_BYTES * event.slots.len()
}
