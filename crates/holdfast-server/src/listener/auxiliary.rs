//! A small accept loop for calls that are answered immediately: while the node starts, and at the health port.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::watch;
use tokio::task::JoinSet;

use super::connection::Connection;
use super::port::{Port, Protocol};
use super::sockets::ClientListeners;

/// A data directory usually opens within this time.
const SLOW_OPENING: Duration = Duration::from_millis(1_000);
/// The pause after `accept` has failed.
const BACKOFF: Duration = Duration::from_millis(100);
const CONNECTION_TIMEOUT: Duration = Duration::from_secs(5);
const CONNECTIONS_MAX: usize = 256;

/// Answers clients while the node opens its data directory. A full disk or a long log can make that slow.
///
/// For `grace`, they wait in the listen backlog, and are served if the node opens meanwhile.
pub(crate) async fn serve_while_opening(
    listeners: Arc<ClientListeners>,
    port: Port<impl Protocol>,
    grace: Duration,
) -> Infallible {
    let refuse = async {
        tokio::time::sleep(grace).await;
        serve(listeners, port).await
    };
    let warn = async {
        tokio::time::sleep(SLOW_OPENING).await;
        tracing::warn!("still starting; reporting this node as unavailable to clients");
        std::future::pending().await
    };
    tokio::select! {
        never = refuse => never,
        never = warn => never,
    }
}

/// Serves a port, such as that of `health_listen`.
pub(crate) async fn serve(listeners: Arc<ClientListeners>, port: Port<impl Protocol>) -> Infallible {
    let (port, never_stop) = (Arc::new(port), watch::Sender::new(false));
    let mut tasks = JoinSet::new();
    loop {
        let accepted = tokio::select! {
            Some(_) = tasks.join_next() => continue,
            accepted = listeners.accept(), if tasks.len() < CONNECTIONS_MAX => accepted,
        };
        let Ok((stream, kind)) = accepted else {
            tokio::time::sleep(BACKOFF).await;
            continue;
        };
        let (port, mut stop) = (port.clone(), never_stop.subscribe());
        tasks.spawn(tokio::time::timeout(CONNECTION_TIMEOUT, async move {
            let connection = Arc::new(Connection::of(&stream, kind));
            port.serve(stream, &connection, &mut stop).await
        }));
    }
}
