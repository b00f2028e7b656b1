//! Snapshots: the serialized form of the whole lock table.
//!
//! A snapshot is a stream of records, each a length (u32, little endian) and a postcard-encoded [`Record`].
//! The first is the header, whose counts let a reader detect truncation. The stream may be split into chunks
//! at any byte.
//!
//! The table uses persistent collections, so a [`SnapshotView`] is cheap to create and can be encoded while
//! later entries are applied. Derived indexes are omitted and rebuilt on restore.
//!
//! Replicas with the same state must produce the same bytes, because the digest is a hash of this stream.
//! Released encodings never change: new state goes into new record types, which are only written once the
//! cluster version allows them.

mod derived_state;
mod reader;
mod restore;

use std::ops::Bound;

use imbl::{OrdMap, Vector};
use serde::{Deserialize, Serialize};
use triomphe::Arc;

pub use self::reader::SnapshotReader;
use crate::activity::recent::Activity;
use crate::events::event::Event;
use crate::keys::space::{Entries, KeyState};
use crate::locks::cooldown::Done;
use crate::locks::dismissals::{DismissedAttempt, DismissingRun};
use crate::locks::lock::Lock;
use crate::locks::many::MultiLock;
use crate::locks::periods::{IncompleteRun, TimedAttempt};
use crate::locks::presence::Nodes;
use crate::locks::tombstone::Tombstone;
use crate::planted::{Bug, planted};
use crate::sessions::session::{EndedSession, ForcedHold, Session};
use crate::table::LockTable;
use crate::time::epoch::Slowdown;
use crate::time::units::ClusterTime;
use crate::time::wall_clock::WallClock;
use crate::transactions::entry::{Entry, EntryExtras};
use crate::transactions::key::Key;
use crate::transactions::upstream::{Original, Originals, UpstreamExtras, UpstreamState};
use crate::values::access::AccessPolicy;
use crate::values::caller::CallerName;
use crate::values::ids::{AttemptKey, ClusterId, Fence, SessionId, Ticket};
use crate::values::prefixes::OwnedPrefixes;
use crate::values::run::Run;
use crate::values::slots::Slots;
use crate::values::text::LockName;
use crate::values::version::{ClusterVersion, VersionRange};

/// The size at which a snapshot chunk is complete, in bytes.
const PIECE_LEN: usize = 256 * 1024;
/// The maximum record size. It fits a lock with a full queue of the longest labels and metadata.
const RECORD_LEN_MAX: usize = 512 * 1024 * 1024;

/// The order of the variants is the encoding: append, never insert or reorder.
#[derive(Debug, Serialize, Deserialize)]
enum Record {
    Header(Header),
    Lock(LockName, Arc<Lock>),
    Tombstone(AttemptKey, Tombstone),
    MultiLock(AttemptKey, Arc<MultiLock>),
    Session(SessionId, Session),
    EndedSession(SessionId, EndedSession),
    Event(Event),
    /// See [`LockTable::fence_advance_since_ms`]; most tables have none.
    FenceAdvanceSince(u64),
    /// From version 2 on.
    Forced(SessionId, Vec<ForcedHold>),
    /// From version 2 on.
    HoldLimit(CallerName, u64),
    /// From version 2 on, always the last record. It shows that the records which the header does not count are complete.
    Access(AccessPolicy),
    /// From version 3, replaces `Lock` if its holds have slots. Lists the slots of each hold in order.
    LockWithSlots(LockName, Arc<Lock>, Vec<Slots>),
    /// From version 3, replaces `Event` for an event with slots.
    EventWithSlots(Event, Slots),
    /// From version 3 on.
    Key(Key, Arc<Entry>),
    /// From version 3 on, once a transaction was applied.
    KeyState(KeyState),
    /// From version 3 on, unless nothing was counted.
    Activity(Box<Activity>),
    /// Written from version 3, once an operator has set the prefixes.
    Prefixes(OwnedPrefixes),
    /// From version 4, replaces `Key` for an entry with extra fields.
    KeyWithExtras(Key, Arc<Entry>, EntryExtras),
    /// From version 4, follows `KeyState` if the epoch has a slowdown.
    Slowdown(Slowdown),
    /// Written from version 4, if the migration state differs from its default.
    Upstream(Arc<UpstreamState>),
    /// From version 5, follows `Upstream` if the migration state has extra fields.
    UpstreamExtras(UpstreamExtras),
    /// From version 5 on.
    Original(Key, Original),
    /// From version 8 on.
    DismissedAttempt(AttemptKey, DismissedAttempt),
    /// From version 8 on.
    DismissingRun(Fence, DismissingRun),
    /// From version 8, replaces `Lock` and `LockWithSlots` if some of the lock's waits are campaigns. Lists their tickets.
    LockWithCampaigns(LockName, Arc<Lock>, Vec<Slots>, Vec<Ticket>),
    /// From version 9, replaces the other lock records if the lock's completed run has a call time. Ends with the time that it covers.
    LockWithTimedRun(LockName, Arc<Lock>, Vec<Slots>, Vec<Ticket>, u64),
    /// From version 9, replaces `DismissingRun` if the run has a call time.
    TimedDismissingRun(Fence, DismissingRun, u64),
    /// From version 9, replaces the other event records for the end of a `once` hold.
    EventWithRun(Event, Slots, Run),
    /// From version 9 on.
    TimedAttempt(Ticket, TimedAttempt),
    /// From version 9 on.
    CompletedHold(Ticket, ()),
    /// From version 9 on.
    IncompleteRun(LockName, IncompleteRun),
    /// From version 9 on.
    SlowRun(LockName, Done, Option<u64>),
}

