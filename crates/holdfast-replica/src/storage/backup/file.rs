//! Writes a backup to a temporary file and renames it, so that no partial file has the final name.

use std::fs::{self, File};
use std::io::{self, BufReader, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

use super::format::{self, BadBackup, Summary};

/// Syncs after this many bytes, because one large fsync would delay those of the log.
const UNSYNCED_MAX: usize = 4 << 20;
const BUFFER_LEN: usize = 1 << 20;

/// A backup that is being written. Dropping it unfinished removes what was written.
#[derive(Debug)]
pub struct NewFile {
    target: PathBuf,
    part: PathBuf,
    out: File,
    unsynced: usize,
    is_finished: bool,
}

/// A longer symlink chain counts as a loop, as in the kernel.
const LINKS_MAX: usize = 40;

/// The suffix of incomplete files.
pub(crate) const PART: &str = ".part";

impl NewFile {
    /// Creates a temporary file that will replace `target`. If `target` is a symlink, its destination is replaced.
    ///
    /// # Errors
    /// If the file cannot be created, or `target` is not a regular file.
    pub fn create(target: &Path) -> io::Result<Self> {
        let target = &follow(target)?;
        if fs::metadata(target).is_ok_and(|there| !there.is_file() && !there.is_dir()) {
            return Err(io::Error::new(
                io::ErrorKind::InvalidInput,
                "it is not a regular file, so it will not be replaced",
            ));
        }
        let name = target.file_name().filter(|_| !target.is_dir());
        let name =
            name.ok_or_else(|| io::Error::new(io::ErrorKind::IsADirectory, "it is a directory, not a file"))?;
        let mut part = name.to_owned();
        part.push(format!(".{}{PART}", std::process::id()));
        let part = target.with_file_name(part);
        // Only the owner may read the file, because it contains all names, metadata and key hashes.
        let out = File::options().write(true).create(true).truncate(true).mode(0o600).open(&part)?;
        Ok(Self { target: target.to_owned(), part, out, unsynced: 0, is_finished: false })
    }

    /// Adds bytes.
    ///
    /// # Errors
    /// If the disk is full or broken.
    pub fn write(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.out.write_all(bytes)?;
        self.unsynced += bytes.len();
        if self.unsynced >= UNSYNCED_MAX {
            self.unsynced = 0;
            self.out.sync_data()?;
        }
        Ok(())
    }

    /// Syncs, verifies and renames the file.
    ///
    /// # Errors
    /// If it is not a whole backup, or the disk is full or broken.
    pub fn finish(mut self) -> Result<Summary, BadBackup> {
        self.out.sync_all()?;
        let summary = check_file(&self.part)?;
        fs::rename(&self.part, &self.target)?;
        self.is_finished = true;
        let directory = self.target.parent().filter(|directory| !directory.as_os_str().is_empty());
        File::open(directory.unwrap_or(Path::new(".")))?.sync_all()?;
        Ok(summary)
    }
}

/// Resolves a symlink chain, even a dangling one.
fn follow(path: &Path) -> io::Result<PathBuf> {
    let mut at = path.to_owned();
    for _ in 0..LINKS_MAX {
        match fs::read_link(&at) {
            Ok(next) => at = at.parent().unwrap_or(Path::new("")).join(next),
            // The path is not a symlink, or does not exist.
            Err(error) if matches!(error.kind(), io::ErrorKind::InvalidInput | io::ErrorKind::NotFound) => {
                return Ok(at);
            }
            Err(error) => return Err(error),
        }
    }
    Err(io::Error::from_raw_os_error(libc::ELOOP))
}

impl Drop for NewFile {
    fn drop(&mut self) {
        if !self.is_finished {
            let _ = fs::remove_file(&self.part); // Best effort: the name marks it as incomplete.
        }
    }
}

/// Reads a backup to its end.
///
/// # Errors
/// If the file is damaged, truncated or not a backup.
pub fn check_file(file: &Path) -> Result<Summary, BadBackup> {
    read_file(file, |_| Ok(()))
}

/// Reads a backup to its end and hands out its chunks.
pub(crate) fn read_file(
    file: &Path,
    take: impl FnMut(&[u8]) -> Result<(), String>,
) -> Result<Summary, BadBackup> {
    let mut source = BufReader::with_capacity(BUFFER_LEN, File::open(file)?);
    format::read(&mut source, take)
}
