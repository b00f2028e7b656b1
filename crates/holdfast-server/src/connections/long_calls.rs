//! Limits how many connections have calls that last long, because their client waits for a lock or an event.
//!
//! The other connections are reserved for short calls: health checks, renewals and releases are answered however many clients
//! wait.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

/// Counts the connections with long calls.
#[derive(Debug, Default)]
pub(crate) struct LongCalls {
    connections: AtomicUsize,
    connections_max: AtomicUsize,
}

/// One connection with a long call. It is counted until this value is dropped.
#[derive(Debug)]
pub(crate) struct LongCall(Arc<LongCalls>);

impl LongCalls {
    pub(crate) fn set_max(&self, connections_max: usize) {
        self.connections_max.store(connections_max, Ordering::Relaxed);
    }

    pub(crate) fn max(&self) -> usize {
        self.connections_max.load(Ordering::Relaxed)
    }

    /// Counts one more connection. None if the limit is reached.
    pub(crate) fn begin(self: &Arc<Self>) -> Option<LongCall> {
        let one_more = |connections| (connections < self.max()).then_some(connections + 1);
        self.connections.fetch_update(Ordering::Relaxed, Ordering::Relaxed, one_more).ok()?;
        Some(LongCall(self.clone()))
    }
}

impl Drop for LongCall {
    fn drop(&mut self) {
        self.0.connections.fetch_sub(1, Ordering::Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn there_are_as_many_as_there_may_be_and_no_more() {
        let calls = Arc::new(LongCalls::default());
        assert!(calls.begin().is_none());
        calls.set_max(2);
        let first = calls.begin();
        let second = calls.begin();
        assert!(first.is_some() && second.is_some() && calls.begin().is_none());
        drop(first);
        assert!(calls.begin().is_some());
        calls.set_max(0); // The limit can fall below what there is.
        assert!(calls.begin().is_none());
    }
}
