//! Queued handshakes on real sockets.

use std::sync::LazyLock;

use holdfast_tls::rustls::ClientConnection;
use test_support::{PATIENCE, eventually};
use tokio::io::AsyncReadExt;
use tokio::net::TcpListener;
use tokio::task::JoinHandle;

use super::*;
use crate::listener::handshake_threads::tests::occupy;
use crate::tls::tests::node_tls;

static THREAD: LazyLock<HandshakeThreads> = LazyLock::new(|| HandshakeThreads::start(1));

/// A node's side of one connection, whose client has sent its hello in two parts.
struct Queued {
    transport: Arc<Transport>,
    accepting: JoinHandle<Option<Box<TlsStream<TcpStream>>>>,
}

impl Queued {
    async fn connect() -> (Self, TcpStream) {
        let (tls, _directory) = node_tls();
        let mut hello = Vec::new();
        let mut session =
            ClientConnection::new(tls.peer_client_config(), "node".try_into().unwrap()).unwrap();
        session.write_tls(&mut hello).unwrap();

        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let mut client = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
        let (stream, _) = listener.accept().await.unwrap();
        client.write_all(&hello[..20]).await.unwrap();
        assert!(is_tls(&stream).await);
        let transport = Arc::new(Transport::new(Some(tls), &[]));
        let shared = transport.clone();
        let accepting = tokio::spawn(async move { accept(&THREAD, &shared, stream, &Arc::default()).await });
        tokio::task::yield_now().await;
        let queued = || transport.metrics.queued.load(Relaxed);
        assert_eq!(queued(), 0, "an incomplete hello is not queued");
        client.write_all(&hello[20..]).await.unwrap();
        eventually(PATIENCE, "the hello is queued", async || (queued() == 1).then_some(())).await;
        (Self { transport, accepting }, client)
    }

    async fn fails(self) {
        assert!(timeout(HANDSHAKE_TIMEOUT / 2, self.accepting).await.unwrap().unwrap().is_none());
        let metrics = &self.transport.metrics;
        assert_eq!((metrics.queued.load(Relaxed), metrics.failed.load(Relaxed)), (0, 1));
    }
}

#[tokio::test]
async fn a_queued_handshake_is_dropped_when_its_client_closes() {
    let _busy = occupy(&THREAD);
    let close_notify = [21, 3, 3, 0, 2, 1, 0];
    for last_bytes in [&[][..], &close_notify] {
        let (queued, mut client) = Queued::connect().await;
        client.write_all(last_bytes).await.unwrap();
        drop(client);
        queued.fails().await;
    }
}

#[tokio::test]
async fn a_queued_handshake_times_out_without_an_alert() {
    let _busy = occupy(&THREAD);
    let (queued, mut client) = Queued::connect().await;
    tokio::time::pause();
    tokio::time::advance(HANDSHAKE_TIMEOUT).await;
    queued.fails().await;
    assert_eq!(client.read_to_end(&mut Vec::new()).await.unwrap(), 0);
}
