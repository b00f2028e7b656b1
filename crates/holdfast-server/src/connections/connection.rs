//! The state that a connection shares with its requests and with the registry.

use std::net::SocketAddr;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize};
use std::sync::{Arc, Mutex, OnceLock, PoisonError};

use holdfast_tls::{AcceptedCertificate, Identity};
use tokio::net::TcpStream;
use tokio::sync::Notify;

use super::long_calls::{LongCall, LongCalls};

/// Limit for the sum of the incomplete request bodies of one connection. Only HTTP/2 has several at a time.
pub(crate) const BUFFERED_BODY_BYTES_MAX: usize = 4 << 20;

/// One client connection. Every request carries it as an extension.
#[derive(Debug, Default)]
pub(crate) struct Connection {
    /// None if the client disconnected before it was accepted.
    pub(crate) peer: Option<SocketAddr>,
    /// It came in at the port of `health_listen`, which needs neither TLS nor credentials.
    pub(crate) is_health_port: bool,
    /// Set by a TLS handshake, with the client's certificate if it has shown one.
    pub(super) tls: OnceLock<Option<Box<AcceptedCertificate>>>,
    /// The last request was answered before its body was read.
    pub(crate) has_unread_body: Flag,
    /// The current request waits in a lock's queue, so an HTTP/1 connection can be parked.
    pub(crate) is_queued: Flag,
    /// The connection is closed after the current response.
    pub(crate) must_close: Flag,
    pub(super) is_http2: Flag,
    /// Bytes have arrived since the last request began or ended. Over HTTP/1 they are an incomplete head.
    pub(super) has_new_bytes: Flag,
    /// Asks an HTTP/2 connection to send GOAWAY.
    pub(super) go_away: Notify,
    activity: AtomicU64,
    in_flight: AtomicU64,
    buffered_body_bytes: AtomicUsize,
    long_call: Mutex<Option<LongCall>>,
}

impl Connection {
    pub(crate) fn of(stream: &TcpStream) -> Self {
        Self { peer: stream.peer_addr().ok(), ..Self::default() }
    }

    pub(crate) fn at_health_port(stream: &TcpStream) -> Self {
        Self { is_health_port: true, must_close: Flag(true.into()), ..Self::of(stream) }
    }

    pub(crate) fn is_tls(&self) -> bool {
        self.tls.get().is_some()
    }

    /// The certificate that the client has proved in the handshake.
    pub(crate) fn certificate(&self) -> Option<&Arc<Identity>> {
        Some(self.tls.get()?.as_ref()?.identity())
    }

    pub(crate) fn is_loopback(&self) -> bool {
        self.peer.is_some_and(|peer| peer.ip().to_canonical().is_loopback())
    }

    /// Counts a request as in flight until the guard is dropped.
    pub(crate) fn begin(self: &Arc<Self>) -> InFlight {
        self.activity.fetch_add(1, Relaxed);
        self.in_flight.fetch_add(1, Relaxed);
        self.has_new_bytes.set(false);
        InFlight(self.clone())
    }

    /// A counter that grows whenever a request begins or ends.
    pub(super) fn activity(&self) -> u64 {
        self.activity.load(Relaxed)
    }

    pub(super) fn is_busy(&self) -> bool {
        self.in_flight.load(Relaxed) > 0
    }

    /// Counts the connection among those with long calls. At their limit it returns false and marks the connection for
    /// closing, which frees a descriptor for another client.
    pub(crate) fn begin_long_call(&self, calls: &Arc<LongCalls>) -> bool {
        let mut own = self.long_call.lock().unwrap_or_else(PoisonError::into_inner);
        if own.is_none() {
            *own = calls.begin();
        }
        self.must_close.set(own.is_none());
        own.is_some()
    }

    /// An empty buffer that counts towards [`BUFFERED_BODY_BYTES_MAX`] until it is dropped.
    pub(crate) fn body_buffer(&self) -> BodyBuffer<'_> {
        BodyBuffer { total: &self.buffered_body_bytes, bytes: Vec::new() }
    }
}

/// A shared boolean that orders no other memory.
#[derive(Debug, Default)]
pub(crate) struct Flag(AtomicBool);

impl Flag {
    pub(crate) fn get(&self) -> bool {
        self.0.load(Relaxed)
    }

    pub(crate) fn set(&self, value: bool) {
        self.0.store(value, Relaxed);
    }
}

/// Guard of a request whose response is not complete.
#[derive(Debug)]
pub(crate) struct InFlight(Arc<Connection>);

impl Drop for InFlight {
    fn drop(&mut self) {
        self.0.activity.fetch_add(1, Relaxed);
        self.0.in_flight.fetch_sub(1, Relaxed);
        let mut long_call = self.0.long_call.lock().unwrap_or_else(PoisonError::into_inner);
        // Over HTTP/2 other requests may still be in flight.
        long_call.take_if(|_| !self.0.is_busy());
        self.0.has_new_bytes.set(false);
    }
}

/// The part of a request body that has arrived.
#[derive(Debug)]
pub(crate) struct BodyBuffer<'a> {
    total: &'a AtomicUsize,
    bytes: Vec<u8>,
}

impl BodyBuffer<'_> {
    /// Appends a chunk. Returns false if the connection is now over its limit.
    pub(crate) fn push(&mut self, chunk: &[u8]) -> bool {
        self.bytes.extend_from_slice(chunk);
        self.total.fetch_add(chunk.len(), Relaxed) + chunk.len() <= BUFFERED_BODY_BYTES_MAX
    }

    pub(crate) fn bytes(&self) -> &[u8] {
        &self.bytes
    }
}

impl Drop for BodyBuffer<'_> {
    fn drop(&mut self) {
        self.total.fetch_sub(self.bytes.len(), Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_connection_counts_as_a_long_call_until_none_of_its_requests_is_in_flight() {
        let calls = Arc::new(LongCalls::default());
        calls.set_max(1);
        let (one, other) = (Arc::new(Connection::default()), Connection::default());
        let requests = (one.begin(), one.begin());
        assert!(one.begin_long_call(&calls) && one.begin_long_call(&calls), "it counts once");
        drop(requests.0);
        assert!(!other.begin_long_call(&calls));
        drop(requests.1);
        assert!(other.begin_long_call(&calls));
    }
}
