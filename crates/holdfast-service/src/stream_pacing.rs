//! Keeps a burst of events from filling the runtime's queue.
//!
//! The runtime serves ready tasks in turn. If thousands of streams each sent an update in every round, each step of Raft
//! and of a renewal would wait for all of them. So an update needs a turn, and each round has only as many turns as fit
//! into a few milliseconds.
//!
//! A busy node has long rounds with many events, so each new event also earns the streams a little time. They keep pace
//! with a steady load. A burst for thousands of watchers needs far more time than it earns, so it soon runs into debt,
//! and then gets only the fixed time of each round.
//!
//! A separate task notices the end of a round. A stream cannot do that by yielding, because hyper polls a pending body
//! again immediately. Turns are never handed back, so a stream that is no longer polled holds up no other.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use tokio::runtime::Handle;
use tokio::sync::{Notify, Semaphore};
use tokio::task::{JoinSet, yield_now};

/// How long the updates of one round may take to build, without credit. Encoding and sending them comes on top.
const WORK_PER_ROUND: Duration = Duration::from_millis(2);
/// The time that a new event of any lock earns.
const CREDIT_PER_EVENT: Duration = Duration::from_micros(40);
const CREDIT_MAX: Duration = Duration::from_millis(18);
/// The debt is limited, so that a few thousand events repay it even after a long burst.
const DEBT_MAX: Duration = Duration::from_millis(100);
const TURNS_PER_ROUND_MAX: usize = 128;
/// How long streams wait for a busy runtime to empty its queue.
const ROUND_TIME_MAX: Duration = Duration::from_millis(20);

/// The turns of all event streams of a node.
#[derive(Debug)]
pub(crate) struct StreamPacing {
    /// For the streams that had caught up.
    pub(crate) current: Turns,
    /// A stream with a backlog needs many turns, so it must not wait behind all the others for each one.
    pub(crate) behind: Turns,
}

/// One queue of streams.
#[derive(Debug)]
pub(crate) struct Turns {
    round: Arc<Round>,
    _task: JoinSet<()>,
}

#[derive(Debug)]
struct Round {
    turns: Semaphore,
    used_up: Notify,
    /// The number of updates in this round, and the time that they took.
    work: Mutex<(u128, Duration)>,
    /// The newest event that the streams have seen.
    newest_seq: AtomicU64,
}

/// The time that events have earned, minus all the time that the streams have used.
///
/// It carries over, because entries are applied in batches, so that many rounds see no new event.
struct Credit {
    /// The balance plus [`DEBT_MAX`], because a duration cannot be negative.
    level: Duration,
    seq: u64,
}

impl StreamPacing {
    /// Must be called inside a runtime.
    pub(crate) fn start() -> Self {
        Self { current: Turns::start(), behind: Turns::start() }
    }
}

impl Turns {
    fn start() -> Self {
        let round = Arc::new(Round {
            turns: Semaphore::new(1),
            used_up: Notify::new(),
            newest_seq: 0.into(),
            work: Mutex::default(),
        });
        let mut task = JoinSet::new();
        task.spawn(round.clone().add_turns());
        Self { round, _task: task }
    }

    /// Waits for a turn, in order of arrival, and builds one update.
    pub(crate) async fn run<T>(&self, build: impl FnOnce() -> T) -> T {
        let Round { turns, used_up, work, .. } = &*self.round;
        turns.acquire().await.expect("the semaphore is never closed").forget();
        if turns.available_permits() == 0 {
            used_up.notify_one();
        }
        let begun = Instant::now();
        let update = build();
        let (updates, time) = &mut *work.lock();
        *updates += 1;
        *time += begun.elapsed();
        update
    }

    /// Reports the node's newest event, whether or not the stream's filter matches it.
    pub(crate) fn note_newest_event(&self, seq: u64) {
        self.round.newest_seq.fetch_max(seq, Ordering::Relaxed);
    }
}

impl Round {
    async fn add_turns(self: Arc<Self>) {
        let mut credit = Credit { level: DEBT_MAX, seq: 0 };
        loop {
            while self.turns.available_permits() > 0 {
                self.used_up.notified().await;
            }
            let_other_tasks_run().await;
            let (updates, time) = std::mem::take(&mut *self.work.lock());
            let budget = WORK_PER_ROUND + credit.update(time, self.newest_seq.load(Ordering::Relaxed));
            let fitting = updates * budget.as_nanos() / time.as_nanos().max(1);
            self.turns
                .add_permits(usize::try_from(fitting).unwrap_or(usize::MAX).clamp(1, TURNS_PER_ROUND_MAX));
        }
    }
}

