//! Drafts: private copies of the key space that record what commands read and write.
//!
//! Reading a key records its version as a commit condition. Writes go to an overlay, where later commands in
//! the same draft see them. Rolling back discards writes but keeps conditions, because the error that the
//! client receives may depend on those reads.
//!
//! Conditions cannot cover scans or reads of the clock. The result of such a draft is valid only if it
//! started after a Raft read index: see [`Draft::needs_read_index`].

use std::collections::BTreeMap;

use imbl::OrdMap;
use triomphe::Arc;

use crate::keys::budget::Budget;
use crate::keys::overlay::{Base, Overlay};
use crate::keys::size::{ITEM_BYTES, Size, size_of_effect};
use crate::keys::space::Entries;
use crate::locks::hold::Hold;
use crate::locks::lock::Lock;
use crate::locks::presence::Nodes;
use crate::sessions::session::Session;
use crate::time::units::ClusterTime;
use crate::transactions::effect::{Change, Effect, Refusal};
use crate::transactions::entry::{Entry, RedisLock};
use crate::transactions::key::{DATABASES, Key};
use crate::transactions::transaction::{ClockReading, Condition, Proposal, Step};
use crate::transactions::upstream::UpstreamState;
use crate::transactions::value::Value;
use crate::values::ids::{Fence, SessionId};
use crate::values::owner::Owner;
use crate::values::prefixes::Prefixes;
use crate::values::text::LockName;
use crate::values::version::ClusterVersion;
use crate::values::work;

/// The approximate memory used by a condition, excluding the key's name.
const READ_MEMORY_BYTES: usize = 96;
/// The first placeholder fence for uncommitted Redis locks. It is above every real fence.
pub(super) const FIRST_FENCE: Fence = Fence(Fence::MAX.0 + 1);

/// The key space at one revision, with uncommitted effects. It shares its memory with the table.
#[derive(Clone, Debug)]
pub struct Draft {
    /// The base state, shared with forks of this draft.
    pub(super) source: Arc<Source>,
    pub(super) overlay: Overlay,
    pub(super) steps: Vec<Step>,
    reads: BTreeMap<Key, Read>,
    pub(super) read_bytes: usize,
    size: Size,
    /// Counts the calls of [`Draft::begin_command`].
    pub(super) command: u32,
    /// Whether the draft has read the clock or a TTL.
    reads_clock: bool,
    reads_unix_time: bool,
    pub(super) budget: Budget,
    is_abandoned: bool,
    /// Whether the draft has made a read that no commit condition covers.
    pub(super) reads_all: bool,
    /// The earliest expiry among the entries read.
    pub(super) first_deadline: Option<ClusterTime>,
}

/// The copy of the table that a draft starts from.
#[derive(Debug)]
pub(crate) struct Source {
    pub(crate) version: ClusterVersion,
    pub(crate) entries: Entries,
    pub(crate) locks: OrdMap<LockName, Arc<Lock>>,
    pub(crate) sessions: OrdMap<SessionId, Session>,
    pub(crate) nodes: Nodes,
    pub(crate) prefixes: Prefixes,
    pub(crate) now: ClusterTime,
    pub(crate) epoch_unix_ms: u64,
    pub(crate) revision: u64,
    pub(crate) lens: [u32; DATABASES as usize],
    pub(crate) next_due: Option<ClusterTime>,
    pub(crate) bytes: u64,
    pub(crate) upstream: Arc<UpstreamState>,
}

#[derive(Clone, Copy, Debug)]
struct Read {
    condition: Condition,
    /// The last command that read the key with `get` rather than `peek`.
    looked_in: Option<u32>,
    /// The last command that read the key with either `get` or `peek`.
    read_in: u32,
}

/// What a read finds.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Found {
    /// There is no such key.
    Absent,
    /// The key's value.
    Value(Value),
    /// A lock with this name is held over HTTP, delayed, or reserved for a waiter, so the key is read-only.
    Locked,
}

/// The remaining TTL of a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TimeLeft {
    /// There is no such key.
    Absent,
    /// It has no TTL.
    Forever,
    /// The remaining TTL in milliseconds, at least 1.
    Ms(u64),
}

/// The fence of a Redis lock.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RedisLockFence {
    /// The Redis lock is committed.
    Known(Fence),
    /// The Redis lock is uncommitted. Its fence is assigned when the transaction commits.
    AfterCommit,
}

/// A key's version for `WATCH`. It detects any change, unless an absent key was created and then removed again.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Stamp(Option<u64>, bool);

