//! TLS under the peer protocol. Both sides must show a node's certificate.

use std::io;

use holdfast_tls::{NodeTls, TlsMode, explain, starts_handshake};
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
    Tls(Box<TlsStream<TcpStream>>),
}

impl PeerStream {
    /// Makes the TLS handshake as the side that dials.
    pub(super) async fn connect(tls: &NodeTls, stream: TcpStream) -> io::Result<Self> {
        // The name is not verified: the role is.
        let name = stream.peer_addr()?.ip().into();
        let stream = TlsConnector::from(tls.peer_client_config()).connect(name, stream).await?;
        Ok(Self::Tls(Box::new(stream.into())))
    }

    /// Makes the TLS handshake as the side that listens, if the other side starts one.
    pub(super) async fn accept(tls: Option<&NodeTls>, stream: TcpStream) -> Result<Self, Refusal> {
        let mut first = [0];
        if !stream.peek(&mut first).await.is_ok_and(|_| starts_handshake(first[0])) {
            return Ok(Self::Plain(stream));
        }
        let Some(tls) = tls else {
            let text = "the other side speaks TLS, and this node has no certificates (--certs)";
            return Err(Refusal::new(RefusalReason::Tls, text));
        };
        let _ = stream.set_nodelay(true); // A broken socket fails the handshake.
        match TlsAcceptor::from(tls.peer_server_config()).accept(stream).await {
            Ok(stream) => Ok(Self::Tls(Box::new(stream.into()))),
            Err(error) => Err(certificate_refusal(&error).unwrap_or_else(|| {
                Refusal::new(RefusalReason::Garbage, format!("no TLS handshake: {error}"))
            })),
        }
    }

    /// Refuses a plain connection to a node that takes only TLS.
    pub(super) fn check_mode(&self, tls: Option<&NodeTls>) -> Result<(), Refusal> {
        if self.is_plain() && tls.is_some_and(|tls| tls.mode() == TlsMode::Only) {
            let text = "this port takes only TLS: start the node that dials it with --certs";
            return Err(Refusal::new(RefusalReason::Tls, text));
        }
        Ok(())
    }

    /// Waits for the listener's first bytes. In TLS 1.3 only these tell whether it has accepted this node's certificate.
    pub(super) async fn certificate_accepted(&mut self) -> Result<(), Refusal> {
        let Self::Tls(stream) = self else { return Ok(()) };
        stream.fill_buf().await.err().as_ref().and_then(certificate_refusal).map_or(Ok(()), Err)
    }

    pub(super) fn is_plain(&self) -> bool {
        matches!(self, Self::Plain(_))
    }

    pub(super) fn socket(&self) -> &TcpStream {
        match self {
            Self::Plain(stream) => stream,
            Self::Tls(stream) => stream.get_ref().0,
        }
    }

    pub(super) async fn read_handshake(&mut self) -> Result<Vec<u8>, HandshakeError> {
        match self {
            Self::Plain(stream) => read_handshake(stream).await,
            Self::Tls(stream) => read_handshake(stream).await,
        }
    }

    pub(super) async fn send(&mut self, bytes: &[u8]) -> io::Result<()> {
        match self {
            Self::Plain(stream) => send(stream, bytes).await,
            Self::Tls(stream) => send(stream, bytes).await,
        }
    }

    pub(super) fn into_split(self) -> (ReadHalf, WriteHalf) {
        match self {
            Self::Plain(stream) => {
                let (read, write) = stream.into_split();
                (Box::new(read), Box::new(write))
            }
            Self::Tls(stream) => {
                let (read, write) = tokio::io::split(stream);
                (Box::new(read), Box::new(write))
            }
        }
    }
}

/// Writes and flushes: TLS keeps back what the socket does not take at once.
pub(super) async fn send(stream: &mut (impl AsyncWrite + Unpin), bytes: &[u8]) -> io::Result<()> {
    stream.write_all(bytes).await?;
    stream.flush().await
}

/// The refusal, if one side has refused the other's TLS handshake.
pub(super) fn certificate_refusal(error: &io::Error) -> Option<Refusal> {
    explain(error).map(|text| Refusal::new(RefusalReason::Tls, text))
}
