//! Detects whether a connection uses TLS, and performs the handshake.

#[cfg(test)]
mod tests;

use std::future::poll_fn;
use std::io;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::{Duration, SystemTime};

use holdfast_tls::rustls::server::Acceptor;
use holdfast_tls::{Handshake, starts_handshake};
use tokio::io::{AsyncWriteExt, ReadBuf};
use tokio::net::TcpStream;
use tokio::time::timeout;
use tokio_rustls::LazyConfigAcceptor;
use tokio_rustls::server::TlsStream;

use super::connection::{Connection, PortKind};
use super::handshake_threads::HandshakeThreads;
use super::queued_hello::QueuedHello;
use crate::tls::Transport;

/// How long a handshake may take from its first byte, including its wait for a thread.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);
/// How long a rejected client may keep sending.
const LINGER: Duration = Duration::from_secs(2);
/// How much rustls encrypts ahead for a client that is not reading. One record has this size.
const SEND_BUFFER_BYTES: usize = 16 << 10;

/// Waits for the client's first byte, and leaves it in the socket.
pub(super) async fn is_tls(stream: &TcpStream) -> bool {
    let mut first = [0];
    poll_fn(|cx| stream.poll_peek(cx, &mut ReadBuf::new(&mut first))).await.is_ok()
        && starts_handshake(first[0])
}

/// Makes the handshake, and stores the client's certificate in `connection`. The stream is boxed because it is large.
pub(super) async fn accept(
    threads: &HandshakeThreads,
    transport: &Transport,
    stream: TcpStream,
    connection: &Arc<Connection>,
) -> Option<Box<TlsStream<TcpStream>>> {
    let tls = transport.tls.as_ref()?;
    let checks = match connection.port {
        PortKind::Http | PortKind::Health => tls.client_handshake(),
        PortKind::Redis | PortKind::Sentinel => tls.redis_handshake(),
    };
    let handshake = queue_and_run(threads, transport, stream, connection, checks.clone());
    match timeout(HANDSHAKE_TIMEOUT, handshake).await.ok().flatten() {
        Some(Ok(mut stream)) => {
            stream.get_mut().1.set_buffer_limit(Some(SEND_BUFFER_BYTES));
            transport.metrics.completed.fetch_add(1, Relaxed);
            if let Some(certificate) = connection.tls.get_or_init(|| checks.take_accepted().map(Box::new)) {
                transport.expiring_clients.note_handshake(certificate, SystemTime::now());
            }
            return Some(stream);
        }
        Some(Err((error, mut stream))) => {
            transport.handshake_failed(connection.client_address(), checks.explain(&error));
            // A TLS 1.3 client may already be sending its request. Closing now would reset the connection and hide the alert.
            let _ = stream.shutdown().await;
            let _ = timeout(LINGER, tokio::io::copy(&mut stream, &mut tokio::io::sink())).await;
        }
        // No alert is sent, because clients can take one for a permanent refusal.
        None => transport.handshake_failed(connection.client_address(), None),
    }
    None
}

/// Reads the whole ClientHello, and leaves the cryptography to the threads. Returns `None` if it never started.
async fn queue_and_run(
    threads: &HandshakeThreads,
    transport: &Transport,
    stream: TcpStream,
    connection: &Arc<Connection>,
    checks: Handshake,
) -> Option<Result<Box<TlsStream<TcpStream>>, (io::Error, TcpStream)>> {
    let queued = {
        let mut reading = LazyConfigAcceptor::new(Acceptor::default(), stream);
        match (&mut reading).await {
            Ok(hello) => Arc::new(QueuedHello::new(hello, connection, transport)),
            Err(error) => return Some(Err((error, reading.take_io()?))),
        }
    };
    let hello = queued.clone();
    let handshake = async move {
        // Boxed, so that a queued handshake reserves no memory for it.
        let started = Box::pin(hello.take()?.into_stream(Arc::new(checks.server_config())).into_fallible());
        Some(started.await.map(Box::new))
    };
    tokio::select! {
        biased;
        () = queued.abandoned() => None,
        result = threads.run(handshake) => result.flatten(),
    }
}
