//! The release after a job has ended, which also decides whether a `--once` run is complete.

use std::ffi::c_int;
use std::time::Duration;

use holdfast_client::api::AttemptState;
use holdfast_client::{Client, Guard, LossReason, ReleaseError};
use tokio::time::{Instant, sleep, timeout};

use super::signals::Signals;
use super::supervision::Ended;
use crate::output::exit::note;

/// How long a release may take. The lease runs out by itself otherwise.
const TIMEOUT: Duration = Duration::from_secs(5);
/// The timeout if the lease is about to expire anyway.
const LATE_TIMEOUT: Duration = Duration::from_millis(500);
/// How much of [`TIMEOUT`] may go into asking whether the job has released the lock itself.
const LOOK_UP_TIMEOUT: Duration = Duration::from_millis(1_500);
/// The longest retry of a release that completes a run. The cluster remembers a released token for 75 s, so within this time a
/// retry after a lost response still succeeds.
const DONE_TIMEOUT_MAX: Duration = Duration::from_secs(60);
const RETRY_PAUSE: Duration = Duration::from_millis(100);
/// A leader election is over long before the retries are reported.
const NOTICE_AFTER: Duration = Duration::from_secs(3);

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
    pub(super) async fn send(
        self,
        client: &Client,
        guard: &mut Guard,
        signals: &mut Signals,
    ) -> Option<LossReason> {
        let (was_held, start) = (guard.is_held(), Instant::now());
        let released = match self {
            Self::Plain => timeout(TIMEOUT, guard.release()).await.ok(),
            Self::Late => timeout(LATE_TIMEOUT, guard.release()).await.ok(),
            Self::Interrupted(signal) => timeout(TIMEOUT, leave_incomplete(client, guard, signal)).await.ok(),
            Self::Done => complete(client, guard, signals).await,
        };
        let problem = match released {
            Some(Ok(())) => return None,
            // The job has released the lock itself, and a renewal found that out after the job had ended.
            Some(Err(ReleaseError::Lost(LossReason::Released))) if was_held => return None,
            // The command ended in time, so a late release only matters if it had a run to complete.
            Some(Err(ReleaseError::Lost(LossReason::Deadline | LossReason::MaxHold))) => match self {
                Self::Done => "the release was not confirmed before the end of the lease".into(),
                Self::Plain | Self::Late | Self::Interrupted(_) => return None,
            },
            // A lease that was valid at the job's end has expired since. Any other loss may have happened during the retries.
            Some(Err(ReleaseError::Lost(reason)))
                if self == Self::Done
                    && was_held
                    && (reason == LossReason::Expired || start.elapsed() > TIMEOUT) =>
            {
                format!("the lock was lost before the release was confirmed ({reason})")
            }
            Some(Err(ReleaseError::Lost(reason))) => {
                if was_held {
                    note(&format!("the lock was lost while the command ran ({reason})"));
                }
                return Some(reason);
            }
            Some(Err(error)) => format!("{error}; the lock stays held until its lease expires"),
            None => {
                "the release was not confirmed in time; the lock may stay held until its lease expires".into()
            }
        };
        let effect =
            if self == Self::Done { ". The command succeeded, but the job may run again" } else { "" };
        note(&format!("{problem}{effect}"));
        None
    }
}

/// Completes the run, and retries for as long as the lease lasts. Returns `None` if it gives up during a request.
async fn complete(
    client: &Client,
    guard: &mut Guard,
    signals: &mut Signals,
) -> Option<Result<(), ReleaseError>> {
    let (clock, start) = (client.clock(), client.clock().now());
    let until = guard.deadline().unwrap_or(start).min(start.after(DONE_TIMEOUT_MAX));
    let give_up = async {
        // A failover extends the lease, so even a release after the local deadline can still complete the run.
        sleep(TIMEOUT).await;
        tokio::select! {
            () = clock.sleep_until(until) => {}
            () = signals.until_termination() => {}
        }
    };
    let notice = async {
        sleep(NOTICE_AFTER).await;
        note(
            "the command succeeded, but the cluster does not respond; retrying the release that completes the run",
        );
        std::future::pending().await
    };
    tokio::select! {
        biased;
        released = retry_release_done(guard) => Some(released),
        () = give_up => None,
        never = notice => never,
    }
}

async fn retry_release_done(guard: &mut Guard) -> Result<(), ReleaseError> {
    loop {
        let released = guard.release_done().await;
        // A proxy without backends may send an error page of its own.
        if !matches!(released, Err(ReleaseError::Unanswered(_) | ReleaseError::Protocol(_))) {
            return released;
        }
        sleep(RETRY_PAUSE).await;
        // After the deadline, the guard would send a release that leaves the run incomplete.
        if !guard.is_held() {
            return released;
        }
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
