//! Connects to a peer, runs the handshake and verifies the peer.

use std::io;
use std::net::SocketAddr;

use holdfast_core::ClusterVersion;
use holdfast_tls::TlsMode;
use tokio::net::TcpStream;
use tokio::time::timeout;

use super::codes::lane_number;
use super::connect::connect_any;
use super::handshake::{HandshakeError, HandshakeRequest, HandshakeResponse};
use super::identity::{ClusterAncestry, Hello};
use super::limits::{CONNECT_TIMEOUT, HANDSHAKE_TIMEOUT};
use super::link::Link;
use super::refusal::{Refusal, RefusalReason};
use super::resolver::LookupError;
use super::stream::set_options;
use super::tls::{PeerStream, certificate_refusal};
use crate::runtime::directory_refusal::DirectoryRefusal;

pub(super) struct Connection {
    pub(super) stream: PeerStream,
    pub(super) ours: Hello,
    pub(super) theirs: Hello,
}

#[derive(Debug, thiserror::Error)]
pub(super) enum DialError {
    #[error(transparent)]
    Lookup(#[from] LookupError),
    #[error("DNS is slow or down, and the node was not found at its last known address {address}: {cause}")]
    LastKnownAddress { address: SocketAddr, cause: String },
    #[error("no connection within {CONNECT_TIMEOUT:?}")]
    ConnectTimeout,
    #[error("{0}")]
    Io(io::Error),
    #[error("no handshake within {HANDSHAKE_TIMEOUT:?}")]
    HandshakeTimeout,
    #[error("{0}")]
    Handshake(HandshakeError),
    /// The peer refused this node.
    #[error("the peer refused: {}: {text}", RefusalReason::from_number(*.code).map_or("unknown", RefusalReason::name))]
    RefusedByPeer { code: u8, text: String, ancestry: Option<ClusterAncestry> },
    /// This node refused the peer.
    #[error("{0}")]
    RefusedLocally(Refusal),
}

impl DialError {
    /// Whether the error suggests that the peer's process has exited.
    pub(super) fn is_peer_down(&self) -> bool {
        let Self::Io(error) = self else { return false };
        matches!(error.kind(), io::ErrorKind::ConnectionRefused | io::ErrorKind::ConnectionReset)
    }
}

/// Connects to the first of the addresses that accepts, and runs the handshakes.
pub(super) async fn dial(link: &Link, addresses: &[SocketAddr]) -> Result<Connection, DialError> {
    open(link, connect(link, addresses).await?).await
}

/// Runs the TLS handshake and the peer handshake on a new connection.
pub(super) async fn open(link: &Link, stream: TcpStream) -> Result<Connection, DialError> {
    let handshakes = async { handshake(link, secure(link, stream).await?).await };
    timeout(HANDSHAKE_TIMEOUT, handshakes).await.map_err(|_| DialError::HandshakeTimeout)?
}

pub(super) async fn connect(link: &Link, addresses: &[SocketAddr]) -> Result<TcpStream, DialError> {
    let stream = connect_any(addresses, CONNECT_TIMEOUT).await.map_err(|error| match error.kind() {
        io::ErrorKind::TimedOut => DialError::ConnectTimeout,
        _ => DialError::Io(error),
    })?;
    set_options(&stream, link.lane).map_err(DialError::Io)?;
    Ok(stream)
}

/// Starts TLS if this node has certificates. A peer without any hangs up, and `tls = "both"` then falls back to plain
/// TCP.
async fn secure(link: &Link, stream: TcpStream) -> Result<PeerStream, DialError> {
    let Some(tls) = &link.peering.tls else { return Ok(PeerStream::Plain(stream)) };
    let address = stream.peer_addr().map_err(DialError::Io)?;
    let handshake = tls.peer_handshake();
    let error = match PeerStream::connect(handshake.clone(), stream).await {
        Ok(stream) => return Ok(stream),
        Err(error) => error,
    };
    match (certificate_refusal(&handshake, &error), tls.mode()) {
        // A fallback would hide the wrong certificate until `tls = "only"`.
        (Some(refusal), _) => Err(DialError::RefusedLocally(refusal)),
        (None, TlsMode::Both) => connect(link, &[address]).await.map(PeerStream::Plain),
        (None, TlsMode::Only) => {
            let text = format!(
                "the peer ended the TLS handshake ({error}). If it has no certificates yet, start this node with --tls both"
            );
            Err(DialError::RefusedLocally(Refusal::new(RefusalReason::Tls, text)))
        }
    }
}

async fn handshake(link: &Link, mut stream: PeerStream) -> Result<Connection, DialError> {
    let identity = &link.peering.identity;
    let request = HandshakeRequest {
        lane: lane_number(link.lane),
        to: link.to.node,
        connection: identity.next_connection(),
        hello: identity.hello(),
    };
    stream.send(&request.encode()).await.map_err(DialError::Io)?;
    stream.certificate_accepted().await.map_err(DialError::RefusedLocally)?;
    let body = stream.read_handshake().await.map_err(DialError::Handshake)?;
    match HandshakeResponse::decode(&body).map_err(DialError::Handshake)? {
        // The peer may have heard of newer entries over another connection while the handshake request was on its way.
        HandshakeResponse::Refused { code, .. }
            if code == RefusalReason::LostEntries as u8
                && identity.hello().last_index != request.hello.last_index =>
        {
            Err(DialError::RefusedLocally(Refusal::new(
                RefusalReason::Stale,
                "the log has grown during the handshake",
            )))
        }
        HandshakeResponse::Refused { code, mut text, ancestry } => {
            // This node stops, so it adds the advice. That replaces any advice that the peer has sent.
            if let Some(RefusalReason::OlderCopy | RefusalReason::LostEntries) =
                RefusalReason::from_number(code)
            {
                text = DirectoryRefusal::parse(&text).to_string();
            }
            Err(DialError::RefusedByPeer { code, text, ancestry })
        }
        HandshakeResponse::Accepted { version, hello: theirs } => {
            let ours = request.hello;
            examine(link, version, &ours, &theirs).map_err(DialError::RefusedLocally)?;
            Ok(Connection { stream, ours, theirs })
        }
    }
}

/// Verifies the listener: a wiped or wrong peer may accept any caller.
fn examine(link: &Link, version: ClusterVersion, ours: &Hello, theirs: &Hello) -> Result<(), Refusal> {
    if theirs.node != link.to.node {
        let text = format!("reached node {} instead of node {}", theirs.node, link.to.node);
        return Err(Refusal::new(RefusalReason::OtherNode, text));
    }
    let Some(expected) = link.peering.examine(ours, theirs, link.lane)? else { return Ok(()) };
    if version != expected {
        let text = format!("the peer chose version {version} instead of the expected version {expected}");
        return Err(Refusal::new(RefusalReason::Version, text));
    }
    Ok(())
}
