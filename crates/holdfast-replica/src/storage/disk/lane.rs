//! A disk lane: a thread that runs jobs in order, with group commit.

use std::fs;
use std::io;
use std::path::Path;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use bytes::Bytes;

use super::directory_guard::DirectoryGuard;
use super::handles::Handles;
use super::stats::{DiskStats, Stuck};
use crate::runtime::env::{DiskDone, DiskOp};

/// Jobs per group commit. Bounds the wait of the first one.
const BATCH_LEN_MAX: usize = 256;
const RETRY_EVERY: Duration = Duration::from_millis(100);

struct Job {
    ops: Vec<DiskOp>,
    done: DiskDone,
}

/// The handle of a lane. Dropping it finishes the queued jobs, unless the disk is stuck.
pub(super) struct Lane {
    /// Dropped to stop the retries on a stuck disk.
    open: Option<Sender<()>>,
    queue: Option<Sender<Job>>,
    thread: Option<JoinHandle<()>>,
}

impl Lane {
    /// Starts the thread, which holds the data directory's lock until it exits.
    pub(super) fn start(name: &str, guard: Arc<DirectoryGuard>, stats: Arc<DiskStats>) -> io::Result<Self> {
        let (queue, jobs) = channel();
        let (open, closed) = channel();
        let worker = Worker::new(guard, stats, closed);
        let thread = thread::Builder::new().name(name.to_owned()).spawn(move || worker.work(&jobs))?;
        Ok(Self { open: Some(open), queue: Some(queue), thread: Some(thread) })
    }

    pub(super) fn submit(&self, ops: Vec<DiskOp>, done: DiskDone) {
        let queue = self.queue.as_ref().expect("the queue lives until the lane is dropped");
        if let Err(unsent) = queue.send(Job { ops, done }) {
            (unsent.0.done)(Err(io::Error::other("the disk writer thread has exited")));
        }
    }
}

impl Drop for Lane {
    fn drop(&mut self) {
        drop(self.open.take());
        drop(self.queue.take());
        let Some(thread) = self.thread.take() else { return };
        // The last user of the data directory may be a callback that runs on this very thread.
        if thread.thread().id() != thread::current().id() {
            // Only a callback can panic there, and that was already reported.
            let _ = thread.join();
        }
    }
}

struct Worker {
    guard: Arc<DirectoryGuard>,
    handles: Handles,
    stats: Arc<DiskStats>,
    /// Why the lane is closed. After a failed write or sync the kernel may have dropped data.
    failure: Option<String>,
    /// Disconnected once the lane is dropped.
    closed: Receiver<()>,
}

impl Worker {
    fn new(guard: Arc<DirectoryGuard>, stats: Arc<DiskStats>, closed: Receiver<()>) -> Self {
        Self { handles: Handles::new(guard.path()), guard, stats, failure: None, closed }
    }

    fn work(mut self, jobs: &Receiver<Job>) {
        while let Ok(first) = jobs.recv() {
            let mut taken: Vec<Job> = vec![first];
            taken.extend(jobs.try_iter().take(BATCH_LEN_MAX - 1));
            let mut taken = taken.into_iter().peekable();
            while let Some(job) = taken.next() {
                self.stats.set_busy_since(Some(Instant::now()));
                match appended_file(&job.ops).map(str::to_owned) {
                    Some(file) => {
                        let mut batch = vec![job];
                        while let Some(next) = taken.next_if(|next| appended_file(&next.ops) == Some(&file)) {
                            batch.push(next);
                        }
                        self.run_batch(&file, batch);
                    }
                    None => self.run_alone(job),
                }
            }
            self.stats.set_busy_since(None);
        }
    }

    /// Runs jobs that all append to one file and sync it, as one write and one sync.
    fn run_batch(&mut self, file: &str, batch: Vec<Job>) {
        let result = self.check_open().and_then(|()| {
            let buffers =
                batch.iter().flat_map(|job| &job.ops).filter_map(appended_bytes).collect::<Vec<_>>();
            let appended = self.append(file, &buffers).and_then(|()| self.sync(file));
            self.note(appended)
        });
        for job in batch {
            (job.done)(clone_result(&result));
        }
    }

    fn run_alone(&mut self, job: Job) {
        let result = self.check_open().and_then(|()| {
            // These steps use paths, which must not lead into a replaced data directory.
            let in_place = self.guard.check();
            self.note(in_place)?;
            job.ops.iter().try_for_each(|op| self.step(op))
        });
        (job.done)(result);
    }