impl Record {
    fn of_lock(name: LockName, lock: Arc<Lock>) -> Self {
        let campaigns = lock.campaigns();
        let covers_unix_ms = lock.done().and_then(|done| done.covers_unix_ms);
        if covers_unix_ms.is_none()
            && campaigns.is_empty()
            && lock.holders.iter().all(|hold| hold.extras.slots.is_empty())
        {
            return Self::Lock(name, lock);
        }
        let slots = lock.holders.iter().map(|hold| hold.extras.slots.clone()).collect();
        match covers_unix_ms {
            Some(covers_unix_ms) => Self::LockWithTimedRun(name, lock, slots, campaigns, covers_unix_ms),
            None if campaigns.is_empty() => Self::LockWithSlots(name, lock, slots),
            None => Self::LockWithCampaigns(name, lock, slots, campaigns),
        }
    }

    fn of_dismissing_run(fence: Fence, run: DismissingRun) -> Self {
        match run.done.covers_unix_ms {
            Some(covers_unix_ms) => Self::TimedDismissingRun(fence, run, covers_unix_ms),
            None => Self::DismissingRun(fence, run),
        }
    }

    fn of_slow_run(name: LockName, done: Done) -> Self {
        let covers_unix_ms = done.covers_unix_ms;
        Self::SlowRun(name, done, covers_unix_ms)
    }

    fn of_key(key: Key, entry: Arc<Entry>) -> Self {
        if entry.extras == EntryExtras::default() {
            return Self::Key(key, entry);
        }
        let extras = entry.extras.clone();
        Self::KeyWithExtras(key, entry, extras)
    }

    fn of_event(event: &Event) -> Self {
        match event.run {
            Some(run) => Self::EventWithRun(event.clone(), event.slots.clone(), run),
            None if event.slots.is_empty() => Self::Event(event.clone()),
            None => Self::EventWithSlots(event.clone(), event.slots.clone()),
        }
    }
}

#[derive(Clone, Debug, Serialize, Deserialize)]
struct Header {
    /// The cluster version, which determines the format of the stream.
    version: ClusterVersion,
    now: ClusterTime,
    cluster: Option<ClusterId>,
    fence: u64,
    ticket: u64,
    seq: u64,
    nodes: Nodes,
    /// The number of records of each kind, to detect a truncated stream.
    locks: u64,
    tombstones: u64,
    many: u64,
    sessions: u64,
    ended_sessions: u64,
    events: u64,
    wall_clock: WallClock,
}

