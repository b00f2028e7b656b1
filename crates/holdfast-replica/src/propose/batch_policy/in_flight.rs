//! Limits the number of batches in flight, and spaces them out when latency is high.
//!
//! On a fast network, two batches in flight are enough. Allowing more would only make them smaller, at the same cost
//! per batch. On a high-latency link, however, a command could wait half a round trip for one of two slots, so the
//! number of slots grows with the measured round-trip time.

use std::time::Duration;

use openraft_rt::Instant as _;

use crate::runtime::env::Runtime;
use crate::runtime::watch::Watched;

/// The number of slots that can be used without any spacing.
const REGULAR_SLOTS: u32 = 2;
const SLOTS_MAX: u32 = 8;
/// The round-trip time is the minimum over this many batches, so that a single stall does not add slots.
const SAMPLES: usize = 8;

/// The slots for one destination.
pub(super) struct BatchSlots<R: Runtime> {
    usage: Watched<Usage>,
    /// How many slots there are on a fast network.
    slots_min: u32,
    /// The minimum delay after the previous batch before an extra slot may be used.
    spacing_min: Duration,
    last_taken: R::Instant,
}

#[derive(Clone, Copy, Default)]
struct Usage {
    in_flight: u32,
    round_trips: [Duration; SAMPLES],
}

/// A permit for one batch in flight. Dropping it frees the slot.
pub(crate) struct Slot<R: Runtime> {
    usage: Watched<Usage>,
    since: R::Instant,
}

impl<R: Runtime> BatchSlots<R> {
    /// Slots for the leader's entries. With a shorter spacing, a leader that is merely busy loses throughput.
    pub(super) fn for_log() -> Self {
        Self::new(REGULAR_SLOTS, Duration::from_millis(4))
    }

    /// Slots for forwarded batches. There are extra slots, so that two hung requests do not block the follower.
    pub(super) fn for_forwarding() -> Self {
        Self::new(2 * REGULAR_SLOTS, Duration::from_millis(5))
    }

    fn new(slots_min: u32, spacing_min: Duration) -> Self {
        Self { usage: Watched::default(), slots_min, spacing_min, last_taken: R::Instant::now() }
    }

    pub(super) fn in_flight(&self) -> u32 {
        self.usage.get().in_flight
    }

    /// Waits until a slot is free, at most for `timeout`. Returns whether one is.
    pub(super) async fn wait_for_room(&self, timeout: Duration) -> bool {
        if self.in_flight() < REGULAR_SLOTS {
            return true;
        }
        let deadline = R::Instant::now() + timeout;
        let mut watch = self.usage.watch();
        loop {
            let (usage, now) = (watch.take(), R::Instant::now());
            let extra = self.extra_slot_at(usage);
            if usage.in_flight < REGULAR_SLOTS || extra.is_some_and(|at| at <= now) {
                return true;
            }
            if deadline <= now {
                return false;
            }
            let _ = R::timeout_at(extra.map_or(deadline, |at| at.min(deadline)), watch.changed()).await;
        }
    }

    /// Takes the slot that [`Self::wait_for_room`] has found.
    pub(super) fn take(&mut self) -> Slot<R> {
        self.last_taken = R::Instant::now();
        self.usage.change(|usage| {
            usage.in_flight += 1;
            false
        });
        Slot { usage: self.usage.clone(), since: self.last_taken }
    }

    /// When the next batch may take an extra slot. `None` if all are taken.
    fn extra_slot_at(&self, usage: Usage) -> Option<R::Instant> {
        let round_trip = usage.round_trips.into_iter().min().unwrap_or_default();
        let slots = (self.slots_min..=SLOTS_MAX).rfind(|slots| self.spacing_min * *slots <= round_trip);
        let slots = slots.unwrap_or(self.slots_min);
        (usage.in_flight < slots).then(|| self.last_taken + self.spacing_min.max(round_trip / slots))
    }
}

impl<R: Runtime> Drop for Slot<R> {
    fn drop(&mut self) {
        let round_trip = R::Instant::now().saturating_duration_since(self.since);
        self.usage.change(|usage| {
            usage.in_flight -= 1;
            usage.round_trips.rotate_right(1);
            usage.round_trips[0] = round_trip;
            true
        });
    }
}

#[cfg(test)]
mod tests {
    use openraft_rt::AsyncRuntime;
    use openraft_rt_tokio::TokioRuntime as R;

    use super::*;

    type Slots = BatchSlots<R>;
    type Instant = <R as AsyncRuntime>::Instant;

    const LONG: Duration = Duration::from_secs(1);

    async fn send_batches(slots: &mut Slots, count: usize, round_trip_ms: u64) {
        for _ in 0..count {
            let _slot = slots.take();
            R::sleep(Duration::from_millis(round_trip_ms)).await;
        }
    }

    /// The times at which batches are sent if none completes, in milliseconds.
    async fn departures(slots: &mut Slots) -> Vec<u128> {
        let (begin, mut taken) = (Instant::now(), Vec::new());
        while slots.wait_for_room(LONG).await {
            taken.push((begin.elapsed().as_millis(), slots.take()));
        }
        taken.into_iter().map(|(at, _)| at).collect()
    }

    #[tokio::test(start_paused = true)]
    async fn on_a_fast_network_a_leader_has_two_slots_and_a_follower_four() {
        assert_eq!(departures(&mut Slots::for_log()).await, [0, 0]);
        assert_eq!(departures(&mut Slots::for_forwarding()).await, [0, 0, 5, 10]);
    }

    #[tokio::test(start_paused = true)]
    async fn batches_are_spread_over_a_long_round_trip() {
        let mut slots = Slots::for_log();
        send_batches(&mut slots, SAMPLES, 15).await;
        assert_eq!(departures(&mut slots).await, [0, 0, 5]);
        send_batches(&mut slots, SAMPLES, 80).await;
        assert_eq!(departures(&mut slots).await, [0, 0, 10, 20, 30, 40, 50, 60]);
    }

    #[tokio::test(start_paused = true)]
    async fn one_fast_batch_closes_the_extra_slots() {
        let mut slots = Slots::for_log();
        send_batches(&mut slots, 1, 1).await;
        send_batches(&mut slots, SAMPLES - 1, 80).await;
        assert_eq!(departures(&mut slots).await, [0, 0]);
    }

    #[tokio::test(start_paused = true)]
    async fn the_next_batch_is_sent_when_an_earlier_batch_completes() {
        let mut slots = Slots::for_log();
        let (first, _second, begin) = (slots.take(), slots.take(), Instant::now());
        let back = async {
            R::sleep(Duration::from_millis(3)).await;
            drop(first);
        };
        assert!(tokio::join!(slots.wait_for_room(LONG), back).0);
        assert_eq!(begin.elapsed().as_millis(), 3);
    }
}
