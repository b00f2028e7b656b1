//! A job is what one connection has sent together: a batch of commands, or a transaction.
//!
//! A job changes nothing but its draft, so it can run again after a conflict, or with a larger budget.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use holdfast_core::keys::{Change, Checkpoint, Draft, Effect, Key};
use holdfast_core::work;
use holdfast_redis::Reply;
use holdfast_replica::requests::KeyCall;
use tokio::time::Instant;

use super::acquires::AcquireCounts;
use super::command::PreparedCommand;
use super::upstream_cache::UpstreamCache;
use crate::redis::connection::liveness::ClientLiveness;
use crate::redis::state::RedisService;
use crate::redis::waiters::key_listeners::Watches;

/// The work budget of a light command or transaction. A batch also ends once its total work exceeds this.
pub(super) const LIGHT_WORK: u64 = 128_000;
/// A batch also ends once its scripts have run for this long.
const BATCH_TIME: Duration = Duration::from_millis(10);

pub(super) struct Job {
    pub(super) call: KeyCall,
    pub(super) db: u8,
    pub(super) commands: Vec<PreparedCommand>,
    pub(super) kind: JobKind,
    pub(super) liveness: Arc<ClientLiveness>,
    pub(super) deadline: Instant,
    pub(super) upstream_cache: UpstreamCache,
}

pub(super) enum JobKind {
    /// Each command runs as if it were alone. Those at the end may be left for the next job.
    Batch { is_watching: bool },
    /// All commands run atomically, if the watched keys are unchanged.
    Transaction(Watches),
}

/// The work limit for one execution of a job.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Budget {
    /// A light transaction, or as many light commands as fit into a batch.
    Light,
    /// The same, but only the first command of a batch.
    FirstLight,
    /// Any transaction, or the first command of a batch.
    Heavy,
}

/// The job needs [`Budget::Heavy`]. It has had no effect.
#[derive(Debug)]
pub(super) struct TooHeavy;

impl Job {
    pub(super) async fn run(
        &self,
        redis: &RedisService,
        draft: &mut Draft,
        budget: Budget,
    ) -> Result<Done, TooHeavy> {
        match self.kind {
            JobKind::Batch { .. } => self.run_one_by_one(redis, draft, budget).await,
            JobKind::Transaction(_) => self.run_atomically(redis, draft, &self.commands, budget).await,
        }
    }

    /// Runs one command or a whole transaction. Rolls back if it exceeds the light budget or is rejected.
    async fn run_atomically(
        &self,
        redis: &RedisService,
        draft: &mut Draft,
        commands: &[PreparedCommand],
        budget: Budget,
    ) -> Result<Done, TooHeavy> {
        let start = draft.checkpoint();
        draft.begin_command();
        draft.set_budget(budget.work());
        let mut done = self.execute(redis, draft, commands).await;
        if draft.exceeded().is_some() && budget != Budget::Heavy {
            draft.roll_back(start);
            return Err(TooHeavy);
        }
        if let Some(Reply::Error(error)) = done.stopped_script.as_deref() {
            redis.warn_of_limit(&self.call.owner, String::from_utf8_lossy(&error.line));
        }
        redis.check_absent(draft, self, start, &mut done);
        done.refusal = done.refusal.or_else(|| self.check_effects(draft, commands, start).err());
        if done.refusal.is_some() {
            draft.roll_back(start);
            done.acquires = AcquireCounts::default();
        } else if draft.has_taken_since(start) {
            done.acquiring_commands = commands.len();
        }
        Ok(done)
    }

