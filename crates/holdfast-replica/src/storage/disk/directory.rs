//! A node's data directory on a real file system.

use std::fs::{self, File, OpenOptions, TryLockError};
use std::io;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use rustix::fs::{StatVfs, statvfs};

use super::directory_guard::DirectoryGuard;
use super::lane::Lane;
use super::owner::{create_private_directory, give_to_owner_of};
use super::stats::DiskStats;
use crate::runtime::env::{Disk, DiskDone, DiskLane, DiskOp};

/// Locked exclusively while a process uses the data directory. Hidden from listings.
const LOCK_FILE: &str = "lock";

/// Why a data directory cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum DataDirError {
    /// Another process has locked it.
    #[error("the data directory {} is in use by another process", .0.display())]
    InUse(PathBuf),
    /// It cannot be created, locked or synced.
    #[error("the data directory {} cannot be opened: {source}{}", .directory.display(), remedy(.directory, .source))]
    Io {
        /// The data directory asked for.
        directory: PathBuf,
        /// The underlying error.
        source: io::Error,
    },
}

/// What to do about the two errors that a new disk causes under the packaged systemd unit.
fn remedy(directory: &Path, error: &io::Error) -> String {
    let absolute = std::path::absolute(directory).unwrap_or_else(|_| directory.to_owned());
    let path = absolute.display();
    let advice = match error.kind() {
        io::ErrorKind::ReadOnlyFilesystem => format!(
            "Under systemd, the unit's sandbox makes the directory read-only: create the directory, run `systemctl edit \
             holdfast`, and add `ReadWritePaths={path}` under [Service]. Otherwise, check that its file system is \
             mounted read-write"
        ),
        io::ErrorKind::PermissionDenied => format!(
            "If the directory is on its own disk, check that the disk is mounted. The user that opens it must own the \
             directory and its files. For the packaged service, run `chown -R holdfast:holdfast {path}`, and run other \
             commands on the directory as root"
        ),
        _ => return String::new(),
    };
    format!(". {advice}. See docs/operate/data-directory.md")
}

/// The files of one data directory, which no other process may use at the same time.
///
/// Each lane is a thread. Queued appends to one file share a write and an fsync. A file belongs to one lane for life.
///
/// A sync succeeds only if the path still leads to the synced file. Files that root creates get the data directory's owner.
pub struct DirectoryDisk {
    guard: Arc<DirectoryGuard>,
    log: Lane,
    log_stats: Arc<DiskStats>,
    bulk: Lane,
    bulk_stats: Arc<DiskStats>,
}

impl DirectoryDisk {
    /// Creates the data directory if there is none, locks it and starts its lanes.
    ///
    /// # Errors
    /// [`DataDirError::InUse`] while another process, or another value of this type, has it.
    pub fn open(directory: &Path) -> Result<Self, DataDirError> {
        let failed = |source| DataDirError::Io { directory: directory.to_owned(), source };
        create_durably(directory).map_err(failed)?;
        let lock = lock(directory)?;
        let log_stats = Arc::<DiskStats>::default();
        let bulk_stats = Arc::<DiskStats>::default();
        let guard = DirectoryGuard::new(directory, directory.join(LOCK_FILE), lock, log_stats.clone())
            .map_err(failed)?;
        let guard = Arc::new(guard);
        Ok(Self {
            log: Lane::start("disk-log", guard.clone(), log_stats.clone()).map_err(failed)?,
            log_stats,
            bulk: Lane::start("disk-bulk", guard.clone(), bulk_stats.clone()).map_err(failed)?,
            bulk_stats,
            guard,
        })
    }

    /// The path of the data directory.
    pub fn directory(&self) -> &Path {
        self.guard.path()
    }

    /// The counters of a lane.
    pub fn stats(&self, lane: DiskLane) -> Arc<DiskStats> {
        match lane {
            DiskLane::Log => self.log_stats.clone(),
            DiskLane::Bulk => self.bulk_stats.clone(),
        }
    }
}

impl Disk for DirectoryDisk {
    fn submit(&self, lane: DiskLane, ops: Vec<DiskOp>, done: DiskDone) {
        match lane {
            DiskLane::Log => self.log.submit(ops, done),
            DiskLane::Bulk => self.bulk.submit(ops, done),
        }
    }

    fn offload(&self, job: Box<dyn FnOnce() + Send>) {
        match tokio::runtime::Handle::try_current() {
            Ok(runtime) => drop(runtime.spawn_blocking(job)),
            Err(_) => job(),
        }
    }

    fn list(&self) -> io::Result<Vec<String>> {
        let mut names = Vec::new();
        for entry in fs::read_dir(self.directory())? {
            let entry = entry?;
            let Ok(name) = entry.file_name().into_string() else { continue };
            if name != LOCK_FILE && entry.file_type()?.is_file() {
                names.push(name);
            }
        }
        names.sort_unstable();
        Ok(names)
    }

    fn len(&self, file: &str) -> io::Result<u64> {
        Ok(fs::metadata(self.directory().join(file)).map_err(|error| self.guard.explain(error))?.len())
    }

    fn read_at(&self, file: &str, offset: u64, len: usize) -> io::Result<Bytes> {
        let open = File::open(self.directory().join(file)).map_err(|error| self.guard.explain(error))?;
        let there = open.metadata()?.len().saturating_sub(offset);
        let len = usize::try_from(there).map_or(len, |there| there.min(len));
        let mut bytes = BytesMut::zeroed(len);
        let mut filled = 0;
        while filled < len {
            match open.read_at(&mut bytes[filled..], offset + filled as u64) {
                Ok(0) => break,
                Ok(read) => filled += read,
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(error) => return Err(error),
            }
        }
        bytes.truncate(filled);
        Ok(bytes.freeze())
    }

    fn free_bytes(&self) -> io::Result<u64> {
        let system = self.file_system()?;
        Ok(system.f_bavail.saturating_mul(system.f_frsize))
    }

    fn total_bytes(&self) -> io::Result<u64> {
        let system = self.file_system()?;
        Ok(system.f_blocks.saturating_mul(system.f_frsize))
    }

    fn check_place(&self) -> io::Result<()> {
        self.guard.check()
    }
}

impl DirectoryDisk {
    fn file_system(&self) -> io::Result<StatVfs> {
        Ok(statvfs(self.directory())?)
    }
}

/// Creates the data directory so that it outlives a power cut. It is private, because it contains Redis values.
fn create_durably(directory: &Path) -> io::Result<()> {
    create_private_directory(directory)?;
    let above = fs::canonicalize(directory)?;
    match above.parent() {
        Some(above) => File::open(above)?.sync_all(),
        None => Ok(()),
    }
}

fn lock(directory: &Path) -> Result<File, DataDirError> {
    let failed = |source| DataDirError::Io { directory: directory.to_owned(), source };
    let path = directory.join(LOCK_FILE);
    let file = OpenOptions::new().write(true).create(true).truncate(false).open(path).map_err(failed)?;
    give_to_owner_of(directory, &file).map_err(failed)?;
    match file.try_lock() {
        Ok(()) => Ok(file),
        Err(TryLockError::WouldBlock) => Err(DataDirError::InUse(directory.to_owned())),
        Err(TryLockError::Error(source)) => Err(failed(source)),
    }
}

#[cfg(test)]
mod tests;
