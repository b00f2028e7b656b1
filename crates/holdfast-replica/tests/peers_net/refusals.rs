//! Refused connections.

use std::sync::{Arc, Mutex};

use bytes::Bytes;
use holdfast_core::ClusterVersion;
use holdfast_replica::network::handshake::{HandshakeRequest, HandshakeResponse};
use holdfast_replica::network::{
    ClusterAncestry, Hello, PeerDirectory, PeerIdentity, Peering, Refusal, RefusalReason, TcpTransport,
};
use holdfast_replica::runtime::env::{CallError, CallKind, NodeId, PeerLane, Transport};
use tokio::io::AsyncWriteExt;
use tokio::time::timeout;

use crate::support::{
    Listening, SOON, accepted, call, closed, echo, greet_raw, handshake_request, hello, identity, peering,
    read_frame, request, silent, version_range,
};

/// A cluster 7 that knows every node by the storage id of [`identity`], and has removed node 9.
fn strict_peering(ours: Arc<PeerIdentity>) -> Peering {
    let directory = |hello: &Hello| {
        if hello.node == 9 {
            return Err(Refusal::new(RefusalReason::NotMember, "node 9 was removed"));
        }
        if hello.storage != 1000 + u128::from(hello.node) {
            let text = format!("node {} is known with another disk", hello.node);
            return Err(Refusal::new(RefusalReason::OtherStorage, text));
        }
        Ok(())
    };
    Peering::new(ours, Arc::new(directory))
}

/// Asserts that node 1 of cluster 7 rejects the handshake request, counts the refusal, and keeps serving other peers.
async fn is_refused(reason: RefusalReason, change: impl FnOnce(&mut HandshakeRequest)) {
    let listening = Listening::start_as(1, strict_peering(identity(1, Some(7))), echo()).await;
    let mut request = handshake_request();
    change(&mut request);
    let (stream, reply) = greet_raw(listening.socket_addr(), &request.encode()).await;
    let HandshakeResponse::Refused { code, text, .. } = reply else { panic!("{reply:?}") };
    assert_eq!(RefusalReason::from_number(code), Some(reason), "{text}");
    assert!(!text.is_empty());
    closed(stream).await;
    assert_eq!(listening.refusals(reason), 1);
    let friend = TcpTransport::new(peering(3));
    assert_eq!(call(&friend, &listening.address, "hi").await.unwrap(), "hi");
    listening.stop().await;
}

#[tokio::test]
async fn a_node_without_support_for_the_cluster_version_is_refused() {
    is_refused(RefusalReason::Outdated, |request| request.hello.supported_versions = version_range(7, 9))
        .await;
}

#[tokio::test]
async fn an_impossible_version_range_is_refused() {
    is_refused(RefusalReason::Outdated, |request| request.hello.supported_versions = version_range(9, 1))
        .await;
}

#[tokio::test]
async fn an_unknown_lane_is_refused() {
    is_refused(RefusalReason::Lane, |request| request.lane = 77).await;
}

#[tokio::test]
async fn a_node_of_another_cluster_is_refused() {
    is_refused(RefusalReason::OtherCluster, |request| request.hello.cluster = Some(8)).await;
}

#[tokio::test]
async fn a_connection_meant_for_another_node_is_refused() {
    is_refused(RefusalReason::OtherNode, |request| request.to = 5).await;
}

#[tokio::test]
async fn a_node_that_reaches_itself_is_refused() {
    is_refused(RefusalReason::Itself, |request| request.hello = identity(1, Some(7)).hello()).await;
}

#[tokio::test]
async fn a_node_that_uses_the_listeners_own_id_is_refused() {
    is_refused(RefusalReason::OtherStorage, |request| request.hello.node = 1).await;
}

#[tokio::test]
async fn a_known_node_with_another_disk_is_refused() {
    is_refused(RefusalReason::OtherStorage, |request| request.hello.storage = 4711).await;
}

#[tokio::test]
async fn a_node_that_was_removed_is_refused() {
    is_refused(RefusalReason::NotMember, |request| request.hello = identity(9, Some(7)).hello()).await;
}

#[tokio::test]
async fn a_peer_with_a_wider_version_range_is_accepted_at_our_version() {
    let listening = Listening::start(1, echo()).await;
    let mut newer = handshake_request();
    newer.hello.supported_versions = version_range(1, 9);
    let (_stream, reply) = greet_raw(listening.socket_addr(), &newer.encode()).await;
    let HandshakeResponse::Accepted { version, hello } = reply else { panic!("{reply:?}") };
    assert_eq!((version, hello), (ClusterVersion::FIRST, identity(1, Some(7)).hello()));
}

#[tokio::test]
async fn unknown_extensions_are_ignored() {
    let listening = Listening::start(1, echo()).await;
    let plain = handshake_request().encode();
    let body = [&plain[10..plain.len() - 6], &[3, 0], b"new"].concat();
    let mut message = [&plain[..8], &u16::try_from(body.len()).unwrap().to_le_bytes(), &body].concat();
    message.extend(crc32c::crc32c(&message).to_le_bytes());
    let (_stream, reply) = greet_raw(listening.socket_addr(), &message).await;
    assert!(matches!(reply, HandshakeResponse::Accepted { .. }), "{reply:?}");
}

