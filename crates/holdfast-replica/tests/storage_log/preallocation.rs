//! Preallocation on a real file, with the default sizes.

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bytes::Bytes;
use holdfast_replica::storage::disk::DirectoryDisk;
use holdfast_replica::storage::log::{Log, LogRecord, OpenReport};
use tempfile::TempDir;
use tokio::sync::oneshot;

const SEGMENT: &str = "log-00000000000000000001.hf";
/// About the size of an entry with one acquire.
const SHORT: usize = 100;

async fn open(directory: &Path) -> (Log, OpenReport) {
    Log::open(Arc::new(DirectoryDisk::open(directory).unwrap()), 1).await.unwrap()
}

struct RunningLog {
    log: Log,
    directory: TempDir,
}

impl RunningLog {
    /// A log whose first entry has `payload_len` bytes.
    async fn with_entry(payload_len: usize) -> Self {
        let directory = tempfile::tempdir().unwrap();
        let running = Self { log: open(directory.path()).await.0, directory };
        running.append(payload_len).await;
        running
    }

    /// Returns the segment's length once the entry is durable.
    async fn append(&self, payload_len: usize) -> u64 {
        let index = self.log.last().map_or(0, |last| last.index + 1);
        let entry =
            LogRecord { index, id: Bytes::from_static(b"1"), payload: vec![b'p'; payload_len].into() };
        let (sender, durable) = oneshot::channel();
        self.log.append(vec![entry], Box::new(|result| sender.send(result).unwrap()));
        durable.await.unwrap().unwrap();
        fs::metadata(self.segment()).unwrap().len()
    }

    fn segment(&self) -> PathBuf {
        self.directory.path().join(SEGMENT)
    }

    /// Opens a copy of the segment as a kill would leave it, changed by `damage`.
    async fn reopened(&self, damage: impl FnOnce(&mut Vec<u8>)) -> OpenReport {
        let (mut bytes, copy) = (fs::read(self.segment()).unwrap(), tempfile::tempdir().unwrap());
        damage(&mut bytes);
        fs::write(copy.path().join(SEGMENT), bytes).unwrap();
        let (log, report) = open(copy.path()).await;
        assert_eq!(log.last(), self.log.last());
        report
    }
}

#[tokio::test]
async fn above_64_kib_short_appends_rarely_change_the_file_length() {
    for (start, changes_max) in [(64 << 10, 4), (1 << 20, 1)] {
        let running = RunningLog::with_entry(start).await;
        let mut lengths = Vec::new();
        for _ in 0..80 {
            lengths.push(running.append(SHORT).await);
        }
        lengths.dedup();
        assert!(lengths.len() <= changes_max, "from {start} bytes on: {lengths:?}");
    }
}

#[tokio::test]
async fn a_small_log_ends_with_its_last_record() {
    let running = RunningLog::with_entry(60 << 10).await;
    assert_eq!(running.append(SHORT).await, running.log.disk_bytes());
}

#[tokio::test]
async fn small_preallocations_are_trimmed_silently_unless_resized() {
    let running = RunningLog::with_entry(64 << 10).await;
    assert!(running.append(SHORT).await > running.log.disk_bytes() + 7);
    assert_eq!(running.reopened(|_| {}).await.trimmed, None);
    assert!(running.reopened(|bytes| bytes.truncate(bytes.len() - 7)).await.trimmed.is_some());
    assert!(running.reopened(|bytes| bytes.extend([0; 4096])).await.trimmed.is_some());
}
