//! The replica's part in the migration from Redis: which store serves a command, and whether an upstream reply is still
//! valid.

use std::sync::Weak;
use std::time::Duration;

use holdfast_core::keys::Verdict;
use holdfast_core::planted::{Bug, planted};
use holdfast_core::upstream::{Phase, Stage, Transition, UpstreamChange};
use holdfast_core::{CommandOutput, Growth, Op};

use crate::propose::error::{CallFailure, RequestError};
use crate::requests::calls::Consistency;
use crate::requests::components::Components;
use crate::requests::replica::Replica;
use crate::runtime::env::{Runtime, random_u128};

/// A pause is aborted when its node has made no transition for this long.
pub const PAUSE_TIMEOUT: Duration = Duration::from_secs(3);
/// The time between two deletions of leftover keys.
const DROP_INTERVAL: Duration = Duration::from_millis(20);

impl<R: Runtime> Replica<R> {
    /// The migration stage that this node has applied, which determines the store that serves keys.
    pub fn upstream_stage(&self) -> Stage {
        self.0.effects.keys.upstream.get()
    }

    /// Waits until this node has applied a stage that satisfies `fits`. Cancel-safe.
    pub async fn wait_for_stage(&self, fits: impl Fn(&Stage) -> bool) -> Stage {
        self.0.effects.keys.upstream.wait_for(fits).await
    }

    /// Reads the stage linearizably.
    pub async fn read_stage(&self) -> Result<Stage, RequestError> {
        self.read(Consistency::Linearizable, |table, _| table.upstream_stage()).await
    }

    /// Whether a reply that was already received from the upstream Redis may be returned to the client.
    ///
    /// If so, any take-over copies the keys after that reply. Otherwise the command's outcome is unknown.
    pub async fn confirm_forwarded(&self, migration_epoch: u64) -> Result<bool, RequestError> {
        if planted(Bug::ForwardedAnswerNotConfirmed) {
            return Ok(true);
        }
        let mut stage = self.read_stage().await?;
        if stage.phase == Phase::TakingOver {
            let sealed = stage.revision;
            stage =
                self.wait_for_stage(|next| next.revision > sealed && next.phase != Phase::TakingOver).await;
        }
        Ok(stage.migration_epoch == migration_epoch)
    }

    /// Commits a transition from the revision `replaces`, and returns the new revision. `None` if the state machine
    /// rejects it.
    pub async fn change_upstream(
        &self,
        replaces: u64,
        transition: Transition,
    ) -> Result<Option<u64>, CallFailure> {
        if matches!(transition, Transition::Import { .. } | Transition::ImportWithRecord { .. }) {
            self.0.check_may_add_state()?;
            self.0.memory_budget.check(|| Growth::NewState)?;
        }
        let change = UpstreamChange { replaces, id: random_u128::<R>() as u64, transition };
        match self.0.commit(&Op::ChangeUpstream(Box::new(change)), None).await? {
            CommandOutput::Transacted(Verdict::Committed { revision }) => Ok(Some(revision)),
            _ => Ok(None),
        }
    }
}

/// Ends a pause whose node has died, and deletes the cluster's keys while it forwards. Every member tries, and one wins.
pub(crate) async fn clean_up<R: Runtime>(components: Weak<Components<R>>) {
    let Some(stages) = components.upgrade().map(|inner| inner.effects.keys.upstream.clone()) else { return };
    loop {
        let stage = stages.wait_for(|stage| stage.phase.is_paused() || stage.has_leftovers).await;
        let delay = if stage.has_leftovers { DROP_INTERVAL } else { PAUSE_TIMEOUT };
        if R::timeout(delay, stages.wait_for(|next| *next != stage)).await.is_ok() {
            continue;
        }
        let Some(replica) = components.upgrade().map(Replica) else { return };
        if stage.has_leftovers {
            let _ = replica.change_upstream(stage.revision, Transition::DropKeys).await; // The next round tries again.
        } else if let Ok(Some(_)) = replica.change_upstream(stage.revision, Transition::Abort).await {
            tracing::warn!(
                "a take-over or hand-back was interrupted and has been rolled back: run the command again"
            );
        }
    }
}
