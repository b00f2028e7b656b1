//! Nodes with certificates, among themselves and with nodes that have none.

use bytes::Bytes;
use futures_util::future::join_all;
use holdfast_replica::network::TcpTransport;
use holdfast_tls::TlsMode::{Both, Only};
use holdfast_tls::{Authority, NodeTls, RoleNames, Subject, TlsMode, Validity};
use tempfile::TempDir;
use test_support::PATIENCE;

use crate::support::{Listening, call, echo, peering, silent};

/// A node's certificate directory with its own CA.
fn directory() -> TempDir {
    let directory = TempDir::new().unwrap();
    let ca = Authority::create(directory.path(), Validity::days(1)).unwrap();
    ca.issue(&Subject::node("n", &[]).unwrap(), Validity::days(1), directory.path()).unwrap();
    directory
}

async fn pair(
    dials: (&TempDir, Option<TlsMode>),
    listens: (&TempDir, Option<TlsMode>),
) -> (TcpTransport, Listening) {
    let [dials, listens] = [dials, listens].map(|(directory, mode)| {
        mode.map(|mode| NodeTls::open(directory.path(), mode, RoleNames::default()).unwrap())
    });
    (
        TcpTransport::new(peering(2).with_tls(dials)),
        Listening::start_as(1, peering(1).with_tls(listens), echo()).await,
    )
}

#[tokio::test]
async fn nodes_connect_unless_one_requires_tls_and_the_other_has_none() {
    let (directory, modes) = (directory(), [None, Some(Both), Some(Only)]);
    for case in modes.into_iter().flat_map(|dials| modes.map(|listens| (dials, listens))) {
        let (transport, node) = pair((&directory, case.0), (&directory, case.1)).await;
        let response = call(&transport, &node.address, "hello").await.map_err(|error| error.to_string());
        match case {
            (None, Some(Only)) => assert!(response.unwrap_err().contains("--certs")),
            (Some(Only), None) => assert!(response.unwrap_err().contains("--tls both")),
            _ => assert_eq!(response.unwrap(), "hello", "{case:?}"),
        }
        let listed = node.peering.stats().plain_callers.list();
        assert_eq!(listed.len(), usize::from(case == (None, Some(Both))), "{case:?}");
    }
}

#[tokio::test]
async fn a_certificate_that_either_side_refuses_causes_no_fallback_to_plain() {
    let (ours, theirs) = (directory(), directory());
    let error = async || {
        let (transport, node) = pair((&ours, Some(Both)), (&theirs, Some(Both))).await;
        call(&transport, &node.address, "hello").await.unwrap_err().to_string()
    };
    assert!(error().await.contains("not issued by a trusted CA"));
    let both = [&ours, &theirs].map(|directory| std::fs::read(directory.path().join("ca.crt")).unwrap());
    std::fs::write(ours.path().join("ca.crt"), both.concat()).unwrap();
    assert!(error().await.contains("rejected our certificate"));
}

#[tokio::test]
async fn bodies_larger_than_the_socket_buffers_arrive_whole() {
    let directory = directory();
    let (transport, node) = pair((&directory, Some(Only)), (&directory, Some(Only))).await;
    let bodies = [1, 2, 3].map(|byte| Bytes::from(vec![byte; 3 << 20]));
    let responses = join_all(bodies.clone().map(|body| call(&transport, &node.address, body))).await;
    assert!(responses.into_iter().map(Result::unwrap).eq(bodies));
}

#[tokio::test]
async fn either_side_closes_an_open_connection_when_the_other_is_revoked() {
    for revoked in ["dials", "listens"] {
        let root = TempDir::new().unwrap();
        let ca = Authority::create(root.path(), Validity::days(1)).unwrap();
        let [dials, listens] = ["dials", "listens"].map(|name| {
            ca.issue(&Subject::node(name, &[]).unwrap(), Validity::days(1), &root.path().join(name)).unwrap();
            NodeTls::open(&root.path().join(name), Only, RoleNames::default()).unwrap()
        });
        let informed = if revoked == "dials" { &listens } else { &dials }.certificates().clone();
        let (service, mut requests) = silent();
        let node = Listening::start_as(1, peering(1).with_tls(Some(listens)), service).await;
        let transport = TcpTransport::new(peering(2).with_tls(Some(dials)));
        let pending = call(&transport, &node.address, "hello");
        requests.recv().await.unwrap();

        ca.revoke(&root.path().join(revoked)).unwrap();
        ca.update_lists(&[informed.directory().to_owned()]).unwrap();
        informed.reload().unwrap();
        let error = tokio::time::timeout(PATIENCE, pending).await.unwrap().unwrap_err().to_string();
        assert!(error.contains("connection to node 1"), "{revoked}: {error}");
    }
}
