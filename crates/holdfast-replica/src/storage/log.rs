//! The write-ahead log, which stores Raft's entries and vote.
//!
//! Raft requires votes and entries to become durable in order, and before they are acknowledged. So every change,
//! including a truncation or a purge, is appended as a checksummed record to a single sequence. A write is visible to
//! readers immediately, and a callback reports when it is durable. Opening the log replays the records. Ids, payloads
//! and votes are opaque bytes, and entries have consecutive indexes from 0.
//!
//! The records are split into segment files of about 16 MiB. Each segment starts with a copy of the vote and the other
//! state, so older segments can be deleted once their entries are purged. In memory, the log keeps a 16-byte location
//! for each entry, and caches the newest payloads so that replication rarely reads the disk.
//!
//! A node that has lost acknowledged entries must not vote, so the log has to distinguish a crash from corruption:
//!
//! - Each segment is synced before the next is created, so only the last one can have a torn tail. Opening trims and
//!   reports it.
//! - Any other corruption is an error that includes the file and the offset.
//! - After a failed write or fsync, all later writes fail, because the kernel may have dropped data.
//!
//! The log uses no clock, thread or randomness, only [`crate::runtime::env::Disk`], so the simulation can run it.

mod body;
mod cache;
mod core;
mod entry;
mod error;
mod index;
mod open;
mod preallocation;
mod read;
mod record;
mod removal;
mod replay;
mod scan;
mod segment;
mod submit_queue;

use std::io;
use std::ops::Range;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};

use bytes::Bytes;

use self::body::Record;
use self::core::{Core, Staged};
pub(crate) use self::entry::LogFile;
pub use self::entry::{LogLimits, LogPoint, LogRecord};
use self::error::invalid;
pub use self::error::{LogError, OpenReport, TrimmedTail};
use self::open::Found;
use self::removal::Removal;
use self::submit_queue::{Job, SubmitQueue};
use crate::runtime::env::{Disk, DiskDone};
use crate::storage::disk::blocking;
use crate::storage::identity::StorageId;

/// The minimum distance of [`Log::high_water_point`] from the end of the log: one sector.
///
/// A torn tail is trimmed and fetched again. The high-water mark detects larger losses.
pub const HIGH_WATER_LAG_BYTES: u64 = 512;

/// The Raft log and vote of one node. Clones are handles of the same log.
///
/// Writes go to the disk in the order of the calls and show in reads immediately. `done` is called when the write is
/// durable, or with the error that closed the log: after a failed write every later one fails too, and the process has
/// to open the log again. `done` may run on the disk's thread or within the call, and must not block.
#[derive(Clone)]
pub struct Log(Arc<Shared>);

struct Shared {
    disk: Arc<dyn Disk>,
    core: Mutex<Core>,
    submit_queue: SubmitQueue,
    durable: Arc<Durable>,
    removal: Arc<Removal>,
}

/// How far the log is known to be durable. Only grows.
struct Durable {
    last_seq: AtomicU64,
    /// In the units of [`Core::end_of_log`].
    end_of_log: AtomicU64,
}

impl Log {
    /// Opens the log of a data directory, or creates it, with the default sizes.
    ///
    /// Durably increments the boot number before it returns. Reads all segments, one at a time.
    ///
    /// # Errors
    /// [`LogError::Damaged`] for any corruption other than a torn tail.
    pub async fn open(disk: Arc<dyn Disk>, storage_id: StorageId) -> Result<(Self, OpenReport), LogError> {
        Self::open_with(disk, storage_id, LogLimits::default()).await
    }

    /// Like [`Log::open`], with custom size limits.
    ///
    /// # Errors
    /// See [`Log::open`].
    pub async fn open_with(
        disk: Arc<dyn Disk>,
        storage_id: StorageId,
        limits: LogLimits,
    ) -> Result<(Self, OpenReport), LogError> {
        Self::open_after_boot(disk, storage_id, limits, 0).await
    }

    /// Like [`Log::open_with`], with a boot number above `last_boot`, even if the log has lost that boot's record.
    pub(crate) async fn open_after_boot(
        disk: Arc<dyn Disk>,
        storage_id: StorageId,
        limits: LogLimits,
        last_boot: u64,
    ) -> Result<(Self, OpenReport), LogError> {
        let (core, report) = open::open(&disk, storage_id, limits, last_boot).await?;
        let log = Self::of(disk, core);
        let superfluous = log.core().take_purged_segments();
        log.0.removal.remove(&*log.0.disk, superfluous);
        Ok((log, report))
    }

    /// Opens the log read-only: keeps the boot number and ignores a torn tail. The caller must not write to the result.
    ///
    /// # Errors
    /// As [`Log::open`].
    pub fn open_read_only(
        disk: Arc<dyn Disk>,
        storage_id: StorageId,
    ) -> Result<(Self, OpenReport), LogError> {
        let Found { core, report, .. } = open::open_read_only(&*disk, storage_id, LogLimits::default())?;
        Ok((Self::of(disk, core), report))
    }

