//! Finds out whether a running cluster has a member at this node's address, before the node creates a cluster of one.

use std::net::IpAddr;
use std::time::Duration;

use holdfast_tls::NodeTls;
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use super::accept::PendingHandshakes;
use super::codes::lane_from_number;
use super::handshake::HandshakeRequest;
use super::listener::ACCEPT_PAUSE;
use super::tls::PeerStream;
use crate::runtime::env::{NodeId, PeerLane};

/// Long enough for several attempts to connect, each of which takes up to `CONNECT_TIMEOUT` plus `BACKOFF_MAX`.
const WATCH_FOR: Duration = Duration::from_secs(3);

/// The peer port of a node that does not serve its peers yet.
#[derive(Clone, Copy)]
pub(crate) struct PeerPort<'a> {
    pub(crate) listener: &'a TcpListener,
    pub(crate) tls: Option<&'a NodeTls>,
}

/// A cluster's attempt to connect to one of its members.
pub(crate) struct MemberCall {
    pub(crate) caller: NodeId,
    pub(crate) from: IpAddr,
    /// The member that the caller expects at this address.
    pub(crate) member: NodeId,
}

impl PeerPort<'_> {
    /// Returns the first call to a member that arrives within [`WATCH_FOR`]. No connection gets a reply.
    pub(crate) async fn watch(self) -> Option<MemberCall> {
        tracing::info!(
            "waiting {WATCH_FOR:?} before creating a cluster, in case a running cluster has a member at this address"
        );
        timeout(WATCH_FOR, self.first_call()).await.ok()
    }

    async fn first_call(self) -> MemberCall {
        let (pending, mut handshakes) = (PendingHandshakes::default(), JoinSet::new());
        let mut serial = 0;
        loop {
            tokio::select! {
                Some(ended) = handshakes.join_next() => {
                    if let Ok(Some(call)) = ended {
                        return call;
                    }
                }
                accepted = self.listener.accept() => match accepted {
                    Ok((stream, from)) => {
                        serial += 1;
                        pending.enter(serial, || handshakes.spawn(read_call(self.tls.cloned(), stream, from.ip())));
                    }
                    Err(_) => sleep(ACCEPT_PAUSE).await,
                },
            }
        }
    }
}

async fn read_call(tls: Option<NodeTls>, stream: TcpStream, from: IpAddr) -> Option<MemberCall> {
    let mut stream = PeerStream::accept(tls.as_ref(), stream).await.ok()?;
    let body = stream.read_handshake().await.ok()?;
    stream.check_mode(tls.as_ref()).ok()?;
    let HandshakeRequest { lane, to, hello, .. } = HandshakeRequest::decode(&body).ok()?;
    // A cluster also sends inquiries to nodes that it has removed.
    let is_for_member = hello.cluster.is_some() && lane_from_number(lane)? != PeerLane::Inquiry;
    is_for_member.then_some(MemberCall { caller: hello.node, from: from.to_canonical(), member: to })
}
