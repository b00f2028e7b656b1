//! The commands of the replicated log.

use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::events::event::Intervention;
use crate::time::hold_options::HoldOptions;
use crate::time::units::{ClusterTime, Ttl, Wait};
use crate::transactions::effect::Effect;
use crate::transactions::transaction::{CallId, Transaction};
use crate::transactions::upstream::{Reach, Traffic, UpstreamChange};
use crate::values::access::AccessText;
use crate::values::caller::Caller;
use crate::values::ids::{AttemptKey, ClusterId, Fence, NodeId, Origin, SessionId, SessionKey, StorageId};
use crate::values::lock_list::{AttemptRef, Item, LockList};
use crate::values::owner::Owner;
use crate::values::prefixes::Prefixes;
use crate::values::share::{Limit, Share};
use crate::values::text::{LockName, Metadata};
use crate::values::version::ClusterVersion;

/// A command. The order of the variants is the encoding: append, never insert or reorder.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Op {
    /// Acquire the lock if it is free. Otherwise join the queue, unless the wait is zero.
    Acquire(Acquire),
    /// Reset the lease's remaining time to its TTL.
    Renew {
        /// The lock.
        lock: LockName,
        /// The attempt that holds it.
        key: AttemptKey,
        /// The new TTL, or `None` to keep the current TTL.
        ttl: Option<Ttl>,
    },
    /// Release this attempt's hold, or remove it from the queue.
    Release {
        /// The lock.
        lock: LockName,
        /// The attempt.
        key: AttemptKey,
    },
    /// Cancel the wait or release the hold of a request whose client disconnected before the response.
    Abandon {
        /// The lock.
        lock: LockName,
        /// The attempt.
        key: AttemptKey,
        /// The abandoned request. The attempt is kept if it has another request.
        origin: Origin,
    },
    /// This grant from the queue was not claimed: the attempt goes back to its place, and its node counts as absent.
    ///
    /// Only the leader that made the grant may propose this, in the same term, before it has confirmed the grant. It
    /// is rejected if the grant was delivered in the meantime.
    Unclaim {
        /// The lock.
        lock: LockName,
        /// The grant.
        fence: Fence,
    },
    /// Keep all waiters of this node present.
    NodeHeartbeat {
        /// The node.
        node: NodeId,
        /// The node's boot count.
        boot: u32,
    },
    /// Bind a node id permanently to a data directory.
    Register {
        /// The node.
        node: NodeId,
        /// Its data directory.
        storage: StorageId,
    },
    /// Set the cluster id, unless it is set.
    InitClusterId {
        /// The identity.
        cluster: ClusterId,
    },
    /// Like [`Op::Acquire`], for shared mode or semaphore permits.
    AcquireShare(Acquire, Share),
    /// Change the number of permits of a lock that has a limit.
    SetLimit {
        /// The lock.
        lock: LockName,
        /// The new limit.
        limit: Limit,
    },
    /// Replace the holder's metadata.
    Proclaim {
        /// The lock.
        lock: LockName,
        /// The attempt that holds it.
        key: AttemptKey,
        /// The new metadata.
        metadata: Metadata,
    },
    /// Pass the lock from its holder to a chosen waiter, ahead of the queue.
    HandOver {
        /// The lock.
        lock: LockName,
        /// The attempt that holds it.
        key: AttemptKey,
        /// The first present waiter with this label gets the lock.
        to: Owner,
    },
    /// Acquire all the locks if they are free. Otherwise queue for all of them, unless the wait is zero.
    AcquireMany(AcquireMany),
    /// Like [`Op::Renew`], for multiple locks.
    RenewMany {
        /// The key of the multi-lock attempt.
        key: AttemptKey,
        /// The locks to renew, or `None` for all locks that the attempt holds.
        named: Option<LockList<AttemptRef>>,
        /// The new TTL, or `None` to keep the current TTLs.
        ttl: Option<Ttl>,
    },
    /// Like [`Op::Release`], for multiple locks.
    ReleaseMany {
        /// The key of the multi-lock attempt.
        key: AttemptKey,
        /// The locks to release, or `None` for all locks that the attempt holds or waits for.
        named: Option<LockList<AttemptRef>>,
    },
    /// Like [`Op::AcquireShare`], but the session's lease replaces the attempt's TTL.
    AcquireInSession(Acquire, Share, SessionRef),
    /// Open a session, or find the one that this key has opened.
    OpenSession {
        /// The hash of the session's token, which makes retries idempotent.
        key: SessionKey,
        /// Public label.
        owner: Owner,
        /// How long the session lasts without renewal.
        ttl: Ttl,
    },
    /// Reset the session's remaining time to its TTL.
    RenewSession(SessionRef),
    /// Release all of the session's locks and cancel all of its waits.
    EndSession(SessionRef),
    /// Revoke a hold on behalf of an operator.
    ForceRelease {
        /// The lock.
        lock: LockName,
        /// The fence of the hold to revoke.
        fence: Fence,
        /// The operator and the reason.
        by: Intervention,
    },
    /// An operator removes an owner's waiters from the queue.
    ForceLeave {
        /// The lock.
        lock: LockName,
        /// The owner whose waiters are removed.
        owner: Owner,
        /// The operator and the reason.
        by: Intervention,
    },
    /// Record the leader's wall clock. It is used for display only.
    RecordWallClock {
        /// In milliseconds since 1970.
        unix_ms: u64,
    },
    /// Like [`Op::AcquireShare`] or [`Op::AcquireInSession`], with options.
    AcquireWithOptions(Box<AcquireWithOptions>),
    /// Like [`Op::Release`], and mark the run as completed.
    ReleaseDone {
        /// The lock.
        lock: LockName,
        /// The attempt.
        key: AttemptKey,
    },
    /// Raise the cluster version. Every member must support the new one.
    RaiseVersion {
        /// The new version.
        to: ClusterVersion,
    },
    /// The wall clock of a reseeded cluster's first leader, which bounds how long the old cluster may have run. It
    /// applies before the rest of its batch. Only the first one has an effect.
    AdvanceFences {
        /// In milliseconds since 1970.
        unix_ms: u64,
    },
    /// Replace the access policy, if it is still at this revision.
    SetAccess {
        /// The revision that the new policy replaces.
        replaces: u64,
        /// The new policy.
        text: AccessText,
    },
    /// An acquire, or the opening of a session, by an authenticated caller.
    AsCaller {
        /// The caller and its quota.
        caller: Caller,
        /// The command. It must not be another `AsCaller`.
        #[serde(with = "inner_op")]
        op: Box<Op>,
    },
    /// Change keys and publish messages, if what was read is unchanged.
    Transact(Box<Transaction>),
    /// Release the key reservation of a request that finished without committing.
    Unreserve(CallId),
    /// An operator ends a session with all its holds and waits.
    ForceEndSession {
        /// The session.
        id: SessionId,
        /// Do nothing if the session has an attempt that is newer than this [`crate::LockTable::last_ticket`].
        last_ticket: Option<u64>,
        /// The operator and the reason.
        by: Intervention,
    },
    /// Count refusals that a node returned without writing to the log. This changes no lock.
    CountRefusals(RefusalReport),
    /// Replace the prefixes that the cluster owns, if they are still at this revision.
    SetPrefixes {
        /// The revision that the new prefixes replace.
        replaces: u64,
        /// The new prefixes.
        prefixes: Prefixes,
        /// All later fences are higher.
        fences_above: Fence,
    },
    /// Like [`Op::Transact`], by a caller whose keys have a quota.
    TransactWithQuota {
        /// The transaction.
        transaction: Box<Transaction>,
        /// The caller's quota for keys, in bytes.
        key_bytes: u64,
    },
    /// Correct the Unix time of the key space: immediately if it is behind, and slowly if it is ahead.
    SetEpoch {
        /// The Unix time of cluster time 0, by the wall clocks of a quorum.
        unix_ms: u64,
    },
    /// Advance the migration from Redis. The verdict carries the revision of the migration state.
    ChangeUpstream(Box<UpstreamChange>),
    /// Records traffic that was forwarded to the upstream Redis.
    NoteTraffic(Box<Traffic>),
    /// Records the databases and channels that forwarded commands wrote to.
    NoteReach(Box<Reach>),
    /// Forget a completed run on behalf of an operator, so that the job can run again before its period ends.
    ClearRun {
        /// The lock.
        lock: LockName,
        /// The fence of the run, which keeps a retry from clearing a newer run.
        fence: Fence,
    },
    /// Like [`Op::AcquireWithOptions`], for the leadership of an election. Deadlock detection ignores its wait.
    Campaign(Box<AcquireWithOptions>),
    /// Like [`Op::AcquireWithOptions`], for a `once` request whose call began this many milliseconds ago.
    AcquireRun(Box<AcquireWithOptions>, u64),
}

