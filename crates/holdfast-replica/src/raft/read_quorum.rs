//! Confirms leadership for a linearizable read.
//!
//! openraft 0.10.0-alpha.37 credits an append's reply to all in-flight appends that end at the same entry, including ones
//! sent later. A delayed reply can therefore confirm a read at a leader that has been replaced. Here a reply counts only
//! for the read rounds that began before its own request was sent.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicU64, Ordering};

use crate::runtime::env::NodeId;
use crate::runtime::watch::Watched;

/// Tracks the read rounds that each follower has acknowledged.
#[derive(Default)]
pub(crate) struct ReadQuorum {
    round: AtomicU64,
    /// Term and round of the newest append that each follower accepted.
    acknowledged: Watched<BTreeMap<NodeId, (u64, u64)>>,
}

impl ReadQuorum {
    pub(crate) fn begin_round(&self) -> u64 {
        self.round.fetch_add(1, Ordering::SeqCst) + 1
    }

    /// The round of an append that is sent now.
    pub(crate) fn round(&self) -> u64 {
        self.round.load(Ordering::SeqCst)
    }

    pub(crate) fn acknowledge(&self, node: NodeId, term: u64, round: u64) {
        self.acknowledged.change(|all| {
            let newest = all.entry(node).or_default();
            std::mem::replace(newest, (term, round).max(*newest)) < (term, round)
        });
    }

    /// Waits until a majority of each voter set has accepted `leader` in `term` since `round` began.
    pub(crate) async fn confirmed(
        &self,
        leader: NodeId,
        term: u64,
        round: u64,
        configs: &[BTreeSet<NodeId>],
    ) {
        let has_quorum = |all: &BTreeMap<NodeId, (u64, u64)>| {
            let confirms = |node: &&NodeId| {
                **node == leader || all.get(node).is_some_and(|newest| newest.0 == term && newest.1 >= round)
            };
            configs.iter().all(|voters| voters.iter().filter(confirms).count() > voters.len() / 2)
        };
        self.acknowledged.wait_for(has_quorum).await;
    }
}
