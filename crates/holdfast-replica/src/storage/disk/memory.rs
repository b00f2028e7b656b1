//! An in-memory disk that loses unsynced data in a simulated power cut.

use std::collections::{BTreeMap, VecDeque};
use std::io;
use std::sync::{Mutex, MutexGuard};

use bytes::Bytes;

use crate::runtime::env::{Disk, DiskDone, DiskLane, DiskOp};

/// A deterministic disk for tests. Jobs complete before `submit` returns, unless the disk is full.
///
/// Content and names become durable as on a strict file system: content with [`DiskOp::Sync`], names with
/// [`DiskOp::SyncDir`], independently of each other. [`MemoryDisk::crash`] discards what is not durable.
#[derive(Default)]
pub struct MemoryDisk {
    inner: Mutex<Inner>,
}

#[derive(Default)]
struct Inner {
    files: BTreeMap<u64, MemoryFile>,
    names: BTreeMap<String, u64>,
    durable_names: BTreeMap<String, u64>,
    /// Changes of names since the last sync of the data directory, oldest first.
    name_changes: VecDeque<NameChange>,
    next_id: u64,
    capacity: Option<u64>,
    steps_left: Option<u64>,
    fails_next_sync: bool,
    closed: BTreeMap<&'static str, String>,
    /// Jobs that are blocked by a full disk, with their remaining steps.
    stalled: BTreeMap<&'static str, VecDeque<(VecDeque<DiskOp>, DiskDone)>>,
}

#[derive(Default)]
struct MemoryFile {
    content: Vec<u8>,
    durable: Vec<u8>,
    changes: VecDeque<ContentChange>,
    /// The preallocated length, which a crash may expose as zeros.
    reserved: usize,
}

enum ContentChange {
    Appended(Bytes),
    /// At offset 0.
    Overwritten(Bytes),
    Cut(u64),
}

enum NameChange {
    Set(String, u64),
    Moved { from: String, to: String },
    Removed(String),
}

impl MemoryDisk {
    /// The text of the error that [`MemoryDisk::fail_next_sync`] causes.
    pub const FAILED_SYNC: &str = "simulated fsync failure";

    /// An empty data directory without a limit.
    pub fn new() -> Self {
        Self::default()
    }

    /// Sets or removes the limit on the total size of all files, in bytes. Jobs that were waiting for space resume.
    pub fn set_capacity(&self, capacity: Option<u64>) {
        self.inner().capacity = capacity;
        for lane in [DiskLane::Log, DiskLane::Bulk] {
            self.work(lane);
        }
    }

    /// Runs one step immediately, for a caller that queues the jobs itself.
    ///
    /// # Errors
    /// If the step fails, the lane is closed or the disk is full.
    pub fn run_step(&self, lane: DiskLane, op: &DiskOp) -> io::Result<()> {
        let mut inner = self.inner();
        inner.check_open(name_of(lane))?;
        inner.step_or_close(name_of(lane), op)
    }

    /// Fails every step after the next `steps`, until [`MemoryDisk::crash`].
    pub fn stop_after(&self, steps: u64) {
        self.inner().steps_left = Some(steps);
    }

    /// Fails the next fsync of a log file as Linux does: the pages are marked clean. They stay readable until a power
    /// cut, and reach the disk only if they are rewritten.
    pub fn fail_next_sync(&self) {
        self.inner().fails_next_sync = true;
    }

    /// Simulates a process restart without a power cut. Failed lanes work again.
    pub fn reopen(&self) {
        self.inner().reopen();
    }

    /// Simulates a power cut.
    ///
    /// `keep` gets the number of unsynced name changes, then each file's unsynced bytes (a truncation counts as one).
    /// It returns how many of the oldest survive. An even number also keeps the preallocated zeros.
    ///
    /// Failed lanes work again. Blocked jobs are dropped.
    pub fn crash(&self, mut keep: impl FnMut(usize) -> usize) {
        let mut inner = self.inner();
        inner.keep_names(&mut keep);
        let ids: Vec<u64> = inner.names.values().copied().collect();
        inner.files.retain(|id, _| ids.contains(id));
        for id in ids {
            let file = inner.files.get_mut(&id).expect("a name stands for a file");
            file.crash(&mut keep);
        }
        inner.reopen();
        inner.steps_left = None;
    }