/// A position in a draft's effects.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Checkpoint {
    pub(super) steps: usize,
    pub(super) bytes: u64,
    pub(super) next_fence: Fence,
}

impl Source {
    pub(super) fn base(&self) -> Base<'_> {
        Base {
            entries: &self.entries,
            locks: &self.locks,
            nodes: &self.nodes,
            prefixes: &self.prefixes,
            now: self.now,
        }
    }
}

impl Draft {
    pub(crate) fn new(source: Source, now: ClusterTime, bytes_max: u64) -> Self {
        let next_redis_lock =
            RedisLock { fence: FIRST_FENCE, owner: Owner::PLAIN_KEY, granted_at: now, connection: 0 };
        let bytes = source.bytes;
        let version = source.revision + 1;
        Self {
            source: Arc::new(source),
            overlay: Overlay {
                written: BTreeMap::new(),
                bytes,
                bytes_max,
                version,
                now,
                next_redis_lock,
                caller: None,
            },
            steps: Vec::new(),
            reads: BTreeMap::new(),
            read_bytes: 0,
            size: Size::default(),
            command: 0,
            reads_clock: false,
            reads_unix_time: false,
            budget: Budget::default(),
            is_abandoned: false,
            reads_all: false,
            first_deadline: None,
        }
    }

    /// Reads a key for the client. If the same command then creates the key, it counts as a Redis lock.
    pub fn get(&mut self, key: &Key) -> Found {
        self.read(key, Some(self.command))
    }

    /// Reads a key only to compute a write or its reply, as `DEL`, `INCR`, `HSET` and `SET XX` do.
    pub fn peek(&mut self, key: &Key) -> Found {
        self.read(key, None)
    }

    /// Reads a key like [`Draft::get`], for `WATCH`.
    pub fn stamp(&mut self, key: &Key) -> Stamp {
        let is_locked = self.get(key) == Found::Locked;
        Stamp(self.entry(key).map(|entry| entry.version), is_locked)
    }

    /// Reads a key's remaining TTL. For an HTTP lock, this is the time until its last lease or its delay
    /// ends.
    pub fn time_left(&mut self, key: &Key) -> TimeLeft {
        let until = match self.peek(key) {
            Found::Absent => return TimeLeft::Absent,
            Found::Value(_) => self.entry(key).and_then(Entry::deadline),
            Found::Locked => {
                let lock = self.source.base().lock_in_use(key);
                self.budget.count(work::VISIT * lock.map_or(0, |lock| lock.holders.len() as u64));
                lock.map(|lock| self.end_of(lock))
            }
        };
        self.reads_clock |= until.is_some();
        until.map_or(TimeLeft::Forever, |until| TimeLeft::Ms(until.since(self.overlay.now).max(1)))
    }

    /// The deadline of a key that has been read, if a client specified it as a Unix time.
    pub fn named_deadline(&self, key: &Key) -> Option<u64> {
        Some(self.entry(key)?.extras.expires_unix_ms?.get())
    }

    /// Reads the fence of a Redis lock. None if the key was not acquired as a lock.
    pub fn fence(&mut self, key: &Key) -> Option<RedisLockFence> {
        self.peek(key);
        let fence = self.entry(key)?.fence()?;
        Some(if fence < FIRST_FENCE { RedisLockFence::Known(fence) } else { RedisLockFence::AfterCommit })
    }

    /// The earlier of cluster time and the wall clock. A client may have computed an absolute deadline from
    /// either, and using the earlier one ensures that the key does not expire too soon.
    pub fn earlier_clock_ms(&mut self, wall_clock_ms: u64) -> u64 {
        self.now_unix_ms().min(wall_clock_ms)
    }

    /// Cluster time in milliseconds since 1970, the same throughout the draft. Reading it costs a read round.
    pub fn now_unix_ms(&mut self) -> u64 {
        self.reads_clock = true;
        self.reads_unix_time = true;
        self.source.epoch_unix_ms.saturating_add(self.overlay.now.0)
    }

    /// Requires the draft to include every write that was acknowledged before the request arrived.
    pub fn require_read_index(&mut self) {
        self.reads_all = true;
    }

