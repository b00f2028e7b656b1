//! The migration from Redis in the model. The server, traffic and take-over record are omitted: no outcome depends on them.

use holdfast_core::keys::{Author, Step, Verdict};
use holdfast_core::upstream::{Phase, Transition, UpstreamChange};
use holdfast_core::{Cause, CommandOutput, Outcome, Owner};

use crate::rules::Model;

#[derive(Default)]
pub(crate) struct Upstream {
    pub(crate) phase: Phase,
    /// The ids of all transitions so far.
    pub(crate) changes: Vec<u64>,
    /// The phase to which an abort returns.
    before_pause: Phase,
}

impl Upstream {
    pub(crate) fn lets_cluster_serve(&self) -> bool {
        [Phase::Unused, Phase::Declined, Phase::TakenOver].contains(&self.phase)
    }
}

impl Model {
    pub(super) fn change_upstream(&mut self, change: &UpstreamChange) -> Outcome {
        let is_next = self.upstream.changes.len() as u64 == change.replaces;
        if is_next && self.allows(&change.transition) && self.carry_out(&change.transition) {
            self.upstream.changes.push(change.id);
        }
        let revision = self.upstream.changes.len() as u64;
        if revision > change.replaces && self.upstream.changes.last() == Some(&change.id) {
            return Ok(CommandOutput::Transacted(Verdict::Committed { revision }));
        }
        Ok(CommandOutput::Transacted(Verdict::Conflict { revision, is_reserved: false }))
    }

    pub(crate) fn allows(&self, transition: &Transition) -> bool {
        let phase = self.upstream.phase;
        let is_paused = !self.upstream.lets_cluster_serve() && phase != Phase::Forwarding;
        match transition {
            Transition::Decline => phase == Phase::Unused,
            Transition::Forward(_) if phase == Phase::Unused => self.keys.is_empty(),
            Transition::Forward(_) => phase == Phase::Forwarding || phase == Phase::HandingBack,
            Transition::Drain(_) | Transition::DrainWithRecord { .. } => {
                phase == Phase::Forwarding && self.keys.is_empty()
            }
            Transition::Seal => phase == Phase::Draining,
            Transition::Import { .. } | Transition::ImportWithRecord { .. } | Transition::TakeOver => {
                phase == Phase::TakingOver
            }
            Transition::HandBack(_) => self.upstream.lets_cluster_serve(),
            Transition::Prolong | Transition::Abort => is_paused,
            Transition::DropKeys => phase == Phase::Forwarding && !self.keys.is_empty(),
            Transition::Forget => !is_paused,
        }
    }

    fn carry_out(&mut self, transition: &Transition) -> bool {
        let Upstream { phase, before_pause, .. } = &mut self.upstream;
        match transition {
            Transition::Decline => *phase = Phase::Declined,
            Transition::Forward(_) => *phase = Phase::Forwarding,
            Transition::Drain(_) | Transition::DrainWithRecord { .. } => {
                *before_pause = std::mem::replace(phase, Phase::Draining)
            }
            Transition::Seal => *phase = Phase::TakingOver,
            Transition::Import { steps, .. } | Transition::ImportWithRecord { steps, .. } => {
                return self.import(steps);
            }
            Transition::TakeOver => *phase = Phase::TakenOver,
            Transition::HandBack(_) => *before_pause = std::mem::replace(phase, Phase::HandingBack),
            Transition::Abort if *before_pause == Phase::Unused => *phase = Phase::Declined,
            Transition::Abort => *phase = *before_pause,
            Transition::DropKeys => {
                for key in self.keys.clone().keys() {
                    self.remove_key(key, Cause::Released);
                }
            }
            Transition::Prolong | Transition::Forget => {}
        }
        true
    }

    fn import(&mut self, steps: &[Step]) -> bool {
        self.transactions.revision += 1;
        let author = Author { owner: Owner::new("redis@upstream").unwrap(), connection: 0 };
        self.stage(&author, steps).inspect(|staged| self.commit(staged)).is_some()
    }
}
