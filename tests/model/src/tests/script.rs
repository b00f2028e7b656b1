//! Random scripts: what people, nodes and the leader do, and when.
//!
//! Deadlines, origins and fences are relative ("the next deadline"), so a script stays valid when shrinking removes a
//! step.

mod display;
mod retry;
mod sequences;
pub(crate) mod strategies;
pub(crate) mod transactions;

use holdfast_core::{
    AccessText, Acquire, AcquireMany, AcquireWithOptions, AttemptKey, AttemptRef, Batch, Caller, ClusterId,
    ClusterTime, ClusterVersion, Fence, HoldOptions, Intervention, Item, Limit, LockList, LockName,
    LockTable, Metadata, Op, Origin, Owner, Ownership, Permits, Prefix, Prefixes, Reason, SessionId,
    SessionKey, SessionRef, Share, StorageId, Ttl, Wait,
};

use crate::rules::Model;

pub(crate) const LOCKS: [&str; 3] = ["a", "b", "c"];
pub(crate) const CALLERS: [&str; 2] = ["billing", "reports"];
const PEOPLE: [&str; 5] = ["alice", "bob", "carol", "dave", "anonymous"];
/// The first is the usual metadata of an acquire, the second the conflicting one.
const VALUES: [&str; 4] = ["{}", "{\"odd\":1}", "null", "\"http://node/\""];
const TTLS: [u64; 5] = [100, 150, 500, 1_000, 80_000];
/// Delay, minimum and maximum hold, period.
const OPTIONS: [(u64, u64, Option<u64>, Option<u64>); 7] = [
    (300, 0, None, None),
    (3_000, 400, None, None),
    (0, 0, Some(700), None),
    (200, 0, None, Some(5_000)),
    (500, 200, Some(900), Some(1_500)),
    (2_000, 0, Some(120), None),
    (100, 600, None, Some(1_000)),
];
const WAITS: [u64; 6] = [0, 1, 100, 500, 3_000, 60_000];

/// When a step is taken.
#[derive(Clone, Copy, Debug)]
pub(crate) enum When {
    /// Milliseconds after the previous step.
    After(u64),
    /// An offset from the next deadline, in milliseconds.
    Deadline(i64),
    /// With a timestamp this many milliseconds in the past.
    Before(u64),
}

/// Identifies an attempt by lock and person. Each person has one token per lock.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Target {
    lock: usize,
    person: usize,
}

