//! Whom a node talks to, as its replicated state and its folder have it.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, OnceLock, Weak};
use std::time::Duration;

use holdfast_core::planted::{Bug, planted};
use holdfast_core::{NodeId as CoreNodeId, StorageId};

use crate::leader::background::pause;
use crate::network::{ClusterAncestry, Hello, PeerDirectory, Refusal, RefusalReason};
use crate::raft::leadership::Leader;
use crate::requests::replica::{Inner, Replica};
use crate::runtime::env::{NodeId, Runtime};
use crate::runtime::tasks::Closing;
use crate::start::open::OpenFolder;
use crate::storage::lineage::{BootOrder, KnownPeer, Lineage};

/// A crash may cost a node the last few entries that it had stored. Its leader sends them again, and it does not vote before.
const LOST_ENTRIES_MAX: u64 = 8;

const FOLLOW_EVERY: Duration = Duration::from_secs(1);

/// Up to which entry those who have led this node had their log on their disks.
#[derive(Debug, Default)]
pub(crate) struct LeadersLogs(Mutex<BTreeMap<NodeId, u64>>);

impl LeadersLogs {
    pub(crate) fn note(&self, leader: NodeId, stored: u64) {
        self.0.lock().expect("no code panics while it holds this").insert(leader, stored);
    }

    fn get(&self, leader: NodeId) -> Option<u64> {
        self.0.lock().expect("no code panics while it holds this").get(&leader).copied()
    }
}

/// Knows the members by their folders and by how often those were opened.
pub struct Directory<R: Runtime> {
    /// What the log said at the start, applied or not.
    from_log: Arc<BTreeMap<NodeId, StorageId>>,
    /// Empty until the replica is there.
    replica: Arc<OnceLock<Weak<Inner<R>>>>,
}

impl<R: Runtime> Clone for Directory<R> {
    fn clone(&self) -> Self {
        Self { from_log: self.from_log.clone(), replica: self.replica.clone() }
    }
}

impl<R: Runtime> Directory<R> {
    /// Of a node that is about to start.
    pub fn new(folder: &OpenFolder) -> Self {
        Self { from_log: Arc::new(folder.registered.clone()), replica: Arc::default() }
    }

    /// From now on the replica's state counts.
    pub fn follow(&self, replica: &Replica<R>) {
        let _ = self.replica.set(Arc::downgrade(&replica.0)); // There is one replica for each directory.
    }

    fn inner(&self) -> Option<Arc<Inner<R>>> {
        self.replica.get().and_then(Weak::upgrade)
    }

    fn storage_of(&self, node: NodeId) -> Option<StorageId> {
        let applied = self
            .inner()
            .and_then(|inner| inner.machine.look(|state| state.table.storage_of(CoreNodeId(node))));
        applied.or_else(|| self.from_log.get(&node).copied())
    }
}

impl<R: Runtime> PeerDirectory for Directory<R> {
    fn check(&self, hello: &Hello) -> Result<(), Refusal> {
        let known = self.storage_of(hello.node);
        if let Some(storage) = known.filter(|storage| storage.0 != hello.storage) {
            return Err(Refusal::new(
                RefusalReason::OtherStorage,
                format!(
                    "node {} has registered another data folder ({storage}): remove the node from the cluster, then let \
                     it join with an id that was never used",
                    hello.node
                ),
            ));
        }
        let Some(inner) = self.inner() else { return Ok(()) };
        if inner.was_removed(hello.node) {
            return Err(Refusal::new(
                RefusalReason::NotMember,
                format!("node {} was removed from the cluster, and its id does not come back", hello.node),
            ));
        }
        if known.is_some() { inner.check_start(hello) } else { Ok(()) }
    }

    fn is_member(&self, hello: &Hello) -> bool {
        self.storage_of(hello.node).is_some_and(|storage| storage.0 == hello.storage)
    }

    fn on_other_cluster(&self, node: NodeId, ancestry: &ClusterAncestry) {
        if let Some(inner) = self.inner() {
            inner.note_other_cluster(node, ancestry);
        }
    }

    fn on_refused(&self, reason: Option<RefusalReason>, text: &str) {
        let Some(inner) = self.inner() else { return };
        match reason {
            Some(RefusalReason::NotMember) => inner.note_removal(),
            // Only a cluster that has registered this folder says so.
            Some(RefusalReason::OlderCopy | RefusalReason::LostEntries) => inner.stop_for_good(text),
            // Of a node that has no cluster yet, whoever it asks may be of another one.
            Some(RefusalReason::Outdated) if inner.is_of_a_cluster() => inner.stop_for_good(text),
            _ => {}
        }
    }

