//! The listener's side of the handshake.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::{Arc, Mutex};

use holdfast_core::ClusterVersion;
use tokio::net::TcpStream;
use tokio::task::AbortHandle;
use tokio::time::timeout;

use super::codes::lane_from_number;
use super::handshake::{HandshakeError, HandshakeRequest, HandshakeResponse};
use super::identity::Hello;
use super::limits::{HANDSHAKE_TIMEOUT, UNAUTHENTICATED_MAX};
use super::peering::Peering;
use super::refusal::{Refusal, RefusalReason};
use super::registry::{ConnectionRegistry, Registration};
use super::stream::set_options;
use super::tls::PeerStream;
use crate::runtime::env::PeerLane;

/// Connections in their handshake, oldest first.
#[derive(Debug, Default)]
pub(super) struct PendingHandshakes {
    waiting: Mutex<BTreeMap<u64, AbortHandle>>,
}

impl PendingHandshakes {
    /// Spawns a connection's task. Over the limit it aborts the oldest and returns true, so idle connections cannot
    /// lock peers out.
    pub(super) fn enter(&self, serial: u64, spawn: impl FnOnce() -> AbortHandle) -> bool {
        // Spawn while holding the lock, so that the task cannot call `leave` before it is registered.
        let mut waiting = self.waiting.lock().expect("the mutex is not poisoned");
        waiting.insert(serial, spawn());
        if waiting.len() <= UNAUTHENTICATED_MAX {
            return false;
        }
        let oldest = waiting.pop_first();
        oldest.inspect(|(_, task)| task.abort()).is_some()
    }

    /// Ends a pending handshake. Returns false if it was evicted.
    pub(super) fn leave(&self, serial: u64) -> bool {
        self.waiting.lock().expect("the mutex is not poisoned").remove(&serial).is_some()
    }
}

/// A connection after a successful handshake.
pub(super) struct Accepted {
    pub(super) stream: PeerStream,
    pub(super) lane: PeerLane,
    pub(super) ours: Hello,
    pub(super) theirs: Hello,
    pub(super) registration: Registration,
}

/// Runs the handshake. Returns `None` if the connection is refused.
pub(super) async fn receive(
    peering: &Peering,
    registry: &Arc<ConnectionRegistry>,
    stream: TcpStream,
    from: IpAddr,
) -> Option<Accepted> {
    let refusal = match timeout(HANDSHAKE_TIMEOUT, handshake(peering, registry, stream)).await {
        Ok(Ok(accepted)) => {
            list_if_plain(peering, &accepted, from);
            return Some(accepted);
        }
        Ok(Err(refusal)) => refusal,
        Err(_) => Refusal::new(RefusalReason::Silent, format!("no handshake within {HANDSHAKE_TIMEOUT:?}")),
    };
    peering.refuse(from, &refusal);
    None
}

fn list_if_plain(peering: &Peering, accepted: &Accepted, from: IpAddr) {
    if peering.tls.is_some() {
        let (callers, name) = (&peering.stats.plain_callers, format!("node {}", accepted.theirs.node));
        match accepted.stream.is_plain() {
            true => callers.record(from, Some(name)),
            false => callers.forget(&name),
        }
    }
}

async fn handshake(
    peering: &Peering,
    registry: &Arc<ConnectionRegistry>,
    stream: TcpStream,
) -> Result<Accepted, Refusal> {
    let mut stream = PeerStream::accept(peering.tls.as_ref(), stream).await?;
    let body = stream.read_handshake().await.map_err(garbage)?;
    if let Err(refusal) = stream.check_mode(peering.tls.as_ref()) {
        // The reply reveals no ids, but it shows `holdfast recover` that this node is alive.
        let reply = HandshakeResponse::Refused {
            code: refusal.reason as u8,
            text: refusal.text.clone(),
            ancestry: None,
        };
        let _ = stream.send(&reply.encode()).await;
        return Err(refusal);
    }
    let ours = peering.identity.hello();
    match admit(peering, registry, &body, &ours).await {
        Ok((request, version, lane, registration)) => {
            let reply = HandshakeResponse::Accepted { version, hello: ours.clone() };
            set_options(stream.socket(), lane).map_err(|error| gone(&error))?;
            stream.send(&reply.encode()).await.map_err(|error| gone(&error))?;
            Ok(Accepted { stream, lane, ours, theirs: request.hello, registration })
        }
        Err(refusal) => {
            let (code, text, ancestry) = (refusal.reason as u8, refusal.text.clone(), ours.ancestry());
            let reply = HandshakeResponse::Refused { code, text, ancestry };
            let _ = stream.send(&reply.encode()).await; // Best effort.
            Err(refusal)
        }
    }
}

async fn admit(
    peering: &Peering,
    registry: &Arc<ConnectionRegistry>,
    body: &[u8],
    ours: &Hello,
) -> Result<(HandshakeRequest, ClusterVersion, PeerLane, Registration), Refusal> {
    let request = HandshakeRequest::decode(body).map_err(garbage)?;
    let theirs = &request.hello;
    let lane = lane_from_number(request.lane).ok_or_else(|| {
        Refusal::new(
            RefusalReason::Lane,
            format!("node {} requested the unknown lane {}", theirs.node, request.lane),
        )
    })?;
    if request.to != ours.node {
        let text = format!(
            "node {} tried to reach node {}, but this is node {}",
            theirs.node, request.to, ours.node
        );
        return Err(Refusal::new(RefusalReason::OtherNode, text));
    }
    let version = peering.receive(ours, theirs, lane)?;
    // Nodes of different clusters may share an id.
    let who = if lane == PeerLane::Inquiry { theirs.storage as u64 } else { theirs.node };
    let registration = registry.take((who, lane), (theirs.boot, request.connection)).await?;
    Ok((request, version, lane, registration))
}

fn garbage(error: HandshakeError) -> Refusal {
    Refusal::new(RefusalReason::Garbage, error.to_string())
}

fn gone(error: &std::io::Error) -> Refusal {
    Refusal::new(RefusalReason::Garbage, format!("the connection closed during the handshake: {error}"))
}

#[cfg(test)]
mod tests {
    use tokio::task::JoinSet;

    use super::*;

    #[tokio::test]
    async fn a_handshake_over_the_limit_evicts_only_the_oldest() {
        let (handshakes, mut tasks) = (PendingHandshakes::default(), JoinSet::new());
        for serial in 0..UNAUTHENTICATED_MAX as u64 {
            assert!(!handshakes.enter(serial, || tasks.spawn(std::future::pending::<()>())));
        }
        assert!(handshakes.leave(0), "it has greeted, so it cannot be evicted");
        assert!(!handshakes.enter(5_000, || tasks.spawn(std::future::pending())));
        assert!(handshakes.enter(5_001, || tasks.spawn(std::future::pending())));
        assert!(!handshakes.leave(1), "the oldest had to go");
        assert!(handshakes.leave(2));
        assert!(tasks.join_next().await.is_some_and(|ended| ended.is_err_and(|error| error.is_cancelled())));
        assert!(tasks.try_join_next().is_none());
    }
}