    /// Damages a file: overwrites bytes durably.
    pub fn overwrite(&self, file: &str, offset: usize, bytes: &[u8]) {
        self.damage(file, |content| content[offset..offset + bytes.len()].copy_from_slice(bytes));
    }

    /// Damages a file: flips one bit.
    pub fn flip(&self, file: &str, offset: usize, bit: u8) {
        self.damage(file, |content| content[offset] ^= 1 << bit);
    }

    /// Damages a file: cuts it to `len` bytes.
    pub fn cut(&self, file: &str, len: usize) {
        self.damage(file, |content| content.truncate(len));
    }

    /// A second disk with the same files, all of them durable.
    pub fn copy(&self) -> Self {
        let inner = self.inner();
        let files = inner.files.iter().map(|(id, file)| (*id, MemoryFile::durable(file.content.clone())));
        let copy = Inner {
            files: files.collect(),
            names: inner.names.clone(),
            durable_names: inner.names.clone(),
            next_id: inner.next_id,
            ..Inner::default()
        };
        Self { inner: Mutex::new(copy) }
    }

    /// # Panics
    /// If there is no such file.
    fn damage(&self, file: &str, change: impl FnOnce(&mut Vec<u8>)) {
        let mut inner = self.inner();
        let file = inner.file(file).expect("only a file that exists can be damaged");
        change(&mut file.content);
        *file = MemoryFile::durable(std::mem::take(&mut file.content));
    }

    /// Runs a lane's jobs until the queue is empty or the disk is full.
    fn work(&self, lane: DiskLane) {
        loop {
            let Some((done, result)) = self.inner().next_done(name_of(lane)) else { return };
            done(result);
        }
    }

    fn inner(&self) -> MutexGuard<'_, Inner> {
        self.inner.lock().expect("the mutex is not poisoned")
    }
}

impl Disk for MemoryDisk {
    fn submit(&self, lane: DiskLane, ops: Vec<DiskOp>, done: DiskDone) {
        self.inner().stalled.entry(name_of(lane)).or_default().push_back((ops.into(), done));
        self.work(lane);
    }

    fn list(&self) -> io::Result<Vec<String>> {
        Ok(self.inner().names.keys().cloned().collect())
    }

    fn len(&self, file: &str) -> io::Result<u64> {
        Ok(self.inner().file(file)?.content.len() as u64)
    }

    fn read_at(&self, file: &str, offset: u64, len: usize) -> io::Result<Bytes> {
        let mut inner = self.inner();
        let content = &inner.file(file)?.content;
        let from = usize::try_from(offset).map_or(content.len(), |offset| offset.min(content.len()));
        let to = from.saturating_add(len).min(content.len());
        Ok(Bytes::copy_from_slice(&content[from..to]))
    }

    fn free_bytes(&self) -> io::Result<u64> {
        let inner = self.inner();
        Ok(inner.capacity.map_or(u64::MAX, |capacity| capacity.saturating_sub(inner.used())))
    }

    fn total_bytes(&self) -> io::Result<u64> {
        Ok(self.inner().capacity.unwrap_or(u64::MAX))
    }
}

impl Inner {
    /// Runs the next job, and returns its callback and result.
    fn next_done(&mut self, lane: &'static str) -> Option<(DiskDone, io::Result<()>)> {
        let (mut ops, done) = self.stalled.get_mut(lane)?.pop_front()?;
        let result = self.run(lane, &mut ops);
        if result.as_ref().is_err_and(|error| error.kind() == io::ErrorKind::StorageFull) {
            self.stalled.get_mut(lane)?.push_front((ops, done));
            return None;
        }
        Some((done, result))
    }