    fn outdated(&self, text: &str) {
        if let Some(inner) = self.inner() {
            inner.stop_for_good(text);
        }
    }
}

impl<R: Runtime> Inner<R> {
    /// Whether a member's folder is the one that goes on from what is known of it, and not a copy or an older state.
    fn check_start(&self, hello: &Hello) -> Result<(), Refusal> {
        let Hello { node, storage, boot, boots, .. } = hello;
        if planted(Bug::OlderCopyLetIn) {
            return Ok(());
        }
        match self.lineage.get().judge(*node, *storage, *boot, boots) {
            BootOrder::Same => return Ok(()),
            BootOrder::OlderCopy(known) => {
                return Err(Refusal::new(RefusalReason::OlderCopy, older_copy(*node, *boot, known)));
            }
            BootOrder::Later => {}
        }
        let stored = self.stored_by(*node).unwrap_or(0);
        if let Some(last) = hello.last_index.filter(|last| last + LOST_ENTRIES_MAX < stored) {
            let text = format!(
                "node {node} had stored the log up to entry {stored}, and now has it only up to entry {last}: its disk was \
                 set back to an older state. Remove the node from the cluster, then let it join with an empty data \
                 folder and an id that was never used"
            );
            return Err(Refusal::new(RefusalReason::LostEntries, text));
        }
        let leads = self.leadership.leading().is_some();
        self.lineage.change(|lineage| {
            if leads {
                lineage.note_peer(*node, *storage, *boot, boots);
            }
            lineage.learn_ancestors(&hello.ancestors) || leads
        });
        Ok(())
    }

    /// Why this node has to stop, if another node knows of a start of its folder that this folder does not.
    pub(crate) fn newer_copy_in(&self, starts: &BTreeMap<NodeId, KnownPeer>) -> Option<String> {
        let boots = self.lineage.get().boots;
        let boot = boots.last()?.boot;
        let told = Lineage { peers: starts.clone(), ..Lineage::default() };
        match told.judge(self.node_id, self.about.storage.0, boot, &boots) {
            BootOrder::OlderCopy(known) if !planted(Bug::OlderCopyLetIn) => {
                Some(older_copy(self.node_id, boot, known))
            }
            _ => None,
        }
    }

    /// The last starts of all members, as this node knows them, its own included.
    pub(crate) fn starts(&self) -> BTreeMap<NodeId, KnownPeer> {
        let lineage = self.lineage.get();
        let mut starts = lineage.peers;
        if let Some(record) = lineage.boots.last() {
            let own = KnownPeer { storage: self.about.storage.0, record: *record };
            starts.insert(self.node_id, own);
        }
        starts
    }

    /// Takes over from the leader which start of each member is the last one, until the replica closes.
    pub(crate) async fn follow_starts(&self, closing: Closing) {
        while pause::<R>(&closing, FOLLOW_EVERY).await {
            let Leader::Other(leader) = self.leadership.leader() else { continue };
            let Ok(mut starts) = self.introduction_of(&leader).await.map(|said| said.starts) else {
                continue;
            };
            starts.remove(&self.node_id);
            self.lineage.change(|lineage| {
                let is_news = lineage.peers != starts;
                lineage.peers = starts;
                is_news
            });
        }
    }

    /// Up to which committed entry a member had its log on its disk, as far as this node was told.
    pub(crate) fn stored_by(&self, node: NodeId) -> Option<u64> {
        self.leadership.stored_at(node).max(self.leaders_logs.get(node))
    }

    /// Writes down whom this node has met, until the replica closes.
    pub(crate) async fn keep_lineage(&self) {
        let mut lineage = self.lineage.watch();
        loop {
            lineage.changed().await;
            if let Err(error) = lineage.take().save(&*self.disk).await {
                tracing::warn!(%error, "the other members' last starts cannot be noted");
                return;
            }
        }
    }
}

fn older_copy(node: NodeId, boot: u64, known: KnownPeer) -> String {
    format!(
        "node {node}'s data folder is an older copy: another copy of it was started since (start {}, this one is start \
         {boot}). Stop the node that has this one, and delete the folder. If it is the one to keep, remove node {node} \
         from the cluster and let it join with an empty folder and an id that was never used",
        known.record.boot
    )
}