    /// Applies an effect to the draft. Only [`Change::Set`] does not read its key.
    pub fn apply(&mut self, effect: Effect) -> Result<(), Refusal> {
        let key = effect.key().cloned();
        let size = self.size.with(&effect);
        let is_blind = matches!(effect, Effect::Write(_, Change::Set(..)));
        let was_absent = key.as_ref().is_some_and(|key| !is_blind && self.peek(key) == Found::Absent);
        if !size.fits(self.read_bytes) {
            return Err(self.budget.overflow(Refusal::TransactionTooLarge));
        }
        let work = self.work_of(&effect);
        self.spend(work)?;
        let read = key.as_ref().and_then(|key| self.reads.get(key));
        let step = Step { effect, has_looked: read.is_some_and(|read| read.looked_in == Some(self.command)) };
        if let Err(refusal) = self.stage(&step) {
            self.reads_all |= matches!(refusal, Refusal::SpaceFull(_) | Refusal::WrongCluster);
            self.budget.has_met_full_space |= matches!(refusal, Refusal::SpaceFull(_));
            // The refusal may depend on the key, so the key becomes a condition.
            if let Some(key) = &key {
                self.peek(key);
            }
            return Err(refusal);
        }
        // Removing from an absent key needs no log entry.
        let stays_absent = was_absent && key.is_some_and(|key| self.entry(&key).is_none());
        if !stays_absent {
            self.size = size;
            self.budget.of_effects += work;
            self.steps.push(step);
        }
        Ok(())
    }

    /// Starts the next command of a pipeline. Reads by earlier commands do not turn its writes into Redis locks.
    pub fn begin_command(&mut self) {
        self.command += 1;
    }

    /// The keys without a committed entry that the current command has read or written. May contain duplicates.
    pub fn absent_keys(&self, start: Checkpoint) -> impl Iterator<Item = &Key> {
        let read = self.reads.iter().filter(|(_, read)| read.read_in == self.command).map(|(key, _)| key);
        let written = self.effects_since(start).filter_map(Effect::key);
        read.chain(written)
            .filter(|key| !self.source.entries.contains_key(*key) && self.base().lock_in_use(key).is_none())
    }

    /// The position to which [`Draft::roll_back`] returns.
    pub fn checkpoint(&self) -> Checkpoint {
        Checkpoint {
            steps: self.steps.len(),
            bytes: self.overlay.bytes,
            next_fence: self.overlay.next_redis_lock.fence,
        }
    }

    /// Undoes the effects since the checkpoint. What was read remains a condition.
    pub fn roll_back(&mut self, Checkpoint { steps: len, .. }: Checkpoint) {
        if len >= self.steps.len() {
            return;
        }
        let mut steps = std::mem::take(&mut self.steps);
        steps.truncate(len);
        self.overlay.written.clear();
        self.overlay.bytes = self.source.bytes;
        self.overlay.next_redis_lock.fence = FIRST_FENCE;
        self.budget.of_effects = 0;
        for step in &steps {
            self.budget.of_effects += self.work_of(&step.effect);
            self.stage(step).expect("the step succeeded before");
        }
        self.budget.count(self.budget.of_effects);
        self.size = steps.iter().fold(Size::default(), |size, step| size.with(&step.effect));
        self.steps = steps;
    }

    /// Discards the draft. It is never committed or validated, so its result must not reach a client.
    pub fn abandon(&mut self) {
        self.is_abandoned = true;
    }

    /// Whether [`Draft::abandon`] was called.
    pub fn is_abandoned(&self) -> bool {
        self.is_abandoned
    }

    /// A copy for a run that may have to be thrown away. The copying counts as work.
    pub fn fork(&mut self) -> Self {
        self.budget.count(work::VISIT * (self.reads.len() + self.steps.len()) as u64);
        self.clone()
    }

    /// Whether no key was read, so that no concurrent write can invalidate it.
    pub fn is_blind(&self) -> bool {
        self.reads.is_empty()
    }

    /// The version that the cluster is at.
    pub fn version(&self) -> ClusterVersion {
        self.source.version
    }

    /// The revision that the draft starts from. Changes with a higher one are later.
    pub fn revision(&self) -> u64 {
        self.source.revision
    }

    /// The owner, connection and age in milliseconds of a committed Redis lock. This adds no commit condition.
    pub fn taker(&self, key: &Key) -> Option<(&Owner, u64, u64)> {
        let redis_lock = self.source.entries.get(key)?.redis_lock.as_ref()?;
        Some((&redis_lock.owner, redis_lock.connection, self.overlay.now.since(redis_lock.granted_at)))
    }

    /// Whether the draft has read a committed Redis lock by name.
    pub fn has_read_a_redis_lock(&self) -> bool {
        self.reads.keys().any(|key| self.taker(key).is_some())
    }

