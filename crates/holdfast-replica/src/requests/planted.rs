//! Deliberate bugs that the simulation enables to test its own checks.

use holdfast_core::{AttemptState, CommandOutput, Op};

use crate::raft::leader_state::LeaderState;
use crate::requests::components::Components;
use crate::requests::read_index::ReadPoint;
use crate::runtime::env::Runtime;

impl<R: Runtime> Components<R> {
    /// Answers a renewal before its commit.
    pub(super) fn renew_early(&self, op: &Op) -> Option<CommandOutput> {
        let Op::Renew { lock, key, .. } = op else { return None };
        let state = self.consensus.machine.read(|state| state.table.attempt_state(lock, key));
        let AttemptState::Held(grant) = state else { return None };
        self.proposals.defer(op.clone());
        Some(CommandOutput::Granted(grant))
    }
}

impl<R: Runtime> LeaderState<R> {
    /// A read index that no quorum has confirmed.
    pub(super) fn unconfirmed_point(&self) -> ReadPoint {
        ReadPoint { index: 0, now: self.now() }
    }
}
