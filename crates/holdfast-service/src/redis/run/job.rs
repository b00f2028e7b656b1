//! Runs the commands that one connection has sent together on a draft: a batch or a transaction.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use holdfast_core::keys::{Change, Checkpoint, Draft, Effect, Key};
use holdfast_core::work;
use holdfast_redis::{ErrorKind, Kind, Reply};
use holdfast_replica::requests::KeyCall;
use tokio::time::Instant;

use super::own_thread::on_own_thread;
use super::step::Step;
use super::takes::TakeCounts;
use crate::redis::connection::liveness::{ClientLiveness, Taking};
use crate::redis::errors::{client_gone, reply_of};
use crate::redis::state::RedisService;
use crate::redis::waiters::key_listeners::Watches;

/// The most work of a light command or transaction. A batch ends once it has done as much.
pub(crate) const LIGHT_WORK: u64 = 128_000;
/// A batch also ends once its scripts have run for this long.
const BATCH_TIME: Duration = Duration::from_millis(10);
/// The most bytes of all replies of a transaction.
const REPLY_BYTES_MAX: usize = 4 << 20;
/// The most processor time of all scripts of a transaction.
const SCRIPT_TIME_MAX: Duration = Duration::from_secs(1);

/// Commands that are ready to run any number of times.
pub(crate) struct Job {
    pub(crate) call: KeyCall,
    pub(crate) db: u8,
    pub(crate) steps: Vec<Step>,
    pub(crate) grouping: Grouping,
    pub(crate) liveness: Arc<ClientLiveness>,
    pub(crate) deadline: Instant,
}

pub(crate) enum Grouping {
    /// Each command runs as if it were alone. Those at the end may be left for the next batch.
    Batch { is_watching: bool },
    /// All commands run at once, if the watched keys are unchanged.
    Transaction(Watches),
}

/// How much of a job may run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Extent {
    /// As many light commands as fit into a batch.
    Light,
    /// The first command of a batch, if it is light.
    FirstLight,
    /// The first command of a batch, with the whole budget.
    Heavy,
}

/// The replies to commands that have run together.
#[derive(Debug, Default)]
pub struct Answered {
    /// In the order of the commands.
    pub replies: Vec<Reply>,
    /// A script could not be interrupted in time. Its connection should end.
    pub must_close: bool,
}

/// What a job, or a part of it, has done.
#[derive(Default)]
pub(crate) struct Done {
    pub(crate) answered: Answered,
    /// The one reply in place of all others, if the commands had no effect.
    pub(crate) refusal: Option<Reply>,
    pub(crate) takes: TakeCounts,
    /// A transaction may have selected another database.
    pub(crate) db: u8,
    /// No further command may run on the same draft.
    pub(crate) closes_draft: bool,
    /// How many of the commands have taken a lock, alone or in their transaction.
    taking_steps: usize,
}

impl Job {
    /// The call, with the time that is left now.
    pub(crate) fn call_now(&self) -> KeyCall {
        KeyCall {
            timeout: self.deadline.saturating_duration_since(Instant::now()),
            is_withdrawn: Some(self.liveness.is_withdrawn.clone()),
            ..self.call.clone()
        }
    }

    fn has_several_scripts(&self) -> bool {
        self.steps.iter().filter(|step| step.script.is_some()).count() > 1
    }

    /// In whose queue the job waits for a script thread. Anonymous jobs share one only if they run the same commands.
    fn script_queue(&self) -> String {
        match self.call.caller_name() {
            Some(caller) => caller.to_owned(),
            None => String::from_iter(self.steps.iter().map(Step::name).collect::<BTreeSet<_>>()),
        }
    }

    /// Renewals and releases are never throttled. Some clients release by `WATCH`, `GET` and a transaction.
    fn is_rate_limited(&self, draft: &Draft, first: &Step, start: Checkpoint) -> bool {
        let command = first.request.command;
        let is_exempt = match self.grouping {
            Grouping::Batch { is_watching: true } if command.kind == Kind::Read => {
                let key =
                    command.keys(&first.request.args).next().and_then(|name| Key::new(self.db, name).ok());
                key.is_some_and(|key| is_own_take(draft, &key, &self.call))
            }
            Grouping::Batch { .. } => command.only_ends_or_extends(),
            Grouping::Transaction(_) => false,
        };
        !is_exempt && !draft.ends_or_extends_since(start)
    }
}