impl Credit {
    /// Charges the time that a round has used, and adds the events up to `seq`. Returns the balance, but at least zero.
    fn update(&mut self, used: Duration, seq: u64) -> Duration {
        let events = u32::try_from(seq - std::mem::replace(&mut self.seq, seq)).unwrap_or(u32::MAX);
        self.level = (self.level.saturating_sub(used) + CREDIT_PER_EVENT * events).min(DEBT_MAX + CREDIT_MAX);
        self.level.saturating_sub(DEBT_MAX)
    }
}

/// One yield is not enough. When many tasks wake together, most go to the runtime's global queue, as does a task whose
/// fsync has finished. A worker hardly serves that queue while it has tasks of its own.
async fn let_other_tasks_run() {
    let (begun, runtime) = (Instant::now(), Handle::current().metrics());
    yield_now().await;
    while runtime.global_queue_depth() > 0 && begun.elapsed() < ROUND_TIME_MAX {
        yield_now().await;
    }
}

#[cfg(test)]
mod tests {
    use std::future::poll_fn;
    use std::pin::pin;
    use std::sync::atomic::AtomicUsize;
    use std::sync::atomic::Ordering::Relaxed;
    use std::task::Poll;

    use futures_util::FutureExt;

    use super::*;

    #[tokio::test]
    async fn streams_that_are_polled_repeatedly_do_not_starve_other_tasks() {
        const STREAMS: usize = 100;
        let (pacing, updates) = (Arc::new(Turns::start()), Arc::<AtomicUsize>::default());
        let mut tasks = JoinSet::new();
        for _ in 0..STREAMS {
            let (pacing, updates) = (pacing.clone(), updates.clone());
            tasks.spawn(async move {
                let mut update = pin!(pacing.run(|| {
                    let begun = Instant::now();
                    while begun.elapsed() < WORK_PER_ROUND / 2 {}
                    updates.fetch_add(1, Relaxed);
                }));
                poll_fn(|cx| {
                    if update.poll_unpin(cx).is_ready() { Poll::Ready(()) } else { update.poll_unpin(cx) }
                })
                .await;
            });
        }
        while updates.load(Relaxed) < STREAMS {
            let before = updates.load(Relaxed);
            yield_now().await;
            assert!(updates.load(Relaxed) - before < STREAMS / 10);
        }
    }

    /// Each round is the newest event and the milliseconds that were used. Returns the budgets of the rounds that follow.
    async fn budgets_ms<const N: usize>(rounds: [(u64, u64); N]) -> [usize; N] {
        let pacing = Turns::start();
        let mut budgets = [0; N];
        for ((seq, used_ms), budget) in rounds.into_iter().zip(&mut budgets) {
            for _ in 0..pacing.round.turns.available_permits() {
                pacing.run(|| ()).now_or_never().unwrap();
            }
            pacing.note_newest_event(seq);
            // With a millisecond for each update, the number of turns is the budget.
            *pacing.round.work.lock() = (used_ms.into(), Duration::from_millis(used_ms));
            while pacing.round.turns.available_permits() == 0 {
                yield_now().await;
            }
            *budget = pacing.round.turns.available_permits();
        }
        budgets
    }

    #[tokio::test]
    async fn new_events_earn_more_turns_up_to_a_limit_and_unused_time_carries_over() {
        let rounds = [(25, 1), (175, 2), (175, 4), (u64::MAX, 2), (u64::MAX, 5), (u64::MAX, 15)];
        assert_eq!(budgets_ms(rounds).await, [2, 6, 2, 20, 15, 2]);
    }

    #[tokio::test]
    async fn streams_that_used_more_than_they_earned_repay_a_limited_debt_first() {
        assert_eq!(budgets_ms([(0, 10), (250, 2), (450, 2)]).await, [2, 2, 6]);
        assert_eq!(budgets_ms([(0, 60_000), (2_600, 2)]).await, [2, 6]);
    }

    #[tokio::test]
    async fn streams_that_are_no_longer_polled_hold_up_no_other() {
        let pacing = Turns::start();
        let mut stuck: Vec<_> = (0..2 * TURNS_PER_ROUND_MAX).map(|_| Box::pin(pacing.run(|| ()))).collect();
        stuck.retain_mut(|stream| stream.now_or_never().is_none());
        assert!(stuck.len() > TURNS_PER_ROUND_MAX);
        tokio::time::timeout(Duration::from_secs(60), pacing.run(|| ())).await.unwrap();
    }
}