/// The refusals that a node has answered from its own state since its last report.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RefusalReport {
    /// The node.
    pub node: NodeId,
    /// Differs from the id of the node's previous report, so that duplicates can be ignored.
    pub id: u64,
    /// Each lock, who was refused last, and the number of refusals.
    pub locks: Vec<(LockName, Owner, u64)>,
    /// The number of refusals for locks that did not fit in the report.
    pub unnamed: u64,
}

/// An attempt with hold options.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AcquireWithOptions {
    /// The attempt. A session replaces its TTL.
    pub acquire: Acquire,
    /// The lock mode: exclusive, shared, or a number of permits.
    pub share: Share,
    /// The session that provides the lease, if any.
    pub session: Option<SessionRef>,
    /// The options.
    pub options: HoldOptions,
}

/// A session's id, with the proof that the client owns it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SessionRef {
    /// The session id.
    pub id: SessionId,
    /// The hash of the token that the client presented.
    pub key: SessionKey,
}

/// One attempt to acquire a lock.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Acquire {
    /// The lock.
    pub lock: LockName,
    /// Identifies the attempt, which makes retries idempotent.
    pub key: AttemptKey,
    /// Public label.
    pub owner: Owner,
    /// The TTL of the lease.
    pub ttl: Ttl,
    /// How long to wait in the queue, from the moment the leader took the request.
    pub wait: Wait,
    /// The holder's metadata.
    pub metadata: Metadata,
    /// Where the client is connected.
    pub origin: Origin,
}

