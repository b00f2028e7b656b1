//! Checks whether nodes are still running, before `holdfast recover` excludes them.
//!
//! The probe uses the inquiry lane, on which a node identifies itself to any caller. Older versions reject that lane,
//! so they get a second handshake that claims to come from the target node itself. They reject that too, without
//! evicting an existing connection, and the reason shows whether they still have the same data directory.

use std::fmt;
use std::net::SocketAddr;
use std::time::Duration;

use futures_util::future::join_all;
use holdfast_core::{ClusterVersion, VersionRange};
use tokio::io::AsyncWriteExt;
use tokio::net::TcpStream;
use tokio::time::{Instant, timeout_at};

use super::codes::lane_number;
use super::handshake::{HandshakeError, HandshakeRequest, HandshakeResponse, read_handshake};
use super::identity::Hello;
use super::refusal::RefusalReason;
use super::resolver::{LookupError, Resolver};
use crate::network::peering::Peering;
use crate::runtime::env::{NodeId, PeerAddress, PeerLane};

/// The time limit for probing a node, once its address is known.
const PROBE_TIMEOUT: Duration = Duration::from_secs(2);
/// The system's resolver normally gives up long before this.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(120);

/// A node that may be dead.
#[derive(Clone, Debug)]
pub(crate) struct ProbeTarget {
    pub(crate) peer: PeerAddress,
    /// The data directory that it had, if that is known.
    pub(crate) storage: Option<u128>,
}

/// Evidence that a node may be running, the strongest first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum SignOfLife {
    /// The node responds, and has its registered data directory.
    Responds,
    /// A node with this id responds, but has a different data directory.
    OtherDirectory,
    /// The address accepts connections but does not respond. The process may be frozen.
    Silent,
}

/// A node that was presumed dead, but may be running.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ProbeResult {
    /// The node's id and the probed address.
    pub peer: PeerAddress,
    /// What the probe found.
    pub sign: SignOfLife,
}

impl fmt::Display for ProbeResult {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let PeerAddress { node, addr } = &self.peer;
        match self.sign {
            SignOfLife::Responds => write!(f, "node {node} responds at {addr}"),
            SignOfLife::OtherDirectory => {
                write!(f, "node {node} responds at {addr}, with another data directory")
            }
            SignOfLife::Silent => {
                write!(
                    f,
                    "at {addr}, the address of node {node}, a process accepts connections but does not \
                     respond"
                )
            }
        }
    }
}

/// A node that could not be probed, because its host name did not resolve. It may be running.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UncheckedNode {
    /// The node's id and address.
    pub peer: PeerAddress,
    /// Why the lookup failed.
    pub error: LookupError,
}

/// Probes all targets concurrently on behalf of the member `from`. Returns those that may be running, and those that
/// could not be probed. Takes at most 2 s after the last DNS lookup.
pub(crate) async fn probe_all(
    from: NodeId,
    cluster: Option<u128>,
    targets: &[ProbeTarget],
) -> (Vec<ProbeResult>, Vec<UncheckedNode>) {
    let resolver = Resolver::default();
    let results = join_all(targets.iter().map(|target| probe_host(&resolver, from, cluster, target))).await;
    let (mut responding, mut unchecked) = (Vec::new(), Vec::new());
    for (target, result) in targets.iter().zip(results) {
        let peer = target.peer.clone();
        match result {
            Ok(sign) => responding.extend(sign.map(|sign| ProbeResult { peer, sign })),
            Err(error) => unchecked.push(UncheckedNode { peer, error }),
        }
    }
    (responding, unchecked)
}

/// Probes every address of the target's host, because the node may be at any of them.
async fn probe_host(
    resolver: &Resolver,
    from: NodeId,
    cluster: Option<u128>,
    target: &ProbeTarget,
) -> Result<Option<SignOfLife>, LookupError> {
    let addresses = resolver.resolve(&target.peer.addr, LOOKUP_TIMEOUT).await?;
    let until = Instant::now() + PROBE_TIMEOUT;
    let probes = addresses.into_iter().map(|address| probe(from, cluster, target, address, until));
    Ok(join_all(probes).await.into_iter().flatten().min())
}

