//! Detects followers that make no replication progress.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use openraft::rt::WatchReceiver;
use openraft_rt::Instant as _;

use crate::network::messages::Stalled;
use crate::raft::consensus::Consensus;
use crate::runtime::env::{NodeId, Runtime};

/// A lagging follower is reported after this long without progress.
pub(crate) const STALLED_AFTER: Duration = Duration::from_secs(10);

/// Each follower's match index, and when it last changed.
pub(crate) struct FollowerProgress<R: Runtime> {
    consensus: Arc<Consensus<R>>,
    known: Mutex<BTreeMap<NodeId, (u64, R::Instant)>>,
}

impl<R: Runtime> FollowerProgress<R> {
    pub(crate) fn new(consensus: Arc<Consensus<R>>) -> Self {
        Self { consensus, known: Mutex::default() }
    }

    pub(crate) fn update(&self) {
        let stored = self.follower_indexes();
        let now = R::Instant::now();
        let mut known = self.known.lock().expect("the mutex is not poisoned");
        known.retain(|node, _| stored.contains_key(node));
        for (node, (index, last)) in stored {
            let progress = known.entry(node).or_insert((index, now));
            if progress.0 != index || index >= last {
                *progress = (index, now);
            }
        }
    }

    /// The followers that lag and have made no progress for [`STALLED_AFTER`].
    pub(crate) fn stalled(&self) -> Vec<Stalled> {
        let now = R::Instant::now();
        let known = self.known.lock().expect("the mutex is not poisoned");
        let stalled = self.follower_indexes().into_iter().filter_map(|(node, (index, last))| {
            let (_, since) = known.get(&node).filter(|(known, _)| *known == index)?;
            let stalled_for = now.saturating_duration_since(*since);
            let for_ms = u64::try_from(stalled_for.as_millis()).unwrap_or(u64::MAX);
            (index < last && stalled_for >= STALLED_AFTER).then_some(Stalled {
                node,
                lacks: last - index,
                for_ms,
            })
        });
        stalled.collect()
    }

    /// Each follower's match index, with the leader's last index.
    fn follower_indexes(&self) -> BTreeMap<NodeId, (u64, u64)> {
        let metrics = self.consensus.raft.metrics();
        let metrics = metrics.borrow_watched();
        let last = metrics.last_log_index.unwrap_or(0);
        let followers = metrics.replication.iter().flatten().filter(|(node, _)| **node != self.consensus.id);
        followers
            .map(|(node, stored)| (*node, (stored.as_ref().map_or(0, |stored| stored.index), last)))
            .collect()
    }
}
