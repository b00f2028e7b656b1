//! Tracks the queued and in-flight requests to one peer on one lane.
//!
//! One mutex guards both sets, so a failed call can always report whether its request may have been sent.
//!
//! The link also notices a connection that has gone silent. TCP cannot, if a proxy acknowledges the data and drops it.

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use tokio::sync::{Notify, oneshot};
use tokio::time::{Instant, sleep, timeout_at};

use super::backoff;
use super::frame::{self, Frame, FrameRole};
use super::limits::{BATCH_BYTES, QUEUE_BYTES_MAX, QUEUE_LEN_MAX, SILENCE_MAX, body_len_max};
use super::peering::Peering;
use super::stats::PeerCounters;
use crate::runtime::env::{CallError, CallKind, PeerAddress, PeerLane};

/// The call queue for one peer and lane. Only its driver opens connections.
pub(super) struct Link {
    pub(super) to: PeerAddress,
    pub(super) lane: PeerLane,
    pub(super) peering: Peering,
    pub(super) counters: Arc<PeerCounters>,
    inner: Mutex<Inner>,
    /// Wakes the driver: there is something to write, or the link is closed.
    wake: Notify,
}

struct Inner {
    phase: Phase,
    /// The number of consecutive connections that failed before delivering a response.
    failures: u32,
    /// Whether the current connection has delivered a response.
    was_useful: bool,
    /// When the current connection sent the first request since its last response.
    silent_since: Option<Instant>,
    next_id: u64,
    queue: VecDeque<Frame>,
    queued_bytes: usize,
    calls: BTreeMap<u64, InFlightCall>,
}

enum Phase {
    /// Requests are accepted. The driver has a connection, or will open one.
    Open,
    /// The last connection failed: no other is tried before `until`.
    BackingOff {
        until: Instant,
        reason: String,
    },
    Closed {
        reason: String,
    },
}

struct InFlightCall {
    /// Closed once the caller has stopped waiting.
    waiter: oneshot::Sender<Result<Bytes, CallError>>,
    /// Whether any byte of the request may have been handed to the socket.
    is_sent: bool,
    since: Instant,
    timeout: Duration,
}

impl Link {
    pub(super) fn new(to: PeerAddress, lane: PeerLane, peering: Peering) -> Self {
        let inner = Inner {
            phase: Phase::Open,
            failures: 0,
            was_useful: false,
            silent_since: None,
            next_id: 0,
            queue: VecDeque::new(),
            queued_bytes: 0,
            calls: BTreeMap::new(),
        };
        let counters = peering.stats().peer(to.node);
        Self { to, lane, peering, counters, inner: Mutex::new(inner), wake: Notify::new() }
    }

    pub(super) fn enqueue(
        self: &Arc<Self>,
        kind: CallKind,
        body: Bytes,
        timeout: Duration,
    ) -> Result<PendingCall, CallError> {
        let len_max = body_len_max(self.lane);
        if body.len() > len_max {
            let text = format!("a body of {} bytes is over the limit of {len_max}", body.len());
            return Err(CallError::NotSent(text));
        }
        let (id, response) = self.inner().enqueue(kind, body, timeout)?;
        self.wake.notify_one();
        Ok(PendingCall { link: self.clone(), id, response })
    }

    /// Waits until there is something to write. False if the link was closed.
    pub(super) async fn has_work(&self) -> bool {
        loop {
            {
                let inner = self.inner();
                if matches!(inner.phase, Phase::Closed { .. }) {
                    return false;
                }
                if !inner.queue.is_empty() {
                    return true;
                }
            }
            self.wake.notified().await;
        }
    }

    /// Moves queued requests to `out`; from then on they count as sent. Returns how many.
    pub(super) fn take_batch(&self, out: &mut BytesMut) -> usize {
        let mut inner = self.inner();
        let mut frames = 0;
        while out.len() < BATCH_BYTES
            && let Some(frame) = inner.next_to_send()
        {
            frame::encode(&frame, out);
            frames += 1;
        }
        frames
    }

    /// Resolves when the current connection has been silent for too long.
    pub(super) async fn silence(&self) {
        loop {
            let left = self.inner().silence_left();
            if left.is_zero() {
                return;
            }
            // A response can end this silence, and the next one may have a shorter limit.
            sleep(left.min(SILENCE_MAX)).await;
        }
    }

    /// Passes a response to its caller, or drops it if the caller has stopped waiting.
    pub(super) fn deliver(&self, id: u64, response: Result<Bytes, CallError>) {
        let call = {
            let mut inner = self.inner();
            inner.was_useful = true;
            inner.silent_since = None;
            inner.calls.remove(&id)
        };
        if self.lane == PeerLane::Forward {
            self.counters.forward_responses.add(1);
        }
        if let Some(call) = call {
            if self.lane == PeerLane::Consensus {
                self.counters.round_trips.count_span(call.since.elapsed());
            }
            let _ = call.waiter.send(response);
        }
    }

