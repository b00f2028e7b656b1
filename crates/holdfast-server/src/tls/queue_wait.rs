//! Reports the handshakes that wait for a thread.

use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use super::LOG_INTERVAL;
use crate::metrics::TlsMetrics;

/// A longer queue or a longer wait is logged. Our clients try another node after a second.
const USUAL_LEN_MAX: u64 = 200;
const USUAL_WAIT_MAX: Duration = Duration::from_millis(500);

/// The time of the last warning. Like the threads, it belongs to the process.
static WARNED_AT: Mutex<Option<Instant>> = Mutex::new(None);

/// Counts a handshake as queued until dropped.
pub(crate) struct QueueWait {
    metrics: Arc<TlsMetrics>,
    since: Instant,
}

impl QueueWait {
    pub(crate) fn begin(metrics: &Arc<TlsMetrics>) -> Self {
        metrics.queued.fetch_add(1, Relaxed);
        Self { metrics: metrics.clone(), since: Instant::now() }
    }
}

impl Drop for QueueWait {
    fn drop(&mut self) {
        let queued = self.metrics.queued.fetch_sub(1, Relaxed);
        if queued <= USUAL_LEN_MAX && self.since.elapsed() <= USUAL_WAIT_MAX {
            return;
        }
        let mut warned_at = WARNED_AT.lock().unwrap_or_else(PoisonError::into_inner);
        if warned_at.is_none_or(|at| at.elapsed() >= LOG_INTERVAL) {
            *warned_at = Some(Instant::now());
            tracing::warn!(
                queued,
                "TLS handshakes are arriving faster than this node can finish them, so some clients may time out. If \
                 this continues, give the nodes more CPU, or spread the clients over all nodes"
            );
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_queue_is_logged_once() {
        *WARNED_AT.lock().unwrap() = None;
        let (log, metrics) = (tempfile::NamedTempFile::new().unwrap(), Arc::default());
        let _logging = tracing::subscriber::set_default(
            tracing_subscriber::fmt().with_writer(log.reopen().unwrap()).finish(),
        );
        drop(Vec::from_iter((0..2 * USUAL_LEN_MAX).map(|_| QueueWait::begin(&metrics))));
        assert_eq!(std::fs::read_to_string(log).unwrap().matches("TLS handshakes").count(), 1);
    }
}