/// What is done in a step.
#[derive(Clone, Debug)]
pub(crate) enum Action {
    /// `conflict` changes a parameter that must stay the same for a token: 1 the owner, 2 the TTL, 3 the metadata, 4
    /// the share, 5 the options.
    Acquire {
        who: Target,
        session: Option<SessionUse>,
        with_options: bool,
        wait: usize,
        origin: Origin,
        conflict: usize,
    },
    Retry(retry::Retry),
    Renew {
        who: Target,
        ttl: Option<usize>,
    },
    Release {
        who: Target,
        done: bool,
    },
    /// An `origin` of `None` means the attempt's most recent request.
    Abandon {
        who: Target,
        origin: Option<Origin>,
    },
    /// `back` selects the grant: 0 is the lock's current grant, and n is the n-th most recent grant of any lock.
    Unclaim {
        lock: usize,
        back: u64,
    },
    NodeHeartbeat {
        node: u64,
        boot: u32,
    },
    Register {
        node: u64,
        storage: u128,
    },
    InitClusterId {
        cluster: u128,
    },
    SetLimit {
        lock: usize,
        limit: u64,
    },
    Proclaim {
        who: Target,
        value: usize,
    },
    /// Hands the lock over to a person. The highest number stands for an owner that never waits.
    HandOver {
        who: Target,
        to: usize,
    },
    /// `conflict` is as for a single lock, without metadata.
    AcquireMany {
        targets: ManyTarget,
        wait: usize,
        origin: Origin,
        conflict: usize,
    },
    /// With `named`, the request lists the locks. Otherwise it renews all locks of the attempt.
    RenewMany {
        targets: ManyTarget,
        named: bool,
        ttl: Option<usize>,
    },
    ReleaseMany {
        targets: ManyTarget,
        named: bool,
    },
    /// With `conflict`, the request uses a different TTL from the person's usual one.
    OpenSession {
        person: usize,
        conflict: bool,
    },
    RenewSession(SessionUse),
    EndSession(SessionUse),
    /// `back` is as in `Unclaim`.
    ForceRelease {
        lock: usize,
        back: u64,
    },
    ForceLeave {
        who: Target,
        reason: usize,
    },
    /// `back` is subtracted from the fence of the lock's completed run.
    ClearRun {
        lock: usize,
        back: u64,
    },
    RecordWallClock {
        unix_ms: u64,
    },
    /// A transition of the migration from Redis. An import uses the steps of the given transaction.
    Migrate {
        choice: usize,
        import: transactions::Planned,
    },
    SetEpoch {
        unix_ms: u64,
    },
    RaiseVersion {
        to: u16,
    },
    SetAccess {
        replaces: u64,
        text: usize,
    },
    /// The cluster owns every name except lock number `foreign`, if it exists. `age` is how old the replaced revision is.
    SetPrefixes {
        foreign: usize,
        age: u64,
        fences_above: u64,
    },
    Transact(transactions::Planned),
    Unreserve {
        person: usize,
    },
    /// `unseen` is the number of the newest attempts that the operator has not seen.
    ForceEndSession {
        session: SessionUse,
        unseen: Option<u64>,
    },
    /// Runs an action as a caller. At cluster version 1 the caller is omitted, as on a real node.
    AsCaller(Caller, Box<Action>),
    /// Sends an acquire with options as a campaign, once the cluster version allows that. Other actions are unchanged.
    AsCampaign(Box<Action>),
    /// Sends an acquire with options with the duration of its call, once the cluster version allows that.
    Timed(u64, Box<Action>),
}

/// Identifies a multi-lock attempt: an ordered subset of the locks, and a person, who reuses their single-lock token.
#[derive(Clone, Debug)]
pub(crate) struct ManyTarget {
    locks: Vec<usize>,
    person: usize,
}

impl ManyTarget {
    fn each(&self) -> impl Iterator<Item = Target> {
        let person = self.person;
        self.locks.iter().map(move |lock| Target { lock: *lock, person })
    }

    fn key(&self) -> AttemptKey {
        AttemptKey([200 + self.person as u8; 16])
    }

    fn parts(&self) -> Vec<AttemptRef> {
        self.each().map(|who| AttemptRef { lock: who.lock(), key: who.key() }).collect()
    }

    fn named(&self, named: bool) -> Option<LockList<AttemptRef>> {
        named.then(|| LockList::new(self.parts()).unwrap())
    }

    fn acquire(&self, wait: usize, origin: Origin, conflict: usize) -> AcquireMany {
        let item = |who: Target| Item {
            part: AttemptRef { lock: who.lock(), key: who.key() },
            share: if conflict == 4 { permits(2, 1) } else { who.share() },
        };
        AcquireMany {
            key: self.key(),
            items: LockList::new(self.each().map(item).collect()).unwrap(),
            owner: Owner::new(if conflict == 1 { "mallory" } else { PEOPLE[self.person] }).unwrap(),
            ttl: Ttl::from_ms(if conflict == 2 { 777 } else { TTLS[self.person % TTLS.len()] }).unwrap(),
            wait: Wait::from_ms(WAITS[wait]).unwrap(),
            origin,
        }
    }
}

/// Refers to the latest session of person `of`, using the token of person `by`.
#[derive(Clone, Copy, Debug)]
pub(crate) struct SessionUse {
    of: usize,
    by: usize,
}

impl SessionUse {
    fn session(self, model: &Model) -> SessionRef {
        let id = model.session_of(session_key(self.of)).unwrap_or(SessionId(77_777));
        SessionRef { id, key: session_key(self.by) }
    }
}

