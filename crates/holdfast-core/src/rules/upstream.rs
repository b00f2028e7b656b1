//! State transitions of the migration from Redis.
//!
//! The upstream Redis and the cluster must never serve the same keys concurrently, or both could grant a
//! lock. Every switch therefore passes through a phase in which neither serves commands. A take-over goes
//! from `Forwarding` through `Draining` and `TakingOver` to `TakenOver`. A hand-back returns to `Forwarding`
//! through `HandingBack`.
//!
//! Each transition is a compare-and-set on the revision, and carries an id that makes retries idempotent.

use std::collections::BTreeSet;

use triomphe::Arc;

use crate::commands::outcome::{CommandOutput, Outcome};
use crate::events::cause::Cause;
use crate::rules::expiry::EXPIRIES_PER_ENTRY;
use crate::rules::reseed::JUMP;
use crate::table::LockTable;
use crate::transactions::key::Key;
use crate::transactions::transaction::{Author, Proposal, Step, Verdict};
use crate::transactions::upstream::{
    CHANNELS_MAX, Fingerprint, Original, Originals, Phase, Reach, Server, Stage, TRAFFIC_NAMES_MAX,
    TakeOverRecord, Traffic, Transition, UNSUPPORTED_MAX, UpstreamChange, UpstreamState,
};
use crate::values::owner::Owner;
use crate::values::version::ClusterVersion;

/// The owner label for locks imported from the upstream Redis, which does not record their holders.
const IMPORTED_OWNER: &str = "redis@upstream";

impl LockTable {
    /// The state of the migration from Redis.
    pub fn upstream(&self) -> &UpstreamState {
        &self.cluster.upstream
    }

    /// The migration phase, which determines the store that serves the keys.
    pub fn upstream_stage(&self) -> Stage {
        let UpstreamState { revision, phase, migration_epoch, .. } = *self.upstream();
        let has_leftovers = phase == Phase::Forwarding && !self.keys.entries.is_empty();
        Stage { revision, phase, migration_epoch, has_leftovers }
    }

    /// Whether clients may read and change the cluster's keys.
    pub fn serves_keys(&self) -> bool {
        self.upstream().phase.is_local()
    }

    /// The keys that the take-over has copied, if it has a [`TakeOverRecord`].
    pub fn originals(&self) -> &Originals {
        &self.cluster.originals
    }

    /// Whether forwarding was inherited through a restore. The original cluster may have taken over after the
    /// backup.
    pub fn has_inherited_forwarding(&self) -> bool {
        let is_restored = match self.upstream().extras.confirmed_in {
            Some(cluster) => Some(cluster) != self.cluster.id,
            // Below version 5, the raised ticket counter is the only evidence of a restore.
            None => self.counters.ticket >= JUMP,
        };
        is_restored
            && matches!(self.upstream().phase, Phase::Forwarding | Phase::Draining | Phase::TakingOver)
    }

    pub(crate) fn change_upstream(&mut self, change: &UpstreamChange) -> Outcome {
        if self.upstream().revision == change.replaces
            && let Some(phase) = self.make_transition(&change.transition)
        {
            if phase == Phase::Forwarding {
                self.cluster.originals = Originals::new();
                self.upstream_mut().extras.record = None;
            }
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
            return Ok(CommandOutput::Transacted(Verdict::Committed { revision }));
        }
        Ok(CommandOutput::Transacted(Verdict::Conflict { revision, is_reserved: false }))
    }