    fn step(&mut self, op: &DiskOp) -> io::Result<()> {
        match op {
            DiskOp::Create { file } => self.retry_while_stuck(|worker| worker.handles.create(file)),
            DiskOp::Append { file, bytes } => {
                let result = self.append(file, &[bytes]);
                self.note(result)
            }
            DiskOp::Reserve { file, len } => {
                self.retry_while_stuck(|worker| worker.handles.get(file).map(|open| open.reserve(*len)))
            }
            DiskOp::Overwrite { file, bytes } => {
                let result = self.retry_while_stuck(|worker| worker.handles.get(file)?.overwrite(bytes));
                self.note(result)
            }
            DiskOp::Sync { file } => {
                let result = self.sync(file);
                self.note(result)
            }
            DiskOp::Truncate { file, len } => {
                let result =
                    self.retry_while_stuck(|worker| worker.handles.get(file).and_then(|open| open.cut(*len)));
                self.note(result)
            }
            DiskOp::Rename { from, to } => {
                self.handles.forget(from);
                self.handles.forget(to);
                self.retry_while_stuck(|worker| fs::rename(worker.path_of(from), worker.path_of(to)))
            }
            DiskOp::Remove { file } => {
                self.handles.forget(file);
                self.retry_while_stuck(|worker| remove_if_there(&worker.path_of(file)))
            }
            DiskOp::SyncDir => {
                let result = self.sync_directory();
                self.note(result)
            }
        }
        .map_err(|error| with_step(op, &error))
    }

    fn append(&mut self, file: &str, buffers: &[&Bytes]) -> io::Result<()> {
        self.retry_while_stuck(|worker| worker.handles.get(file)?.append_all(buffers))?;
        for bytes in buffers {
            self.stats.appended(bytes.len() as u64);
        }
        Ok(())
    }

    fn sync(&mut self, file: &str) -> io::Result<()> {
        let open = self.handles.get(file)?;
        let begun = Instant::now();
        open.sync()?;
        self.stats.synced(begun.elapsed());
        self.guard.check_file(file, open.file())
    }

    fn sync_directory(&self) -> io::Result<()> {
        let begun = Instant::now();
        self.guard.sync()?;
        self.stats.synced(begun.elapsed());
        self.guard.check()
    }

    fn path_of(&self, file: &str) -> std::path::PathBuf {
        self.guard.path().join(file)
    }

    /// Retries a step while the disk is stuck. A failed try must have no effect.
    ///
    /// A refused write can be retried. A failed fsync cannot.
    fn retry_while_stuck(&mut self, mut step: impl FnMut(&mut Self) -> io::Result<()>) -> io::Result<()> {
        loop {
            let result = step(self);
            let stuck = result.as_ref().err().and_then(waits_for);
            let before = self.stats.set_stuck(stuck);
            let directory = self.guard.path().display();
            match (before, stuck) {
                (Some(_), None) => tracing::info!(folder = %directory, "the disk is writable again"),
                (before, Some(stuck)) if before != Some(stuck) => {
                    tracing::error!(folder = %directory, "{stuck}: no writes are stored or acknowledged until this is fixed");
                }
                _ => {}
            }
            if stuck.is_none() || self.closed.recv_timeout(RETRY_EVERY) != Err(RecvTimeoutError::Timeout) {
                return result;
            }
            // Restart the timer, because a disk that returns errors is not hung.
            self.stats.set_busy_since(Some(Instant::now()));
        }
    }

    fn check_open(&self) -> io::Result<()> {
        match &self.failure {
            None => Ok(()),
            Some(why) => Err(io::Error::other(format!(
                "the disk write queue is closed because an earlier write failed: {why}"
            ))),
        }
    }

    /// Closes the lane if `result` is an error.
    fn note(&mut self, result: io::Result<()>) -> io::Result<()> {
        let result = result.map_err(|error| self.guard.explain(error));
        if let Err(error) = &result {
            let directory = self.guard.path().display();
            tracing::error!(folder = %directory, %error, "a disk write failed: closing its write queue");
            self.failure.get_or_insert_with(|| error.to_string());
        }
        result
    }
}

