//! The commands that clients propose, each with the type of its reply.
//!
//! An [`Op`] and its [`CommandOutput`] are the encoded forms. Acquires are not here, because they may have to wait.

#![allow(missing_docs, reason = "the fields are described at the variants of `Op`")]

use crate::commands::op::{Op, RefusalReport, SessionRef};
use crate::commands::outcome::{CommandOutput, Grant, ManyGrant, Rejection, SessionGrant};
use crate::events::event::Intervention;
use crate::time::units::Ttl;
use crate::transactions::upstream::{Reach, Traffic};
use crate::values::caller::Caller;
use crate::values::ids::{AttemptKey, Fence, SessionId, SessionKey};
use crate::values::lock_list::{AttemptRef, LockList};
use crate::values::owner::Owner;
use crate::values::prefixes::Prefixes;
use crate::values::run::Run;
use crate::values::share::Limit;
use crate::values::text::{LockName, Metadata};

/// A command whose result is known as soon as its log entry is applied.
pub trait Command: Send {
    /// The result of a successful command.
    type Output;

    /// Whether the command grows the state. A node that is low on disk space rejects such commands.
    const ADDS_STATE: bool = false;

    /// The rejection for an operator's command that another caller has already run.
    const IF_DUPLICATE: Option<Rejection> = None;

    /// The caller whose quota it counts against.
    fn caller(&self) -> Option<Caller> {
        None
    }

    /// Converts the command to its log representation.
    fn into_op(self) -> Op;

    /// Extracts the reply. Returns `None` if this command cannot produce the given output.
    fn reply(output: CommandOutput) -> Option<Self::Output>;
}