pub(crate) fn is_own_take(draft: &Draft, key: &Key, call: &KeyCall) -> bool {
    draft.taker(key).is_some_and(|(owner, ..)| owner.caller() == call.caller_name())
}

impl RedisService {
    /// None if the job is too heavy for this extent. It then has no effect.
    pub(crate) async fn run_job(&self, draft: &mut Draft, job: &Arc<Job>, extent: Extent) -> Option<Done> {
        let mut done = match extent {
            Extent::Light | Extent::FirstLight => self.run_commands(draft, job, extent).await?,
            Extent::Heavy => Box::pin(self.run_on_own_thread(draft, job)).await?,
        };
        done.takes.granted.extend(draft.taken().cloned());
        job.liveness.note_takes(&done.takes.granted);
        job.liveness.set_taking(match done.taking_steps {
            0 => Taking::Nothing,
            count if count == job.steps.len() => Taking::OnlyLocks,
            _ => Taking::AmongOther,
        });
        Some(done)
    }

    async fn run_commands(&self, draft: &mut Draft, job: &Arc<Job>, extent: Extent) -> Option<Done> {
        match &job.grouping {
            Grouping::Batch { .. } if extent == Extent::Light && job.has_several_scripts() => {
                Box::pin(self.run_each_in_one_trip(draft, job)).await
            }
            Grouping::Batch { .. } => self.run_each(draft, job, extent).await,
            Grouping::Transaction(_) => self.run_unit(draft, job, &job.steps, extent).await,
        }
    }

    async fn run_on_own_thread(&self, draft: &mut Draft, job: &Arc<Job>) -> Option<Done> {
        let service = self.this.upgrade().expect("the caller holds the service");
        let job = job.clone();
        let mut copy = draft.fork();
        let commands = async move {
            let done = service.run_commands(&mut copy, &job, Extent::Heavy).await;
            (copy, done)
        };
        let (changed, done) = on_own_thread(commands).await;
        *draft = changed;
        done
    }

    async fn run_each_in_one_trip(&self, draft: &mut Draft, job: &Arc<Job>) -> Option<Done> {
        let queue = job.script_queue();
        let service = self.this.upgrade().expect("the caller holds the service");
        let job = job.clone();
        let mut copy = draft.fork();
        let pipeline = async move {
            let done = service.run_each(&mut copy, &job, Extent::Light).await;
            (copy, done)
        };
        let (changed, done) = self.engine.run_pipeline(&queue, pipeline).await;
        *draft = changed;
        done
    }

    async fn run_each(&self, draft: &mut Draft, job: &Job, extent: Extent) -> Option<Done> {
        let begun = Instant::now();
        let work_before = draft.work();
        let batch_start = draft.checkpoint();
        let mut all = Done::default();
        for step in job.steps.chunks(1) {
            let start = draft.checkpoint();
            let Some(mut done) = self.run_unit(draft, job, step, extent).await else { break };
            if start != batch_start && drops_pushed_list(draft, batch_start, start) {
                draft.roll_back(start);
                break;
            }
            all.answered.replies.extend(done.refusal.or(done.answered.replies.pop()));
            all.answered.must_close = done.answered.must_close;
            all.closes_draft = done.closes_draft;
            all.taking_steps += done.taking_steps;
            all.takes.add_refused(done.takes);
            let is_slow = step[0].script.is_some() && begun.elapsed() > BATCH_TIME;
            let is_full = extent != Extent::Light || draft.work() - work_before > LIGHT_WORK;
            if is_slow || is_full || all.closes_draft {
                break;
            }
        }
        (!all.answered.replies.is_empty()).then_some(all)
    }

