//! The transitions of a move from Redis. Between any two phases in which different stores answer, there is one in which
//! none does.

use std::collections::BTreeSet;

use triomphe::Arc;

use crate::commands::outcome::{Answer, Outcome};
use crate::events::cause::Cause;
use crate::rules::expiry::EXPIRIES_PER_ENTRY;
use crate::table::LockTable;
use crate::transactions::transaction::{Author, Proposal, Step, Verdict};
use crate::transactions::upstream::{
    Phase, Server, Stage, TRAFFIC_NAMES_MAX, Traffic, Transition, UNSUPPORTED_MAX, UpstreamChange,
    UpstreamState,
};
use crate::values::owner::Owner;

/// The owner of the takes that come from the upstream, which does not know their holders.
const IMPORTED_OWNER: &str = "redis@upstream";

impl LockTable {
    /// The state of the move from Redis.
    pub fn upstream(&self) -> &UpstreamState {
        &self.cluster.upstream
    }

    /// Who answers for the keys.
    pub fn upstream_stage(&self) -> Stage {
        let UpstreamState { revision, phase, tenure, .. } = *self.upstream();
        let has_leftovers = phase == Phase::Forwarding && !self.keys.entries.is_empty();
        Stage { revision, phase, tenure, has_leftovers }
    }

    /// Whether clients may read and change the cluster's keys.
    pub fn serves_keys(&self) -> bool {
        self.upstream().phase.is_local()
    }

    pub(crate) fn change_upstream(&mut self, change: &UpstreamChange) -> Outcome {
        if self.upstream().revision == change.replaces
            && let Some(phase) = self.make_transition(&change.transition)
        {
            let now = self.now;
            let state = self.upstream_mut();
            if state.phase != phase {
                state.switched_at = now;
            }
            state.phase = phase;
            state.revision += 1;
            state.last_change = change.id;
        }
        let UpstreamState { revision, last_change, .. } = *self.upstream();
        if revision > change.replaces && last_change == change.id {
            return Ok(Answer::Transacted(Verdict::Committed { revision }));
        }
        Ok(Answer::Transacted(Verdict::Conflict { revision, is_reserved: false }))
    }

    /// Returns the next phase. None if the transition is impossible now; it then has no effect.
    fn make_transition(&mut self, transition: &Transition) -> Option<Phase> {
        let phase = self.upstream().phase;
        let has_keys = !self.keys.entries.is_empty();
        match (transition, phase) {
            (Transition::Decline, Phase::Unused) => Some(Phase::Declined),
            (Transition::Forward(_), Phase::Unused) if has_keys => None,
            (Transition::Forward(server), Phase::Unused | Phase::Forwarding | Phase::HandingBack) => {
                self.set_server(server);
                Some(Phase::Forwarding)
            }
            (Transition::Drain(patterns), Phase::Forwarding) if !has_keys => {
                self.upstream_mut().patterns.clone_from(patterns);
                Some(Phase::Draining)
            }
            (Transition::Seal, Phase::Draining) => Some(Phase::TakingOver),
            (Transition::Import { steps, bytes_max }, Phase::TakingOver) => {
                self.import(steps, *bytes_max).then_some(phase)
            }
            (Transition::TakeOver, Phase::TakingOver) => {
                self.upstream_mut().tenure += 1;
                self.upstream_mut().traffic.strays.clear();
                Some(Phase::TakenOver)
            }
            (Transition::HandBack(server), _) if phase.is_local() => {
                self.set_server(server);
                Some(Phase::HandingBack)
            }
            (Transition::Prolong, _) if phase.is_paused() => Some(phase),
            (Transition::Abort, Phase::Draining | Phase::TakingOver) => Some(Phase::Forwarding),
            (Transition::Abort, Phase::HandingBack) if self.upstream().patterns.is_empty() => {
                Some(Phase::Declined)
            }
            (Transition::Abort, Phase::HandingBack) => Some(Phase::TakenOver),
            (Transition::DropKeys, Phase::Forwarding) if has_keys => {
                self.drop_keys();
                Some(phase)
            }
            (Transition::Forget, _) if !phase.is_paused() => {
                let traffic = &mut self.upstream_mut().traffic;
                traffic.generation += 1;
                traffic.names.clear();
                traffic.unsupported.clear();
                Some(phase)
            }
            _ => None,
        }
    }

    pub(crate) fn note_traffic(&mut self, more: &Traffic) -> Outcome {
        let traffic = &mut self.upstream_mut().traffic;
        add_up_to(&mut traffic.strays, &more.strays, TRAFFIC_NAMES_MAX);
        if traffic.generation == more.generation {
            add_up_to(&mut traffic.names, &more.names, TRAFFIC_NAMES_MAX);
            add_up_to(&mut traffic.unsupported, &more.unsupported, UNSUPPORTED_MAX);
        }
        Ok(Answer::Done)
    }

    fn set_server(&mut self, server: &Server) {
        let state = self.upstream_mut();
        if state.server.id != server.id {
            state.tenure += 1;
        }
        state.server = server.clone();
    }

    /// Makes all writes, or none if one is refused.
    fn import(&mut self, steps: &[Step], bytes_max: u64) -> bool {
        let author =
            Author { owner: Owner::new(IMPORTED_OWNER).expect("it is a valid label"), connection: 0 };
        let proposal = Proposal { conditions: Vec::new(), clock: None, steps: steps.to_vec(), bytes_max };
        self.keys.state.revision += 1;
        let Some(staged) = self.stage(&author, &proposal) else { return false };
        if self.admit(&author.owner, &staged.overlay, None).is_err() {
            return false;
        }
        self.commit(&author, &proposal, &staged);
        true
    }

    fn drop_keys(&mut self) {
        let keys: Vec<_> = self.keys.entries.keys().take(EXPIRIES_PER_ENTRY as usize).cloned().collect();
        for key in &keys {
            self.remove_key(key, Cause::Released);
        }
    }

    fn upstream_mut(&mut self) -> &mut UpstreamState {
        Arc::make_mut(&mut self.cluster.upstream)
    }
}

fn add_up_to<T: Clone + Ord>(set: &mut BTreeSet<T>, more: &BTreeSet<T>, len_max: usize) {
    for item in more {
        if set.len() < len_max {
            set.insert(item.clone());
        }
    }
}