    /// Returns the next phase. None if the transition is impossible now; it then has no effect.
    fn make_transition(&mut self, transition: &Transition) -> Option<Phase> {
        let phase = self.upstream().phase;
        let has_keys = !self.keys.entries.is_empty();
        match (transition, phase) {
            (Transition::Decline, Phase::Unused) => Some(Phase::Declined),
            (Transition::Forward(_), Phase::Unused) if has_keys => None,
            (Transition::Forward(server), Phase::Unused | Phase::Forwarding | Phase::HandingBack) => {
                if phase != Phase::Forwarding {
                    self.confirm_upstream();
                }
                self.set_server(server);
                Some(Phase::Forwarding)
            }
            (Transition::Drain(patterns), Phase::Forwarding) if !has_keys => {
                self.upstream_mut().patterns.clone_from(patterns);
                Some(Phase::Draining)
            }
            (Transition::DrainWithRecord { patterns, databases }, Phase::Forwarding) if !has_keys => {
                self.begin_record(patterns, databases.clone());
                Some(Phase::Draining)
            }
            (Transition::Seal, Phase::Draining) => Some(Phase::TakingOver),
            (Transition::Import { steps, bytes_max }, Phase::TakingOver) => {
                self.import(steps, *bytes_max).then_some(phase)
            }
            (Transition::ImportWithRecord { steps, bytes_max, originals }, Phase::TakingOver) => {
                self.import(steps, *bytes_max).then(|| self.add_originals(originals))?;
                Some(phase)
            }
            (Transition::TakeOver, Phase::TakingOver) => {
                self.upstream_mut().migration_epoch += 1;
                self.upstream_mut().traffic.direct_writes.clear();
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
                self.forget_traffic();
                self.confirm_upstream();
                Some(phase)
            }
            _ => None,
        }
    }

    pub(crate) fn note_traffic(&mut self, more: &Traffic) -> Outcome {
        let traffic = &mut self.upstream_mut().traffic;
        add_up_to(&mut traffic.direct_writes, &more.direct_writes, TRAFFIC_NAMES_MAX);
        if traffic.generation == more.generation {
            add_up_to(&mut traffic.names, &more.names, TRAFFIC_NAMES_MAX);
            add_up_to(&mut traffic.unsupported, &more.unsupported, UNSUPPORTED_MAX);
        }
        Ok(CommandOutput::Done)
    }

    pub(crate) fn note_reach(&mut self, more: &Reach) -> Outcome {
        let reach = &mut self.upstream_mut().extras.reach;
        reach.databases.extend(&more.databases);
        add_up_to(&mut reach.channels, &more.channels, CHANNELS_MAX);
        Ok(CommandOutput::Done)
    }

    /// Marks an imported key as modified. Call this for every write or deletion, but not for an expiry.
    pub(super) fn mark_original_changed(&mut self, key: &Key) {
        // Check first, because mutable access copies map nodes that are shared with snapshots.
        if self.cluster.originals.get(key).is_some_and(|original| !original.is_changed) {
            self.cluster.originals[key].is_changed = true;
        }
    }

    fn begin_record(&mut self, patterns: &[String], databases: Option<BTreeSet<u8>>) {
        let state = self.upstream_mut();
        state.patterns = patterns.to_vec();
        state.extras.record =
            Some(TakeOverRecord { revision: state.revision, server: state.server.id.clone(), databases });
    }

    fn add_originals(&mut self, originals: &[(Key, Fingerprint)]) {
        for (key, fingerprint) in originals {
            self.cluster
                .originals
                .insert(key.clone(), Original { fingerprint: *fingerprint, is_changed: false });
        }
    }

    fn forget_traffic(&mut self) {
        let state = self.upstream_mut();
        state.traffic.generation += 1;
        state.traffic.names.clear();
        state.traffic.unsupported.clear();
        state.extras.reach = Reach::default();
    }

    fn confirm_upstream(&mut self) {
        if self.cluster.version >= ClusterVersion::MIGRATION_RECORDS {
            self.upstream_mut().extras.confirmed_in = self.cluster.id;
        }
    }

    fn set_server(&mut self, server: &Server) {
        let state = self.upstream_mut();
        if state.server.id != server.id {
            state.migration_epoch += 1;
        }
        state.server = server.clone();
    }

    /// Applies the writes atomically. Returns false if any write is rejected.
    fn import(&mut self, steps: &[Step], bytes_max: u64) -> bool {
        let author =
            Author { owner: Owner::new(IMPORTED_OWNER).expect("a valid owner label"), connection: 0 };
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
