//! The ended holds of a lock.

use holdfast_core::LockName;

use crate::requests::replica::Replica;
use crate::runtime::env::Runtime;
use crate::storage::history::{LockHistory, RecentEvents};

impl<R: Runtime> Replica<R> {
    /// The history of a lock at the moment of a [read](Self::read), as far as this node keeps it.
    pub fn history(&self, lock: LockName, recent: RecentEvents) -> LockHistory {
        LockHistory { store: self.0.storage.history.clone(), lock, recent }
    }
}
