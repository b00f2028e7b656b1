//! Detects that the data directory, its lock file or an open file was moved or replaced.
//!
//! A descriptor keeps working after its file is deleted, moved or mounted over. So each sync is followed by a path
//! lookup.

use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use holdfast_os::{FileId, file_id, file_id_at};
use rustix::fs::fstat;
use rustix::io::Errno;

use super::stats::DiskStats;

pub(super) struct DirectoryGuard {
    path: PathBuf,
    /// Kept open, so that syncs work when the process runs out of descriptors.
    directory: TrackedFile,
    lock_path: PathBuf,
    /// Released when the last lane stops.
    lock: TrackedFile,
    /// Receives the reason for a failed check.
    stats: Arc<DiskStats>,
}

impl DirectoryGuard {
    /// `lock` is the open file at `lock_path`, held exclusively.
    pub(super) fn new(
        path: &Path,
        lock_path: PathBuf,
        lock: File,
        stats: Arc<DiskStats>,
    ) -> io::Result<Self> {
        let (directory, lock) = (TrackedFile::new(File::open(path)?)?, TrackedFile::new(lock)?);
        Ok(Self { path: path.to_owned(), directory, lock_path, lock, stats })
    }

    pub(super) fn path(&self) -> &Path {
        &self.path
    }

    /// Makes the names in the data directory durable.
    pub(super) fn sync(&self) -> io::Result<()> {
        self.directory.file.sync_all()
    }

    /// Whether the path still leads to the data directory, and its lock still keeps others out.
    ///
    /// # Errors
    /// A message with the cause and the remedy.
    pub(super) fn check(&self) -> io::Result<()> {
        self.check_directory()?;
        self.lock.look_up(&self.lock_path).map_err(|found| {
            self.lost(format!(
                "the file {} was removed or replaced while this node was running: {found}. That file keeps \
                 other processes out of the data directory. Make sure that no other process is using the \
                 directory, then restart the node",
                self.lock_path.display()
            ))
        })
    }

    fn check_directory(&self) -> io::Result<()> {
        self.directory.look_up(&self.path).map_err(|found| {
            let path = self.path.display();
            self.lost(format!(
                "the data directory {path} was moved, removed or replaced while this node was running: \
                 {found}. No writes have been acknowledged since then. Put the data directory back where it \
                 was, then restart the node. {IF_GONE}"
            ))
        })
    }

    /// Whether the data directory's path and the name still lead to this open file.
    ///
    /// # Errors
    /// As [`DirectoryGuard::check`].
    pub(super) fn check_file(&self, name: &str, file: &TrackedFile) -> io::Result<()> {
        let Err(found) = file.look_up(&self.path.join(name)) else { return Ok(()) };
        self.check_directory()?;
        Err(self.lost(format!(
            "{name} was removed from the data directory {}, or replaced, while this node was running: \
             {found}. No writes have been acknowledged since then. If the file was moved, put it back, \
             then restart the node. {IF_GONE}",
            self.path.display()
        )))
    }

    /// Replaces `error` with its root cause if the data directory is gone.
    pub(super) fn explain(&self, error: io::Error) -> io::Error {
        self.check().err().unwrap_or(error)
    }

    fn lost(&self, what: String) -> io::Error {
        self.stats.set_lost(&what);
        io::Error::other(what)
    }
}

const IF_GONE: &str = "If it is permanently lost, remove the node from the cluster and rejoin it with an \
     empty data directory and a new id. If the node was the only voter, restore a backup";

/// An open file or directory with its inode.
pub(super) struct TrackedFile {
    pub(super) file: File,
    id: FileId,
}

impl TrackedFile {
    pub(super) fn new(file: File) -> io::Result<Self> {
        Ok(Self { id: file_id(&fstat(&file)?), file })
    }

    /// Checks that `path` leads to this file.
    fn look_up(&self, path: &Path) -> Result<(), String> {
        let there = match file_id_at(path) {
            Ok(there) => there,
            Err(Errno::NOENT | Errno::NOTDIR) => return Err("the path no longer exists".to_owned()),
            Err(error) => return Err(format!("it cannot be looked up ({error})")),
        };
        // Some file systems change the inode number of an open file.
        if there == self.id || fstat(&self.file).is_ok_and(|now| file_id(&now) == there) {
            return Ok(());
        }
        Err("the path now refers to a different file".to_owned())
    }
}
