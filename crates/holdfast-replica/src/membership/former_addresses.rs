//! Detects copies of data directories that are still running at the members' former addresses.
//!
//! If the old machines boot again, they form a cluster with the same id. They know nothing of the new addresses, so
//! only the members that have moved can find them.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use openraft_rt::Select2;

use crate::membership::other_clusters::OtherClusters;
use crate::network::{self, Peering};
use crate::runtime::env::{PeerAddress, Runtime};

const PROBE_EVERY: Duration = Duration::from_secs(2);

impl<R: Runtime> OtherClusters<R> {
    /// Stores the members' addresses in the lineage file.
    pub(crate) fn remember_addresses(&self) {
        let members: Vec<_> = self.consensus.membership().peers().collect();
        self.storage.lineage.change(|lineage| lineage.note_addresses(&members));
    }

    /// Records each address change, and periodically probes the former addresses.
    pub(crate) async fn watch_addresses(self: Arc<Self>, peering: Peering) {
        let remember = async {
            let mut role_changes = self.consensus.role_changes.watch();
            loop {
                role_changes.take();
                self.remember_addresses();
                role_changes.changed().await;
            }
        };
        let probe = async {
            loop {
                join_all(self.former_addresses().into_iter().map(|peer| self.probe(&peering, peer))).await;
                R::sleep(PROBE_EVERY).await;
            }
        };
        let _: Select2<(), ()> = R::select2(remember, probe).await;
    }

    /// The members' former addresses, except those that a member uses now.
    fn former_addresses(&self) -> Vec<PeerAddress> {
        let membership = self.consensus.membership();
        let all = self.storage.lineage.get().addresses.into_iter();
        all.flat_map(|(node, addresses)| addresses.into_iter().map(move |addr| PeerAddress { node, addr }))
            .filter(|former| membership.peers().all(|member| member.addr != former.addr))
            .collect()
    }

    async fn probe(&self, peering: &Peering, former: PeerAddress) {
        if let Some(hello) = network::identify_node(peering, former.clone()).await {
            self.note_at_former_address(former.addr, &hello);
        }
    }
}
