//! The memory of the large replies that a node's clients have not read yet.

use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::Relaxed;

use tokio::sync::Notify;

/// Above this, no heavy command runs, and no command of a client that is behind with its replies.
const BYTES_MAX: usize = 64 << 20;

/// The sum over all connections.
#[derive(Debug, Default)]
pub struct UnreadBytes {
    total: AtomicUsize,
    lowered: Notify,
}

impl UnreadBytes {
    /// Replaces one connection's part.
    pub fn replace(&self, before: usize, now: usize) {
        self.total.fetch_add(now, Relaxed);
        self.total.fetch_sub(before, Relaxed);
        if now < before {
            self.lowered.notify_one();
        }
    }

    /// Whether the limit is reached.
    pub fn is_full(&self) -> bool {
        self.total.load(Relaxed) >= BYTES_MAX
    }

    /// Waits until it is below the limit. Only one task may wait here.
    pub(crate) async fn room(&self) {
        while self.is_full() {
            self.lowered.notified().await;
        }
    }
}
