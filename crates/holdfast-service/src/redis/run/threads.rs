//! Chooses the thread for a job. Long computations stay off the threads that serve Raft and renewals.

use std::future::pending;
use std::panic::resume_unwind;
use std::sync::Arc;

use holdfast_core::keys::Draft;
use tokio::runtime::Handle;
use tokio::sync::oneshot;
use tokio::task::spawn_blocking;

use super::job::{Budget, Done, Job, JobKind, TooHeavy};
use crate::redis::connection::liveness::Acquiring;
use crate::redis::state::RedisService;

impl RedisService {
    /// Runs the job on a suitable thread, and tells the connection which locks the job is about to acquire.
    pub(super) async fn run_job(
        &self,
        draft: &mut Draft,
        job: &Arc<Job>,
        budget: Budget,
    ) -> Result<Done, TooHeavy> {
        let mut done = if budget == Budget::Heavy || (budget == Budget::Light && is_batch_of_scripts(job)) {
            Box::pin(self.on_other_thread(draft, job, budget)).await?
        } else {
            job.run(self, draft, budget).await?
        };
        done.acquires.granted.extend(draft.taken().cloned());
        job.liveness.note_acquires(&done.acquires.granted);
        job.liveness.set_acquiring(match done.acquiring_commands {
            0 => Acquiring::Nothing,
            count if count == job.commands.len() => Acquiring::OnlyLocks,
            _ => Acquiring::AmongOther,
        });
        Ok(done)
    }

    /// A heavy job gets a thread of its own. A batch of scripts makes one trip to a script thread for all of them.
    async fn on_other_thread(
        &self,
        draft: &mut Draft,
        job: &Arc<Job>,
        budget: Budget,
    ) -> Result<Done, TooHeavy> {
        let redis = self.this.upgrade().expect("the caller holds the service");
        let moved = job.clone();
        let mut copy = draft.fork();
        let work = async move {
            let done = moved.run(&redis, &mut copy, budget).await;
            (copy, done)
        };
        let (changed, done) = if budget == Budget::Heavy {
            on_own_thread(work).await
        } else {
            let queue = job.call.caller_name().map_or_else(|| job.signature(), str::to_owned);
            self.engine.run_pipeline(&queue, work).await
        };
        *draft = changed;
        done
    }
}

fn is_batch_of_scripts(job: &Job) -> bool {
    let scripts = job.commands.iter().filter(|command| command.script.is_some());
    matches!(job.kind, JobKind::Batch { .. }) && scripts.count() > 1
}

/// Polls `work` on a thread of its own. If this future is dropped, the work ends when it next waits.
async fn on_own_thread<T: Send + 'static>(work: impl Future<Output = T> + Send + 'static) -> T {
    let (_awaited, abandoned) = oneshot::channel::<()>();
    let until_abandoned = async move {
        tokio::select! {
            biased;
            _ = abandoned => None,
            result = work => Some(result),
        }
    };
    match spawn_blocking(|| Handle::current().block_on(until_abandoned)).await {
        Ok(result) => result.expect("the work is still awaited"),
        Err(error) if error.is_panic() => resume_unwind(error.into_panic()),
        // The runtime shuts down, and drops this task next.
        Err(_) => pending().await,
    }
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc;
    use std::time::Duration;

    use futures_util::FutureExt;

    use super::*;

    #[tokio::test]
    async fn blocking_work_does_not_block_the_runtime() {
        let (sender, receiver) = mpsc::channel();
        let work = on_own_thread(async move { receiver.recv_timeout(Duration::from_secs(30)) });
        let (received, _) = tokio::join!(work, async { sender.send(7) });
        assert_eq!(received, Ok(7));
    }

    #[tokio::test]
    async fn work_is_cancelled_when_its_future_is_dropped() {
        let (sender, dropped) = oneshot::channel::<()>();
        let work = async move {
            let _sender = sender;
            pending::<()>().await;
        };
        assert_eq!(on_own_thread(work).now_or_never(), None);
        assert!(dropped.await.is_err());
    }
}