/// Declares a command: its fields, its `Op`, and how each of its outputs becomes the reply.
macro_rules! command {
    (
        $(#[$doc:meta])* $name:ident { $($field:ident: $type:ty),* } -> $reply:ty;
        op: $op:expr;
        reply: $($output:pat => $value:expr),+;
        $($item:item)*
    ) => {
        $(#[$doc])*
        #[derive(Clone, Debug)]
        pub struct $name {
            $(pub $field: $type),*
        }

        impl Command for $name {
            type Output = $reply;
            $($item)*

            fn into_op(self) -> Op {
                #[allow(unused_variables, reason = "the caller is no part of the op")]
                let Self { $($field),* } = self;
                $op
            }

            fn reply(output: CommandOutput) -> Option<$reply> {
                match output {
                    $($output => Some($value),)+
                    _ => None,
                }
            }
        }
    };
}

/// The reply to a [`Release`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Released {
    /// The fence of the hold. None if the attempt was only queued.
    pub fence: Option<Fence>,
    /// Milliseconds until the minimum hold ends and the lock is free.
    pub effective_in_ms: u64,
    /// Whether this hold is recorded as the completed run of the current period.
    pub is_done: bool,
}

command! {
    /// Resets a lease to its TTL.
    Renew { lock: LockName, key: AttemptKey, ttl: Option<Ttl> } -> Grant;
    op: Op::Renew { lock, key, ttl };
    reply: CommandOutput::Granted(grant) => grant;
}

command! {
    /// Frees the lock, or takes the attempt out of the queue.
    Release { lock: LockName, key: AttemptKey, run: Run } -> Released;
    op: if run == Run::Done { Op::ReleaseDone { lock, key } } else { Op::Release { lock, key } };
    reply:
        CommandOutput::Released { fence } => Released { fence, effective_in_ms: 0, is_done: false },
        CommandOutput::ReleasedWithOptions { fence, effective_in_ms, is_done } =>
            Released { fence: Some(fence), effective_in_ms, is_done };
}

impl Release {
    /// A release that does not complete the run of a period.
    pub fn new(lock: LockName, key: AttemptKey) -> Self {
        Self { lock, key, run: Run::Incomplete }
    }
}

command! {
    /// Replaces the holder's metadata without renewing the lease.
    Proclaim { lock: LockName, key: AttemptKey, metadata: Metadata } -> Grant;
    op: Op::Proclaim { lock, key, metadata };
    reply: CommandOutput::Granted(grant) => grant;
}

command! {
    /// Passes the lock to the first waiter of `to`. The reply is the fence of the ended hold.
    HandOver { lock: LockName, key: AttemptKey, to: Owner } -> Fence;
    op: Op::HandOver { lock, key, to };
    reply: CommandOutput::Released { fence: Some(fence) } => fence;
}

command! {
    /// Renews the named holds, or all holds of the attempt.
    RenewMany { key: AttemptKey, named: Option<LockList<AttemptRef>>, ttl: Option<Ttl> } -> ManyGrant;
    op: Op::RenewMany { key, named, ttl };
    reply: CommandOutput::GrantedMany(grant) => grant;
}

command! {
    /// Releases the named holds, or all holds of the attempt. A queued attempt leaves its queues and has no fences.
    ReleaseMany { key: AttemptKey, named: Option<LockList<AttemptRef>> } -> Vec<(LockName, Option<Fence>)>;
    op: Op::ReleaseMany { key, named };
    reply: CommandOutput::ReleasedMany { fences } => fences;
}

command! {
    /// Changes the number of permits of a lock that is in use.
    SetLimit { lock: LockName, limit: Limit } -> ();
    op: Op::SetLimit { lock, limit };
    reply: CommandOutput::Done => ();
}

command! {
    /// Replaces the prefixes that the cluster owns.
    SetPrefixes { replaces: u64, prefixes: Prefixes, fences_above: Fence } -> ();
    op: Op::SetPrefixes { replaces, prefixes, fences_above };
    reply: CommandOutput::Done => ();
}

command! {
    /// Ends the hold with this fence by force.
    ForceRelease { lock: LockName, fence: Fence, by: Intervention } -> ();
    op: Op::ForceRelease { lock, fence, by };
    reply: CommandOutput::Released { .. } | CommandOutput::Left { .. } => ();
    const IF_DUPLICATE: Option<Rejection> = Some(Rejection::NotHolder);
}

command! {
    /// Removes an owner's waiters by force. The reply is their number.
    ForceLeave { lock: LockName, owner: Owner, by: Intervention } -> u64;
    op: Op::ForceLeave { lock, owner, by };
    reply: CommandOutput::Left { count } => count;
    const IF_DUPLICATE: Option<Rejection> = Some(Rejection::NoSuchWaiter);
}

command! {
    /// Clears the completed run with this fence. Fails with [`Rejection::NotHolder`] if the lock has no such run.
    ClearRun { lock: LockName, fence: Fence } -> ();
    op: Op::ClearRun { lock, fence };
    reply: CommandOutput::Done | CommandOutput::Left { .. } => ();
    const IF_DUPLICATE: Option<Rejection> = Some(Rejection::NotHolder);
}

command! {
    /// Opens a session, or renews the one that this key has opened.
    OpenSession { key: SessionKey, owner: Owner, ttl: Ttl, caller: Option<Caller> } -> SessionGrant;
    op: Op::OpenSession { key, owner, ttl };
    reply: CommandOutput::Session(session) | CommandOutput::SessionWithForced(session, _) => session;
    const ADDS_STATE: bool = true;
    fn caller(&self) -> Option<Caller> {
        self.caller.clone()
    }
}

command! {
    /// Resets a session's lease to its TTL. The reply also lists the session's recently revoked holds.
    RenewSession { session: SessionRef } -> (SessionGrant, Vec<(LockName, Fence)>);
    op: Op::RenewSession(session);
    reply:
        CommandOutput::Session(session) => (session, Vec::new()),
        CommandOutput::SessionWithForced(session, forced) => (session, forced);
}

command! {
    /// Ends a session with its holds and waits. The reply is the number of released locks.
    EndSession { session: SessionRef } -> u64;
    op: Op::EndSession(session);
    reply: CommandOutput::SessionEnded { released } => released;
}

command! {
    /// Force-closes a session. If it has an attempt newer than `last_ticket`, it stays open and the reply is false.
    ForceEndSession { id: SessionId, last_ticket: Option<u64>, by: Intervention } -> bool;
    op: Op::ForceEndSession { id, last_ticket, by };
    reply: CommandOutput::SessionEnded { .. } | CommandOutput::Left { .. } => true, CommandOutput::Done => false;
    const IF_DUPLICATE: Option<Rejection> = Some(Rejection::SessionNotFound);
}

command! {
    /// Counts refusals that were answered without the log.
    CountRefusals { report: RefusalReport } -> ();
    op: Op::CountRefusals(report);
    reply: CommandOutput::Done => ();
}

command! {
    /// Records traffic that was forwarded to the upstream Redis.
    NoteTraffic { traffic: Traffic } -> ();
    op: Op::NoteTraffic(Box::new(traffic));
    reply: CommandOutput::Done => ();
}

command! {
    /// Records the databases and channels that forwarded commands wrote to.
    NoteReach { reach: Reach } -> ();
    op: Op::NoteReach(Box::new(reach));
    reply: CommandOutput::Done => ();
}
