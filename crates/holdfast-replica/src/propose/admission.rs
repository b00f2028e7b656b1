//! Bounds the work of the commands that a node has under way, so that little is ever ahead of a renewal.
//!
//! A command waits only behind commands of its own purpose and about its own size. So renewals and releases pass all
//! other writes, and small writes pass large ones. Every node does this for its own clients, which also bounds the queue
//! of the leader.

use std::sync::Arc;
use std::time::Duration;

use holdfast_core::Op;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use crate::runtime::env::Runtime;

/// The most work of a small command, and of a medium one. Any other is large.
const SIZES: [u64; 2] = [4_000, 128_000];
/// The work that is under way for one purpose and size. A larger command goes alone.
const UNDER_WAY_MAX: u32 = 1_000_000;

/// What a command is for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Purpose {
    RenewOrRelease,
    /// Nobody waits for it: it cleans up after a client that has gone.
    Deferred,
    Other,
}

impl Purpose {
    /// That of a command on locks or sessions.
    pub(crate) fn of(op: &Op) -> Self {
        match op.without_caller() {
            Op::Renew { .. }
            | Op::RenewMany { .. }
            | Op::RenewSession(_)
            | Op::Release { .. }
            | Op::ReleaseDone { .. }
            | Op::ReleaseMany { .. }
            | Op::EndSession(_) => Self::RenewOrRelease,
            _ => Self::Other,
        }
    }
}

/// One queue for each purpose and size.
pub(crate) struct Admission([[Arc<Semaphore>; SIZES.len() + 1]; 3]);

impl Default for Admission {
    fn default() -> Self {
        let queue = |_| Arc::new(Semaphore::new(UNDER_WAY_MAX as usize));
        Self(std::array::from_fn(|_| std::array::from_fn(queue)))
    }
}

impl Admission {
    /// Waits for at most `timeout`. The command counts as under way until the permit is dropped.
    pub(crate) async fn admit<R: Runtime>(
        &self,
        purpose: Purpose,
        work: u64,
        timeout: Duration,
    ) -> Option<OwnedSemaphorePermit> {
        let queue = &self.0[purpose as usize][SIZES.partition_point(|size| *size < work)];
        let permits = work.min(UNDER_WAY_MAX.into()) as u32;
        if let Ok(permit) = Arc::clone(queue).try_acquire_many_owned(permits) {
            return Some(permit);
        }
        // Boxed, to keep the future of every call small.
        Box::pin(R::timeout(timeout, Arc::clone(queue).acquire_many_owned(permits))).await.ok()?.ok()
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;
    use openraft_rt_tokio::TokioRuntime;

    use super::*;

    #[tokio::test]
    async fn renewals_and_small_writes_pass_the_large_writes_that_wait() {
        let admission = Admission::default();
        let admit =
            |purpose, work| Box::pin(admission.admit::<TokioRuntime>(purpose, work, Duration::from_secs(60)));
        let first = admit(Purpose::Other, holdfast_core::work::MAX).await.unwrap();
        let mut second = admit(Purpose::Other, 500_000);
        assert!(futures_util::poll!(&mut second).is_pending());
        assert!(admit(Purpose::Other, 300).now_or_never().unwrap().is_some());
        assert!(admit(Purpose::RenewOrRelease, 500_000).now_or_never().unwrap().is_some());
        drop(first);
        assert!(second.await.is_some());
    }
}