    /// Runs a non-empty prefix of the batch.
    async fn run_one_by_one(
        &self,
        redis: &RedisService,
        draft: &mut Draft,
        budget: Budget,
    ) -> Result<Done, TooHeavy> {
        let begun = Instant::now();
        let work_before = draft.work();
        let batch_start = draft.checkpoint();
        let mut all = Done::default();
        for command in &self.commands {
            let start = draft.checkpoint();
            let done = match self.run_atomically(redis, draft, std::slice::from_ref(command), budget).await {
                Ok(done) => done,
                Err(TooHeavy) if all.replied.replies.is_empty() => return Err(TooHeavy),
                Err(TooHeavy) => break,
            };
            if start != batch_start && drops_pushed_list(draft, batch_start, start) {
                draft.roll_back(start);
                break;
            }
            if !done.unasked.is_empty() && !all.replied.replies.is_empty() {
                break;
            }
            let closes_draft = done.closes_draft();
            all.append(done);
            let is_slow = command.script.is_some() && begun.elapsed() > BATCH_TIME;
            let is_full = budget != Budget::Light || draft.work() - work_before > LIGHT_WORK;
            if closes_draft || is_slow || is_full || !all.unasked.is_empty() {
                break;
            }
        }
        Ok(all)
    }

    /// Returns the call with its timeout set to the remaining time.
    pub(super) fn call_now(&self) -> KeyCall {
        KeyCall {
            timeout: self.deadline.saturating_duration_since(Instant::now()),
            is_withdrawn: Some(self.liveness.is_withdrawn.clone()),
            ..self.call.clone()
        }
    }

    /// The job's command names and script hashes. Fair queuing uses them to tell anonymous applications apart.
    pub(super) fn signature(&self) -> String {
        String::from_iter(self.commands.iter().map(PreparedCommand::name).collect::<BTreeSet<_>>())
    }
}

impl Budget {
    fn work(self) -> u64 {
        match self {
            Self::Light | Self::FirstLight => LIGHT_WORK,
            Self::Heavy => work::MAX,
        }
    }
}

/// The replies to commands that have run together.
#[derive(Debug, Default)]
pub struct Replies {
    /// In the order of the commands.
    pub replies: Vec<Reply>,
    /// A script could not be interrupted in time. Its connection should end.
    pub must_close: bool,
}

/// The result of a job, or of one of its commands.
#[derive(Default)]
pub(super) struct Done {
    pub(super) replied: Replies,
    /// Replaces all replies if the commands were rejected without effect.
    pub(super) refusal: Option<Reply>,
    /// Keys to look up in the [other store](super::absent) before the commands can run.
    pub(super) unasked: Vec<Key>,
    pub(super) acquires: AcquireCounts,
    /// A transaction may have selected another database.
    pub(super) db: u8,
    /// Whether a release exceeded the key space's size limit.
    pub(super) uses_reserve: bool,
    /// How many of the commands have taken a lock, alone or in their transaction.
    pub(super) acquiring_commands: usize,
    /// The reply of a script that has exceeded a limit, or found no thread.
    pub(super) stopped_script: Option<Box<Reply>>,
}

impl Done {
    /// Whether no further command may run on the same draft.
    pub(super) fn closes_draft(&self) -> bool {
        // The fencing token is read after the commit, so no later command may release the lock first.
        self.uses_reserve || self.replied.must_close || self.replied.replies.iter().any(Reply::awaits_fence)
    }

    /// Adds the next command of a batch.
    fn append(&mut self, mut next: Self) {
        self.replied.replies.extend(next.refusal.or(next.replied.replies.pop()));
        self.replied.must_close = next.replied.must_close;
        self.unasked = next.unasked;
        self.uses_reserve = next.uses_reserve;
        self.acquiring_commands += next.acquiring_commands;
        self.acquires.add_refused(next.acquires);
    }
}

/// Whether a command deletes a list that its batch pushed to. If both shared a commit, blocked clients would miss the
/// push.
fn drops_pushed_list(draft: &Draft, batch_start: Checkpoint, start: Checkpoint) -> bool {
    let is_pushed = |key: &Key| {
        draft
            .effects_since(batch_start)
            .any(|effect| matches!(effect, Effect::Write(other, Change::ListPush(..)) if other == key))
    };
    draft.effects_since(start).any(|effect| match effect {
        Effect::Write(key, change) => change.is_whole() && is_pushed(key) && !draft.is_list(key),
        Effect::Publish { .. } | Effect::Flush(_) => false,
    })
}