/// Probes a node in memory, for the simulation.
pub(crate) fn probe_directly(
    cluster: Option<u128>,
    target: &ProbeTarget,
    node: &Peering,
) -> Option<ProbeResult> {
    let reply = HandshakeResponse::Accepted { version: ClusterVersion::FIRST, hello: node.identity.hello() };
    Some(ProbeResult {
        peer: target.peer.clone(),
        sign: ProbeReply::HandshakeResponse(reply).meaning(target, cluster)?,
    })
}

async fn probe(
    from: NodeId,
    cluster: Option<u128>,
    target: &ProbeTarget,
    address: SocketAddr,
    until: Instant,
) -> Option<SignOfLife> {
    let inquiry = Hello { node: from, ..hello() };
    match exchange(target, address, PeerLane::Inquiry, inquiry, until).await? {
        ProbeReply::HandshakeResponse(HandshakeResponse::Refused { code, .. })
            if code == RefusalReason::Lane as u8 =>
        {
            let storage = target.storage.unwrap_or_default();
            let as_itself = Hello { node: target.peer.node, storage, ..hello() };
            exchange(target, address, PeerLane::Consensus, as_itself, until).await?.meaning(target, cluster)
        }
        reply => reply.meaning(target, cluster),
    }
}

/// The response to a probe.
enum ProbeReply {
    HandshakeResponse(HandshakeResponse),
    /// The response has the right magic bytes but cannot be decoded. It may come from a later version.
    Unreadable,
    Nothing,
}

/// Returns `None` if nothing is listening, or if the listener uses another protocol.
async fn exchange(
    target: &ProbeTarget,
    address: SocketAddr,
    lane: PeerLane,
    hello: Hello,
    until: Instant,
) -> Option<ProbeReply> {
    let mut stream = timeout_at(until, TcpStream::connect(address)).await.ok()?.ok()?;
    let request = HandshakeRequest { lane: lane_number(lane), to: target.peer.node, connection: 0, hello };
    let response = async {
        stream.write_all(&request.encode()).await.ok()?;
        match read_handshake(&mut stream).await.and_then(|body| HandshakeResponse::decode(&body)) {
            Ok(reply) => Some(ProbeReply::HandshakeResponse(reply)),
            Err(HandshakeError::TooLong(_) | HandshakeError::Checksum | HandshakeError::Malformed) => {
                Some(ProbeReply::Unreadable)
            }
            Err(HandshakeError::Magic(_) | HandshakeError::Ended(_) | HandshakeError::Empty) => None,
        }
    };
    timeout_at(until, response).await.unwrap_or(Some(ProbeReply::Nothing))
}

/// The probe's identity. No real node has boot number 0, so peers cannot mistake the probe for a new boot.
fn hello() -> Hello {
    Hello {
        supported_versions: VersionRange::SUPPORTED,
        version: ClusterVersion::FIRST,
        software: "holdfast recover".to_owned(),
        ..Hello::default()
    }
}

