//! Reads a data directory's high-water mark without changing the directory.

use std::fs::{self, DirBuilder};
use std::io;
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};

use super::worker::DIRECTORY;
use super::{HighWaterMark, NodeStore as _, SledNodeStore, mark_file};

/// The data directory must not be in use. sled writes when it opens a store, so it gets a copy.
pub(crate) fn read_high_water_mark(directory: &Path) -> Option<HighWaterMark> {
    let marked = mark_file::read(directory);
    let stored = Copy::of(&directory.join(DIRECTORY)).and_then(|copy| {
        let store = SledNodeStore::open(&copy.0)?;
        Ok(store.high_water_mark())
    });
    let stored = stored.unwrap_or_else(|error| {
        tracing::debug!(%error, "cannot copy the node store for inspection");
        None
    });
    match (marked, stored) {
        (Some(marked), Some(stored)) if marked.point.index < stored.point.index => Some(stored),
        (marked, stored) => marked.or(stored),
    }
}

/// A temporary directory with a copy of the store, removed on drop.
struct Copy(PathBuf);

impl Copy {
    fn of(store: &Path) -> io::Result<Self> {
        // Private, because it contains lock names and owners.
        let directory = std::env::temp_dir().join(format!("holdfast-look-{:032x}", rand::random::<u128>()));
        DirBuilder::new().mode(0o700).create(&directory)?;
        let copy = Self(directory);
        copy_files(store, &copy.0.join(DIRECTORY))?;
        Ok(copy)
    }
}

impl Drop for Copy {
    fn drop(&mut self) {
        let _ = fs::remove_dir_all(&self.0); // Best effort.
    }
}

fn copy_files(from: &Path, to: &Path) -> io::Result<()> {
    fs::create_dir(to)?;
    for entry in fs::read_dir(from)? {
        let entry = entry?;
        let (path, target, kind) = (entry.path(), to.join(entry.file_name()), entry.file_type()?);
        if kind.is_dir() {
            copy_files(&path, &target)?;
        } else if kind.is_file() {
            fs::copy(path, target)?;
        }
    }
    Ok(())
}
