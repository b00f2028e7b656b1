//! The client's end of a connection that carries one request.

use std::time::Duration;

use holdfast_replica::runtime::env::NodeId;
use tokio::sync::oneshot;

use crate::executor::{self, WORLD, true_sleep};
use crate::network::Network;

/// The maximum number of times that a closed connection sends its FIN.
const FIN_TRIES: u64 = 40;
const FIN_AGAIN: Duration = Duration::from_millis(200);

/// Dropping it sends a FIN over the simulated network. Behind a partition the node keeps waiting.
pub(super) struct Connection {
    pub(super) network: Network,
    pub(super) client: u64,
    pub(super) node: NodeId,
    pub(super) hang_up: Option<oneshot::Sender<()>>,
}

impl Drop for Connection {
    fn drop(&mut self) {
        let Some(hang_up) = self.hang_up.take() else { return };
        let (network, client, node) = (self.network.clone(), self.client, self.node);
        executor::spawn_on(WORLD, async move {
            for _ in 0..FIN_TRIES {
                if network.cross(client, node).await {
                    break;
                }
                true_sleep(FIN_AGAIN).await;
            }
            drop(hang_up);
        });
    }
}
