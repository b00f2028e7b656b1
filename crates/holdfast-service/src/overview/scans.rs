//! Runs scans of the table one at a time on a blocking thread, and shares the results of slow ones.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::Mutex;
use tokio::task::{JoinError, spawn_blocking};
use tokio::time::Instant;

/// A result is cached for this multiple of its scan time, so that one query uses about a tenth of a core.
const SHARED_FOR: u32 = 9;
const SHARED_FOR_MAX: Duration = Duration::from_secs(5);
const ENTRIES_MAX: usize = 64;

/// The results of recent scans, by what was scanned.
#[derive(Debug)]
pub(crate) struct Scans<K, V>(Arc<Mutex<VecDeque<Entry<K, V>>>>);

#[derive(Debug)]
struct Entry<K, V> {
    key: K,
    value: Arc<V>,
    shared_until: Instant,
}

impl<K, V> Default for Scans<K, V> {
    fn default() -> Self {
        Self(Arc::default())
    }
}

impl<K: PartialEq + Send + 'static, V: Send + Sync + 'static> Scans<K, V> {
    /// Returns a cached result if it is still fresh, and otherwise runs `scan`.
    pub(crate) async fn shared(
        &self,
        key: K,
        scan: impl FnOnce(&K) -> V + Send + 'static,
    ) -> Result<Arc<V>, JoinError> {
        let requested_at = Instant::now();
        let mut entries = self.0.clone().lock_owned().await;
        entries.retain(|entry| requested_at < entry.shared_until);
        if let Some(entry) = entries.iter().find(|entry| entry.key == key) {
            return Ok(entry.value.clone());
        }
        // The thread owns the guard, so a client that disconnects cannot start a second scan.
        spawn_blocking(move || {
            let begun = Instant::now();
            let value = Arc::new(scan(&key));
            let shared_until = Instant::now() + (begun.elapsed() * SHARED_FOR).min(SHARED_FOR_MAX);
            entries.push_front(Entry { key, value: value.clone(), shared_until });
            entries.truncate(ENTRIES_MAX);
            value
        })
        .await
    }

    /// Runs a scan whose result must be current.
    pub(crate) async fn fresh<T: Send + 'static>(
        &self,
        scan: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, JoinError> {
        let turn = self.0.clone().lock_owned().await;
        spawn_blocking(move || (scan(), drop(turn)).0).await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_result_is_cached_for_nine_times_the_duration_of_its_scan() {
        let (scans, step) = (Scans::default(), Duration::from_millis(100));
        let ((begin, begun), (end, ended)) = (tokio::sync::oneshot::channel(), std::sync::mpsc::channel());
        let slow = scans.shared("a", move |_| (begin.send(()).unwrap(), ended.recv().unwrap()).1);
        let passing = async {
            begun.await.unwrap();
            tokio::time::advance(step).await;
            end.send(1_u8).unwrap();
        };
        assert_eq!(*tokio::join!(slow, passing).0.unwrap(), 1);
        let get = async |key, value| *scans.shared(key, move |_| value).await.unwrap();
        tokio::time::advance(8 * step).await;
        assert_eq!((get("a", 2).await, get("b", 3).await, get("b", 4).await), (1, 3, 4));
        tokio::time::advance(step).await;
        assert_eq!(get("a", 5).await, 5);
    }
}