    fn of(disk: Arc<dyn Disk>, core: Core) -> Self {
        let durable = Durable { last_seq: core.last_seq().into(), end_of_log: core.end_of_log().into() };
        let core = Mutex::new(core);
        let shared = Shared {
            disk,
            core,
            submit_queue: SubmitQueue::default(),
            durable: Arc::new(durable),
            removal: Arc::default(),
        };
        Self(Arc::new(shared))
    }

    /// The last vote set.
    pub fn vote(&self) -> Option<Bytes> {
        self.core().state().vote.clone()
    }

    /// Replaces the vote.
    pub fn set_vote(&self, vote: Bytes, done: DiskDone) {
        self.write(|_| Ok(vec![Record::Vote(vote)]), done);
    }

    /// Appends entries, as one write: the first index must follow [`Log::last`].
    ///
    /// The cache keeps the given `Bytes`, and with them any larger buffer that they belong to.
    ///
    /// `done` gets `InvalidInput`, and nothing is written, if the indexes have a gap or an entry is over 63 MiB.
    pub fn append(&self, entries: Vec<LogRecord>, done: DiskDone) {
        self.write(
            |core| core.check_entries(&entries).map(|()| entries.into_iter().map(Record::Entry).collect()),
            done,
        );
    }

    /// Removes the entries after `index`, or all entries. Reads see this immediately.
    ///
    /// `done` gets `InvalidInput`, and nothing is written, if `index` is purged.
    pub fn truncate_after(&self, index: Option<u64>, done: DiskDone) {
        self.write(|core| Ok(vec![Record::TruncateAfter(self.point_to_keep(core, index, None)?)]), done);
    }

    /// [`Log::truncate_after`] for a caller that knows the entry's id. Never reads the disk.
    pub(crate) fn truncate_to(&self, last: Option<LogPoint>, done: DiskDone) {
        let index = last.as_ref().map(|last| last.index);
        self.write(|core| Ok(vec![Record::TruncateAfter(self.point_to_keep(core, index, last)?)]), done);
    }

    /// Purges the entries up to `index`, which has the id `id`. A snapshot must cover them.
    ///
    /// If `index` is beyond the end, the log continues after it. Unneeded segments are deleted once the purge is
    /// durable. `done` gets `InvalidInput` if a later entry is already purged.
    pub fn purge(&self, index: u64, id: Bytes, done: DiskDone) {
        let point = LogPoint { index, id };
        let refused = {
            let mut core = self.core();
            match core.check_purge(&point) {
                Ok(()) => {
                    let staged = core.stage(vec![Record::Purge(point)], self.durable_seq());
                    let files = core.take_purged_segments();
                    self.send(staged, self.removing(files, done));
                    None
                }
                Err(error) => Some((done, error)),
            }
        };
        self.finish(refused);
    }

    /// Remembers how far the log is committed. Not durable by itself: it goes to disk with the next write.
    pub fn set_committed(&self, committed: Bytes) {
        self.core().set_committed(committed);
    }

    /// The last value of [`Log::set_committed`]. After a restart, the last one that reached the disk.
    ///
    /// It may name an entry that is not in the log: clamp it to [`Log::last`].
    pub fn committed(&self) -> Option<Bytes> {
        self.core().state().committed.clone()
    }

    /// The lowest index that is not purged. There is an entry at it unless the log is empty.
    pub fn first_index(&self) -> u64 {
        self.core().state().first_index()
    }

    /// The last entry, or else the purged point. `None` if the log never had an entry.
    pub fn last(&self) -> Option<LogPoint> {
        self.core().state().last.clone()
    }

    /// The last entry that is purged.
    pub fn purged(&self) -> Option<LogPoint> {
        self.core().state().purged.clone()
    }

    /// The boot number, which increases each time the log is opened.
    pub fn boot(&self) -> u64 {
        self.core().state().boot
    }

    /// The entries of `range`, oldest first, up to `max_bytes` of records but at least one.
    ///
    /// The result includes purged entries that are still cached. It may start later than asked, but has no gaps. Blocks
    /// on the disk for uncached entries.
    ///
    /// # Errors
    /// `InvalidData` if an entry on disk is corrupt.
    pub fn entries(&self, range: Range<u64>, max_bytes: usize) -> io::Result<Vec<LogRecord>> {
        loop {
            let plan = self.core().plan_read(range.clone(), max_bytes);
            match plan.run(&*self.0.disk) {
                Ok(entries) => return Ok(entries),
                Err(error) if error.kind() == io::ErrorKind::NotFound && self.is_outdated(&plan) => {}
                Err(error) => return Err(error),
            }
        }
    }

    /// [`Log::entries`] for async code: entries that are not cached are read on another thread.
    pub(crate) async fn read(&self, range: Range<u64>, max_bytes: usize) -> io::Result<Vec<LogRecord>> {
        let plan = self.core().plan_read(range.clone(), max_bytes);
        if plan.first_on_disk().is_none() {
            return plan.run(&*self.0.disk);
        }
        let log = self.clone();
        // A purge may remove a planned segment meanwhile. `entries` then plans again.
        blocking(&self.0.disk, move |disk| plan.run(disk).or_else(|_| log.entries(range, max_bytes))).await
    }

