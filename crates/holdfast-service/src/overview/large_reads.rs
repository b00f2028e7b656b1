//! Throttles large reads, because their responses are built on the threads that also serve renewals.

use std::time::Duration;

use holdfast_replica::runtime::Overload;
use tokio::time::timeout;

use crate::throttle::Throttle;

/// Reads up to this size are not throttled. A row is a lock, a holder, a waiter or a session.
const SMALL_ROWS_MAX: usize = 256;
/// A read waits only behind those of a similar size. These are the bounds between the queues.
const QUEUE_BOUNDS: [usize; 2] = [1_024, 8_192];
/// The pause per row, which is several times the CPU time that a row costs.
const TIME_PER_ROW: Duration = Duration::from_micros(8);
/// Less than [`WAIT_MAX`], so that a single read cannot make the next one time out.
const PAUSE_MAX: Duration = Duration::from_millis(1_500);
const WAIT_MAX: Duration = Duration::from_secs(2);

/// One queue for each size.
#[derive(Debug, Default)]
pub(crate) struct LargeReads([Throttle; QUEUE_BOUNDS.len() + 1]);

impl LargeReads {
    /// Waits until a read of this size may begin.
    pub(crate) async fn wait(&self, rows: usize) -> Result<(), Overload> {
        if rows <= SMALL_ROWS_MAX {
            return Ok(());
        }
        let queue = &self.0[QUEUE_BOUNDS.partition_point(|bound| *bound < rows)];
        let permit = Box::pin(timeout(WAIT_MAX, queue.wait(&[]))).await.map_err(|_| Overload::LargeReads)?;
        let pause = TIME_PER_ROW * u32::try_from(rows).unwrap_or(u32::MAX);
        permit.end_with_pause(pause.min(PAUSE_MAX));
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use futures_util::future::join_all;
    use tokio::time::Instant;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn large_reads_are_paced_or_rejected_and_small_reads_are_not_delayed() {
        let reads = LargeReads::default();
        let begun = Instant::now();
        let start_ms = async |rows| reads.wait(rows).await.ok().map(|()| begun.elapsed().as_millis());
        let starts = join_all([10_000, 100_000, 1_000_000, 10_000, 1_000, 256].map(start_ms)).await;
        assert_eq!(starts, [Some(0), Some(80), Some(880), None, Some(0), Some(0)]);
    }
}
