//! The release after a job has ended, which also decides whether a `--once` run is complete.

use std::ffi::c_int;
use std::time::Duration;

use holdfast_client::api::AttemptState;
use holdfast_client::{Client, Guard, LossReason, ReleaseError};
use tokio::time::timeout;

use super::supervision::Ended;
use crate::output::exit::note;

/// How long a release may take. The lease runs out by itself otherwise.
const TIMEOUT: Duration = Duration::from_secs(5);
/// The timeout if the lease is about to expire anyway.
const LATE_TIMEOUT: Duration = Duration::from_millis(500);
/// How much of [`TIMEOUT`] may go into asking whether the job has released the lock itself.
const LOOK_UP_TIMEOUT: Duration = Duration::from_millis(1_500);

/// The kind of release that a job's end calls for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Release {
    /// There is no run to complete. After a failed run, another machine may retry it.
    Plain,
    /// The lock is lost, or about to be.
    Late,
    /// A `--once` job has exited with 0 after this termination signal, so it may have stopped halfway.
    Interrupted(c_int),
    /// The release completes a `--once` run.
    Done,
}

impl Release {
    /// `ended` is `None` if the command was not started.
    pub(super) fn after(ended: Option<&Ended>, is_once: bool) -> Self {
        match ended {
            Some(ended) if ended.lost => Self::Late,
            Some(ended) if is_once && ended.status.success() => {
                ended.interrupted_by.map_or(Self::Done, Self::Interrupted)
            }
            Some(_) | None => Self::Plain,
        }
    }

    /// Releases the lock. Returns the reason if it turns out to be lost.
    pub(super) async fn send(self, client: &Client, guard: &mut Guard) -> Option<LossReason> {
        let was_held = guard.is_held();
        let released = match self {
            Self::Plain => timeout(TIMEOUT, guard.release()).await.ok(),
            Self::Late => timeout(LATE_TIMEOUT, guard.release()).await.ok(),
            Self::Interrupted(signal) => timeout(TIMEOUT, leave_incomplete(client, guard, signal)).await.ok(),
            Self::Done => timeout(TIMEOUT, guard.release_done()).await.ok(),
        };
        match released {
            Some(Ok(())) => {}
            // The command ended in time, so a late release does not matter.
            Some(Err(ReleaseError::Lost(LossReason::Deadline | LossReason::MaxHold)))
                if self != Self::Done => {}
            Some(Err(ReleaseError::Lost(reason))) => {
                if was_held {
                    note(&format!("the lock was lost while the command ran ({reason})"));
                }
                return Some(reason);
            }
            Some(Err(error)) => note(&format!("{error}; the lock stays held until its lease expires")),
            None => {
                note("the release was not confirmed in time; the lock may stay held until its lease expires")
            }
        }
        None
    }
}

/// Releases the lock without completing the run. It says so, unless the job has already released the lock itself.
async fn leave_incomplete(client: &Client, guard: &mut Guard, signal: c_int) -> Result<(), ReleaseError> {
    let attempt = timeout(LOOK_UP_TIMEOUT, client.look_up(guard.name(), guard.token())).await;
    if !matches!(attempt, Ok(Ok(attempt)) if attempt.state == AttemptState::Ended) {
        note(&format!(
            "signal {signal} arrived before the command exited, so the run is left incomplete and the job may run again. \
             A job that finishes despite the signal can end with: holdfast release {:?} --done",
            guard.name()
        ));
    }
    guard.release().await
}
