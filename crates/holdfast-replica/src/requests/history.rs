//! Reads the ended holds of a lock, from the replicated events and from the node store.

use holdfast_core::{Event, EventHistory, Fence, LockName};

use crate::apply::history_store::{PastHold, read_block};
use crate::propose::error::Unanswered;
use crate::requests::calls::Consistency;
use crate::requests::replica::Replica;
use crate::runtime::env::Runtime;

/// Shared holds end in any order, so this many are searched for the highest fence.
const LAST_HOLDS: usize = 1_000;

/// The ended holds of a lock. Its methods block on the disk.
pub struct LockHistory<R: Runtime> {
    replica: Replica<R>,
    lock: LockName,
    replicated: EventHistory,
}

impl<R: Runtime> Replica<R> {
    /// The history of a lock, as far as this node keeps it.
    ///
    /// # Errors
    /// If the node cannot get a read index.
    pub async fn history(
        &self,
        lock: LockName,
        consistency: Consistency,
    ) -> Result<LockHistory<R>, Unanswered> {
        let look = |table: &holdfast_core::LockTable, _| table.event_history();
        let replicated = self.read(consistency, look).await?;
        Ok(LockHistory { replica: self.clone(), lock, replicated })
    }
}

impl<R: Runtime> LockHistory<R> {
    /// Up to `limit` ended holds, newest first, starting after the hold with the fence `before`.
    pub fn page(&self, before: Option<Fence>, limit: usize) -> Vec<PastHold> {
        if let Some(fence) = before {
            let mut from = self.all().skip_while(|hold| hold.fence != fence);
            if from.next().is_some() {
                return from.take(limit).collect();
            }
        }
        self.all().filter(|hold| before.is_none_or(|before| hold.fence < before)).take(limit).collect()
    }

    /// The highest known fence among the ended holds.
    pub fn highest_fence(&self) -> Option<Fence> {
        self.all().take(LAST_HOLDS).map(|hold| hold.fence).max()
    }

    /// The replicated events, then the node store.
    fn all(&self) -> impl Iterator<Item = PastHold> {
        let wall_clock = |event: &Event| self.replica.wall_clock(event.at);
        let replicated = self.replicated.of_lock(&self.lock);
        let replicated = replicated.filter_map(move |event| PastHold::of(event, wall_clock(event)));
        let oldest = self.replicated.first_seq();
        let store = &*self.replica.0.storage.node_store;
        let mut next = u64::MAX;
        let blocks = std::iter::from_fn(move || {
            let (number, block) = store.history_before(next)?;
            next = number;
            Some(read_block(&block))
        });
        let stored = blocks.flat_map(|holds| holds.into_iter().rev());
        replicated.chain(stored.filter(move |hold| hold.seq < oldest && hold.lock == self.lock))
    }
}
