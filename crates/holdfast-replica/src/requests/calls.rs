//! The face of a replica: what a server may ask of it.

use holdfast_core::{
    AttemptKey, Caller, Fence, Grant, HoldOptions, Item, LockList, LockName, Metadata, Owner, Rejection,
    SessionRef, Share, Ttl, Wait,
};

/// What came of an attempt that was ready to wait.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Acquired<G = Grant> {
    /// It holds the lock, or all of them.
    Granted(G),
    /// The wait was over; the attempt has left the queue.
    WaitTimeout,
    /// The attempt was ended while it waited: released by another call with its token, or by an operator.
    Ended(Rejection),
}

/// How fresh a read has to be.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Consistency {
    /// It sees every write that was answered before the read began.
    Linearizable,
    /// Whatever this node has.
    Stale,
}

/// One acquisition attempt, as a server hands it over.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Attempt {
    /// The lock.
    pub lock: LockName,
    /// Which attempt.
    pub key: AttemptKey,
    /// Public label.
    pub owner: Owner,
    /// Of the lease, if it is the hold's own.
    pub ttl: Ttl,
    /// The session that is to keep it, if one is.
    pub session: Option<SessionRef>,
    /// How long to wait.
    pub wait: Wait,
    /// The holder's own.
    pub metadata: Metadata,
    /// How much of the lock.
    pub share: Share,
    /// What it asks for beside the TTL.
    pub terms: HoldOptions,
    /// The authenticated caller, if there is one.
    pub caller: Option<Caller>,
}

/// An attempt that was released.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Released {
    /// Of its hold; none for a place in a queue.
    pub fence: Option<Fence>,
    /// When its least hold is over and others can have the lock, in milliseconds; 0: already.
    pub effective_in_ms: u64,
    /// Whether it counts as the run that was completed in its period.
    pub is_done: bool,
}

/// One attempt to acquire many locks, all or none, as a server hands it over.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ManyAttempt {
    /// Which attempt.
    pub key: AttemptKey,
    /// The locks.
    pub items: LockList<Item>,
    /// Public label.
    pub owner: Owner,
    /// Of the leases.
    pub ttl: Ttl,
    /// How long to wait.
    pub wait: Wait,
    /// The authenticated caller, if there is one.
    pub caller: Option<Caller>,
}
