//! Stores the log's high-water mark in a small file, independent of sled.
//!
//! Five lines of text. The last is the CRC32C of the four before:
//!
//! ```text
//! holdfast witness 1
//! entry 4711
//! id 0a00…
//! voters one
//! crc32c 1f00ab42
//! ```
//!
//! `voters` is `one`, `several`, or `-` if unknown. If the file is missing or damaged, the mark in sled is used.

use std::fs::File;
use std::io::{self, Read as _, Write as _};
use std::path::Path;
use std::sync::{Arc, Condvar, Mutex, MutexGuard};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use data_encoding::HEXLOWER;
use rustix::fs::{Mode, OFlags, openat, renameat};

use super::HighWaterMark;
use crate::storage::disk::owner::give_to_owner_of;
use crate::storage::log::LogPoint;

const FILE: &str = "witness.hf";
const PART: &str = "witness.hf.part";
const TITLE: &str = "holdfast witness 1";
const LEN_MAX: u64 = 4 << 10;
const PAUSE: Duration = Duration::from_secs(1);

/// Writes the newest mark about once a second on its own thread, and on drop.
pub(super) struct MarkFile {
    shared: Arc<Shared>,
    thread: Mutex<Option<JoinHandle<()>>>,
}

#[derive(Default)]
struct Shared {
    state: Mutex<State>,
    changed: Condvar,
}

#[derive(Default)]
struct State {
    newest: Option<HighWaterMark>,
    is_written: bool,
    is_closing: bool,
}

impl MarkFile {
    /// Reads the file of this data directory, if there is one.
    ///
    /// # Errors
    /// If the data directory cannot be opened, or no thread be started.
    pub(super) fn open(directory: &Path) -> io::Result<Self> {
        let state = State { newest: read(directory), is_written: true, is_closing: false };
        let shared = Arc::new(Shared { state: Mutex::new(state), changed: Condvar::new() });
        let writer = Writer { directory: File::open(directory)?, path: directory.to_owned() };
        let for_thread = shared.clone();
        let thread = thread::Builder::new()
            .name("high-water-mark".to_owned())
            .spawn(move || writer.work(&for_thread))?;
        Ok(Self { shared, thread: Mutex::new(Some(thread)) })
    }

    pub(super) fn high_water_mark(&self) -> Option<HighWaterMark> {
        self.shared.state().newest.clone()
    }

    /// Ignores an older entry than the one that is known.
    pub(super) fn set(&self, high_water_mark: HighWaterMark) {
        let mut state = self.shared.state();
        let is_new = state.newest.as_ref().is_none_or(|known| {
            known.point.index <= high_water_mark.point.index && *known != high_water_mark
        });
        if is_new {
            state.newest = Some(high_water_mark);
            state.is_written = false;
            self.shared.changed.notify_one();
        }
    }

    /// Writes the newest mark, and ends the thread.
    pub(super) fn close(&self) {
        self.shared.state().is_closing = true;
        self.shared.changed.notify_one();
        if let Some(thread) = self.thread.lock().expect("the mutex is not poisoned").take() {
            let _ = thread.join();
        }
    }
}

impl Drop for MarkFile {
    fn drop(&mut self) {
        self.close();
    }
}

impl Shared {
    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().expect("the mutex is not poisoned")
    }

    /// Waits for the next write. Returns `None` once the store is closed.
    fn next(&self) -> Option<HighWaterMark> {
        let waited = self.changed.wait_while(self.state(), |state| state.is_written && !state.is_closing);
        let mut state = waited.expect("the mutex is not poisoned");
        let is_written = std::mem::replace(&mut state.is_written, true);
        state.newest.clone().filter(|_| !is_written)
    }

    /// Waits until the next write is due, or the store is being closed.
    fn pause(&self) {
        let waited = self.changed.wait_timeout_while(self.state(), PAUSE, |state| !state.is_closing);
        drop(waited.expect("the mutex is not poisoned"));
    }
}

struct Writer {
    /// Files are opened relative to it, so that a replaced data directory is never written to.
    directory: File,
    path: std::path::PathBuf,
}

impl Writer {
    fn work(&self, shared: &Shared) {
        let mut has_failed = false;
        while let Some(high_water_mark) = shared.next() {
            let written = self.write(&high_water_mark);
            if let Err(error) = &written
                && !has_failed
            {
                tracing::warn!(file = FILE, %error, "the log's high-water mark cannot be written");
            }
            has_failed = written.is_err();
            shared.pause();
        }
    }