/// One attempt to acquire many locks, all or none.
///
/// Abandon and unclaim identify it by its first lock.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AcquireMany {
    /// The idempotency key of the whole attempt. It differs from the attempt's key at each lock.
    pub key: AttemptKey,
    /// The locks.
    pub items: LockList<Item>,
    /// Public label.
    pub owner: Owner,
    /// The TTL of the leases.
    pub ttl: Ttl,
    /// How long to wait in the queues, from the moment the leader took the request.
    pub wait: Wait,
    /// Where the client is connected.
    pub origin: Origin,
}

/// One entry of the replicated log: a list of commands and the leader's timestamp.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Batch {
    /// The leader's cluster time. Replicas never read a clock of their own.
    pub now: ClusterTime,
    /// The commands, in the order in which they are applied.
    pub ops: Vec<Op>,
}

impl Op {
    /// The cluster version that introduced the command. The command must not enter the log before it.
    ///
    /// A new variant of a type inside a command needs its version here, too.
    pub fn since(&self) -> ClusterVersion {
        match self {
            Self::Acquire(_)
            | Self::Renew { .. }
            | Self::Release { .. }
            | Self::Abandon { .. }
            | Self::Unclaim { .. }
            | Self::NodeHeartbeat { .. }
            | Self::Register { .. }
            | Self::InitClusterId { .. }
            | Self::AcquireShare(..)
            | Self::SetLimit { .. }
            | Self::Proclaim { .. }
            | Self::HandOver { .. }
            | Self::AcquireMany(_)
            | Self::RenewMany { .. }
            | Self::ReleaseMany { .. }
            | Self::AcquireInSession(..)
            | Self::OpenSession { .. }
            | Self::RenewSession(_)
            | Self::EndSession(_)
            | Self::ForceRelease { .. }
            | Self::ForceLeave { .. }
            | Self::RecordWallClock { .. }
            | Self::AcquireWithOptions(_)
            | Self::ReleaseDone { .. }
            | Self::RaiseVersion { .. }
            | Self::AdvanceFences { .. } => ClusterVersion::FIRST,
            Self::SetAccess { .. } => ClusterVersion::ACCESS_CONTROL,
            Self::AsCaller { op, .. } => op.since().max(ClusterVersion::ACCESS_CONTROL),
            Self::Transact(transaction) => {
                transaction.proposal.effects().map(Effect::since).fold(ClusterVersion::KEY_SPACE, Ord::max)
            }
            Self::Unreserve(_) => ClusterVersion::KEY_SPACE,
            Self::ForceEndSession { .. } => ClusterVersion::FORCE_END_SESSION,
            Self::CountRefusals(_) => ClusterVersion::REPLICATED_ACTIVITY,
            Self::SetPrefixes { .. } => ClusterVersion::OWNED_PREFIXES,
            Self::TransactWithQuota { .. } => ClusterVersion::KEY_QUOTAS,
            Self::SetEpoch { .. } => ClusterVersion::QUORUM_TIME,
            Self::NoteTraffic(_) => ClusterVersion::REDIS_MIGRATION,
            Self::ChangeUpstream(change) => change.transition.since(),
            Self::NoteReach(_) => ClusterVersion::MIGRATION_RECORDS,
            Self::ClearRun { .. } => ClusterVersion::CLEAR_RUN,
            Self::Campaign(_) => ClusterVersion::CAMPAIGNS,
            Self::AcquireRun(..) => ClusterVersion::CALL_TIMES,
        }
    }

