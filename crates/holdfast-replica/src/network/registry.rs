//! One connection for each node and lane: a newer one takes the place of an older one.
//!
//! The old connection ends before the new one is served. This keeps requests in order and removes dead connections.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use tokio::sync::oneshot;

use super::refusal::{Refusal, RefusalReason};
use crate::runtime::env::{NodeId, PeerLane};

#[derive(Debug, Default)]
pub(super) struct ConnectionRegistry {
    taken: Mutex<BTreeMap<Owner, Registered>>,
}

type Owner = (NodeId, PeerLane);

/// The peer's boot number and connection counter. A higher value means a newer connection.
pub(super) type Age = (u64, u64);

#[derive(Debug)]
struct Registered {
    age: Age,
    /// Dropped to evict the connection.
    _keep: oneshot::Sender<()>,
    /// Resolves when the connection has ended.
    gone: oneshot::Receiver<()>,
}

/// Unregisters the connection on drop.
pub(super) struct Registration {
    registry: Arc<ConnectionRegistry>,
    owner: Owner,
    age: Age,
    evicted: oneshot::Receiver<()>,
    _gone: oneshot::Sender<()>,
}

impl ConnectionRegistry {
    /// Registers a connection. Evicts an older one and waits for it to end.
    pub(super) async fn take(self: &Arc<Self>, owner: Owner, age: Age) -> Result<Registration, Refusal> {
        let (keep, evicted) = oneshot::channel();
        let (leaving, gone) = oneshot::channel();
        let predecessor = self.replace(owner, Registered { age, _keep: keep, gone })?;
        let registration = Registration { registry: self.clone(), owner, age, evicted, _gone: leaving };
        if let Some(gone) = predecessor {
            let _ = gone.await; // Signalled by dropping the sender.
        }
        Ok(registration)
    }

    fn replace(&self, owner: Owner, next: Registered) -> Result<Option<oneshot::Receiver<()>>, Refusal> {
        let mut taken = self.taken.lock().expect("the mutex is not poisoned");
        if let Some(present) = taken.get(&owner)
            && present.age >= next.age
        {
            let text = format!("a newer connection from node {} is open", owner.0);
            return Err(Refusal::new(RefusalReason::Stale, text));
        }
        Ok(taken.insert(owner, next).map(|previous| previous.gone))
    }
}

impl Registration {
    /// Resolves when a newer connection replaces this one.
    pub(super) async fn evicted(&mut self) {
        let _ = (&mut self.evicted).await; // Signalled by dropping the sender.
    }
}

impl Drop for Registration {
    fn drop(&mut self) {
        let mut taken = self.registry.taken.lock().expect("the mutex is not poisoned");
        if taken.get(&self.owner).is_some_and(|present| present.age == self.age) {
            taken.remove(&self.owner);
        }
    }
}
