//! The peer listener, which accepts connections and owns their tasks.

use std::net::IpAddr;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tokio::task::{JoinError, JoinSet};

use super::accept::{PendingHandshakes, receive};
use super::inbound::InboundConnection;
use super::peering::Peering;
use super::refusal::{Refusal, RefusalReason};
use super::registry::ConnectionRegistry;
use crate::runtime::env::PeerService;

/// The pause after a failed accept, usually caused by a lack of file descriptors.
pub(super) const ACCEPT_PAUSE: Duration = Duration::from_millis(20);

/// Serves peers until `shutdown` resolves.
///
/// The listener then stops accepting requests, and gives those in flight up to
/// [`DRAIN_TIMEOUT`](super::limits::DRAIN_TIMEOUT) to finish. All connections and tasks have ended when this returns.
/// Dropping the future aborts them immediately.
pub async fn serve(
    peering: Peering,
    listener: TcpListener,
    service: Arc<dyn PeerService>,
    shutdown: impl Future<Output = ()>,
) {
    let (stop, stopping) = watch::channel(());
    let acceptor =
        Acceptor { peering, service, handshakes: Arc::default(), registry: Arc::default(), stopping };
    let mut tasks = JoinSet::new();
    let mut shutdown = pin!(shutdown);
    let mut serial = 0;
    loop {
        tokio::select! {
            () = &mut shutdown => break,
            Some(ended) = tasks.join_next() => report_panic(ended),
            accepted = listener.accept() => match accepted {
                Ok((stream, from)) => {
                    serial += 1;
                    acceptor.accept(&mut tasks, serial, stream, from.ip());
                }
                Err(error) => {
                    acceptor.peering.warn_throttled("listener", "accept", error);
                    tokio::time::sleep(ACCEPT_PAUSE).await;
                }
            },
        }
    }
    drop((listener, stop));
    while let Some(ended) = tasks.join_next().await {
        report_panic(ended);
    }
}

#[derive(Clone)]
struct Acceptor {
    peering: Peering,
    service: Arc<dyn PeerService>,
    handshakes: Arc<PendingHandshakes>,
    registry: Arc<ConnectionRegistry>,
    /// Closed when the listener stops.
    stopping: watch::Receiver<()>,
}

impl Acceptor {
    fn accept(&self, tasks: &mut JoinSet<()>, serial: u64, stream: TcpStream, from: IpAddr) {
        let serve_connection = self.clone().serve_connection(serial, stream, from);
        if self.handshakes.enter(serial, || tasks.spawn(serve_connection)) {
            let text = "too many pending handshakes";
            self.peering.refuse(from, &Refusal::new(RefusalReason::Crowded, text));
        }
    }

    async fn serve_connection(mut self, serial: u64, stream: TcpStream, from: IpAddr) {
        let accepted = tokio::select! {
            accepted = receive(&self.peering, &self.registry, stream, from) => accepted,
            _ = self.stopping.changed() => None,
        };
        let was_pending = self.handshakes.leave(serial);
        if let Some(accepted) = accepted
            && was_pending
        {
            InboundConnection::new(self.peering, self.service, accepted, from).run(self.stopping).await;
        }
    }
}

fn report_panic(ended: Result<(), JoinError>) {
    if let Err(error) = ended
        && error.is_panic()
    {
        tracing::error!("a peer connection's task has panicked: {error}");
    }
}