/// The file, if the job does nothing but append to it and then make it durable.
fn appended_file(ops: &[DiskOp]) -> Option<&str> {
    let (last, appends) = ops.split_last()?;
    let DiskOp::Sync { file } = last else { return None };
    let to_same = |op: &DiskOp| matches!(op, DiskOp::Append { file: other, .. } if other == file);
    appends.iter().all(to_same).then_some(file)
}

fn appended_bytes(op: &DiskOp) -> Option<&Bytes> {
    match op {
        DiskOp::Append { bytes, .. } => Some(bytes),
        _ => None,
    }
}

/// The temporary condition behind an error. `None` if the error is permanent.
fn waits_for(error: &io::Error) -> Option<Stuck> {
    match error.kind() {
        io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded => Some(Stuck::Full),
        io::ErrorKind::ReadOnlyFilesystem => Some(Stuck::ReadOnly),
        _ => matches!(error.raw_os_error(), Some(libc::EMFILE | libc::ENFILE)).then_some(Stuck::NoDescriptor),
    }
}

fn remove_if_there(path: &Path) -> io::Result<()> {
    match fs::remove_file(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        result => result,
    }
}

fn with_step(op: &DiskOp, error: &io::Error) -> io::Error {
    let step = match op {
        DiskOp::Create { file } => format!("create {file}"),
        DiskOp::Append { file, .. } => format!("append to {file}"),
        DiskOp::Reserve { file, len } => format!("preallocate {len} bytes in {file}"),
        DiskOp::Overwrite { file, .. } => format!("rewrite {file}"),
        DiskOp::Sync { file } => format!("sync {file}"),
        DiskOp::Truncate { file, len } => format!("truncate {file} to {len} bytes"),
        DiskOp::Rename { from, to } => format!("rename {from} to {to}"),
        DiskOp::Remove { file } => format!("remove {file}"),
        DiskOp::SyncDir => "sync the data directory".to_owned(),
    };
    io::Error::new(error.kind(), format!("{step}: {error}"))
}

/// Clones a result for the next job of a batch.
fn clone_result(result: &io::Result<()>) -> io::Result<()> {
    match result {
        Ok(()) => Ok(()),
        Err(error) => Err(io::Error::new(error.kind(), error.to_string())),
    }
}

#[cfg(test)]
mod tests {
    use std::fs::File;

    use super::*;

    fn worker(directory: &Path, closed: Receiver<()>) -> Worker {
        let lock = directory.join("lock");
        let file = File::create(&lock).unwrap();
        let guard = DirectoryGuard::new(directory, lock, file, Arc::default()).unwrap();
        Worker::new(Arc::new(guard), Arc::default(), closed)
    }

    fn outcome_of_steps(errors: &[i32]) -> (io::Result<()>, Vec<Option<Stuck>>, Option<Stuck>) {
        let directory = tempfile::tempdir().unwrap();
        let (_open, closed) = channel();
        let mut worker = worker(directory.path(), closed);
        let (mut errors, mut seen) = (errors.iter(), Vec::new());
        let result = worker.retry_while_stuck(|worker| {
            seen.push(worker.stats.stuck());
            errors.next().map_or(Ok(()), |code| Err(io::Error::from_raw_os_error(*code)))
        });
        let left = worker.stats.stuck();
        (result, seen, left)
    }

    #[test]
    fn a_failed_op_without_effect_is_retried_and_reported() {
        let (result, seen, left) = outcome_of_steps(&[libc::EROFS, libc::EROFS, libc::ENOSPC, libc::EMFILE]);
        assert!(result.is_ok());
        let expected = [
            None,
            Some(Stuck::ReadOnly),
            Some(Stuck::ReadOnly),
            Some(Stuck::Full),
            Some(Stuck::NoDescriptor),
        ];
        assert_eq!((seen.as_slice(), left), (expected.as_slice(), None));
    }

    #[test]
    fn a_permanent_failure_is_not_retried() {
        let (result, seen, left) = outcome_of_steps(&[libc::EROFS, libc::EIO]);
        assert_eq!(result.unwrap_err().raw_os_error(), Some(libc::EIO));
        assert_eq!((seen.len(), left), (2, None));
    }

    #[test]
    fn a_closed_lane_does_not_retry_a_stuck_write() {
        let directory = tempfile::tempdir().unwrap();
        let (open, closed) = channel();
        drop(open);
        let refused = || Err(io::Error::from_raw_os_error(libc::EROFS));
        assert!(worker(directory.path(), closed).retry_while_stuck(|_| refused()).is_err());
    }
}
