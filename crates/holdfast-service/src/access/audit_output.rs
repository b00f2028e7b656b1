//! Where audit lines go: standard error, or a file that may be rotated.

use std::fs::{self, File};
use std::io::{self, Write};
use std::os::fd::AsFd;
use std::os::unix::fs::{MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};

/// The audit log's destination. Each write is one complete line.
pub(super) struct Output {
    file: File,
    path: Option<PathBuf>,
    /// The last write failed, and may have left a part of its line.
    is_torn: bool,
}

impl Output {
    pub(super) fn open(path: Option<PathBuf>) -> io::Result<Self> {
        let file = match &path {
            Some(path) => {
                open_file(path).map_err(|error| io::Error::other(format!("{}: {error}", path.display())))?
            }
            // The handle of the standard library would stay locked while a write blocks.
            None => io::stderr().as_fd().try_clone_to_owned()?.into(),
        };
        Ok(Self { file, path, is_torn: false })
    }

    /// Opens the path again if the file was renamed or removed.
    fn follow_rotation(&mut self) -> io::Result<()> {
        if let Some(path) = &self.path
            && fs::metadata(path).ok().map(|found| found.ino()) != Some(self.file.metadata()?.ino())
        {
            self.file = open_file(path)?;
        }
        Ok(())
    }
}

impl Write for Output {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        self.follow_rotation()?;
        if std::mem::replace(&mut self.is_torn, true) {
            self.file.write_all(b"\n")?;
        }
        self.file.write_all(line)?;
        self.is_torn = false;
        Ok(line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.file.flush()
    }
}

/// The file is also opened for reading. Otherwise a named pipe without a reader would block the node's start.
fn open_file(path: &Path) -> io::Result<File> {
    File::options().read(true).append(true).create(true).mode(0o600).open(path)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn after_a_rotation_lines_go_to_a_new_private_file() {
        let directory = tempfile::tempdir().unwrap();
        let (path, rotated) = (directory.path().join("audit"), directory.path().join("audit.1"));
        let mut output = Output::open(Some(path.clone())).unwrap();
        output.write_all(b"1\n").unwrap();
        fs::rename(&path, &rotated).unwrap();
        output.write_all(b"2\n").unwrap();
        assert_eq!([&rotated, &path].map(|path| fs::read_to_string(path).unwrap()), ["1\n", "2\n"]);
        assert_eq!(fs::metadata(path).unwrap().mode() & 0o777, 0o600);
    }
}
