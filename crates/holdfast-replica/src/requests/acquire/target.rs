//! The differences between single-lock and multi-lock acquires.

use holdfast_core::{
    AttemptState, Cause, CommandOutput, Grant, Item, LockList, LockTable, ManyGrant, Rejection,
};

use crate::requests::calls::WaitOutcome;

/// The lock or the locks that a call asks for.
pub(super) trait Target: Send + 'static {
    type Grant;

    /// The grant in the response to the command, if it has one.
    fn grant_in(response: CommandOutput) -> Option<Self::Grant>;

    /// Completes the outcome of a wait, which is about the first lock only.
    fn complete(&self, table: &LockTable, of_first: WaitOutcome) -> WaitOutcome<Self::Grant>;
}

pub(super) struct OneLock;

impl Target for OneLock {
    type Grant = Grant;

    fn grant_in(response: CommandOutput) -> Option<Grant> {
        let CommandOutput::Granted(grant) = response else { return None };
        Some(grant)
    }

    fn complete(&self, _: &LockTable, of_first: WaitOutcome) -> WaitOutcome {
        of_first
    }
}

impl Target for LockList<Item> {
    type Grant = ManyGrant;

    fn grant_in(response: CommandOutput) -> Option<ManyGrant> {
        let CommandOutput::GrantedMany(grant) = response else { return None };
        Some(grant)
    }

    fn complete(&self, table: &LockTable, of_first: WaitOutcome) -> WaitOutcome<ManyGrant> {
        match of_first {
            WaitOutcome::Granted(first) => all_of(table, self, &first),
            WaitOutcome::WaitTimeout => WaitOutcome::WaitTimeout,
            WaitOutcome::Ended(Rejection::LimitConflict { .. }) => {
                WaitOutcome::Ended(changed_limit(table, self))
            }
            WaitOutcome::Ended(rejection @ Rejection::WrongCluster { .. }) => {
                let foreign = self.iter().find_map(|item| table.check_owned(&item.part.lock).err());
                WaitOutcome::Ended(foreign.unwrap_or(rejection))
            }
            WaitOutcome::Ended(rejection) => WaitOutcome::Ended(rejection),
        }
    }
}

/// Builds a multi-lock grant from the notice for its first lock. Fails if one of the holds has ended.
fn all_of(table: &LockTable, items: &LockList<Item>, first: &Grant) -> WaitOutcome<ManyGrant> {
    let mut fences = Vec::new();
    let mut slots = Vec::new();
    for Item { part, .. } in items.iter() {
        match table.attempt_state(&part.lock, &part.key) {
            AttemptState::Held(grant) => {
                fences.push((part.lock.clone(), grant.fence));
                if !grant.slots.is_empty() {
                    slots.push((grant.fence, grant.slots));
                }
            }
            AttemptState::Ended(Cause::Expired) => return WaitOutcome::Ended(Rejection::LeaseExpired),
            AttemptState::Ended(Cause::Forced) => return WaitOutcome::Ended(Rejection::LeaseForced),
            AttemptState::Ended(_) | AttemptState::Queued | AttemptState::Unknown => {
                return WaitOutcome::Ended(Rejection::LeaseReleased);
            }
        }
    }
    WaitOutcome::Granted(ManyGrant { fences, ttl: first.ttl, expires_in_ms: first.expires_in_ms, slots })
}

/// Finds the lock whose permit limit changed during the wait.
fn changed_limit(table: &LockTable, items: &LockList<Item>) -> Rejection {
    let limit = |item: &Item| table.limit_of(&item.part.lock);
    let changed = items.iter().find(|item| item.share.limit() != limit(item)).unwrap_or(items.first());
    let why = Rejection::LimitConflict { limit: limit(changed) };
    Rejection::Of { lock: changed.part.lock.clone(), why: Box::new(why) }
}
