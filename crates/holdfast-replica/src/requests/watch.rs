//! Event streams and long polls, served from this node's state.

use std::sync::Arc;
use std::time::Duration;

use holdfast_core::{Event, EventHistory, LockName, Wait};

use crate::propose::error::RequestError;
use crate::requests::components::Components;
use crate::requests::replica::Replica;
use crate::runtime::env::Runtime;
use crate::runtime::request_timing::{self, StepKind};

/// The maximum number of events in one update.
const BATCH_LEN_MAX: usize = 256;
/// The minimum pause between updates, so that events are batched under load.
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
    prefix: String,
    /// Whether `prefix` is the whole name.
    is_exact: bool,
    /// The stream is complete up to this sequence number.
    seq: u64,
    /// The reason for an initial reset.
    reset: Option<&'static str>,
    has_sent: bool,
}

impl<R: Runtime> Replica<R> {
    /// Watches the locks whose names begin with `prefix`, from `since` on, or from now on.
    ///
    /// # Errors
    /// If the node cannot get a read index.
    pub async fn watch(&self, prefix: &str, since: Option<u64>) -> Result<EventStream<R>, RequestError> {
        let last = self.0.last_event().await?;
        let is_ahead = since.is_some_and(|since| since > last);
        Ok(EventStream {
            inner: self.0.clone(),
            prefix: prefix.to_owned(),
            is_exact: false,
            seq: if is_ahead { last } else { since.unwrap_or(last) },
            reset: is_ahead.then_some(
                "no event has that sequence number yet: it may come from another cluster, or from before a \
                 restore",
            ),
            has_sent: false,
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
        let last = self.0.last_event().await?;
        let seq = since.unwrap_or(last);
        if seq > last {
            return Ok(());
        }
        let mut stream = EventStream {
            inner: self.0.clone(),
            prefix: lock.as_str().to_owned(),
            is_exact: false,
            seq,
            reset: None,
            has_sent: false,
        };
        let happened = async {
            loop {
                match stream.next().await? {
                    WatchUpdate::Reset { .. } => return Ok(()),
                    WatchUpdate::Events { events, .. } if events.iter().any(|event| event.lock == *lock) => {
                        return Ok(());
                    }
                    WatchUpdate::Events { .. } => {}
                }
            }
        };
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
        Self { is_exact: true, ..self }
    }

    /// The stream is complete up to this sequence number.
    pub fn seq(&self) -> u64 {
        self.seq
    }

    /// Waits for the next update. Cancel-safe.
    ///
    /// # Errors
    /// If this node closes.
    pub async fn next(&mut self) -> Result<WatchUpdate, RequestError> {
        if let Some(reason) = self.reset.take() {
            return Ok(WatchUpdate::Reset { seq: self.seq, reason });
        }
        if self.has_sent {
            R::sleep(COALESCE).await;
            self.has_sent = false;
        }
        loop {
            self.inner.check_serving()?;
            let mut last = self.inner.effects.last_event.watch();
            last.take();
            let history = self.inner.consensus.machine.read(|state| state.table.event_history());
            if let Some(update) = self.collect(&history) {
                self.has_sent = true;
                return Ok(update);
            }
            let closing = self.inner.node.is_draining.wait_for(|draining| *draining);
            R::select2(closing, last.changed()).await;
        }
    }

    fn collect(&mut self, history: &EventHistory) -> Option<WatchUpdate> {
        let Some(events) = history.after(self.seq) else {
            self.seq = history.seq();
            let reason = "the requested events are no longer retained";
            return Some(WatchUpdate::Reset { seq: self.seq, reason });
        };
        let wanted = events.filter(|event| {
            event
                .lock
                .as_str()
                .strip_prefix(&self.prefix)
                .is_some_and(|rest| !self.is_exact || rest.is_empty())
        });
        let batch: Vec<_> = wanted.take(BATCH_LEN_MAX).cloned().collect();
        self.seq = match batch.last() {
            Some(last) if batch.len() == BATCH_LEN_MAX => last.seq,
            _ => history.seq(),
        };
        (!batch.is_empty()).then_some(WatchUpdate::Events { events: batch, seq: self.seq })
    }

    /// Checks that the node is not partitioned, which would look like an idle stream.
    ///
    /// # Errors
    /// If the node cannot get a read index.
    pub async fn check(&self) -> Result<(), RequestError> {
        self.inner.last_event().await.map(|_| ())
    }
}