/// The content of the records that follow the header.
#[derive(Clone, Debug, Default)]
struct Body {
    locks: OrdMap<LockName, Arc<Lock>>,
    tombstones: OrdMap<AttemptKey, Tombstone>,
    many: OrdMap<AttemptKey, Arc<MultiLock>>,
    sessions: OrdMap<SessionId, Session>,
    ended_sessions: OrdMap<SessionId, EndedSession>,
    events: Vector<Event>,
    forced: OrdMap<SessionId, Vec<ForcedHold>>,
    hold_limits: OrdMap<CallerName, u64>,
    keys: Entries,
    key_state: KeyState,
    activity: Option<Box<Activity>>,
    access: Option<AccessPolicy>,
    prefixes: OwnedPrefixes,
    upstream: Arc<UpstreamState>,
    originals: Originals,
    dismissed_attempts: OrdMap<AttemptKey, DismissedAttempt>,
    dismissing_runs: OrdMap<Fence, DismissingRun>,
    timed_attempts: OrdMap<Ticket, TimedAttempt>,
    completed_holds: OrdMap<Ticket, ()>,
    incomplete_runs: OrdMap<LockName, IncompleteRun>,
    slow_runs: OrdMap<LockName, Done>,
    fence_advance_since_ms: Option<u64>,
}

/// Why a snapshot cannot be read.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SnapshotError {
    /// This binary does not support the snapshot's cluster version.
    #[error("the snapshot has cluster version {found}, but this binary supports {supported_versions}")]
    Version {
        /// The snapshot's version.
        found: ClusterVersion,
        /// The versions of this binary.
        supported_versions: VersionRange,
    },
    /// The bytes are not a valid encoding.
    #[error("the snapshot is malformed")]
    Malformed,
    /// The stream ended early.
    #[error("the snapshot is incomplete")]
    Incomplete,
}

/// What comes next in the stream.
#[derive(Clone, Debug)]
enum Position {
    Header,
    LocksAfter(Option<LockName>),
    TombstonesAfter(Option<AttemptKey>),
    ManyAfter(Option<AttemptKey>),
    SessionsAfter(Option<SessionId>),
    EndedSessionsAfter(Option<SessionId>),
    /// The index of the next event to write.
    EventsFrom(usize),
    ForcedAfter(Option<SessionId>),
    HoldLimitsAfter(Option<CallerName>),
    KeysAfter(Option<Key>),
    OriginalsAfter(Option<Key>),
    DismissedAttemptsAfter(Option<AttemptKey>),
    DismissingRunsAfter(Option<Fence>),
    TimedAttemptsAfter(Option<Ticket>),
    CompletedHoldsAfter(Option<Ticket>),
    IncompleteRunsAfter(Option<LockName>),
    SlowRunsAfter(Option<LockName>),
    Trailer,
    End,
}

/// An immutable copy of the table that is encoded in chunks.
///
/// Creating a view does not copy the locks, because the view shares memory with the table.
#[derive(Clone, Debug)]
pub struct SnapshotView {
    header: Header,
    body: Body,
    position: Position,
}

impl SnapshotView {
    /// Returns the next chunk, or `None` at the end of the stream.
    pub fn next_piece(&mut self) -> Option<Vec<u8>> {
        let mut piece = Vec::new();
        while piece.len() < PIECE_LEN && !matches!(self.position, Position::End) {
            self.position = self.write_at_position(&mut piece);
        }
        (!piece.is_empty()).then_some(piece)
    }

    /// A hash of the whole state: equal on every replica that has applied the same log (FNV-1a, 64 bits).
    pub fn digest(mut self) -> u64 {
        let mut hash = 0xcbf2_9ce4_8422_2325_u64;
        while let Some(piece) = self.next_piece() {
            hash = piece
                .iter()
                .fold(hash, |hash, byte| (hash ^ u64::from(*byte)).wrapping_mul(0x0000_0100_0000_01b3));
        }
        hash
    }

