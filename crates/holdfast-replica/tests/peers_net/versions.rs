//! Version compatibility between peers.

use std::sync::{Arc, Mutex};

use holdfast_core::ClusterVersion;
use holdfast_replica::network::handshake::HandshakeResponse;
use holdfast_replica::network::{
    Hello, PeerDirectory, PeerIdentity, Peering, Refusal, RefusalReason, TcpTransport,
};
use holdfast_replica::runtime::env::CallError;

use crate::support::{Listening, call, echo, greet_raw, handshake_request, hello, version_range};

/// A node's supported range and cluster version. 0 means no cluster.
type Side = ((u16, u16), u16);

fn side(node: u64, ((oldest, newest), version): Side) -> Hello {
    let cluster = (version > 0).then_some(7);
    let version = ClusterVersion(version.max(1));
    Hello { supported_versions: version_range(oldest, newest), version, ..hello(node, cluster) }
}

/// Accepts every peer, and records why it should stop.
#[derive(Default)]
struct Listener {
    on_refused: Mutex<Vec<(Option<RefusalReason>, String)>>,
    outdated: Mutex<Vec<String>>,
}

impl PeerDirectory for Listener {
    fn check(&self, _: &Hello) -> Result<(), Refusal> {
        Ok(())
    }

    fn on_refused(&self, reason: Option<RefusalReason>, text: &str) {
        self.on_refused.lock().unwrap().push((reason, text.to_owned()));
    }

    fn outdated(&self, text: &str) {
        self.outdated.lock().unwrap().push(text.to_owned());
    }
}

fn peering(hello: Hello) -> (Peering, Arc<Listener>) {
    let directory = Arc::new(Listener::default());
    (Peering::new(Arc::new(PeerIdentity::new(hello)), directory.clone()), directory)
}

/// Lets node 2 (`theirs`) call node 1. Returns the refusal, if any, and each node's reasons to stop.
async fn connect(
    ours: Side,
    theirs: Side,
) -> (Option<(RefusalReason, String)>, Arc<Listener>, Arc<Listener>) {
    let ((listening, at_1), (calling, at_2)) = (peering(side(1, ours)), peering(side(2, theirs)));
    let listening = Listening::start_as(1, listening, echo()).await;
    let refused = match call(&TcpTransport::new(calling), &listening.address, "hi").await {
        Ok(response) => {
            assert_eq!(response, "hi");
            None
        }
        Err(CallError::NotSent(_)) => {
            let (reason, text) = at_2.on_refused.lock().unwrap().remove(0);
            Some((reason.expect("a known reason"), text))
        }
        Err(other) => panic!("{other}"),
    };
    listening.stop().await;
    (refused, at_1, at_2)
}

#[tokio::test]
async fn nodes_connect_if_each_supports_the_others_cluster_version() {
    use RefusalReason::{NoCluster, Outdated, Version};
    for (ours, theirs, reason) in [
        (((1, 1), 1), ((1, 1), 1), None),
        (((1, 1), 1), ((1, 2), 1), None),
        (((1, 2), 1), ((1, 1), 1), None),
        (((1, 2), 2), ((1, 2), 2), None),
        (((1, 2), 2), ((2, 3), 2), None),
        // One node has not yet learned of the cluster upgrade.
        (((1, 2), 2), ((1, 2), 1), None),
        (((2, 3), 2), ((1, 2), 1), None),
        (((1, 2), 1), ((2, 3), 2), None),
        // Nodes without a cluster.
        (((2, 3), 0), ((1, 2), 0), None),
        (((2, 3), 0), ((2, 3), 2), None),
        (((1, 2), 2), ((1, 2), 0), Some(NoCluster)),
        // The caller is too old for its cluster.
        (((1, 2), 2), ((1, 1), 1), Some(Outdated)),
        (((1, 3), 3), ((1, 2), 2), Some(Outdated)),
        // The listener is too old.
        (((1, 1), 1), ((1, 2), 2), Some(Version)),
        (((1, 1), 0), ((1, 2), 2), Some(Version)),
        // The listener is too new: its binary no longer supports the cluster's version.
        (((2, 3), 0), ((1, 2), 1), Some(Version)),
        // The version ranges do not overlap.
        (((1, 1), 0), ((2, 2), 0), Some(Version)),
        (((3, 4), 0), ((1, 2), 0), Some(Version)),
    ] {
        let (refused, ..) = connect(ours, theirs).await;
        assert_eq!(refused.map(|(reason, _)| reason), reason, "{ours:?} {theirs:?}");
    }
}

#[tokio::test]
async fn only_an_outdated_node_is_told_to_upgrade() {
    let (refused, at_1, at_2) = connect(((1, 2), 2), ((1, 1), 1)).await;
    let (reason, text) = refused.expect("it is refused");
    assert_eq!(reason, RefusalReason::Outdated);
    for part in ["node 2 (0.0.0-test)", "node 1", "version 2", "supports version 1.", "Start the version"] {
        assert!(text.contains(part), "{part}: {text}");
    }
    assert!(at_1.outdated.lock().unwrap().is_empty() && at_2.outdated.lock().unwrap().is_empty());

    // The listener detects that it is outdated.
    let (_, at_1, at_2) = connect(((1, 1), 1), ((1, 2), 2)).await;
    assert!(at_1.outdated.lock().unwrap()[0].contains("node 1 (0.0.0-test) cannot talk to node 2"));
    assert!(at_2.outdated.lock().unwrap().is_empty());

    // A node without a cluster is not bound by the caller's version.
    let (_, at_1, _) = connect(((1, 1), 0), ((1, 2), 2)).await;
    assert!(at_1.outdated.lock().unwrap().is_empty());
}

#[tokio::test]
async fn an_accepted_peer_is_told_the_newest_common_version() {
    let (mine, _) = peering(side(1, ((1, 3), 1)));
    let listening = Listening::start_as(1, mine, echo()).await;
    let mut theirs = handshake_request();
    theirs.hello.supported_versions = version_range(1, 2);
    let (_stream, reply) = greet_raw(listening.socket_addr(), &theirs.encode()).await;
    let HandshakeResponse::Accepted { version, hello } = reply else { panic!("{reply:?}") };
    assert_eq!((version, hello.supported_versions), (ClusterVersion(2), version_range(1, 3)));
}
