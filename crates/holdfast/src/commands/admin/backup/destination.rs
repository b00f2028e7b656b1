//! The destination of a backup: a regular file or a stream.

use std::fs::{self, File, OpenOptions};
use std::io;
use std::os::fd::AsFd;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use holdfast_server::backup::{BadBackup, NewFile, Stream, Summary};

/// Stands for standard output.
const STDOUT: &str = "-";

#[derive(Debug)]
pub(super) enum Destination {
    /// A file that is renamed into place once it is complete.
    File(NewFile),
    /// A pipe or device, which is written directly.
    Stream { stream: Stream, is_stdout: bool },
}

impl Destination {
    /// Waits for the reader of a named pipe.
    pub(super) fn open(path: &Path) -> io::Result<Self> {
        let there = fs::metadata(path);
        // A path may lead to standard output, too: /dev/stdout does.
        let stdout = File::from(io::stdout().as_fd().try_clone_to_owned()?);
        let is_same = |there: &fs::Metadata| {
            stdout.metadata().is_ok_and(|out| (out.dev(), out.ino()) == (there.dev(), there.ino()))
        };
        if path == Path::new(STDOUT) || there.as_ref().is_ok_and(is_same) {
            return Ok(Self::Stream { stream: Stream::into(stdout)?, is_stdout: true });
        }
        if there.is_ok_and(|there| !there.is_file() && !there.is_dir()) {
            let out = OpenOptions::new().write(true).open(path)?;
            return Ok(Self::Stream { stream: Stream::into(out)?, is_stdout: false });
        }
        NewFile::create(path).map(Self::File)
    }

    pub(super) fn is_stdout(&self) -> bool {
        matches!(self, Self::Stream { is_stdout: true, .. })
    }

    pub(super) fn write(&mut self, bytes: &[u8]) -> io::Result<()> {
        match self {
            Self::File(file) => file.write(bytes),
            Self::Stream { stream, .. } => stream.write(bytes),
        }
    }

    pub(super) fn finish(self) -> Result<Summary, BadBackup> {
        match self {
            Self::File(file) => file.finish(),
            Self::Stream { stream, .. } => stream.finish(),
        }
    }
}
