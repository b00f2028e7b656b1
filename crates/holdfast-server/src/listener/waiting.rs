//! Limits how many connections wait for a lock or an event.
//!
//! The other connections are reserved for short requests: health checks, renewals and releases are answered however many clients
//! wait.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

/// Counts the waiting connections.
#[derive(Debug, Default)]
pub(crate) struct WaitingConnections {
    connections: AtomicUsize,
    connections_max: AtomicUsize,
}

/// One waiting connection. It is counted until this value is dropped.
#[derive(Debug)]
pub(crate) struct Waiting(Arc<WaitingConnections>);

impl WaitingConnections {
    pub(crate) fn set_max(&self, connections_max: usize) {
        self.connections_max.store(connections_max, Ordering::Relaxed);
    }

    pub(crate) fn max(&self) -> usize {
        self.connections_max.load(Ordering::Relaxed)
    }

    /// Counts one more connection. None if the limit is reached.
    pub(crate) fn begin(self: &Arc<Self>) -> Option<Waiting> {
        let one_more = |connections| (connections < self.max()).then_some(connections + 1);
        self.connections.try_update(Ordering::Relaxed, Ordering::Relaxed, one_more).ok()?;
        Some(Waiting(self.clone()))
    }
}

impl Drop for Waiting {
    fn drop(&mut self) {
        self.0.connections.fetch_sub(1, Ordering::Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn waiting_connections_are_limited() {
        let calls = Arc::new(WaitingConnections::default());
        assert!(calls.begin().is_none());
        calls.set_max(2);
        let first = calls.begin();
        let second = calls.begin();
        assert!(first.is_some() && second.is_some() && calls.begin().is_none());
        drop(first);
        assert!(calls.begin().is_some());
        calls.set_max(0); // The limit can drop below the number of waiting calls.
        assert!(calls.begin().is_none());
    }
}
