//! Shares the result of a scan of the table among all requests of one second.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::Mutex;
use tokio::task::{JoinError, spawn_blocking};
use tokio::time::Instant;

const MAX_AGE: Duration = Duration::from_secs(1);
const ENTRIES_MAX: usize = 64;

/// The results of recent scans, by what was scanned. One scan runs at a time.
#[derive(Debug)]
pub(crate) struct ScanCache<K, V>(Arc<Mutex<VecDeque<Entry<K, V>>>>);

#[derive(Debug)]
struct Entry<K, V> {
    key: K,
    value: Arc<V>,
    requested_at: Instant,
}

impl<K, V> Default for ScanCache<K, V> {
    fn default() -> Self {
        Self(Arc::default())
    }
}

impl<K: PartialEq + Send + 'static, V: Send + Sync + 'static> ScanCache<K, V> {
    /// Returns a result that was requested less than a second ago, or runs `scan` on a blocking thread.
    pub(crate) async fn get(
        &self,
        key: K,
        scan: impl FnOnce(&K) -> V + Send + 'static,
    ) -> Result<Arc<V>, JoinError> {
        let requested_at = Instant::now();
        let mut entries = self.0.clone().lock_owned().await;
        entries.retain(|entry| requested_at < entry.requested_at + MAX_AGE);
        if let Some(entry) = entries.iter().find(|entry| entry.key == key) {
            return Ok(entry.value.clone());
        }
        // The thread owns the guard, so a client that disconnects cannot start a second scan.
        spawn_blocking(move || {
            let value = Arc::new(scan(&key));
            entries.push_front(Entry { key, value: value.clone(), requested_at });
            entries.truncate(ENTRIES_MAX);
            value
        })
        .await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn all_requests_of_a_second_share_one_scan_of_their_key() {
        let cache = ScanCache::default();
        let get = async |key, value: u8| *cache.get(key, move |_| value).await.unwrap();
        assert_eq!(tokio::join!(get("a", 1), get("a", 2), get("b", 3)), (1, 1, 3));
        tokio::time::advance(MAX_AGE / 2).await;
        assert_eq!(get("a", 4).await, 1);
        tokio::time::advance(MAX_AGE / 2).await;
        assert_eq!(get("a", 5).await, 5);
    }
}