    /// Whether it has called [`Draft::now_unix_ms`].
    pub fn reads_unix_time(&self) -> bool {
        self.reads_unix_time
    }

    /// Whether the draft must start after a read index, because its conditions do not cover all its reads.
    pub fn needs_read_index(&self) -> bool {
        self.reads_clock || self.reads_all
    }

    /// The earliest expiry among the keys read. The draft's reads are stale from that time.
    pub fn first_deadline(&self) -> Option<ClusterTime> {
        self.first_deadline
    }

    /// Converts the reads and writes into a proposal. The size limit does not apply to read-only drafts.
    pub fn into_proposal(self) -> Result<Proposal, Refusal> {
        if self.has_effects() && !self.size.fits(self.read_bytes) {
            return Err(Refusal::TransactionTooLarge);
        }
        let clock = ClockReading { now: self.overlay.now, epoch_unix_ms: self.source.epoch_unix_ms };
        Ok(Proposal {
            conditions: self.reads.into_iter().map(|(key, read)| (key, read.condition)).collect(),
            clock: self.reads_clock.then_some(clock),
            steps: self.steps,
            bytes_max: self.overlay.bytes_max,
        })
    }

    pub(super) fn base(&self) -> Base<'_> {
        self.source.base()
    }

    pub(super) fn entry(&self, key: &Key) -> Option<&Entry> {
        self.overlay.get(self.base(), key)
    }

    fn work_of(&self, effect: &Effect) -> u64 {
        let of_value = match effect {
            Effect::Write(key, change) => self.entry(key).map_or(0, |entry| entry.work_of(change)),
            Effect::Publish { .. } | Effect::Flush(_) => 0,
        };
        work::WRITE + work::of_bytes(size_of_effect(effect)) + of_value
    }

    fn stage(&mut self, step: &Step) -> Result<(), Refusal> {
        self.overlay.apply(self.source.base(), step, |_, _| {})
    }

    /// Reads a key and records its current version as a commit condition.
    fn read(&mut self, key: &Key, looked_in: Option<u32>) -> Found {
        self.budget.count(work::READ + work::of_bytes(key.name().len()) / 8);
        let committed = self.source.entries.get(key);
        let entry = self.overlay.written.get(key).map_or(committed, Option::as_ref);
        let found = self.found(key, entry.map(|entry| &**entry));
        let is_locked = entry.is_none().then_some(found == Found::Locked);
        let read = self.reads.entry(key.clone()).or_insert_with(|| {
            let deadline = committed.and_then(|entry| entry.deadline());
            self.first_deadline = self.first_deadline.into_iter().chain(deadline).min();
            self.budget.count(work::of_bytes(READ_MEMORY_BYTES + key.name().len()));
            self.read_bytes += ITEM_BYTES + key.name().len();
            let version = committed.map(|entry| entry.version);
            Read { condition: Condition { version, is_locked }, looked_in, read_in: self.command }
        });
        read.read_in = self.command;
        read.condition.is_locked = read.condition.is_locked.or(is_locked);
        read.looked_in = looked_in.or(read.looked_in);
        found
    }

    /// Looks at a key that a scan has found. This adds no condition.
    pub fn find(&self, key: &Key) -> Found {
        self.found(key, self.entry(key))
    }

    /// Whether a key that has been read is a list.
    pub fn is_list(&self, key: &Key) -> bool {
        self.entry(key).is_some_and(Entry::is_list)
    }

    fn found(&self, key: &Key, entry: Option<&Entry>) -> Found {
        match entry {
            Some(entry) => Found::Value(entry.value.clone()),
            None if self.base().lock_in_use(key).is_some() => Found::Locked,
            None => Found::Absent,
        }
    }

    /// When the lock's last lease or its delay ends. The end is unknown for a lock that is only reserved for a waiter.
    fn end_of(&self, lock: &Lock) -> ClusterTime {
        /// The TTL reported for such a lock. Clients check again after this time.
        const UNKNOWN_MS: u64 = 1_000;
        let end_of_hold = |hold: &Hold| {
            let session = hold.lease.session().and_then(|session| self.source.sessions.get(&session));
            session.map(|session| session.span.deadline).into_iter().chain(hold.own_deadline()).min()
        };
        let ends = lock.holders.iter().filter_map(end_of_hold).chain(lock.delayed_until());
        ends.max().unwrap_or(self.overlay.now.after(UNKNOWN_MS))
    }
}