impl ProbeReply {
    fn meaning(self, target: &ProbeTarget, cluster: Option<u128>) -> Option<SignOfLife> {
        match self {
            Self::Nothing => Some(SignOfLife::Silent),
            Self::Unreadable => Some(SignOfLife::Responds),
            Self::HandshakeResponse(HandshakeResponse::Accepted { hello, .. }) => {
                // The machine may have been given to another cluster since.
                let is_unrelated = hello.node != target.peer.node
                    || hello.cluster.is_some_and(|theirs| {
                        cluster.is_some_and(|ours| ours != theirs && !hello.ancestors.contains(&ours))
                    });
                match target.storage.is_none_or(|storage| storage == hello.storage) {
                    _ if is_unrelated => None,
                    true => Some(SignOfLife::Responds),
                    false => Some(SignOfLife::OtherDirectory),
                }
            }
            Self::HandshakeResponse(HandshakeResponse::Refused { code, .. }) => {
                match RefusalReason::from_number(code) {
                    Some(RefusalReason::OtherNode) => None,
                    Some(RefusalReason::OtherStorage) => Some(SignOfLife::OtherDirectory),
                    _ => Some(SignOfLife::Responds),
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::AsyncReadExt;
    use tokio::net::TcpListener;

    use super::*;

    const CLUSTER: u128 = 7;

    /// A listener that reads the handshake request, sends `response` and disconnects. It stays silent if `response` is `None`.
    async fn listener(response: Option<Vec<u8>>) -> ProbeTarget {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let addr = listener.local_addr().unwrap().to_string();
        tokio::spawn(async move {
            let (mut stream, _) = listener.accept().await.unwrap();
            let mut byte = [0; 1];
            stream.read_exact(&mut byte).await.unwrap();
            match response {
                Some(response) => stream.write_all(&response).await.unwrap(),
                None => std::future::pending().await,
            }
            stream.shutdown().await.unwrap();
            while stream.read(&mut byte).await.is_ok_and(|read| read > 0) {}
        });
        ProbeTarget { peer: PeerAddress { node: 2, addr }, storage: None }
    }

    async fn sign(response: Option<Vec<u8>>) -> Option<SignOfLife> {
        probe_all(1, Some(CLUSTER), &[listener(response).await]).await.0.first().map(|signs| signs.sign)
    }

    #[tokio::test]
    async fn any_peer_reply_is_a_sign_of_life_unless_from_another_node() {
        let refused = |code: u8| {
            Some(HandshakeResponse::Refused { code, text: "no".into(), ancestry: None }.encode().to_vec())
        };
        assert_eq!(sign(refused(RefusalReason::Itself as u8)).await, Some(SignOfLife::Responds));
        assert_eq!(sign(refused(RefusalReason::OtherStorage as u8)).await, Some(SignOfLife::OtherDirectory));
        assert_eq!(sign(refused(RefusalReason::OtherCluster as u8)).await, Some(SignOfLife::Responds));
        assert_eq!(sign(refused(200)).await, Some(SignOfLife::Responds), "a reason of a later version");
        assert_eq!(sign(refused(RefusalReason::OtherNode as u8)).await, None);
        assert_eq!(sign(Some(b"HTTP/1.1 400 Bad Request\r\n\r\n".to_vec())).await, None);
        assert_eq!(sign(Some(Vec::new())).await, None);
    }

    #[tokio::test]
    async fn a_node_of_an_unrelated_cluster_is_no_sign_of_life() {
        let says = |hello: Hello| {
            let hello = Hello { node: 2, ..hello };
            Some(HandshakeResponse::Accepted { version: ClusterVersion::FIRST, hello }.encode().to_vec())
        };
        let ours = Hello { cluster: Some(CLUSTER), ..hello() };
        assert_eq!(sign(says(ours)).await, Some(SignOfLife::Responds));
        assert_eq!(sign(says(hello())).await, Some(SignOfLife::Responds), "it may yet form a cluster");
        let later = Hello { cluster: Some(8), ancestors: vec![CLUSTER], ..hello() };
        assert_eq!(sign(says(later)).await, Some(SignOfLife::Responds), "it was recovered there");
        assert_eq!(sign(says(Hello { cluster: Some(9), ..hello() })).await, None);
    }

    #[tokio::test]
    async fn a_silent_listener_may_be_a_frozen_node() {
        let target = listener(None).await;
        let until = Instant::now() + Duration::from_millis(700);
        let address = target.peer.addr.parse().unwrap();
        assert_eq!(probe(1, None, &target, address, until).await, Some(SignOfLife::Silent));
    }

    #[tokio::test]
    async fn a_closed_port_is_no_sign_of_life() {
        let addr = test_support::reserve_port(std::net::Ipv4Addr::LOCALHOST).to_string();
        let target = ProbeTarget { peer: PeerAddress { node: 2, addr }, storage: None };
        assert_eq!(probe_all(1, None, &[target]).await, (vec![], vec![]));
    }
}
