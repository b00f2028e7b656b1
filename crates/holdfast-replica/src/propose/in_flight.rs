//! How many batches a node has under way to the leader.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use crate::runtime::env::Runtime;

/// So many go out as soon as there is something to send. More of them are smaller, and each costs both nodes the same.
const UNDER_WAY: usize = 2;
/// So many may be under way where the leader is so far that the next one would wait for long.
const UNDER_WAY_MAX: usize = 4;
/// For how long a batch waits for one of the first to come back before it goes out beside them.
const PATIENCE: Duration = Duration::from_millis(5);

/// The places of batches that are under way.
pub(super) struct Batches(Arc<Semaphore>);

impl Batches {
    pub(super) fn new() -> Self {
        Self(Arc::new(Semaphore::new(UNDER_WAY_MAX)))
    }

    /// Waits until one more may go out, but not for long: none if a leader that does not answer has them all. Its place is
    /// free again when the permit is dropped.
    pub(super) async fn place<R: Runtime>(&self) -> Option<OwnedSemaphorePermit> {
        // While so many places are free, fewer than `UNDER_WAY` are taken.
        let free = UNDER_WAY_MAX - UNDER_WAY + 1;
        let soon = self.0.clone().acquire_many_owned(free as u32);
        let place = match R::timeout(PATIENCE, soon).await {
            Ok(places) => places.map(|mut places| places.split(1).expect("there are more")),
            Err(_) => R::timeout(PATIENCE, self.0.clone().acquire_owned()).await.ok()?,
        };
        Some(place.expect("the semaphore is never closed"))
    }

    /// Whether another one is under way beside the latest.
    pub(super) fn are_several(&self) -> bool {
        self.0.available_permits() + 1 < UNDER_WAY_MAX
    }
}

#[cfg(test)]
mod tests {
    use openraft_rt::{AsyncRuntime, Instant as _};
    use openraft_rt_tokio::TokioRuntime as R;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn two_go_out_at_once_and_two_more_each_after_a_while() {
        let batches = Batches::new();
        let begin = <R as AsyncRuntime>::Instant::now();
        let mut under_way = Vec::new();
        for waited in [0, 0, 1, 2] {
            under_way.push(batches.place::<R>().await.unwrap());
            assert_eq!(batches.are_several(), under_way.len() > 1);
            assert_eq!(begin.elapsed().as_millis() / PATIENCE.as_millis(), waited);
        }
        assert!(batches.place::<R>().await.is_none(), "all places are taken");
    }

    #[tokio::test(start_paused = true)]
    async fn the_next_goes_out_when_one_comes_back() {
        let batches = Batches::new();
        let first = batches.place::<R>().await;
        let _second = batches.place::<R>().await;
        let begin = <R as AsyncRuntime>::Instant::now();
        let back = async {
            R::sleep(PATIENCE / 5).await;
            drop(first);
        };
        let (_third, ()) = tokio::join!(batches.place::<R>(), back);
        assert!(begin.elapsed() < PATIENCE, "{:?}", begin.elapsed());
    }
}