    /// Fails all pending calls. The link backs off before reconnecting, unless this connection delivered a response.
    pub(super) fn connection_failed(&self, reason: &str) {
        let mut inner = self.inner();
        inner.fail_calls(reason);
        inner.silent_since = None;
        if std::mem::take(&mut inner.was_useful) {
            inner.failures = 0;
            return;
        }
        inner.failures = inner.failures.saturating_add(1);
        let until = Instant::now() + backoff::pause(inner.failures, rand::random());
        if !matches!(inner.phase, Phase::Closed { .. }) {
            inner.phase = Phase::BackingOff { until, reason: reason.to_owned() };
        }
    }

    /// Fails all pending and future calls, and stops the driver.
    pub(super) fn close(&self, reason: &str) {
        let mut inner = self.inner();
        if !matches!(inner.phase, Phase::Closed { .. }) {
            inner.phase = Phase::Closed { reason: reason.to_owned() };
        }
        inner.fail_calls(reason);
        self.wake.notify_one();
    }

    pub(super) fn is_closed(&self) -> bool {
        matches!(self.inner().phase, Phase::Closed { .. })
    }

    fn inner(&self) -> MutexGuard<'_, Inner> {
        self.inner.lock().expect("the mutex is not poisoned")
    }
}

impl Inner {
    fn enqueue(
        &mut self,
        kind: CallKind,
        body: Bytes,
        timeout: Duration,
    ) -> Result<(u64, PendingResponse), CallError> {
        match &self.phase {
            Phase::Open => {}
            Phase::Closed { reason } => return Err(CallError::NotSent(reason.clone())),
            Phase::BackingOff { until, reason } if Instant::now() < *until => {
                return Err(CallError::NotSent(format!("waiting to reconnect: {reason}")));
            }
            Phase::BackingOff { .. } => self.phase = Phase::Open,
        }
        if self.queue.len() >= QUEUE_LEN_MAX || self.queued_bytes + body.len() > QUEUE_BYTES_MAX {
            return Err(CallError::NotSent("the queue to the peer is full".to_owned()));
        }
        let id = self.next_id;
        self.next_id += 1;
        self.queued_bytes += body.len();
        self.queue.push_back(Frame { id, kind: kind as u8, role: FrameRole::Request, body });
        let (waiter, response) = oneshot::channel();
        self.calls.insert(id, InFlightCall { waiter, is_sent: false, since: Instant::now(), timeout });
        Ok((id, response))
    }

    /// The next request whose caller has not given up, marked as sent.
    fn next_to_send(&mut self) -> Option<Frame> {
        while let Some(frame) = self.queue.pop_front() {
            self.queued_bytes -= frame.body.len();
            let Some(call) = self.calls.get_mut(&frame.id) else { continue };
            call.is_sent = true;
            self.silent_since.get_or_insert_with(Instant::now);
            if call.waiter.is_closed() {
                self.calls.remove(&frame.id);
            }
            return Some(frame);
        }
        None
    }

    /// How much longer the connection may stay silent.
    ///
    /// Calls from before the silence count too: on a slow link, later requests queue behind a large one.
    fn silence_left(&self) -> Duration {
        let Some(since) = self.silent_since else { return SILENCE_MAX };
        let timeouts = self.calls.values().filter(|call| call.is_sent).map(|call| call.timeout);
        timeouts.fold(SILENCE_MAX, Duration::max).saturating_sub(since.elapsed())
    }

    fn fail_calls(&mut self, reason: &str) {
        self.queue.clear();
        self.queued_bytes = 0;
        for call in std::mem::take(&mut self.calls).into_values() {
            let error = if call.is_sent { CallError::NoResponse } else { CallError::NotSent };
            let _ = call.waiter.send(Err(error(reason.to_owned())));
        }
    }
}

type PendingResponse = oneshot::Receiver<Result<Bytes, CallError>>;

/// A call that waits for its reply.
///
/// Dropping it discards the response, but a request that is still queued is sent anyway.
pub(super) struct PendingCall {
    link: Arc<Link>,
    id: u64,
    response: PendingResponse,
}

impl PendingCall {
    /// Waits for the response until the deadline. A request that is still queued then is never sent.
    pub(super) async fn response(mut self, deadline: Instant) -> Result<Bytes, CallError> {
        if let Ok(response) = timeout_at(deadline, &mut self.response).await {
            return response
                .unwrap_or_else(|_| Err(CallError::NoResponse("the link was dropped".to_owned())));
        }
        let withdrawn = self.link.inner().calls.remove(&self.id);
        match withdrawn {
            Some(call) if call.is_sent => Err(CallError::NoResponse("timed out".to_owned())),
            Some(_) => Err(CallError::NotSent("timed out in the queue".to_owned())),
            // The driver has removed the call and is about to send the reply.
            None => (&mut self.response)
                .await
                .unwrap_or_else(|_| Err(CallError::NoResponse("timed out".to_owned()))),
        }
    }
}

impl Drop for PendingCall {
    fn drop(&mut self) {
        let mut inner = self.link.inner();
        if inner.calls.get(&self.id).is_some_and(|call| call.is_sent) {
            inner.calls.remove(&self.id);
        }
    }
}
