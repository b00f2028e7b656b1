//! The rules of holds with a minimum or a maximum duration.

use crate::commands::op::AcquireWithOptions;
use crate::commands::outcome::{CommandOutput, Outcome, Rejection};
use crate::events::cause::Cause;
use crate::locks::hold::Hold;
use crate::locks::waiter::WaitKind;
use crate::table::LockTable;
use crate::time::lease::{Lease, LeaseRequest};
use crate::values::ids::{AttemptKey, Fence};
use crate::values::run::Run;
use crate::values::text::LockName;

impl LockTable {
    pub(crate) fn acquire_with_options(
        &mut self,
        attempt: &AcquireWithOptions,
        kind: WaitKind,
        elapsed_ms: Option<u64>,
    ) -> Outcome {
        let AcquireWithOptions { acquire, share, session, options } = attempt;
        let requested = match session {
            Some(session) => {
                self.check_session(session)?;
                LeaseRequest::Session(session.id)
            }
            None => LeaseRequest::Ttl(acquire.ttl),
        };
        let called = options.period_ms().and(elapsed_ms).and_then(|elapsed_ms| self.call_time(elapsed_ms));
        self.acquire(
            acquire,
            *share,
            requested,
            Some(*options).filter(|options| !options.is_plain()),
            kind,
            called,
        )
    }

    /// Rejects a hold that was released and only waits for its minimum to pass.
    pub(crate) fn check_not_releasing(&self, name: &LockName, key: &AttemptKey) -> Result<(), Rejection> {
        let hold = self.locks.get(name).and_then(|lock| lock.hold(key));
        match hold.is_some_and(Hold::is_releasing) {
            true => Err(Rejection::LeaseReleased),
            false => Ok(()),
        }
    }

    /// Releases a hold that has options. Returns none if the attempt has no such hold.
    pub(crate) fn release_with_options(
        &mut self,
        name: &LockName,
        key: &AttemptKey,
        run: Run,
    ) -> Option<CommandOutput> {
        let hold = self.locks.get(name)?.hold(key)?;
        let (fence, is_first) = (hold.fence, !hold.is_releasing());
        let left_ms = hold.granted_at.after(hold.options()?.min_hold_ms()).since(self.now);
        if is_first && run == Run::Done {
            self.complete_run(name, key);
        }
        if left_ms == 0 {
            let hold = self.lock_mut(name).and_then(|lock| lock.holders.remove(|hold| hold.key == *key));
            self.end_hold(name, hold.expect("the hold exists"), Cause::Released);
        } else if is_first {
            self.hold_until_minimum(name, key);
        }
        self.grant_next(name);
        Some(self.released(name, Some(fence), left_ms))
    }

    /// Detaches a released hold from its holder and its session, and keeps it until its minimum has passed.
    fn hold_until_minimum(&mut self, name: &LockName, key: &AttemptKey) {
        let hold =
            self.locks.get(name).and_then(|lock| lock.hold(key)).expect("the caller has seen the hold");
        let (former, session, ticket) = (hold.own_deadline(), hold.lease.session(), hold.ticket);
        let ttl = self.span(hold.lease).ttl;
        let hold = self.lock_mut(name).and_then(|lock| lock.hold_mut(key)).expect("the hold exists");
        let options = hold.extras.get_mut().and_then(|extras| extras.options.as_mut());
        let options = options.expect("only a hold with options has a minimum hold");
        options.is_releasing = true;
        let deadline = hold.granted_at.after(options.options.min_hold_ms());
        hold.lease = Lease::Own { ttl, deadline };
        hold.mark_delivered(None);
        self.sessions.remove(session, ticket);
        self.clear_deadline(former, ticket);
        self.set_deadline(Some(deadline), ticket, &self.stored_name(name));
    }

    /// The response to a release.
    pub(crate) fn released(
        &self,
        name: &LockName,
        fence: Option<Fence>,
        effective_in_ms: u64,
    ) -> CommandOutput {
        let is_done = fence.is_some_and(|fence| self.is_done_by(name, fence));
        match fence {
            Some(fence) if is_done || effective_in_ms > 0 => {
                CommandOutput::ReleasedWithOptions { fence, effective_in_ms, is_done }
            }
            _ => CommandOutput::Released { fence },
        }
    }
}
