//! TLS for the peer protocol. Both sides must present a node certificate.

use std::io;
use std::sync::Arc;
use std::time::SystemTime;

use holdfast_tls::{AcceptedCertificate, CHECK_INTERVAL, Handshake, NodeTls, TlsMode, starts_handshake};
use tokio::io::{AsyncBufReadExt, AsyncRead, AsyncWrite, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio_rustls::{TlsAcceptor, TlsConnector, TlsStream};

use super::handshake::{HandshakeError, read_handshake};
use super::refusal::{Refusal, RefusalReason};

pub(super) type ReadHalf = Box<dyn AsyncRead + Send + Unpin>;
pub(super) type WriteHalf = Box<dyn AsyncWrite + Send + Unpin>;

/// A connection between two nodes.
pub(super) enum PeerStream {
    Plain(TcpStream),
    Tls(Box<TlsStream<TcpStream>>, Handshake),
}

impl PeerStream {
    /// Performs the client side of the TLS handshake.
    pub(super) async fn connect(handshake: Handshake, stream: TcpStream) -> io::Result<Self> {
        // The verifier checks the certificate's role, and ignores the host name.
        let name = stream.peer_addr()?.ip().into();
        let stream = TlsConnector::from(Arc::new(handshake.client_config())).connect(name, stream).await?;
        Ok(Self::Tls(Box::new(stream.into()), handshake))
    }

    /// Performs the server side of the TLS handshake, if the peer starts one.
    pub(super) async fn accept(tls: Option<&NodeTls>, stream: TcpStream) -> Result<Self, Refusal> {
        let mut first = [0];
        if !stream.peek(&mut first).await.is_ok_and(|_| starts_handshake(first[0])) {
            return Ok(Self::Plain(stream));
        }
        let Some(tls) = tls else {
            let text = "the peer uses TLS, but this node has no certificates (--certs)";
            return Err(Refusal::new(RefusalReason::Tls, text));
        };
        let _ = stream.set_nodelay(true); // A broken socket fails the handshake.
        let handshake = tls.peer_handshake();
        match TlsAcceptor::from(Arc::new(handshake.server_config())).accept(stream).await {
            Ok(stream) => Ok(Self::Tls(Box::new(stream.into()), handshake)),
            Err(error) => Err(certificate_refusal(&handshake, &error).unwrap_or_else(|| {
                Refusal::new(RefusalReason::Garbage, format!("the TLS handshake failed: {error}"))
            })),
        }
    }

    /// Rejects a plaintext connection if this node requires TLS.
    pub(super) fn check_mode(&self, tls: Option<&NodeTls>) -> Result<(), Refusal> {
        if self.is_plain() && tls.is_some_and(|tls| tls.mode() == TlsMode::Only) {
            let text = "this port only accepts TLS: start the connecting node with --certs";
            return Err(Refusal::new(RefusalReason::Tls, text));
        }
        Ok(())
    }

    /// Waits for the listener's first bytes. In TLS 1.3 only these tell whether it has accepted this node's certificate.
    pub(super) async fn certificate_accepted(&mut self) -> Result<(), Refusal> {
        let Self::Tls(stream, handshake) = self else { return Ok(()) };
        stream
            .fill_buf()
            .await
            .err()
            .and_then(|error| certificate_refusal(handshake, &error))
            .map_or(Ok(()), Err)
    }

    /// Completes when the peer's certificate is revoked, has expired or has lost its CA. Call it once.
    pub(super) fn certificate_invalid(&self) -> impl Future<Output = Refusal> + use<> {
        let certificate = match self {
            Self::Plain(_) => None,
            Self::Tls(_, handshake) => handshake.take_accepted(),
        };
        watch_certificate(certificate)
    }

    pub(super) fn is_plain(&self) -> bool {
        matches!(self, Self::Plain(_))
    }

    pub(super) fn socket(&self) -> &TcpStream {
        match self {
            Self::Plain(stream) => stream,
            Self::Tls(stream, _) => stream.get_ref().0,
        }
    }

    pub(super) async fn read_handshake(&mut self) -> Result<Vec<u8>, HandshakeError> {
        match self {
            Self::Plain(stream) => read_handshake(stream).await,
            Self::Tls(stream, _) => read_handshake(stream).await,
        }
    }

    pub(super) async fn send(&mut self, bytes: &[u8]) -> io::Result<()> {
        match self {
            Self::Plain(stream) => send(stream, bytes).await,
            Self::Tls(stream, _) => send(stream, bytes).await,
        }
    }

    pub(super) fn into_split(self) -> (ReadHalf, WriteHalf) {
        match self {
            Self::Plain(stream) => {
                let (read, write) = stream.into_split();
                (Box::new(read), Box::new(write))
            }
            Self::Tls(stream, _) => {
                let (read, write) = tokio::io::split(stream);
                (Box::new(read), Box::new(write))
            }
        }
    }
}

async fn watch_certificate(certificate: Option<AcceptedCertificate>) -> Refusal {
    let Some(certificate) = certificate else { std::future::pending().await };
    loop {
        if let Err(text) = certificate.check(SystemTime::now()) {
            return Refusal::new(RefusalReason::Tls, text);
        }
        tokio::time::sleep(CHECK_INTERVAL).await;
    }
}

/// Writes and flushes, because TLS buffers any data that the socket does not accept immediately.
pub(super) async fn send(stream: &mut (impl AsyncWrite + Unpin), bytes: &[u8]) -> io::Result<()> {
    stream.write_all(bytes).await?;
    stream.flush().await
}

/// The refusal, if one side has refused the other's TLS handshake.
pub(super) fn certificate_refusal(handshake: &Handshake, error: &io::Error) -> Option<Refusal> {
    handshake.explain(error).map(|text| Refusal::new(RefusalReason::Tls, text))
}
