//! Detects data directories that were copied or rolled back, by tracking each member's boots.
//!
//! Raft assumes that a node never forgets a vote or an acknowledged entry. Cloning a machine or restoring a disk
//! snapshot breaks that assumption, while the node id and the storage id stay the same. To detect this, each start of a
//! node, called a *boot*, gets a number and a random mark (`storage::lineage`).
//!
//! A node presents its recent boots and its last log index in each handshake. A peer rejects the node if those boots do
//! not continue from the last one that the peer knows, or if its log ends well before an entry that it had stored. Only
//! the leader records new boots. Followers copy the leader's records, so that all members accept the same copy.
//!
//! Two rules must hold across restarts, because the peers that know about the problem may be down by then:
//!
//! - A rejected node saves the refusal to disk before it exits, and never votes again.
//! - A node that has lost only a few entries may rejoin, but does not vote until its log has caught up to
//!   `required_index`.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use holdfast_core::planted::{Bug, if_planted, planted};

use crate::network::{Hello, Refusal, RefusalReason};
use crate::raft::consensus::Consensus;
use crate::runtime::directory_refusal::DirectoryRefusal;
use crate::runtime::env::{NodeId, Runtime};
use crate::runtime::local_node::LocalNode;
use crate::storage::lineage::{BootOrder, KnownPeer, Lineage};
use crate::storage::refusal;
use crate::storage::stores::Storage;

/// A crash may lose this many stored entries. The node does not vote until the leader has resent them.
const LOST_ENTRIES_MAX: u64 = 8;
const SAVE_AGAIN_AFTER: Duration = Duration::from_secs(1);

/// Checks a member's boot against its earlier ones.
pub(crate) struct BootTracker<R: Runtime> {
    pub(crate) node: Arc<LocalNode>,
    pub(crate) consensus: Arc<Consensus<R>>,
    pub(crate) storage: Arc<Storage>,
    pub(crate) leaders_logs: LeadersLogs,
    /// What each peer presented on the last connection that this node opened to it.
    pub(crate) dialled: Mutex<BTreeMap<NodeId, Hello>>,
}

impl<R: Runtime> BootTracker<R> {
    /// Rejects a member whose data directory appears to be an older copy or to have been rolled back.
    ///
    /// A handshake that was delayed looks the same, and only its sender can tell. So the refusal has no advice, which the
    /// sender adds if it stops.
    pub(crate) fn check_boot(&self, hello: &Hello) -> Result<(), Refusal> {
        let Hello { node, storage, boot, boots, .. } = hello;
        if_planted!(OlderCopyLetIn, return Ok(()));
        match self.storage.lineage.get().compare_boot(*node, *storage, *boot, boots) {
            BootOrder::Same => return Ok(()),
            BootOrder::OlderCopy(known) => {
                return Err(Refusal::new(RefusalReason::OlderCopy, older_copy(*node, *boot, known)));
            }
            BootOrder::Later => {}
        }
        let stored = self.stored_by(*node).unwrap_or(0);
        if let Some(last) = hello.last_index.filter(|last| last + LOST_ENTRIES_MAX < stored) {
            let why = format!(
                "node {node} had stored the log up to entry {stored}, but reported only entry {last} when it \
                 connected, so its disk may have been rolled back to an older state"
            );
            return Err(Refusal::new(RefusalReason::LostEntries, why));
        }
        let leads = self.consensus.leadership.leading().is_some();
        self.storage.lineage.change(|lineage| {
            if leads {
                lineage.note_peer(*node, *storage, *boot, boots);
            }
            lineage.learn_ancestors(&hello.ancestors) || leads
        });
        Ok(())
    }

    pub(crate) fn note_dialled(&self, hello: &Hello) {
        self.dialled.lock().expect("the mutex is not poisoned").insert(hello.node, hello.clone());
    }

    /// Records the boots of this leader's followers, whose connections may be older than its election.
    ///
    /// Only the copy at the member's own address counts, and only once that member has stored this leader's entries.
    /// Recording a copy that has merely called this node, or has stopped since, would bar the real member.
    pub(crate) fn record_followers(&self) {
        let dialled = self.dialled.lock().expect("the mutex is not poisoned").clone();
        for Hello { node, storage, boot, boots, .. } in dialled.into_values() {
            let follows = self.consensus.leadership.stored_at(node).is_some();
            self.storage.lineage.change(|lineage| {
                let is_new = follows && lineage.compare_boot(node, storage, boot, &boots) == BootOrder::Later;
                if is_new {
                    lineage.note_peer(node, storage, boot, &boots);
                }
                is_new
            });
        }
    }