#[tokio::test]
async fn a_refused_caller_gets_the_reason_and_backs_off() {
    let listening = Listening::start_as(1, strict_peering(identity(1, Some(7))), echo()).await;
    let removed = TcpTransport::new(peering(9));
    let Err(CallError::NotSent(text)) = call(&removed, &listening.address, "").await else {
        panic!("refused")
    };
    assert!(text.contains("not_member: node 9 was removed"), "{text}");
    let Err(CallError::NotSent(text)) = call(&removed, &listening.address, "").await else {
        panic!("waiting")
    };
    assert!(text.contains("waiting to reconnect") && text.contains("node 9 was removed"), "{text}");
}

#[tokio::test]
async fn a_caller_refuses_a_wiped_peer_that_accepts_it() {
    let wiped = PeerIdentity::new(Hello { storage: 4711, ..hello(1, None) });
    let trusting = Peering::new(Arc::new(wiped), Arc::new(|_: &Hello| Ok(())));
    let listening = Listening::start_as(1, trusting, echo()).await;
    let mine = strict_peering(identity(2, Some(7)));
    let transport = TcpTransport::new(mine.clone());
    let Err(CallError::NotSent(text)) = call(&transport, &listening.address, "").await else {
        panic!("not trusted")
    };
    assert!(text.contains("another disk"), "{text}");
    assert_eq!(mine.stats().refusals(RefusalReason::OtherStorage), 1);
}

#[tokio::test]
async fn an_older_connection_is_refused_while_a_newer_one_is_open() {
    let listening = Listening::start(1, echo()).await;
    let newer =
        accepted(listening.socket_addr(), &HandshakeRequest { connection: 5, ..handshake_request() }).await;
    let older = HandshakeRequest { connection: 4, ..handshake_request() };
    let (_stream, reply) = greet_raw(listening.socket_addr(), &older.encode()).await;
    let HandshakeResponse::Refused { code, .. } = reply else { panic!("{reply:?}") };
    assert_eq!(code, RefusalReason::Stale as u8);
    let other_lane = HandshakeRequest { lane: 2, ..older };
    accepted(listening.socket_addr(), &other_lane).await;
    drop(newer);
}

#[tokio::test]
async fn a_newer_connection_of_the_same_node_and_lane_replaces_the_older_one() {
    let listening = Listening::start(1, echo()).await;
    let mut lost = listening.peering.disconnects();
    let older =
        accepted(listening.socket_addr(), &HandshakeRequest { connection: 5, ..handshake_request() }).await;
    let mut rebooted = handshake_request();
    rebooted.hello.boot += 1;
    let mut newer = accepted(listening.socket_addr(), &rebooted).await;
    closed(older).await;
    newer.write_all(&request(1, 1, "still here")).await.unwrap();
    assert_eq!(read_frame(&mut newer).await.body, "still here");
    assert!(lost.try_recv().is_err(), "a node that comes back is not gone");
}

/// Connects two nodes without a cluster, then sets their cluster ids to `callees` and `callers`.
async fn clusters_form(callees: u128, callers: u128) -> Result<Bytes, CallError> {
    let (ours, theirs) = (identity(2, None), identity(1, None));
    let listening = Listening::start_as(1, strict_peering(theirs.clone()), echo()).await;
    let transport = TcpTransport::new(strict_peering(ours.clone()));
    call(&transport, &listening.address, "before").await.unwrap();
    let mut closings = transport.disconnects();
    theirs.set_cluster(callees).unwrap();
    timeout(SOON, closings.recv()).await.expect("greeted without a cluster, so closed").unwrap();
    ours.set_cluster(callers).unwrap();
    call(&transport, &listening.address, "after").await
}

#[tokio::test]
async fn nodes_that_formed_different_clusters_disconnect() {
    let response = clusters_form(7, 8).await;
    assert!(matches!(response, Err(CallError::NotSent(text)) if text.contains("other_cluster")));
}

#[tokio::test]
async fn nodes_that_formed_the_same_cluster_stay_connected() {
    assert_eq!(clusters_form(7, 7).await.unwrap(), "after");
}

#[tokio::test]
async fn a_joining_node_keeps_its_connections_to_the_cluster_that_admits_it() {
    let joining = identity(1, None);
    let (service, mut requests) = silent();
    let joiner = Peering::new(joining.clone(), Arc::new(|_: &Hello| Ok(())));
    let listening = Listening::start_as(1, joiner, service).await;
    let leader = peering(2);
    let transport = TcpTransport::new(leader.clone());
    let under_way = tokio::spawn(call(&transport, &listening.address, "entries"));
    requests.recv().await.unwrap();
    joining.set_cluster(7).unwrap();
    let _next = call(&transport, &listening.address, "more entries");
    requests.recv().await.unwrap();
    assert!(!under_way.is_finished());
    assert_eq!(leader.stats().lane(PeerLane::Consensus).connects.get(), 1);
}