fn session_key(person: usize) -> SessionKey {
    SessionKey([person as u8; 16])
}

#[derive(Clone, Debug)]
pub(crate) struct Step {
    when: When,
    actions: Vec<Action>,
}

#[derive(Clone)]
pub(crate) struct Script {
    /// The cluster version before the first step.
    pub(crate) version: ClusterVersion,
    pub(crate) steps: Vec<Step>,
    /// The step after which a replica restores a snapshot.
    pub(crate) snapshot_after: usize,
}

impl Script {
    /// The table and the model before the first step.
    pub(crate) fn start(&self) -> (LockTable, Model) {
        let table = LockTable::default().at_version(self.version);
        let model = Model::founded_as(&table, []);
        (table, model)
    }
}

impl Step {
    /// The step's log entry, given the model's current state.
    pub(crate) fn batch(&self, model: &Model) -> Batch {
        let now = match self.when {
            When::After(ms) => model.now + ms,
            When::Deadline(beside) => model.next_due().unwrap_or(model.now).saturating_add_signed(beside),
            When::Before(ms) => model.now.saturating_sub(ms),
        };
        Batch { now: ClusterTime(now), ops: self.actions.iter().map(|action| action.op(model)).collect() }
    }
}

impl Target {
    fn lock(self) -> LockName {
        lock_name(self.lock)
    }

    fn key(self) -> AttemptKey {
        key(self.lock, self.person)
    }

    /// Lock `a` has readers and writers, `b` counts permits, and `c` is plain.
    fn share(self) -> Share {
        match self.lock {
            0 if self.person.is_multiple_of(2) => Share::Shared,
            1 => permits(3, 1 + self.person as u64 % 3),
            _ => Share::Exclusive,
        }
    }

    /// The options are fixed for each person and lock.
    fn options(self, conflict: usize) -> HoldOptions {
        let at = 2 * self.lock + self.person + usize::from(conflict == 5);
        let (delay_ms, min_hold_ms, max_hold_ms, period_ms) = OPTIONS[at % OPTIONS.len()];
        HoldOptions::new(delay_ms, min_hold_ms, max_hold_ms, period_ms).unwrap()
    }

    fn ttl(self) -> u64 {
        TTLS[(self.lock + self.person) % TTLS.len()]
    }
}

fn permits(limit: u64, taken: u64) -> Share {
    Share::Permits(Permits::new(limit, taken).unwrap())
}

pub(crate) fn lock_name(lock: usize) -> LockName {
    LockName::new(LOCKS[lock]).unwrap()
}

fn key(lock: usize, person: usize) -> AttemptKey {
    AttemptKey([(lock * 16 + person) as u8; 16])
}

/// The fence of the lock's current grant if `back` is 0, or else of the `back`-th most recent grant of any lock.
fn recent(model: &Model, lock: usize, back: u64) -> Fence {
    let current = model.holders(&lock_name(lock)).last().map_or(0, |(_, hold)| hold.fence);
    Fence(if back == 0 { current } else { (model.fence + 1).saturating_sub(back) })
}

fn intervention(reason: usize) -> Intervention {
    let reason = Reason::new(["stuck", "a mistake"][reason]).unwrap();
    Intervention { by: Owner::new("operator").unwrap(), reason }
}

fn owner(person: usize) -> &'static str {
    PEOPLE.get(person).copied().unwrap_or("nobody")
}

/// Every attempt there can be.
pub(crate) fn all_attempts() -> impl Iterator<Item = (LockName, AttemptKey)> {
    (0..LOCKS.len())
        .flat_map(|lock| (0..PEOPLE.len()).map(move |person| (lock_name(lock), key(lock, person))))
}

