//! A real data directory, and an in-memory one that simulates power loss.
//!
//! Both implement [`crate::runtime::env::Disk`], which is all that log, snapshots and identity use.

mod directory;
mod directory_guard;
mod handles;
mod lane;
mod memory;
pub(crate) mod owner;
mod stats;

use std::io;
use std::sync::Arc;

use tokio::sync::oneshot;

use crate::runtime::env::{Disk, DiskLane, DiskOp};

pub use self::directory::{DataDirError, DirectoryDisk};
pub use self::memory::MemoryDisk;
pub(crate) use self::stats::HANGS_AFTER;
pub use self::stats::{DiskStats, Stuck};

/// Runs one job and waits until it is over.
pub async fn run(disk: &dyn Disk, lane: DiskLane, ops: Vec<DiskOp>) -> io::Result<()> {
    let (sender, receiver) = oneshot::channel();
    let done = Box::new(move |result| {
        // The job completes even if the waiting future was dropped.
        let _ = sender.send(result);
    });
    disk.submit(lane, ops, done);
    receiver.await.unwrap_or_else(|_| Err(io::Error::other("the disk dropped a job without completing it")))
}

/// Reads exactly `len` bytes from `offset`.
///
/// # Errors
/// `UnexpectedEof` if the file ends before.
pub(crate) fn read_exact_at(
    disk: &dyn Disk,
    file: &str,
    offset: u64,
    len: usize,
) -> io::Result<bytes::Bytes> {
    let bytes = disk.read_at(file, offset, len)?;
    if bytes.len() == len {
        return Ok(bytes);
    }
    let text =
        format!("{file} ends {} bytes after offset {offset}, but {len} bytes were expected", bytes.len());
    Err(io::Error::new(io::ErrorKind::UnexpectedEof, text))
}

/// Runs blocking reads without stalling other tasks. Async code must read the disk through this function.
pub(crate) async fn blocking<T: Send + 'static>(
    disk: &Arc<dyn Disk>,
    read: impl FnOnce(&dyn Disk) -> io::Result<T> + Send + 'static,
) -> io::Result<T> {
    let (sender, receiver) = oneshot::channel();
    let handle = disk.clone();
    disk.offload(Box::new(move || {
        let result = read(&*handle);
        drop(handle); // It holds the data directory's lock, which the caller may want to release next.
        let _ = sender.send(result);
    }));
    receiver.await.unwrap_or_else(|_| Err(io::Error::other("the disk dropped a read")))
}

/// Replaces a small file atomically and durably.
pub(crate) async fn replace_file(disk: &dyn Disk, file: &str, content: String) -> io::Result<()> {
    let part = || format!("{file}.part");
    let ops = vec![
        DiskOp::Remove { file: part() },
        DiskOp::Create { file: part() },
        DiskOp::Append { file: part(), bytes: content.into() },
        DiskOp::Sync { file: part() },
        DiskOp::Rename { from: part(), to: file.to_owned() },
        DiskOp::SyncDir,
    ];
    run(disk, DiskLane::Bulk, ops).await
}
