//! Hands each connection of a port to its protocol, after the TLS handshake if the client begins one.

use std::sync::Arc;

use ipnet::IpNet;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tokio::sync::watch;

use super::connection::{Connection, PortKind};
use super::handshake_threads::THREADS;
use super::{handshake, proxy};
use crate::tls::Transport;

/// The application protocol of a client connection.
pub(crate) trait Protocol: Send + Sync + 'static {
    /// Serves until the client disconnects, or until `stop` is true and all requests are answered.
    ///
    /// It keeps a guard of [`Connection::begin`] for each request. Otherwise the connection counts as idle.
    fn serve<S: ClientStream>(
        &self,
        stream: S,
        connection: &Arc<Connection>,
        stop: &mut watch::Receiver<bool>,
    ) -> impl Future<Output = Ended> + Send;
}

/// A client's stream, with or without TLS.
pub(crate) trait ClientStream: AsyncRead + AsyncWrite + Unpin + Send + 'static {}

impl<S: AsyncRead + AsyncWrite + Unpin + Send + 'static> ClientStream for S {}

/// How a connection has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Ended {
    Closed,
    /// The client did not speak the protocol.
    Malformed,
}

/// A protocol, and the TLS that it is served with.
pub(crate) struct Port<P> {
    pub(crate) protocol: P,
    pub(crate) transport: Arc<Transport>,
    /// Who may send a PROXY header to the Redis port and the Sentinel port.
    pub(crate) trusted_proxies: Vec<IpNet>,
}

impl<P: Protocol> Port<P> {
    pub(super) async fn serve(
        &self,
        mut stream: TcpStream,
        connection: &Arc<Connection>,
        stop: &mut watch::Receiver<bool>,
    ) -> Ended {
        if self.is_from_trusted_proxy(connection) {
            let header = tokio::select! {
                header = Box::pin(proxy::read_header(&mut stream)) => header,
                () = stop_requested(stop) => return Ended::Closed,
            };
            let Ok(client) = header else { return Ended::Malformed };
            if let Some(client) = client {
                connection.proxied.get_or_init(|| Box::new(client));
            }
        }
        if self.transport.tls.is_some() {
            let is_tls = tokio::select! {
                biased;
                is_tls = handshake::is_tls(&stream) => is_tls,
                () = stop_requested(stop) => return Ended::Closed,
            };
            if is_tls {
                // Boxed, so that plain connections do not reserve memory for it.
                return Box::pin(self.serve_tls(stream, connection, stop)).await;
            }
        }
        connection.is_handshaking.set(false);
        self.protocol.serve(stream, connection, stop).await
    }

    fn is_from_trusted_proxy(&self, connection: &Connection) -> bool {
        let Some(address) = connection.peer.map(|peer| peer.ip().to_canonical()) else { return false };
        matches!(connection.port, PortKind::Redis | PortKind::Sentinel)
            && self.trusted_proxies.iter().any(|network| network.contains(&address))
    }

    async fn serve_tls(
        &self,
        stream: TcpStream,
        connection: &Arc<Connection>,
        stop: &mut watch::Receiver<bool>,
    ) -> Ended {
        let accepted = tokio::select! {
            // Boxed, so that its memory is freed after the handshake.
            accepted = Box::pin(handshake::accept(&THREADS, &self.transport, stream, connection)) => accepted,
            () = stop_requested(stop) => None,
        };
        let Some(stream) = accepted else { return Ended::Closed };
        connection.is_handshaking.set(false);
        self.protocol.serve(stream, connection, stop).await
    }
}

/// Resolves when `stop` turns true or its sender is dropped.
pub(crate) async fn stop_requested(stop: &mut watch::Receiver<bool>) {
    let _ = stop.wait_for(|stop| *stop).await;
}