    /// Writes records of one kind until the chunk is full or none are left. Returns the next position.
    fn write_at_position(&self, piece: &mut Vec<u8>) -> Position {
        let body = &self.body;
        match &self.position {
            Position::Header => {
                write_record(piece, &Record::Header(self.header.clone()));
                Position::LocksAfter(None)
            }
            Position::LocksAfter(last) => write_after(piece, &body.locks, last, Record::of_lock)
                .map_or(Position::TombstonesAfter(None), |last| Position::LocksAfter(Some(last))),
            Position::TombstonesAfter(last) => write_after(piece, &body.tombstones, last, Record::Tombstone)
                .map_or(Position::ManyAfter(None), |last| Position::TombstonesAfter(Some(last))),
            Position::ManyAfter(last) => write_after(piece, &body.many, last, Record::MultiLock)
                .map_or(Position::SessionsAfter(None), |last| Position::ManyAfter(Some(last))),
            Position::SessionsAfter(last) => write_after(piece, &body.sessions, last, Record::Session)
                .map_or(Position::EndedSessionsAfter(None), |last| Position::SessionsAfter(Some(last))),
            Position::EndedSessionsAfter(last) => {
                write_after(piece, &body.ended_sessions, last, Record::EndedSession)
                    .map_or(Position::EventsFrom(0), |last| Position::EndedSessionsAfter(Some(last)))
            }
            Position::EventsFrom(at) => match body.events.get(*at) {
                Some(event) => {
                    write_record(piece, &Record::of_event(event));
                    Position::EventsFrom(at + 1)
                }
                None => Position::ForcedAfter(None),
            },
            Position::ForcedAfter(last) => write_after(piece, &body.forced, last, Record::Forced)
                .map_or(Position::HoldLimitsAfter(None), |last| Position::ForcedAfter(Some(last))),
            Position::HoldLimitsAfter(last) => write_after(piece, &body.hold_limits, last, Record::HoldLimit)
                .map_or(Position::KeysAfter(None), |last| Position::HoldLimitsAfter(Some(last))),
            Position::KeysAfter(last) => write_after(piece, &body.keys, last, Record::of_key)
                .map_or(Position::OriginalsAfter(None), |last| Position::KeysAfter(Some(last))),
            Position::OriginalsAfter(last) => write_after(piece, &body.originals, last, Record::Original)
                .map_or(Position::DismissedAttemptsAfter(None), |last| Position::OriginalsAfter(Some(last))),
            Position::DismissedAttemptsAfter(last) => {
                write_after(piece, &body.dismissed_attempts, last, Record::DismissedAttempt)
                    .map_or(Position::DismissingRunsAfter(None), |last| {
                        Position::DismissedAttemptsAfter(Some(last))
                    })
            }
            Position::DismissingRunsAfter(last) => {
                write_after(piece, &body.dismissing_runs, last, Record::of_dismissing_run)
                    .map_or(Position::TimedAttemptsAfter(None), |last| {
                        Position::DismissingRunsAfter(Some(last))
                    })
            }
            Position::TimedAttemptsAfter(last) => {
                write_after(piece, &body.timed_attempts, last, Record::TimedAttempt)
                    .map_or(Position::CompletedHoldsAfter(None), |last| {
                        Position::TimedAttemptsAfter(Some(last))
                    })
            }
            Position::CompletedHoldsAfter(last) => {
                write_after(piece, &body.completed_holds, last, Record::CompletedHold)
                    .map_or(Position::IncompleteRunsAfter(None), |last| {
                        Position::CompletedHoldsAfter(Some(last))
                    })
            }
            Position::IncompleteRunsAfter(last) => {
                write_after(piece, &body.incomplete_runs, last, Record::IncompleteRun)
                    .map_or(Position::SlowRunsAfter(None), |last| Position::IncompleteRunsAfter(Some(last)))
            }
            Position::SlowRunsAfter(last) => write_after(piece, &body.slow_runs, last, Record::of_slow_run)
                .map_or(Position::Trailer, |last| Position::SlowRunsAfter(Some(last))),
            Position::Trailer => {
                write_trailer(piece, body);
                Position::End
            }
            Position::End => Position::End,
        }
    }
}

/// Writes the records that occur at most once.
fn write_trailer(piece: &mut Vec<u8>, body: &Body) {
    if body.key_state != KeyState::default() {
        write_record(piece, &Record::KeyState(body.key_state.clone()));
    }
    if let Some(slowdown) = body.key_state.epoch.and_then(|epoch| epoch.slowdown) {
        write_record(piece, &Record::Slowdown(slowdown));
    }
    if let Some(activity) = &body.activity {
        write_record(piece, &Record::Activity(activity.clone()));
    }
    if let Some(unix_ms) = body.fence_advance_since_ms {
        write_record(piece, &Record::FenceAdvanceSince(unix_ms));
    }
    if body.prefixes.revision > 0 {
        write_record(piece, &Record::Prefixes(body.prefixes.clone()));
    }
    if *body.upstream != UpstreamState::default() {
        write_record(piece, &Record::Upstream(body.upstream.clone()));
    }
    if body.upstream.extras != UpstreamExtras::default() {
        write_record(piece, &Record::UpstreamExtras(body.upstream.extras.clone()));
    }
    if let Some(access) = &body.access {
        write_record(piece, &Record::Access(access.clone()));
    }
}

