//! Sends the release after a job has ended, which also decides whether a `--once` run is complete.

use std::ffi::c_int;
use std::time::Duration;

use holdfast_client::{Client, Guard, ReleaseError};
use tokio::time::{Instant, sleep, timeout, timeout_at};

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

    /// Releases the lock.
    pub(super) async fn send(self, client: &Client, guard: &mut Guard, signals: &mut Signals) -> Sent {
        let (was_held, start) = (guard.is_held(), Instant::now());
        let was_released_by_job = matches!(self, Self::Interrupted(_)) && is_released(client, guard).await;
        let result = match self {
            Self::Plain | Self::Interrupted(_) => timeout_at(start + TIMEOUT, guard.release()).await.ok(),
            Self::Late => timeout(LATE_TIMEOUT, guard.release()).await.ok(),
            Self::Done => complete(client, guard, signals).await,
        };
        Sent { release: self, result, was_held, was_slow: start.elapsed() > TIMEOUT, was_released_by_job }
    }
}

/// What happened when a release was sent.
#[derive(Debug)]
pub(super) struct Sent {
    pub(super) release: Release,
    /// `None` if a request was still in flight when the time was up.
    pub(super) result: Option<Result<(), ReleaseError>>,
    /// The lease was still valid at the job's end.
    pub(super) was_held: bool,
    /// The retries took longer than an ordinary release may.
    pub(super) was_slow: bool,
    /// The job had released the lock itself. This is only looked up for [`Release::Interrupted`].
    pub(super) was_released_by_job: bool,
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

/// Whether the cluster confirms that the lock has already been released with its token.
async fn is_released(client: &Client, guard: &Guard) -> bool {
    let attempt = timeout(LOOK_UP_TIMEOUT, client.look_up(guard.name(), guard.token())).await;
    matches!(attempt, Ok(Ok(attempt)) if attempt.ending.as_deref() == Some("released"))
}
