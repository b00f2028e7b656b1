//! Owned prefixes in the model.

use holdfast_core::{Cause, CommandOutput, Fence, LockName, Outcome, OwnedPrefixes, Prefixes, Rejection};

use crate::rules::{Model, State};

impl Model {
    pub(crate) fn set_prefixes(
        &mut self,
        replaces: u64,
        prefixes: &Prefixes,
        fences_above: Fence,
    ) -> Outcome {
        let current = self.prefixes.revision;
        if current != replaces && (current != replaces + 1 || self.prefixes.prefixes != *prefixes) {
            return Err(Rejection::PrefixesChanged { current });
        }
        self.prefixes = OwnedPrefixes { revision: replaces + 1, prefixes: prefixes.clone() };
        self.fence = self.fence.max(fences_above.0);
        let (mut foreign, mut others) = (Vec::new(), Vec::new());
        while let Some(at) = self.first_foreign_waiter() {
            let mut locks = self.finish(at, Cause::WrongCluster);
            foreign.push(locks.remove(0));
            others.append(&mut locks);
        }
        self.grant_in_turn([foreign, others].concat());
        Ok(CommandOutput::Done)
    }

    pub(crate) fn check_owned(&self, lock: &LockName) -> Result<(), Rejection> {
        let is_owned = self.prefixes.prefixes.owns(lock.as_str());
        if is_owned { Ok(()) } else { Err(Rejection::WrongCluster { lock: lock.clone() }) }
    }

    fn first_foreign_waiter(&self) -> Option<usize> {
        let waiters = self.attempts.iter().enumerate().filter(|(_, attempt)| {
            matches!(attempt.state, State::Waits { .. }) && self.check_owned(&attempt.asked.lock).is_err()
        });
        waiters.min_by_key(|(_, waiter)| (&waiter.asked.lock, waiter.number)).map(|(at, _)| at)
    }
}
