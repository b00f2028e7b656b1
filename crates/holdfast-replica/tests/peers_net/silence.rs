//! Connections that stay open but deliver no responses.

use std::time::Duration;

use futures_util::FutureExt;
use holdfast_replica::network::TcpTransport;
use holdfast_replica::network::limits::SILENCE_MAX;
use holdfast_replica::runtime::env::{CallKind, PeerAddress, PeerLane, Transport};
use test_support::{TcpProxy, eventually, let_pass};
use tokio::time::Instant;

use crate::support::{LONG, Listening, call, echo, peering, serving};

const SHORT: Duration = Duration::from_millis(200);

#[tokio::test]
async fn a_stuck_connection_is_replaced_on_every_lane_and_no_peer_is_reported_as_lost() {
    let listening = Listening::start(1, echo()).await;
    let proxy = TcpProxy::start(listening.socket_addr()).await;
    let to = PeerAddress { node: 1, addr: proxy.addr().to_string() };
    let transport = TcpTransport::new(peering(2));
    let mut lost = transport.disconnects();
    let call = |lane, timeout| transport.call(&to, lane, CallKind::Introduce, "hello".into(), timeout);
    for lane in PeerLane::ALL {
        call(lane, LONG).await.unwrap();
    }

    proxy.stick_connections();
    let stuck_at = Instant::now();
    let recovers = async |lane| {
        eventually(LONG, "a call succeeds", async || call(lane, SHORT).await.ok()).await;
        assert!(stuck_at.elapsed() >= SILENCE_MAX, "{lane:?}");
    };
    futures_util::future::join_all(PeerLane::ALL.map(recovers)).await;
    assert!(lost.try_recv().is_err());
}

#[tokio::test]
async fn a_peer_that_does_not_respond_gets_one_new_connection_per_silence() {
    let listening = Listening::start(1, serving(|_, _, _| std::future::pending().boxed())).await;
    let transport = TcpTransport::new(peering(2));
    let stats = listening.peering.stats();
    let begun = Instant::now();
    eventually(LONG, "a third connection is opened", async || {
        let response =
            transport.call(&listening.address, PeerLane::Consensus, CallKind::Append, "".into(), SHORT);
        assert!(response.await.is_err());
        (stats.lane(PeerLane::Consensus).accepts.get() >= 3).then_some(())
    })
    .await;
    assert!(begun.elapsed() >= 2 * SILENCE_MAX);
}

/// On a slow link, heartbeats queue behind a large append that was sent before the last response arrived.
#[tokio::test]
async fn a_slow_call_keeps_its_connection_although_later_calls_time_out() {
    let service = serving(|_, _, body| match &body[..] {
        b"quick" => async { body }.boxed(),
        b"slow" => let_pass(SILENCE_MAX + Duration::from_secs(2)).map(|()| body).boxed(),
        _ => std::future::pending().boxed(),
    });
    let listening = Listening::start(1, service).await;
    let transport = TcpTransport::new(peering(2));
    let slow = call(&transport, &listening.address, "slow");
    call(&transport, &listening.address, "quick").await.unwrap();
    let later = transport.call(&listening.address, PeerLane::Consensus, CallKind::Append, "".into(), SHORT);
    assert!(later.await.is_err());
    assert_eq!(slow.await.unwrap(), "slow");
}

#[tokio::test]
async fn an_idle_connection_stays_open() {
    let listening = Listening::start(1, echo()).await;
    let transport = TcpTransport::new(peering(2));
    call(&transport, &listening.address, "").await.unwrap();
    let_pass(SILENCE_MAX + Duration::from_secs(1)).await;
    call(&transport, &listening.address, "").await.unwrap();
    assert_eq!(listening.peering.stats().lane(PeerLane::Consensus).accepts.get(), 1);
}