    /// Either version of the file is valid after a crash, so the rename is not synced.
    fn write(&self, high_water_mark: &HighWaterMark) -> io::Result<()> {
        let flags = OFlags::CREATE | OFlags::TRUNC | OFlags::WRONLY | OFlags::CLOEXEC;
        let mut file = File::from(openat(&self.directory, PART, flags, Mode::from_raw_mode(0o666))?);
        give_to_owner_of(&self.path, &file)?;
        file.write_all(to_text(high_water_mark).as_bytes())?;
        file.sync_data()?;
        Ok(renameat(&self.directory, PART, &self.directory, FILE)?)
    }
}

/// Reads a data directory's high-water mark without changing the directory.
pub(super) fn read(directory: &Path) -> Option<HighWaterMark> {
    let mut text = String::new();
    let file = File::open(directory.join(FILE)).ok()?;
    file.take(LEN_MAX).read_to_string(&mut text).ok()?;
    let high_water_mark = parse(&text);
    if high_water_mark.is_none() {
        tracing::warn!(file = FILE, "the log's high-water mark is damaged: continuing without it");
    }
    high_water_mark
}

fn to_text(HighWaterMark { point, is_only_voter }: &HighWaterMark) -> String {
    let id = HEXLOWER.encode(&point.id);
    let voters = match is_only_voter {
        Some(true) => "one",
        Some(false) => "several",
        None => "-",
    };
    let text = format!("{TITLE}\nentry {}\nid {id}\nvoters {voters}\n", point.index);
    format!("{text}crc32c {:08x}\n", crc32c::crc32c(text.as_bytes()))
}

fn parse(text: &str) -> Option<HighWaterMark> {
    let mut lines = text.lines().skip(1);
    let mut field = |name: &str| lines.next()?.strip_prefix(name)?.strip_prefix(' ');
    let index = field("entry")?.parse().ok()?;
    let id = HEXLOWER.decode(field("id")?.as_bytes()).ok()?.into();
    let is_only_voter = match field("voters")? {
        "one" => Some(true),
        "several" => Some(false),
        _ => None,
    };
    let high_water_mark = HighWaterMark { point: LogPoint { index, id }, is_only_voter };
    // Re-encoding verifies the title and the checksum.
    (to_text(&high_water_mark) == text).then_some(high_water_mark)
}

#[cfg(test)]
mod tests {
    use std::fs;

    use bytes::Bytes;

    use super::*;

    fn high_water_mark(index: u64, is_only_voter: Option<bool>) -> HighWaterMark {
        let id = Bytes::from_static(&[0, 10, 255]);
        HighWaterMark { point: LogPoint { index, id }, is_only_voter }
    }

    #[test]
    fn the_newest_high_water_mark_survives_a_reopen() {
        let directory = tempfile::tempdir().unwrap();
        for (index, only) in [(7, Some(true)), (9, Some(false)), (11, None)] {
            let mark = MarkFile::open(directory.path()).unwrap();
            mark.set(high_water_mark(index, only));
            mark.set(high_water_mark(index - 1, Some(true)));
            drop(mark);
            assert_eq!(
                MarkFile::open(directory.path()).unwrap().high_water_mark(),
                Some(high_water_mark(index, only))
            );
        }
        assert!(!directory.path().join(PART).exists());
    }

    #[test]
    fn the_number_of_voters_is_noted_also_while_no_entry_is_added() {
        let directory = tempfile::tempdir().unwrap();
        let mark = MarkFile::open(directory.path()).unwrap();
        mark.set(high_water_mark(7, Some(false)));
        mark.set(high_water_mark(7, Some(true)));
        drop(mark);
        assert_eq!(read(directory.path()), Some(high_water_mark(7, Some(true))));
    }

    #[test]
    fn a_damaged_mark_file_is_ignored() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join(FILE);
        let sound = to_text(&high_water_mark(4_711, Some(true))).into_bytes();
        for at in 0..sound.len() {
            let mut bad = sound.clone();
            bad[at] ^= 1 << (at % 8);
            fs::write(&path, &bad).unwrap();
            assert_eq!(read(directory.path()), None, "byte {at}");
            fs::write(&path, &sound[..at]).unwrap();
            assert_eq!(read(directory.path()), None, "cut to {at}");
        }
        let mark = MarkFile::open(directory.path()).unwrap();
        mark.set(high_water_mark(3, None));
        drop(mark);
        assert_eq!(read(directory.path()), Some(high_water_mark(3, None)));
    }
}
