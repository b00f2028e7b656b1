//! Keeps costly connections from filling the runtime's queue.
//!
//! The runtime serves ready tasks in turn. With a thousand connections that each take a millisecond, every step of Raft
//! and of a renewal would wait for a second. So a connection whose last step was costly waits at a gate, which lets a
//! few milliseconds of such steps pass in each round of the runtime.

use std::cell::Cell;
use std::future::poll_fn;
use std::pin::Pin;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::task::Poll;
use std::time::{Duration, Instant};

use tokio::sync::Semaphore;

/// A step that takes less processor time is cheap.
const COSTLY: Duration = Duration::from_micros(400);
/// For each gate, the minimum cost of a step and the number of steps allowed per scheduler round.
const GATES: [(Duration, usize); 4] =
    [(Duration::ZERO, 32), (COSTLY, 4), (Duration::from_millis(1), 2), (Duration::from_millis(4), 1)];

/// The gates of one port.
pub(super) struct Pacing {
    gates: [Semaphore; GATES.len()],
    /// Until this time, cheap connections are throttled too, because one costly step may be the start of a burst.
    wary_until: Mutex<Instant>,
}

impl Default for Pacing {
    fn default() -> Self {
        Self { gates: GATES.map(|(_, steps)| Semaphore::new(steps)), wary_until: Mutex::new(Instant::now()) }
    }
}

impl Pacing {
    /// Runs the task of a connection.
    pub(super) async fn run<T>(&self, mut connection: Pin<&mut impl Future<Output = T>>) -> T {
        let mut last_cost = Duration::ZERO;
        let mut has_passed = false;
        loop {
            let until_gate = poll_fn(|context| {
                let begun = Instant::now();
                if !std::mem::take(&mut has_passed) && (last_cost >= COSTLY || begun < *self.wary_until()) {
                    return Poll::Ready(None);
                }
                let (polled, cost) = measure(begun, || connection.as_mut().poll(context));
                last_cost = cost;
                if cost >= COSTLY {
                    *self.wary_until() = Instant::now() + cost;
                }
                polled.map(Some)
            });
            if let Some(output) = until_gate.await {
                return output;
            }
            // Boxed, so that an idle connection reserves no memory for it.
            Box::pin(self.pass_gate(last_cost)).await;
            has_passed = true;
        }
    }

    async fn pass_gate(&self, cost: Duration) {
        let _place = self.gates[GATES.partition_point(|(least, _)| *least <= cost) - 1].acquire().await;
        tokio::task::yield_now().await; // All other ready tasks run, and the sockets are polled.
    }

    fn wary_until(&self) -> MutexGuard<'_, Instant> {
        self.wary_until.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Runs a step and estimates its CPU time. Elapsed time would overstate the cost on a busy machine.
///
/// Reading the thread's clock costs a system call, so steps in quick succession share a reading.
fn measure<T>(begun: Instant, step: impl FnOnce() -> T) -> (T, Duration) {
    thread_local! {
        static LAST_READING: Cell<Option<(Instant, Duration)>> = const { Cell::new(None) };
    }
    let recent = LAST_READING.get().filter(|(at, _)| begun - *at < COSTLY / 2);
    let (read_at, used_before) = recent.unwrap_or_else(|| (begun, holdfast_os::thread_time()));
    LAST_READING.set(Some((read_at, used_before)));
    let output = step();
    let mut cost = begun.elapsed();
    if cost >= COSTLY {
        cost = (holdfast_os::thread_time() - used_before).saturating_sub(begun - read_at);
    }
    (output, cost)
}

#[cfg(test)]
mod tests {
    use std::pin::pin;
    use std::sync::Arc;
    use std::sync::atomic::AtomicUsize;
    use std::sync::atomic::Ordering::Relaxed;

    use tokio::task::{JoinSet, yield_now};

    use super::*;

    #[tokio::test]
    async fn costly_connections_do_not_starve_other_tasks() {
        const CONNECTIONS: usize = 100;
        let pacing = Arc::<Pacing>::default();
        let second_steps = Arc::<AtomicUsize>::default();
        let all_ready = Arc::new(tokio::sync::Barrier::new(CONNECTIONS));
        let mut tasks = JoinSet::new();
        for _ in 0..CONNECTIONS {
            let (pacing, second_steps, all_ready) = (pacing.clone(), second_steps.clone(), all_ready.clone());
            let connection = async move {
                let until = holdfast_os::thread_time() + 2 * COSTLY;
                while holdfast_os::thread_time() < until {}
                all_ready.wait().await;
                second_steps.fetch_add(1, Relaxed);
            };
            tasks.spawn(async move { pacing.run(pin!(connection)).await });
        }
        while second_steps.load(Relaxed) < CONNECTIONS {
            let before = second_steps.load(Relaxed);
            yield_now().await;
            assert!(second_steps.load(Relaxed) - before < CONNECTIONS / 4);
        }
    }
}
