//! Records where a request's time goes, for slow-request logs and traces.
//!
//! Steps outside [`record`] are not timed.

use std::cell::RefCell;
use std::time::Duration;

use futures_util::FutureExt;
use openraft_rt::Instant as _;

use crate::runtime::env::{NodeId, Runtime};

/// Bounds the memory of a request that retries many times.
const STEPS_MAX: usize = 64;

/// The kind of step.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StepKind {
    /// The client sends the body of its request.
    Body,
    /// A command waits for its outcome.
    Propose,
    /// Within [`StepKind::Propose`]: this leader replicates, commits and applies the batch.
    Commit,
    /// Within [`StepKind::Propose`]: the command is with the leader.
    Forward(NodeId),
    /// The leader confirms its quorum.
    ReadIndex,
    /// This node applies what the leader has committed.
    ApplyWait,
    /// The attempt waits in the queue of a lock.
    QueueWait,
    /// The leader confirms a grant from the queue.
    Claim,
    /// The client waits until something happens to a lock.
    EventWait,
}

impl StepKind {
    /// The name in logs, metrics and responses.
    pub fn name(self) -> &'static str {
        match self {
            Self::Body => "body",
            Self::Propose => "propose",
            Self::Commit => "commit",
            Self::Forward(_) => "forward",
            Self::ReadIndex => "read_index",
            Self::ApplyWait => "apply_wait",
            Self::QueueWait => "queue_wait",
            Self::Claim => "claim",
            Self::EventWait => "event_wait",
        }
    }

    /// What the step waits for, if the client causes the wait.
    pub fn waits_for(self) -> Option<&'static str> {
        match self {
            Self::Body => Some("the request's body"),
            Self::QueueWait => Some("the lock"),
            Self::EventWait => Some("an event"),
            Self::Propose
            | Self::Commit
            | Self::Forward(_)
            | Self::ReadIndex
            | Self::ApplyWait
            | Self::Claim => None,
        }
    }
}

/// One step of a call.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Step {
    /// The kind of step.
    pub kind: StepKind,
    /// When it began, by the recording's clock.
    pub began: Duration,
    /// How long it took.
    pub took: Duration,
}

struct Recording {
    clock: Box<dyn Fn() -> Duration + Send>,
    steps: RefCell<Vec<Step>>,
}

tokio::task_local! {
    static RECORDING: Recording;
}

/// Runs `work` and returns its steps in order of completion.
pub fn record<T>(
    clock: impl Fn() -> Duration + Send + 'static,
    work: impl Future<Output = T>,
) -> impl Future<Output = (T, Vec<Step>)> {
    let recording = Recording { clock: Box::new(clock), steps: RefCell::default() };
    // An async function would store `work` three times.
    RECORDING.scope(recording, work.map(|done| (done, RECORDING.with(|recording| recording.steps.take()))))
}

/// Begins a step, which ends when the value is dropped.
pub fn step<R: Runtime>(kind: StepKind) -> StepGuard<R> {
    let is_recorded = RECORDING.try_with(|_| ()).is_ok();
    StepGuard { kind, began: is_recorded.then(R::Instant::now) }
}

/// A step that has not ended yet.
#[derive(Debug)]
#[must_use = "it ends when it is dropped"]
pub struct StepGuard<R: Runtime> {
    kind: StepKind,
    /// `None` outside a recording.
    began: Option<R::Instant>,
}

impl<R: Runtime> Drop for StepGuard<R> {
    fn drop(&mut self) {
        if let Some(began) = self.began {
            note::<R>(self.kind, began);
        }
    }
}

/// Records a step that ends now.
pub(crate) fn note<R: Runtime>(kind: StepKind, began: R::Instant) {
    let _ = RECORDING.try_with(|recording| {
        let mut steps = recording.steps.borrow_mut();
        if steps.len() < STEPS_MAX {
            let took = R::Instant::now().saturating_duration_since(began);
            let began = (recording.clock)().saturating_sub(took);
            steps.push(Step { kind, began, took });
        }
    });
}

#[cfg(test)]
#[allow(clippy::disallowed_methods, clippy::disallowed_types, reason = "on tokio's paused clock")]
mod tests {
    use openraft_rt_tokio::TokioRuntime;

    use super::*;

    async fn busy(kind: StepKind, ms: u64) {
        let _step = step::<TokioRuntime>(kind);
        tokio::time::sleep(Duration::from_millis(ms)).await;
    }

    #[tokio::test(start_paused = true)]
    async fn steps_are_recorded_as_they_end_even_if_cancelled() {
        let begun = tokio::time::Instant::now();
        let work = async {
            busy(StepKind::Propose, 30).await;
            let given_up =
                tokio::time::timeout(Duration::from_millis(5), busy(StepKind::QueueWait, 1_000)).await;
            assert!(given_up.is_err());
        };
        let ((), steps) = record(move || begun.elapsed(), work).await;
        let ms = |step: &Step| (step.kind, step.began.as_millis(), step.took.as_millis());
        assert_eq!(
            steps.iter().map(ms).collect::<Vec<_>>(),
            [(StepKind::Propose, 0, 30), (StepKind::QueueWait, 30, 5)]
        );
    }

    #[tokio::test(start_paused = true)]
    async fn the_number_of_recorded_steps_is_bounded() {
        let work = async {
            for _ in 0..1_000 {
                busy(StepKind::Claim, 1).await;
            }
        };
        let ((), steps) = record(|| Duration::ZERO, work).await;
        assert_eq!(steps.len(), STEPS_MAX);
    }

    #[tokio::test]
    async fn steps_outside_a_recording_do_not_read_the_clock() {
        let is_timed = || step::<TokioRuntime>(StepKind::Propose).began.is_some();
        assert!(!is_timed());
        assert!(record(|| Duration::ZERO, async { is_timed() }).await.0);
    }
}