    /// Bytes of log after the entry at `index`.
    ///
    /// Counts from the oldest entry left if `index` is purged.
    pub fn bytes_since(&self, index: u64) -> u64 {
        self.core().bytes_since(index)
    }

    /// The purge index that frees whole segments, but keeps the entries after `covered` and the last `kept_bytes`.
    pub fn removable_upto(&self, covered: u64, kept_bytes: u64) -> Option<u64> {
        self.core().removable_upto(covered, kept_bytes)
    }

    /// The total size of all segments, in bytes.
    pub fn disk_bytes(&self) -> u64 {
        self.core().disk_bytes()
    }

    /// The segment files that have durable content, oldest first.
    pub(crate) fn files(&self) -> Vec<LogFile> {
        self.core().files(self.0.durable.end_of_log.load(Ordering::Acquire))
    }

    /// The newest durable entry up to `committed` that is more than [`HIGH_WATER_LAG_BYTES`] before the end.
    ///
    /// # Errors
    /// If the entry has to be read and cannot be.
    pub fn high_water_point(&self, committed: u64) -> io::Result<Option<LogPoint>> {
        let limit = self.0.durable.end_of_log.load(Ordering::Acquire).saturating_sub(HIGH_WATER_LAG_BYTES);
        let newest = self.core().newest_before(limit, committed);
        let Some(index) = newest else { return Ok(None) };
        let entry = self.entries(index..index + 1, 0)?.pop();
        Ok(entry.map(|entry| LogPoint { index: entry.index, id: entry.id }))
    }

    fn core(&self) -> MutexGuard<'_, Core> {
        self.0.core.lock().expect("the mutex is not poisoned")
    }

    fn durable_seq(&self) -> u64 {
        self.0.durable.last_seq.load(Ordering::Acquire)
    }

    /// Builds records from the current state and writes them as one job.
    fn write(&self, records: impl FnOnce(&Core) -> io::Result<Vec<Record>>, done: DiskDone) {
        let refused = {
            let mut core = self.core();
            match records(&core) {
                Ok(records) => {
                    let staged = core.stage(records, self.durable_seq());
                    self.send(staged, done);
                    None
                }
                Err(error) => Some((done, error)),
            }
        };
        self.finish(refused);
    }

    /// Queues a job. The caller holds the core's lock, so jobs are in the same order as their records.
    fn send(&self, staged: Staged, done: DiskDone) {
        let durable = self.0.durable.clone();
        let done = Box::new(move |result: io::Result<()>| {
            if result.is_ok() {
                durable.last_seq.fetch_max(staged.last_seq, Ordering::AcqRel);
                durable.end_of_log.fetch_max(staged.end_of_log, Ordering::AcqRel);
            }
            done(result);
        });
        self.0.submit_queue.push(Job { ops: staged.ops, done });
    }

    /// Submits the queued jobs and reports a refusal. Must be called without the lock, because `done` may run.
    fn finish(&self, refused: Option<(DiskDone, io::Error)>) {
        self.0.submit_queue.flush(&*self.0.disk);
        if let Some((done, error)) = refused {
            done(Err(error));
        }
    }

    /// The last entry after a truncation. Reads it unless it is `known` or cached.
    fn point_to_keep(
        &self,
        core: &Core,
        index: Option<u64>,
        known: Option<LogPoint>,
    ) -> io::Result<Option<LogPoint>> {
        let state = core.state();
        let next = index.map_or(0, |index| index.saturating_add(1));
        if next < state.first_index() {
            return Err(invalid(format!("cannot truncate after {index:?}: purged up to {:?}", state.purged)));
        }
        if next >= state.next_index() {
            return Ok(state.last.clone());
        }
        if next == state.first_index() {
            return Ok(state.purged.clone());
        }
        if known.is_some() {
            return Ok(known);
        }
        let entries = core.plan_read(next - 1..next, 0).run(&*self.0.disk)?;
        let [entry] = &entries[..] else {
            return Err(io::Error::other(format!("entry {} is missing", next - 1)));
        };
        Ok(Some(LogPoint { index: entry.index, id: entry.id.clone() }))
    }

    /// Whether an entry that a plan wanted to read has been purged meanwhile.
    fn is_outdated(&self, plan: &read::ReadPlan) -> bool {
        plan.first_on_disk().is_some_and(|index| index < self.first_index())
    }

    /// Removes segments once the purge that made them superfluous is durable, and then passes the result on.
    fn removing(&self, files: Vec<String>, done: DiskDone) -> DiskDone {
        let disk = self.0.disk.clone();
        let removal = self.0.removal.clone();
        Box::new(move |result| {
            if result.is_ok() {
                removal.remove(&*disk, files);
            }
            done(result);
        })
    }
}

#[cfg(test)]
mod tests;