    /// Runs one command or one transaction, with the checks that depend on what it has done.
    async fn run_unit(&self, draft: &mut Draft, job: &Job, steps: &[Step], extent: Extent) -> Option<Done> {
        let start = draft.checkpoint();
        draft.begin_command();
        draft.set_budget(if extent == Extent::Heavy { work::MAX } else { LIGHT_WORK });
        let mut done = self.run_steps(draft, job, steps).await;
        if draft.take_full_space() && (steps.len() > 1 || steps[0].script.is_some()) {
            done = Box::pin(self.run_as_release(draft, job, steps, start)).await.unwrap_or(done);
        }
        if draft.exceeded().is_some() && extent != Extent::Heavy {
            draft.roll_back(start);
            return None;
        }
        done.refusal = done.refusal.or_else(|| check_effects(draft, job, steps.first()?, start).err());
        if done.refusal.is_some() {
            draft.roll_back(start);
            done.takes = TakeCounts::default();
        } else if draft.has_taken_since(start) {
            done.taking_steps = steps.len();
        }
        // A fence is read after the commit, so no later command may end its take.
        done.closes_draft |=
            done.answered.must_close || done.answered.replies.iter().any(Reply::awaits_fence);
        Some(done)
    }

    /// Runs commands that have met a full key space again, with the reserve. None unless they are a release.
    async fn run_as_release(
        &self,
        draft: &mut Draft,
        job: &Job,
        steps: &[Step],
        start: Checkpoint,
    ) -> Option<Done> {
        let mut second = draft.fork();
        second.roll_back(start);
        second.open_reserve();
        let done = self.run_steps(&mut second, job, steps).await;
        if second.take_full_space() || !second.is_small_release_since(start) {
            return None;
        }
        *draft = second;
        Some(Done { closes_draft: true, ..done })
    }

    async fn run_steps(&self, draft: &mut Draft, job: &Job, steps: &[Step]) -> Done {
        let mut done = Done::default();
        if matches!(&job.grouping, Grouping::Transaction(watches) if !watches.are_unchanged(draft)) {
            return Done { refusal: Some(Reply::NullArray), ..done };
        }
        let mut environment = self.environment(job.db);
        let mut reply_bytes = 0;
        let mut script_time = Duration::ZERO;
        for step in steps {
            let before = draft.checkpoint();
            let outcome = self.run_step(step, draft, &mut environment, job.call.caller_name()).await;
            done.takes.note_refused(draft, environment.db, step, &outcome.reply, before);
            reply_bytes += outcome.reply.size();
            script_time += outcome.processor_time;
            done.answered.must_close |= outcome.must_close;
            done.answered.replies.push(outcome.reply);
            if let Grouping::Transaction(_) = job.grouping
                && let Some(obstacle) = obstacle(draft, reply_bytes, script_time)
            {
                let why = format!("Transaction discarded because of: {obstacle}");
                let answered = Answered { replies: Vec::new(), ..done.answered };
                return Done {
                    answered,
                    refusal: Some(Reply::failure(ErrorKind::ExecAbort, why)),
                    ..Done::default()
                };
            }
        }
        Done { db: environment.db, ..done }
    }
}

/// The limit that a transaction has met.
fn obstacle(draft: &Draft, reply_bytes: usize, script_time: Duration) -> Option<String> {
    if reply_bytes > REPLY_BYTES_MAX {
        return Some(format!("its replies have more than {REPLY_BYTES_MAX} bytes"));
    }
    if script_time > SCRIPT_TIME_MAX {
        return Some(format!(
            "its scripts need more than {} ms of processor time",
            SCRIPT_TIME_MAX.as_millis()
        ));
    }
    draft.exceeded().map(|limit| limit.to_string())
}

/// Refuses a take for a client that has gone, and a call above the rate limit.
fn check_effects(draft: &Draft, job: &Job, first: &Step, start: Checkpoint) -> Result<(), Reply> {
    if draft.has_taken_since(start) && job.liveness.is_gone() {
        return Err(client_gone());
    }
    match &first.check {
        Some(check) if job.is_rate_limited(draft, first, start) => {
            check.count_call().map_err(|error| reply_of(&error))
        }
        Some(_) | None => Ok(()),
    }
}

/// Whether a command deletes a list to which its batch has pushed. In one commit, blocked clients would not learn of it.
fn drops_pushed_list(draft: &Draft, batch_start: Checkpoint, start: Checkpoint) -> bool {
    let is_pushed = |key: &Key| {
        draft
            .effects_since(batch_start)
            .any(|effect| matches!(effect, Effect::Write(other, Change::ListPush(..)) if other == key))
    };
    draft.effects_since(start).any(|effect| matches!(effect, Effect::Write(key, change) if change.is_whole() && is_pushed(key) && !draft.is_list(key)))
}
