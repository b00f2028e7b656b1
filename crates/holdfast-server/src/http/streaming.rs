//! A response body for a client that may stop reading.
//!
//! Hyper buffers about 400 KiB of a body before it waits for the client, and thousands of watchers can go silent
//! together. Its `max_buf_size` also limits request heads, so this body limits itself. With vectored writes, hyper keeps
//! a chunk instead of copying it, and drops the chunk when it is written.

use std::convert::Infallible;
use std::sync::Arc;

use axum::body::Body;
use bytes::Bytes;
use futures_util::{Stream, StreamExt, stream};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// Takes the next chunk from `chunks` only after the connection has written the last one.
pub(crate) fn one_chunk_at_a_time(chunks: impl Stream<Item = Vec<u8>> + Send + Unpin + 'static) -> Body {
    Body::from_stream(stream::unfold(
        (chunks, Arc::new(Semaphore::new(1))),
        |(mut chunks, slot)| async move {
            let permit = slot.clone().acquire_owned().await.expect("the semaphore is never closed");
            // The copy has no spare capacity.
            let chunk = Unwritten { bytes: chunks.next().await?.as_slice().into(), _permit: permit };
            Some((Ok::<_, Infallible>(Bytes::from_owner(chunk)), (chunks, slot)))
        },
    ))
}

struct Unwritten {
    bytes: Box<[u8]>,
    _permit: OwnedSemaphorePermit,
}

impl AsRef<[u8]> for Unwritten {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::AtomicUsize;
    use std::sync::atomic::Ordering::Relaxed;

    use axum::Router;
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::net::TcpSocket;
    use tokio::sync::{mpsc, watch};
    use tokio_rustls::TlsConnector;

    use super::*;
    use crate::http::Http;
    use crate::listener::sockets::ClientListeners;
    use crate::listener::{AcceptLoopProbe, ClientStream, Listener, Port, PortKind};
    use crate::tls::Transport;
    use crate::tls::tests::node_tls;

    const CHUNK_BYTES: usize = 16 << 10;
    const HTTP1: &[u8] = b"GET / HTTP/1.1\r\nHost: node\r\n\r\n";
    /// The preface, 16 MiB of flow control for streams and for the connection, and `GET /`.
    const HTTP2: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\
        \0\0\x06\x04\0\0\0\0\0\0\x04\x01\0\0\0\
        \0\0\x04\x08\0\0\0\0\0\x01\0\0\0\
        \0\0\x09\x01\x05\0\0\0\x01\x82\x86\x84\x01\x04node";

    /// Reads an endless body slowly, and returns how many bytes the node has been ahead at most.
    async fn lead_over(mut client: impl ClientStream, request: &[u8], produced: &AtomicUsize) -> usize {
        client.write_all(request).await.unwrap();
        let (mut received, mut lead) = (0, 0);
        while received < 8 * CHUNK_BYTES {
            received += client.read_exact(&mut [0; 256]).await.unwrap();
            tokio::task::yield_now().await;
            lead = produced.load(Relaxed).saturating_sub(received).max(lead);
        }
        lead
    }

    #[tokio::test]
    async fn a_body_stays_close_to_a_slow_client_on_a_real_connection() {
        let (tls, _directory) = node_tls();
        for (request, is_tls) in [(HTTP1, false), (HTTP2, false), (HTTP1, true), (HTTP2, true)] {
            let produced = Arc::<AtomicUsize>::default();
            let counter = produced.clone();
            let chunks = stream::repeat_with(move || {
                counter.fetch_add(CHUNK_BYTES, Relaxed);
                vec![0; CHUNK_BYTES]
            });
            let router = Router::new().fallback(move || async move { one_chunk_at_a_time(chunks) });
            let transport = Arc::new(Transport::new(Some(tls.clone()), &[]));
            let listener = Arc::new(Listener {
                port: Port { protocol: Http::new(router), transport, trusted_proxies: Vec::new() },
                metrics: Arc::default(),
                waiting: Arc::default(),
                idle_timeout: test_support::PATIENCE,
            });
            let (bound, socket) =
                (std::net::TcpListener::bind("127.0.0.1:0").unwrap(), TcpSocket::new_v4().unwrap());
            socket.set_recv_buffer_size(4 << 10).unwrap();
            let client = socket.connect(bound.local_addr().unwrap()).await.unwrap();
            let reading = async {
                if !is_tls {
                    return lead_over(client, request, &produced).await;
                }
                let client =
                    TlsConnector::from(tls.peer_client_config()).connect("node".try_into().unwrap(), client);
                lead_over(client.await.unwrap(), request, &produced).await
            };
            let (sockets, (_stop, stop)) =
                (ClientListeners::new(PortKind::Http, [bound]).unwrap(), watch::channel(false));
            let lead = tokio::select! {
                () = listener.run(sockets, AcceptLoopProbe::new().1, mpsc::channel(1).1, stop) => unreachable!(),
                lead = reading => lead,
            };
            // Hyper has one chunk, and each side's kernel and rustls may have another.
            assert!(lead <= 6 * CHUNK_BYTES, "{lead} bytes with TLS: {is_tls}, HTTP/2: {}", request == HTTP2);
        }
    }
}
