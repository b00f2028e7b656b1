//! Limits the batches that a follower has in flight to the leader.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use crate::runtime::env::Runtime;

/// Batches that are sent without delay. More would be smaller, at the same cost each.
const IN_FLIGHT: usize = 2;
/// The hard limit, reached when the leader is far away.
const IN_FLIGHT_MAX: usize = 4;
/// How long a batch waits for a regular slot before it takes an extra one.
const SLOT_WAIT: Duration = Duration::from_millis(5);

/// One permit for each batch in flight.
pub(super) struct ForwardSlots(Arc<Semaphore>);

impl ForwardSlots {
    pub(super) fn new() -> Self {
        Self(Arc::new(Semaphore::new(IN_FLIGHT_MAX)))
    }

    /// Waits briefly for a slot. Returns `None` if all stay taken.
    pub(super) async fn slot<R: Runtime>(&self) -> Option<OwnedSemaphorePermit> {
        // With this many free slots, fewer than `IN_FLIGHT` are taken.
        let free = IN_FLIGHT_MAX - IN_FLIGHT + 1;
        let soon = self.0.clone().acquire_many_owned(free as u32);
        let slot = match R::timeout(SLOT_WAIT, soon).await {
            Ok(slots) => slots.map(|mut slots| slots.split(1).expect("there are more")),
            Err(_) => R::timeout(SLOT_WAIT, self.0.clone().acquire_owned()).await.ok()?,
        };
        Some(slot.expect("the semaphore is never closed"))
    }

    /// Whether more than one batch is in flight.
    pub(super) fn are_several(&self) -> bool {
        self.0.available_permits() + 1 < IN_FLIGHT_MAX
    }
}

#[cfg(test)]
mod tests {
    use openraft_rt::{AsyncRuntime, Instant as _};
    use openraft_rt_tokio::TokioRuntime as R;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn two_go_out_at_once_and_two_more_each_after_a_while() {
        let slots = ForwardSlots::new();
        let begin = <R as AsyncRuntime>::Instant::now();
        let mut in_flight = Vec::new();
        for waited in [0, 0, 1, 2] {
            in_flight.push(slots.slot::<R>().await.unwrap());
            assert_eq!(slots.are_several(), in_flight.len() > 1);
            assert_eq!(begin.elapsed().as_millis() / SLOT_WAIT.as_millis(), waited);
        }
        assert!(slots.slot::<R>().await.is_none(), "all places are taken");
    }

    #[tokio::test(start_paused = true)]
    async fn the_next_goes_out_when_one_comes_back() {
        let slots = ForwardSlots::new();
        let first = slots.slot::<R>().await;
        let _second = slots.slot::<R>().await;
        let begin = <R as AsyncRuntime>::Instant::now();
        let back = async {
            R::sleep(SLOT_WAIT / 5).await;
            drop(first);
        };
        let (_third, ()) = tokio::join!(slots.slot::<R>(), back);
        assert!(begin.elapsed() < SLOT_WAIT, "{:?}", begin.elapsed());
    }
}
