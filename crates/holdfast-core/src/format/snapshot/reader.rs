//! Reads the records of a snapshot.
//!
//! A live table shares names, owners and metadata between its records, but a snapshot repeats them. The reader shares
//! them again, or a node would need more memory after a restart than before it.

use triomphe::Arc;

use super::restore::restore;
use super::{Body, Header, RECORD_LEN_MAX, Record, SnapshotError};
use crate::events::event::{Event, EventKind};
use crate::keys::space::KeySpace;
use crate::locks::cooldown::Done;
use crate::locks::lock::Lock;
use crate::locks::many::MultiLock;
use crate::planted::if_planted;
use crate::table::LockTable;
use crate::transactions::entry::{Entry, EntryExtras};
use crate::transactions::key::Key;
use crate::values::ids::{AttemptKey, Ticket};
use crate::values::owner_pool::OwnerPool;
use crate::values::slots::Slots;
use crate::values::text::LockName;
use crate::values::version::{ClusterVersion, VersionRange};

/// Builds a table from snapshot chunks, which may be split at any byte.
#[derive(Debug, Default)]
pub struct SnapshotReader {
    supported_versions: VersionRange,
    buffer: Vec<u8>,
    header: Option<Header>,
    body: Body,
    keys: KeySpace,
    owners: OwnerPool,
}

impl SnapshotReader {
    /// A reader that accepts these cluster versions. The default accepts those of this binary.
    pub fn supporting(supported_versions: VersionRange) -> Self {
        Self { supported_versions, ..Self::default() }
    }

    /// Reads the cluster version from the first bytes of a snapshot; none if they are not a header.
    pub fn version_of(begin: &[u8]) -> Option<ClusterVersion> {
        version_of_header(begin.get(4..)?)
    }

    /// Consumes the next chunk.
    pub fn push(&mut self, piece: &[u8]) -> Result<(), SnapshotError> {
        let mut buffer = std::mem::take(&mut self.buffer);
        buffer.extend_from_slice(piece);
        let mut rest = buffer.as_slice();
        while let Some((len, body)) = rest.split_first_chunk::<4>() {
            let len = u32::from_le_bytes(*len) as usize;
            if len > RECORD_LEN_MAX {
                return Err(SnapshotError::Malformed);
            }
            let Some((record, tail)) = body.split_at_checked(len) else { break };
            self.take(record)?;
            rest = tail;
        }
        let taken = buffer.len() - rest.len();
        buffer.drain(..taken);
        self.buffer = buffer;
        Ok(())
    }

    fn take(&mut self, record: &[u8]) -> Result<(), SnapshotError> {
        if self.header.is_none() {
            self.header = Some(read_header(record, self.supported_versions)?);
            return Ok(());
        }
        let body = &mut self.body;
        match decode(record)? {
            Record::Header(_) => return Err(SnapshotError::Malformed),
            Record::Lock(name, lock) => self.take_lock(name, lock, Vec::new(), &[], None)?,
            Record::LockWithSlots(name, lock, slots) => self.take_lock(name, lock, slots, &[], None)?,
            Record::LockWithCampaigns(name, lock, slots, campaigns) => {
                self.take_lock(name, lock, slots, &campaigns, None)?
            }
            Record::LockWithTimedRun(name, lock, slots, campaigns, covers_unix_ms) => {
                self.take_lock(name, lock, slots, &campaigns, Some(covers_unix_ms))?
            }
            Record::Tombstone(key, tombstone) => drop(body.tombstones.insert(key, tombstone)),
            Record::MultiLock(key, many) => self.take_multi_lock(key, many),
            Record::Session(id, session) => drop(body.sessions.insert(id, session)),
            Record::EndedSession(id, ended) => drop(body.ended_sessions.insert(id, ended)),
            Record::Event(event) => self.take_event(event),
            Record::EventWithSlots(event, slots) => self.take_event(Event { slots, ..event }),
            Record::EventWithRun(event, slots, run) => {
                self.take_event(Event { slots, run: Some(run), ..event })
            }
            Record::FenceAdvanceSince(unix_ms) => body.fence_advance_since_ms = Some(unix_ms),
            Record::Forced(id, holds) => drop(body.forced.insert(id, holds)),
            Record::HoldLimit(caller, limit) => drop(body.hold_limits.insert(caller, limit)),
            Record::Key(key, entry) => self.take_key(&key, entry, EntryExtras::default())?,
            Record::KeyWithExtras(key, entry, extras) => self.take_key(&key, entry, extras)?,
            Record::Slowdown(slowdown) => {
                self.keys.state.epoch.as_mut().ok_or(SnapshotError::Malformed)?.slowdown = Some(slowdown);
            }
            Record::KeyState(state) => self.keys.state = state,
            Record::Activity(activity) => body.activity = Some(activity),
            Record::Access(access) => body.access = Some(access),
            Record::Prefixes(prefixes) => body.prefixes = prefixes,
            Record::Upstream(upstream) => body.upstream = upstream,
            Record::UpstreamExtras(extras) => Arc::make_mut(&mut body.upstream).extras = extras,
            Record::Original(key, original) => drop(body.originals.insert(key, original)),
            Record::DismissedAttempt(key, attempt) => drop(body.dismissed_attempts.insert(key, attempt)),
            Record::DismissingRun(fence, run) => drop(body.dismissing_runs.insert(fence, run)),
            Record::TimedDismissingRun(fence, mut run, covers_unix_ms) => {
                run.done.covers_unix_ms = Some(covers_unix_ms);
                body.dismissing_runs.insert(fence, run);
            }
            Record::TimedAttempt(ticket, attempt) => drop(body.timed_attempts.insert(ticket, attempt)),
            Record::CompletedHold(ticket, ()) => drop(body.completed_holds.insert(ticket, ())),
            Record::IncompleteRun(name, run) => drop(body.incomplete_runs.insert(name, run)),
            Record::SlowRun(name, done, covers_unix_ms) => {
                drop(body.slow_runs.insert(name, Done { covers_unix_ms, ..done }))
            }
        }
        Ok(())
    }

