//! The open stores of a data directory.

use std::sync::Arc;

use crate::runtime::env::Disk;
use crate::runtime::watch::Watched;
use crate::storage::client_urls::{self, ClientUrls};
use crate::storage::disk::DiskStats;
use crate::storage::history::HistoryStore;
use crate::storage::lineage::Lineage;
use crate::storage::log::Log;
use crate::storage::node_store::NodeStore;
use crate::storage::space::Space;

/// Handles to the stores in a running node's data directory.
pub(crate) struct Storage {
    pub(crate) disk: Arc<dyn Disk>,
    pub(crate) log: Log,
    pub(crate) log_disk_stats: Arc<DiskStats>,
    pub(crate) node_store: Arc<dyn NodeStore>,
    pub(crate) history: Arc<HistoryStore>,
    pub(crate) lineage: Watched<Lineage>,
    /// The peers' last known client URLs. It may still include nodes that were removed.
    pub(crate) client_urls: Watched<ClientUrls>,
    pub(crate) space: Space,
}

impl Storage {
    /// Saves the lineage whenever it changes after this call.
    pub(crate) fn save_lineage(self: Arc<Self>) -> impl Future<Output = ()> {
        let mut lineage = self.lineage.watch();
        async move {
            loop {
                lineage.changed().await;
                if let Err(error) = lineage.take().save(&*self.disk).await {
                    tracing::warn!(%error, "the lineage file cannot be saved");
                    return;
                }
            }
        }
    }

    /// Saves the client URLs whenever they change after this call.
    pub(crate) fn save_client_urls(self: Arc<Self>) -> impl Future<Output = ()> {
        let mut urls = self.client_urls.watch();
        async move {
            loop {
                urls.changed().await;
                if let Err(error) = client_urls::save(&*self.disk, &urls.take()).await {
                    tracing::warn!(%error, "the members' client URLs cannot be saved");
                }
            }
        }
    }
}