/// Writes the entries after `last`. Returns the last key written if the chunk fills up, and `None` otherwise.
fn write_after<K: Ord + Clone, V: Clone>(
    piece: &mut Vec<u8>,
    map: &OrdMap<K, V>,
    last: &Option<K>,
    record: impl Fn(K, V) -> Record,
) -> Option<K> {
    let from = last.as_ref().map_or(Bound::Unbounded, Bound::Excluded);
    for (key, value) in map.range::<(Bound<&K>, Bound<&K>), K>((from, Bound::Unbounded)) {
        write_record(piece, &record(key.clone(), value.clone()));
        if piece.len() >= PIECE_LEN {
            return Some(key.clone());
        }
    }
    None
}

fn write_record(piece: &mut Vec<u8>, record: &Record) {
    let start = piece.len();
    piece.extend_from_slice(&[0; 4]);
    postcard::to_extend(record, piece).expect("records contain nothing that postcard cannot encode");
    let len = u32::try_from(piece.len() - start - 4).expect("a record is shorter than RECORD_LEN_MAX");
    piece[start..start + 4].copy_from_slice(&len.to_le_bytes());
}

impl LockTable {
    /// Captures the current state for serialization.
    pub fn snapshot(&self) -> SnapshotView {
        let header = Header {
            version: self.cluster.version,
            now: self.now,
            cluster: self.cluster.id,
            fence: if planted(Bug::FenceKeptInMemory) { self.highest_held() } else { self.counters.fence },
            ticket: self.counters.ticket,
            seq: self.counters.seq,
            nodes: self.cluster.nodes.clone(),
            locks: self.locks.len() as u64,
            tombstones: self.tombstones.map().len() as u64,
            many: self.many.records().len() as u64,
            sessions: self.sessions.live().len() as u64,
            ended_sessions: self.sessions.ended_map().len() as u64,
            events: self.history.kept().len() as u64,
            wall_clock: self.cluster.wall_clock.clone(),
        };
        let body = Body {
            locks: self.locks.clone(),
            tombstones: self.tombstones.map().clone(),
            many: self.many.records().clone(),
            sessions: self.sessions.live().clone(),
            ended_sessions: self.sessions.ended_map().clone(),
            events: self.history.kept().clone(),
            fence_advance_since_ms: self.cluster.fence_advance_since_ms,
            forced: self.sessions.forced.clone(),
            hold_limits: self.callers.hold_limits.clone(),
            keys: self.keys.entries.clone(),
            key_state: self.keys.state.clone(),
            activity: (self.cluster.version >= ClusterVersion::REPLICATED_ACTIVITY
                && self.activity != Activity::default())
            .then(|| Box::new(self.activity.clone())),
            access: (self.cluster.version >= ClusterVersion::ACCESS_CONTROL)
                .then(|| self.cluster.access.clone()),
            prefixes: self.cluster.prefixes.clone(),
            upstream: self.cluster.upstream.clone(),
            originals: self.cluster.originals.clone(),
            dismissed_attempts: self.dismissals.attempts.map().clone(),
            dismissing_runs: self.dismissals.runs.map().clone(),
            timed_attempts: self.periods.attempts.clone(),
            completed_holds: self.periods.completed.clone(),
            incomplete_runs: self.periods.incomplete.map().clone(),
            slow_runs: self.periods.slow.map().clone(),
        };
        SnapshotView { header, body, position: Position::Header }
    }

    /// A hash of the whole replicated state: equal on every replica that has applied the same log.
    ///
    /// Hashing a million locks takes about a second. Use [`SnapshotView::digest`] to avoid borrowing the table for that long.
    pub fn digest(&self) -> u64 {
        self.snapshot().digest()
    }
}