    fn take_lock(
        &mut self,
        name: LockName,
        mut lock: Arc<Lock>,
        slots: Vec<Slots>,
        campaigns: &[Ticket],
        covers_unix_ms: Option<u64>,
    ) -> Result<(), SnapshotError> {
        if !lock.is_in_order() {
            return Err(SnapshotError::Malformed);
        }
        let mut slots = slots.into_iter();
        let record = Arc::make_mut(&mut lock);
        for ticket in campaigns {
            record.restore_campaign(*ticket).ok_or(SnapshotError::Malformed)?;
        }
        for hold in record.holders.iter_mut() {
            self.owners.intern_unbounded(&mut hold.owner);
            hold.set_slots(slots.next().unwrap_or_default());
        }
        record.waiters_mut().for_each(|waiter| self.owners.intern_unbounded(&mut waiter.owner));
        if let Some(done) = record.extras.get_mut().and_then(|extras| extras.cooldown.as_mut()?.done.as_mut())
        {
            self.owners.intern_unbounded(&mut done.owner);
            done.covers_unix_ms = covers_unix_ms;
        }
        self.body.locks.insert(name, lock);
        Ok(())
    }

    fn take_multi_lock(&mut self, key: AttemptKey, mut many: Arc<MultiLock>) {
        for attempt in &mut Arc::make_mut(&mut many).parts {
            if let Some((name, _)) = self.body.locks.get_key_value(&attempt.lock) {
                attempt.lock = name.clone();
            }
        }
        self.body.many.insert(key, many);
    }

    fn take_event(&mut self, mut event: Event) {
        self.owners.intern_unbounded(&mut event.owner);
        if let Some((name, lock)) = self.body.locks.get_key_value(&event.lock) {
            event.lock = name.clone();
            if let EventKind::Acquired { metadata, .. } = &mut event.what
                && let Some(hold) = lock.holders.last().filter(|hold| hold.extras.metadata == *metadata)
            {
                *metadata = hold.extras.metadata.clone();
            }
        }
        self.body.events.push_back(event);
    }

    fn take_key(
        &mut self,
        key: &Key,
        mut entry: Arc<Entry>,
        extras: EntryExtras,
    ) -> Result<(), SnapshotError> {
        if !entry.is_valid() {
            return Err(SnapshotError::Malformed);
        }
        Arc::make_mut(&mut entry).extras = extras;
        if let Some(redis_lock) = &mut Arc::make_mut(&mut entry).redis_lock {
            self.owners.intern_unbounded(&mut redis_lock.owner);
        }
        if_planted!(KeyTtlLostInSnapshot, Arc::make_mut(&mut entry).lease = None);
        self.keys.put(key, Some(entry));
        Ok(())
    }

    /// Returns the table after all chunks have been pushed.
    pub fn finish(self) -> Result<LockTable, SnapshotError> {
        let header = self.header.ok_or(SnapshotError::Incomplete)?;
        let body = self.body;
        let complete = self.buffer.is_empty()
            && body.locks.len() as u64 == header.locks
            && body.tombstones.len() as u64 == header.tombstones
            && body.many.len() as u64 == header.many
            && body.sessions.len() as u64 == header.sessions
            && body.ended_sessions.len() as u64 == header.ended_sessions
            && body.events.len() as u64 == header.events
            && (body.access.is_some() || header.version < ClusterVersion::ACCESS_CONTROL);
        if !complete {
            return Err(SnapshotError::Incomplete);
        }
        restore(header, body, self.keys).ok_or(SnapshotError::Malformed)
    }
}

/// Checks the version first, because the rest of the header depends on it.
fn read_header(record: &[u8], supported_versions: VersionRange) -> Result<Header, SnapshotError> {
    if let Some(found) = version_of_header(record).filter(|found| !supported_versions.contains(*found)) {
        return Err(SnapshotError::Version { found, supported_versions });
    }
    match decode(record)? {
        Record::Header(header) => Ok(header),
        _ => Err(SnapshotError::Malformed),
    }
}

/// The version has the same position in every format.
fn version_of_header(record: &[u8]) -> Option<ClusterVersion> {
    match postcard::take_from_bytes::<(u32, ClusterVersion)>(record) {
        Ok(((0, version), _)) => Some(version),
        _ => None,
    }
}

fn decode(record: &[u8]) -> Result<Record, SnapshotError> {
    match postcard::take_from_bytes(record) {
        Ok((record, [])) => Ok(record),
        _ => Err(SnapshotError::Malformed),
    }
}