    /// Encodes the command for the log.
    pub(crate) fn encode(&self) -> Vec<u8> {
        /// Most commands fit, so the buffer seldom grows.
        const USUAL_BYTES: usize = 256;
        let mut encoded = Vec::with_capacity(USUAL_BYTES);
        postcard::to_extend(self, &mut encoded)
            .expect("operations contain nothing that postcard cannot encode");
        encoded
    }

    /// The command inside an [`Op::AsCaller`], or else the command itself.
    pub fn without_caller(&self) -> &Self {
        match self {
            Self::AsCaller { op, .. } => op,
            op => op,
        }
    }

    /// The transaction, if the command is one.
    pub fn transaction(&self) -> Option<&Transaction> {
        match self.without_caller() {
            Self::Transact(transaction) | Self::TransactWithQuota { transaction, .. } => Some(transaction),
            _ => None,
        }
    }

    /// The attempt, if the command acquires one lock.
    pub fn acquire(&self) -> Option<&Acquire> {
        match self.without_caller() {
            Self::Acquire(acquire) | Self::AcquireShare(acquire, _) | Self::AcquireInSession(acquire, ..) => {
                Some(acquire)
            }
            Self::AcquireWithOptions(attempt) | Self::Campaign(attempt) | Self::AcquireRun(attempt, _) => {
                Some(&attempt.acquire)
            }
            _ => None,
        }
    }

    /// The owner of the attempt or the session that the command starts.
    pub(crate) fn owner_mut(&mut self) -> Option<&mut Owner> {
        match self {
            Self::Acquire(acquire) | Self::AcquireShare(acquire, _) | Self::AcquireInSession(acquire, ..) => {
                Some(&mut acquire.owner)
            }
            Self::AcquireWithOptions(attempt) | Self::Campaign(attempt) | Self::AcquireRun(attempt, _) => {
                Some(&mut attempt.acquire.owner)
            }
            Self::AcquireMany(AcquireMany { owner, .. }) | Self::OpenSession { owner, .. } => Some(owner),
            Self::Transact(transaction) | Self::TransactWithQuota { transaction, .. } => {
                Some(&mut transaction.author.owner)
            }
            _ => None,
        }
    }
}

/// Encodes the command inside [`Op::AsCaller`] as a byte string, so that decoding can refuse nesting before it recurses.
mod inner_op {
    use serde::de;

    use super::{Deserialize, Deserializer, Op, Serializer};

    /// The variant number of [`Op::AsCaller`].
    const AS_CALLER: u32 = 27;

    pub(super) fn serialize<S: Serializer>(op: &Op, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_bytes(&op.encode())
    }

    pub(super) fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Box<Op>, D::Error> {
        let bytes = <&[u8]>::deserialize(deserializer)?;
        if postcard::from_bytes(bytes) != Ok(AS_CALLER)
            && let Ok((op, [])) = postcard::take_from_bytes(bytes)
        {
            return Ok(op);
        }
        Err(de::Error::custom("expected one command without a caller"))
    }
}