    /// Runs a job's steps, and leaves the unfinished ones in `ops`.
    fn run(&mut self, lane: &'static str, ops: &mut VecDeque<DiskOp>) -> io::Result<()> {
        self.check_open(lane)?;
        while let Some(op) = ops.front() {
            self.step_or_close(lane, op)?;
            ops.pop_front();
        }
        Ok(())
    }

    fn check_open(&self, lane: &'static str) -> io::Result<()> {
        match self.closed.get(lane) {
            Some(why) => Err(io::Error::other(format!(
                "the disk write queue is closed because an earlier write failed: {why}"
            ))),
            None => Ok(()),
        }
    }

    /// A failed write closes the lane, unless the disk is only full.
    fn step_or_close(&mut self, lane: &'static str, op: &DiskOp) -> io::Result<()> {
        self.step(op).inspect_err(|error| {
            let is_write = matches!(
                op,
                DiskOp::Append { .. } | DiskOp::Overwrite { .. } | DiskOp::Sync { .. } | DiskOp::SyncDir
            );
            if is_write && error.kind() != io::ErrorKind::StorageFull {
                self.closed.insert(lane, error.to_string());
            }
        })
    }

    fn step(&mut self, op: &DiskOp) -> io::Result<()> {
        if let Some(left) = &mut self.steps_left {
            *left = left.checked_sub(1).ok_or_else(|| io::Error::other("simulated power failure"))?;
        }
        match op {
            DiskOp::Create { file } => self.create(file),
            DiskOp::Append { file, bytes } => self.append(file, bytes),
            DiskOp::Reserve { file, len } => {
                self.file(file).map(|file| file.reserved = usize::try_from(*len).unwrap_or(0))
            }
            DiskOp::Overwrite { file, bytes } => {
                self.file(file).map(|file| file.change(ContentChange::Overwritten(bytes.clone())))
            }
            DiskOp::Sync { file } if self.fails_next_sync && file.starts_with("log-") => {
                self.fails_next_sync = false;
                self.file(file)?.lose_unsynced();
                Err(io::Error::other(MemoryDisk::FAILED_SYNC))
            }
            DiskOp::Sync { file } => self.file(file).map(MemoryFile::sync),
            DiskOp::Truncate { file, len } => self.file(file).map(|file| {
                file.change(ContentChange::Cut(*len));
                file.reserved = 0;
            }),
            DiskOp::Rename { from, to } => self.rename(from, to),
            DiskOp::Remove { file } => {
                if self.names.remove(file).is_some() {
                    self.name_changes.push_back(NameChange::Removed(file.clone()));
                }
                Ok(())
            }
            DiskOp::SyncDir => {
                self.durable_names = self.names.clone();
                self.name_changes.clear();
                Ok(())
            }
        }
    }

    fn reopen(&mut self) {
        self.closed.clear();
        self.stalled.clear();
        self.fails_next_sync = false;
    }

    fn create(&mut self, name: &str) -> io::Result<()> {
        if self.names.contains_key(name) {
            return Err(io::ErrorKind::AlreadyExists.into());
        }
        let id = self.next_id;
        self.next_id += 1;
        self.files.insert(id, MemoryFile::default());
        self.names.insert(name.to_owned(), id);
        self.name_changes.push_back(NameChange::Set(name.to_owned(), id));
        Ok(())
    }

    fn append(&mut self, name: &str, bytes: &Bytes) -> io::Result<()> {
        if self.capacity.is_some_and(|capacity| self.used() + bytes.len() as u64 > capacity) {
            return Err(io::ErrorKind::StorageFull.into());
        }
        self.file(name)?.change(ContentChange::Appended(bytes.clone()));
        Ok(())
    }

    fn rename(&mut self, from: &str, to: &str) -> io::Result<()> {
        let id = self.names.remove(from).ok_or(io::ErrorKind::NotFound)?;
        self.names.insert(to.to_owned(), id);
        self.name_changes.push_back(NameChange::Moved { from: from.to_owned(), to: to.to_owned() });
        Ok(())
    }

