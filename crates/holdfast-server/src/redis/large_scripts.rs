//! Limits the memory of the large script calls that a node is receiving or running.

use std::future::pending;
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use tokio::time::{Instant, sleep_until};

/// While the total is above this limit, a script call has the limits of any other command.
const BYTES_MAX: usize = 64 << 20;
/// How long a client may take to send a large call. Otherwise, stalled clients could keep the memory forever.
pub(super) const RECEIVE_TIMEOUT: Duration = Duration::from_secs(5);

/// One connection's part of the node's total.
pub(super) struct LargeScript<'a> {
    total: &'a AtomicUsize,
    bytes: usize,
    /// Set while `bytes` is not 0.
    deadline: Option<Instant>,
}

impl<'a> LargeScript<'a> {
    pub(super) fn new(total: &'a AtomicUsize) -> Self {
        Self { total, bytes: 0, deadline: None }
    }

    pub(super) fn has_room(&self) -> bool {
        self.total.load(Relaxed) < BYTES_MAX
    }

    pub(super) fn set_bytes(&mut self, bytes: usize) {
        if bytes != self.bytes {
            self.total.fetch_add(bytes, Relaxed);
            self.total.fetch_sub(std::mem::replace(&mut self.bytes, bytes), Relaxed);
            self.deadline = (bytes > 0).then(|| self.deadline.unwrap_or(Instant::now() + RECEIVE_TIMEOUT));
        }
    }

    /// Resolves when the client has taken too long to send its call. Cancel-safe.
    pub(super) async fn overdue(&self) {
        match self.deadline {
            Some(deadline) => sleep_until(deadline).await,
            None => pending().await,
        }
    }
}

impl Drop for LargeScript<'_> {
    fn drop(&mut self) {
        self.set_bytes(0);
    }
}
