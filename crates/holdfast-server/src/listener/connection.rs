//! The state that a connection shares with its requests and with the registry.

use std::net::SocketAddr;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::sync::{Arc, Mutex, OnceLock, PoisonError};

use holdfast_tls::{AcceptedCertificate, Identity};
use tokio::net::TcpStream;
use tokio::sync::Notify;
use tokio::time::Instant;

use super::waiting::{Waiting, WaitingConnections};

/// One client connection.
#[derive(Debug, Default)]
pub(crate) struct Connection {
    /// None if the client disconnected before it was accepted.
    pub(crate) peer: Option<SocketAddr>,
    /// The client address reported by a trusted proxy.
    pub(super) proxied: OnceLock<Box<SocketAddr>>,
    pub(crate) port: PortKind,
    /// Set by a TLS handshake, with the client's certificate if it has shown one.
    pub(super) tls: OnceLock<Option<Box<AcceptedCertificate>>>,
    /// On a node with TLS, the client has neither finished a handshake nor begun to send plain text.
    pub(super) is_handshaking: Flag,
    queued_since: Mutex<Option<Instant>>,
    /// Whether the connection carries concurrent requests, as with HTTP/2. If so, the protocol must handle `go_away`.
    pub(crate) is_multiplexed: Flag,
    /// Bytes have arrived since the last request began or ended. Without multiplexing they are an incomplete request.
    pub(crate) has_new_bytes: Flag,
    /// Exempts the connection from the idle timeout, but not from eviction.
    pub(crate) may_idle: Flag,
    /// Asks a multiplexed connection to close gracefully.
    pub(crate) go_away: Notify,
    activity: AtomicU64,
    in_flight: AtomicU64,
    waiting: Mutex<Option<Waiting>>,
}

/// The port at which a connection came in.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum PortKind {
    #[default]
    Http,
    /// The `health_listen` port, which needs neither TLS nor credentials.
    Health,
    Redis,
    Sentinel,
}

impl Connection {
    pub(crate) fn of(stream: &TcpStream, port: PortKind) -> Self {
        Self { peer: stream.peer_addr().ok(), port, ..Self::default() }
    }

    /// The address of the client, also behind a trusted proxy.
    pub(crate) fn client_address(&self) -> Option<SocketAddr> {
        self.proxied.get().map(|address| **address).or(self.peer)
    }

    pub(crate) fn is_health_port(&self) -> bool {
        self.port == PortKind::Health
    }

    pub(crate) fn is_tls(&self) -> bool {
        self.tls.get().is_some()
    }

    /// The client certificate that was verified during the handshake.
    pub(crate) fn certificate(&self) -> Option<&Arc<Identity>> {
        Some(self.tls.get()?.as_ref()?.identity())
    }

    pub(crate) fn is_loopback(&self) -> bool {
        self.peer.is_some_and(|peer| peer.ip().to_canonical().is_loopback())
    }

    /// Since when its handshake has been waiting for a thread, if it still is.
    pub(super) fn queued_since(&self) -> Option<Instant> {
        *self.queued_since.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn set_queued_since(&self, since: Option<Instant>) {
        *self.queued_since.lock().unwrap_or_else(PoisonError::into_inner) = since;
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

    /// Counts the connection as waiting until it has no request in flight. Returns false if too many wait already.
    pub(crate) fn begin_wait(&self, calls: &Arc<WaitingConnections>) -> bool {
        let mut own = self.waiting.lock().unwrap_or_else(PoisonError::into_inner);
        if own.is_none() {
            *own = calls.begin();
        }
        own.is_some()
    }
}

/// An atomic boolean with relaxed ordering.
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
        let mut waiting = self.0.waiting.lock().unwrap_or_else(PoisonError::into_inner);
        // With multiplexing, other requests may still be in flight.
        waiting.take_if(|_| !self.0.is_busy());
        self.0.has_new_bytes.set(false);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_connection_counts_as_waiting_until_its_last_request_ends() {
        let calls = Arc::new(WaitingConnections::default());
        calls.set_max(1);
        let (one, other) = (Arc::new(Connection::default()), Connection::default());
        let requests = (one.begin(), one.begin());
        assert!(one.begin_wait(&calls) && one.begin_wait(&calls), "it counts once");
        drop(requests.0);
        assert!(!other.begin_wait(&calls));
        drop(requests.1);
        assert!(other.begin_wait(&calls));
    }
}