#[tokio::test]
async fn a_member_refuses_a_node_without_a_cluster_and_suggests_the_join_flag() {
    is_refused(RefusalReason::NoCluster, |request| request.hello.cluster = None).await;
    let listening = Listening::start(1, echo()).await;
    let empty = TcpTransport::new(Peering::new(identity(2, None), Arc::new(|_: &Hello| Ok(()))));
    let Err(CallError::NotSent(text)) = call(&empty, &listening.address, "a vote").await else {
        panic!("it is refused")
    };
    assert!(text.contains("to add it, start it with --join"), "{text}");
}

#[tokio::test]
async fn a_node_without_a_cluster_accepts_entries_from_one_cluster_only() {
    let joiner = Peering::new(identity(1, None), Arc::new(|_: &Hello| Ok(())));
    let listening = Listening::start_as(1, joiner, echo()).await;
    assert_eq!(call(&TcpTransport::new(peering(2)), &listening.address, "entries").await.unwrap(), "entries");
    let other = Peering::new(identity(3, Some(8)), Arc::new(|_: &Hello| Ok(())));
    let refused = call(&TcpTransport::new(other), &listening.address, "others").await;
    assert!(matches!(refused, Err(CallError::NotSent(text)) if text.contains("a cluster other than")));
}

#[tokio::test]
async fn an_inquiry_gets_the_nodes_identity_and_nothing_else() {
    let listening = Listening::start(1, echo()).await;
    for cluster in [None, Some(7), Some(8)] {
        let foreign_node =
            TcpTransport::new(Peering::new(identity(2, cluster), Arc::new(|_: &Hello| Ok(()))));
        let ask = |kind| foreign_node.call(&listening.address, PeerLane::Inquiry, kind, "who?".into(), SOON);
        assert_eq!(ask(CallKind::Introduce).await.unwrap(), "who?");
        assert!(matches!(ask(CallKind::Vote).await, Err(CallError::NoResponse(_))));
    }
}

/// Records the other clusters that it sees.
#[derive(Default)]
struct Meetings(Mutex<Vec<(NodeId, ClusterAncestry)>>);

impl PeerDirectory for Meetings {
    fn check(&self, _: &Hello) -> Result<(), Refusal> {
        Ok(())
    }

    fn on_other_cluster(&self, node: NodeId, ancestry: &ClusterAncestry) {
        self.0.lock().unwrap().push((node, ancestry.clone()));
    }
}

#[tokio::test]
async fn nodes_of_two_clusters_exchange_their_ancestry() {
    let side = |node, cluster, ancestors: &[u128]| {
        let hello = Hello { ancestors: ancestors.to_vec(), ..hello(node, Some(cluster)) };
        let meetings = Arc::new(Meetings::default());
        (Peering::new(Arc::new(PeerIdentity::new(hello)), meetings.clone()), meetings)
    };
    let ((old, at_old), (new, at_new)) = (side(1, 7, &[]), side(2, 8, &[7, 5]));
    let listening = Listening::start_as(1, old, echo()).await;
    assert!(call(&TcpTransport::new(new), &listening.address, "").await.is_err());
    let new_origin = ClusterAncestry { cluster: 8, ancestors: vec![7, 5] };
    assert_eq!(*at_old.0.lock().unwrap(), [(2, new_origin)]);
    assert_eq!(*at_new.0.lock().unwrap(), [(1, ClusterAncestry { cluster: 7, ancestors: vec![] })]);
}

/// Records the nodes that it has dialled.
#[derive(Default)]
struct Dialled(Mutex<Vec<NodeId>>);

impl PeerDirectory for Dialled {
    fn check(&self, _: &Hello) -> Result<(), Refusal> {
        Ok(())
    }

    fn on_dialled(&self, hello: &Hello) {
        self.0.lock().unwrap().push(hello.node);
    }
}

#[test]
fn a_caller_an_inquiry_or_a_refused_peer_does_not_count_as_dialled() {
    let dialled = Arc::new(Dialled::default());
    let ours = Peering::new(identity(1, Some(7)), dialled.clone());
    peering(2).greet(&ours, PeerLane::Consensus).unwrap();
    ours.greet(&peering(3), PeerLane::Inquiry).unwrap();
    ours.greet(&strict_peering(identity(4, Some(8))), PeerLane::Consensus).unwrap_err();
    ours.greet(&peering(5), PeerLane::Consensus).unwrap();
    assert_eq!(*dialled.0.lock().unwrap(), [5]);
}

#[tokio::test]
async fn a_nodes_cluster_id_cannot_change_once_set() {
    let node = identity(1, None);
    node.set_cluster(7).unwrap();
    node.set_cluster(7).unwrap();
    assert!(node.set_cluster(8).is_err());
    assert_eq!(node.hello().cluster, Some(7));
}
