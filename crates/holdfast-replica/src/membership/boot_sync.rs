//! Keeps every member's record of the [boots](crate::membership::boots) equal to the leader's.

use std::sync::Arc;
use std::time::Duration;

use crate::membership::bootstrap::Bootstrap;
use crate::raft::leadership::Leader;
use crate::runtime::env::{PeerAddress, Runtime};

const SYNC_EVERY: Duration = Duration::from_secs(1);

/// Periodically copies the members' last boots from the leader. The leader records any that it has missed.
pub(crate) async fn run<R: Runtime>(bootstrap: Arc<Bootstrap<R>>) {
    loop {
        R::sleep(SYNC_EVERY).await;
        match bootstrap.consensus.leadership.leader() {
            Leader::Other(leader) => copy_from(&bootstrap, &leader).await,
            Leader::Me(_) => bootstrap.boots.record_followers(),
            Leader::Nobody(_) => {}
        }
    }
}

async fn copy_from<R: Runtime>(bootstrap: &Bootstrap<R>, leader: &PeerAddress) {
    let Ok(introduction) = bootstrap.introduction_of(leader).await else { return };
    let mut last_boots = introduction.last_boots;
    last_boots.remove(&bootstrap.node.id);
    bootstrap.storage.lineage.change(|lineage| {
        let is_new = lineage.peers != last_boots;
        lineage.peers = last_boots;
        is_new
    });
}