impl Action {
    fn op(&self, model: &Model) -> Op {
        match self {
            Self::Acquire { who, session, with_options, wait, origin, conflict } => {
                let metadata = VALUES[usize::from(*conflict == 3)];
                let acquire = Acquire {
                    lock: who.lock(),
                    key: who.key(),
                    owner: Owner::new(if *conflict == 1 { "mallory" } else { PEOPLE[who.person] }).unwrap(),
                    ttl: Ttl::from_ms(if *conflict == 2 { 777 } else { who.ttl() }).unwrap(),
                    wait: Wait::from_ms(WAITS[*wait]).unwrap(),
                    metadata: Metadata::new(metadata).unwrap(),
                    origin: *origin,
                };
                let share = if *conflict == 4 { permits(2, 1) } else { who.share() };
                if *with_options {
                    let session = session.map(|session_use| session_use.session(model));
                    let options = who.options(*conflict);
                    return Op::AcquireWithOptions(Box::new(AcquireWithOptions {
                        acquire,
                        share,
                        session,
                        options,
                    }));
                }
                match (session, share) {
                    (Some(session_use), share) => {
                        Op::AcquireInSession(acquire, share, session_use.session(model))
                    }
                    (None, Share::Exclusive) => Op::Acquire(acquire),
                    (None, share) => Op::AcquireShare(acquire, share),
                }
            }
            Self::Retry(retry) => retry.op(model),
            Self::Renew { who, ttl } => Op::Renew {
                lock: who.lock(),
                key: who.key(),
                ttl: ttl.map(|ttl| Ttl::from_ms(TTLS[ttl]).unwrap()),
            },
            Self::Release { who, done: false } => Op::Release { lock: who.lock(), key: who.key() },
            Self::Release { who, done: true } => Op::ReleaseDone { lock: who.lock(), key: who.key() },
            Self::Abandon { who, origin } => {
                let origin = origin.or_else(|| model.origin_of(&who.key()));
                let origin = origin.unwrap_or(Origin { node: 1, boot: 1, call: 1 });
                Op::Abandon { lock: who.lock(), key: who.key(), origin }
            }
            Self::Unclaim { lock, back } => {
                Op::Unclaim { lock: lock_name(*lock), fence: recent(model, *lock, *back) }
            }
            Self::ForceRelease { lock, back } => {
                let (lock, fence) = (lock_name(*lock), recent(model, *lock, *back));
                Op::ForceRelease { lock, fence, by: intervention(0) }
            }
            Self::ForceLeave { who, reason } => Op::ForceLeave {
                lock: who.lock(),
                owner: Owner::new(owner(who.person)).unwrap(),
                by: intervention(*reason),
            },
            Self::ClearRun { .. } if model.version.0 < 7 => {
                Op::RaiseVersion { to: ClusterVersion(model.version.0 + 1) }
            }
            Self::ClearRun { lock, back } => {
                let fence = model.done_of(&lock_name(*lock)).map_or(model.fence, |done| done.fence);
                Op::ClearRun { lock: lock_name(*lock), fence: Fence(fence.saturating_sub(*back)) }
            }
            Self::SetAccess { .. } if model.version.0 < 2 => Op::RaiseVersion { to: ClusterVersion::SECOND },
            Self::SetAccess { replaces, text } => {
                Op::SetAccess { replaces: *replaces, text: AccessText::new(VALUES[*text]).unwrap() }
            }
            Self::SetPrefixes { .. }
            | Self::Transact(_)
            | Self::Unreserve { .. }
            | Self::ForceEndSession { .. }
                if model.version.0 < 3 =>
            {
                Op::RaiseVersion { to: ClusterVersion::THIRD }
            }
            Self::Transact(planned) => planned.op(model),
            Self::Unreserve { person } => Op::Unreserve(transactions::call_of(*person)),
            Self::ForceEndSession { session, unseen } => Op::ForceEndSession {
                id: session.session(model).id,
                last_ticket: unseen.map(|unseen| model.numbers.saturating_sub(unseen)),
                by: intervention(0),
            },
            Self::SetPrefixes { foreign, age, fences_above } => {
                let except =
                    LOCKS.get(*foreign).map(|name| (Prefix::parse(name).unwrap(), Ownership::Foreign));
                Op::SetPrefixes {
                    replaces: model.prefixes.revision.saturating_sub(*age),
                    prefixes: Prefixes::new(except.into_iter().chain([(Prefix::default(), Ownership::Own)]))
                        .unwrap(),
                    fences_above: Fence(*fences_above),
                }
            }
            Self::AsCaller(_, action) if model.version.0 < 2 => action.op(model),
            Self::AsCaller(caller, action) => {
                Op::AsCaller { caller: caller.clone(), op: Box::new(action.op(model)) }
            }
            Self::AsCampaign(action) => match action.op(model) {
                Op::AcquireWithOptions(attempt) if model.version >= ClusterVersion::CAMPAIGNS => {
                    Op::Campaign(attempt)
                }
                op => op,
            },
            Self::Timed(elapsed_ms, action) => match action.op(model) {
                Op::AcquireWithOptions(attempt) if model.version >= ClusterVersion::CALL_TIMES => {
                    Op::AcquireRun(attempt, *elapsed_ms)
                }
                op => op,
            },
            Self::SetEpoch { .. } | Self::Migrate { .. } if model.version.0 < 4 => {
                Op::RaiseVersion { to: ClusterVersion::FOURTH }
            }
            Self::Migrate { choice, .. } if model.version.0 < 5 && choice % 4 == 0 => {
                Op::RaiseVersion { to: ClusterVersion::FIFTH }
            }
            Self::Migrate { choice, import } => import.transition(model, *choice),
            Self::SetEpoch { unix_ms } => Op::SetEpoch { unix_ms: *unix_ms },
            Self::RecordWallClock { unix_ms } => Op::RecordWallClock { unix_ms: *unix_ms },
            Self::RaiseVersion { to } => Op::RaiseVersion { to: ClusterVersion(*to) },
            Self::NodeHeartbeat { node, boot } => Op::NodeHeartbeat { node: *node, boot: *boot },
            Self::Register { node, storage } => Op::Register { node: *node, storage: StorageId(*storage) },
            Self::InitClusterId { cluster } => Op::InitClusterId { cluster: ClusterId(*cluster) },
            Self::SetLimit { lock, limit } => {
                Op::SetLimit { lock: lock_name(*lock), limit: Limit::new(*limit).unwrap() }
            }
            Self::Proclaim { who, value } => Op::Proclaim {
                lock: who.lock(),
                key: who.key(),
                metadata: Metadata::new(VALUES[*value]).unwrap(),
            },
            Self::HandOver { who, to } => {
                Op::HandOver { lock: who.lock(), key: who.key(), to: Owner::new(owner(*to)).unwrap() }
            }
            Self::AcquireMany { targets, .. } if model.has_faulty_retry(targets.key()) => {
                Op::RaiseVersion { to: ClusterVersion::CONSISTENT_GRANT_ORDER }
            }
            Self::AcquireMany { targets, wait, origin, conflict } => {
                Op::AcquireMany(targets.acquire(*wait, *origin, *conflict))
            }
            Self::RenewMany { targets, named, ttl } => Op::RenewMany {
                key: targets.key(),
                named: targets.named(*named),
                ttl: ttl.map(|ttl| Ttl::from_ms(TTLS[ttl]).unwrap()),
            },
            Self::ReleaseMany { targets, named } => {
                Op::ReleaseMany { key: targets.key(), named: targets.named(*named) }
            }
            Self::OpenSession { person, conflict } => Op::OpenSession {
                key: session_key(*person),
                owner: Owner::new(PEOPLE[*person]).unwrap(),
                ttl: Ttl::from_ms(if *conflict { 777 } else { TTLS[*person] }).unwrap(),
            },
            Self::RenewSession(session_use) => Op::RenewSession(session_use.session(model)),
            Self::EndSession(session_use) => Op::EndSession(session_use.session(model)),
        }
    }
}