    fn file(&mut self, name: &str) -> io::Result<&mut MemoryFile> {
        let id = self.names.get(name).ok_or(io::ErrorKind::NotFound)?;
        Ok(self.files.get_mut(id).expect("a name stands for a file"))
    }

    fn used(&self) -> u64 {
        self.names.values().map(|id| self.files[id].content.len() as u64).sum()
    }

    fn keep_names(&mut self, keep: &mut impl FnMut(usize) -> usize) {
        let kept = keep(self.name_changes.len());
        let mut names = std::mem::take(&mut self.durable_names);
        for change in self.name_changes.drain(..).take(kept) {
            match change {
                NameChange::Set(name, id) => {
                    names.insert(name, id);
                }
                NameChange::Moved { from, to } => {
                    let id = names.remove(&from).expect("a renamed file exists");
                    names.insert(to, id);
                }
                NameChange::Removed(name) => {
                    names.remove(&name);
                }
            }
        }
        self.durable_names = names.clone();
        self.names = names;
    }
}

fn name_of(lane: DiskLane) -> &'static str {
    match lane {
        DiskLane::Log => "log",
        DiskLane::Bulk => "bulk",
    }
}

impl MemoryFile {
    fn durable(content: Vec<u8>) -> Self {
        Self { durable: content.clone(), content, changes: VecDeque::new(), reserved: 0 }
    }

    fn change(&mut self, change: ContentChange) {
        change.apply(&mut self.content);
        self.changes.push_back(change);
    }

    fn sync(&mut self) {
        for change in self.changes.drain(..) {
            change.apply(&mut self.durable);
        }
    }

    /// Unsynced appends can now reach the disk only as zeros.
    fn lose_unsynced(&mut self) {
        for change in &mut self.changes {
            match change {
                ContentChange::Appended(bytes) => *bytes = Bytes::from(vec![0; bytes.len()]),
                ContentChange::Overwritten(bytes) => bytes.clear(),
                ContentChange::Cut(_) => {}
            }
        }
    }

    fn crash(&mut self, keep: &mut impl FnMut(usize) -> usize) {
        let kept = keep(self.changes.iter().map(ContentChange::size).sum());
        let mut left = kept;
        for change in self.changes.drain(..) {
            let size = change.size();
            change.up_to(left).apply(&mut self.durable);
            left = left.saturating_sub(size);
            if left == 0 {
                break;
            }
        }
        // Not every file system preallocates.
        if kept.is_multiple_of(2) && self.durable.len() < self.reserved {
            self.durable.resize(self.reserved, 0);
        }
        self.reserved = 0;
        self.content.clone_from(&self.durable);
    }
}

impl ContentChange {
    /// The size in bytes, of which a crash may keep any prefix.
    fn size(&self) -> usize {
        match self {
            Self::Appended(bytes) | Self::Overwritten(bytes) => bytes.len(),
            Self::Cut(_) => 1,
        }
    }

    /// The change, reduced to its first `size` bytes.
    fn up_to(self, size: usize) -> Self {
        match self {
            Self::Appended(bytes) => Self::Appended(bytes.slice(..size.min(bytes.len()))),
            Self::Overwritten(bytes) => Self::Overwritten(bytes.slice(..size.min(bytes.len()))),
            Self::Cut(len) if size > 0 => Self::Cut(len),
            Self::Cut(_) => Self::Appended(Bytes::new()),
        }
    }

    fn apply(&self, content: &mut Vec<u8>) {
        match self {
            Self::Appended(bytes) => content.extend_from_slice(bytes),
            Self::Overwritten(bytes) => {
                content.resize(content.len().max(bytes.len()), 0);
                content[..bytes.len()].copy_from_slice(bytes);
            }
            Self::Cut(len) => content.truncate(usize::try_from(*len).unwrap_or(usize::MAX)),
        }
    }
}

#[cfg(test)]
mod tests;