    /// The reason to stop, if a peer knows a boot of this data directory that the directory has no record of.
    pub(crate) fn newer_copy_in(&self, last_boots: &BTreeMap<NodeId, KnownPeer>) -> Option<DirectoryRefusal> {
        let boots = self.storage.lineage.get().boots;
        let boot = boots.last()?.boot;
        let reported = Lineage { peers: last_boots.clone(), ..Lineage::default() };
        match reported.compare_boot(self.node.id, self.node.storage.0, boot, &boots) {
            BootOrder::OlderCopy(known) if !planted(Bug::OlderCopyLetIn) => {
                Some(DirectoryRefusal::ByMember(older_copy(self.node.id, boot, known)))
            }
            _ => None,
        }
    }

    /// Saves the refusal of this data directory, and only then stops the node. A node that has diverged keeps running.
    ///
    /// A supervisor restarts a node that stops, and the members that know of the refusal may be down by then.
    pub(crate) async fn stop_when_refused(self: Arc<Self>) {
        let refusal = self
            .node
            .refusal
            .wait_for(Option::is_some)
            .await
            .expect("the wait ended because the value was set");
        let why = refusal.to_string();
        if_planted!(RefusalForgotten, return self.node.fail(why));
        while let Err(error) = refusal::save(&self.storage.disk, &why).await {
            tracing::error!(%error, "{} cannot be saved, so do not restart this node: {why}", refusal::FILE);
            R::sleep(SAVE_AGAIN_AFTER).await;
        }
        match refusal {
            DirectoryRefusal::ByMember(_) => self.node.fail(why),
            DirectoryRefusal::Diverged(_) => tracing::error!("{why}"),
        }
    }

    /// The index that the log must reach before this node votes. It is the highest that peers have reported, in this
    /// boot or an earlier one.
    pub(crate) fn required_index(&self, reported: u64) -> u64 {
        let last = self.storage.log.last().map_or(0, |last| last.index);
        self.storage.lineage.change(|lineage| {
            let is_new_loss = reported > last.max(lineage.required_index);
            if is_new_loss {
                lineage.required_index = reported;
            }
            is_new_loss
        });
        reported.max(self.storage.lineage.get().required_index)
    }

    /// Whether another copy of that data directory was started since this one was made.
    pub(crate) fn is_older_copy(&self, hello: &Hello) -> bool {
        let known = Lineage { peers: self.last_boots(), ..Lineage::default() };
        matches!(
            known.compare_boot(hello.node, hello.storage, hello.boot, &hello.boots),
            BootOrder::OlderCopy(_)
        )
    }

    /// The last known boot of each member, including this node.
    pub(crate) fn last_boots(&self) -> BTreeMap<NodeId, KnownPeer> {
        let lineage = self.storage.lineage.get();
        let mut last_boots = lineage.peers;
        if let Some(record) = lineage.boots.last() {
            let own = KnownPeer { storage: self.node.storage.0, record: *record };
            last_boots.insert(self.node.id, own);
        }
        last_boots
    }

    /// The highest committed index that `node` is known to have stored.
    pub(crate) fn stored_by(&self, node: NodeId) -> Option<u64> {
        self.consensus.leadership.stored_at(node).max(self.leaders_logs.get(node))
    }
}

/// The highest stored index that each leader has reported to this node.
#[derive(Debug, Default)]
pub(crate) struct LeadersLogs(Mutex<BTreeMap<NodeId, u64>>);

impl LeadersLogs {
    pub(crate) fn note(&self, leader: NodeId, stored: u64) {
        self.0.lock().expect("the mutex is not poisoned").insert(leader, stored);
    }

    fn get(&self, leader: NodeId) -> Option<u64> {
        self.0.lock().expect("the mutex is not poisoned").get(&leader).copied()
    }
}

fn older_copy(node: NodeId, boot: u64, known: KnownPeer) -> String {
    format!(
        "node {node}'s data directory is an older copy: another copy of it was started since (start {}, this one is start \
         {boot})",
        known.record.boot
    )
}
