//! How the program ends: its exit statuses, and the messages that go with them.

use std::fmt;
use std::process::ExitCode;
use std::time::Duration;

use holdfast_api::ErrorCode;
use holdfast_client::{AlreadyDone, CallError, Refusal, Unanswered};

use super::{duration, line_on_stderr, outage};

/// Something went wrong that has no status of its own.
pub(crate) const OTHER: u8 = 1;
/// The command line, the environment or a request cannot be used (`EX_USAGE`).
pub(crate) const USAGE: u8 = 64;
/// The cluster cannot be reached, has no leader, or has no space (`EX_UNAVAILABLE`).
pub(crate) const UNREACHABLE: u8 = 69;
/// The system cannot do what is needed (`EX_OSERR`).
pub(crate) const SYSTEM: u8 = 71;
/// The lock is busy or the wait is over (`EX_TEMPFAIL`).
pub(crate) const BUSY: u8 = 75;
/// The lock is lost: expired, released, forced, or never held (`EX_PROTOCOL`).
pub(crate) const LOST: u8 = 76;
/// A certificate or the API key was rejected, or a permission is missing (`EX_NOPERM`).
pub(crate) const DENIED: u8 = 77;
/// The request conflicts with the lock's use or with the cluster's state (`EX_CONFIG`).
pub(crate) const CONFLICT: u8 = 78;

/// For the end of every help text.
pub(crate) const STATUSES_HELP: &str = "\
Exit status:
  0   success
  1   any other error
  64  the command line or the request is not valid
  69  the cluster cannot be reached, has no leader, or is out of disk space or memory
  75  the lock is busy, the wait timed out or would deadlock, the run is already done (--once), or a quota is exceeded
  76  the lock or session is not held: it expired, was released or revoked, or belongs to another client
  77  access is denied: check the certificate, API key and permissions";

/// The same for `holdfast cluster status`.
pub(crate) const STATUS_STATUSES_HELP: &str = "\
Exit status:
  0   a leader is available; with --check, the cluster is also healthy
  1   with --check: the cluster is available but degraded, for example because a node is down,
      or the endpoints do not all belong to one cluster;
      with --ready: a member is not ready
  64  the command line is not valid
  69  no leader is available, or no node responds
  77  access is denied: check the certificate, API key and permissions";

/// Replaces the node's advice, which is for people who write the request's path themselves.
const UNKNOWN_PATH: &str = "the endpoint does not serve this API path (not_found). Check that --endpoints (HOLDFAST_ENDPOINTS) \
    has the client port (7101 by default) rather than the health port, and no path such as /ui or /v1. If the address is right, \
    the node's version may be too old for this command";

/// An exit status with its message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Failure {
    pub(crate) status: u8,
    /// What happened and what to do next. Empty if that was written already.
    pub(crate) message: String,
}

impl Failure {
    pub(crate) fn new(status: u8, message: impl Into<String>) -> Self {
        Self { status, message: message.into() }
    }

    pub(crate) fn usage(message: impl Into<String>) -> Self {
        Self::new(USAGE, message)
    }

    pub(crate) fn other(message: impl Into<String>) -> Self {
        Self::new(OTHER, message)
    }

    /// A failure whose message was written already.
    pub(crate) fn already_written(status: u8) -> Self {
        Self::new(status, "")
    }

    /// Prints the message to standard error. If that fails, the exit status has to be enough.
    pub(crate) fn print(&self) {
        if !self.message.is_empty() {
            note(&self.message);
        }
    }

    pub(crate) fn code(&self) -> ExitCode {
        ExitCode::from(self.status)
    }

    /// A call of the API that gave no result.
    pub(crate) fn of_call(error: &CallError) -> Self {
        match error {
            CallError::Refused(refusal) => Self::of_refusal(refusal),
            CallError::Unanswered(unanswered) => Self::unanswered(unanswered),
            CallError::Protocol(_) => Self::new(
                UNREACHABLE,
                format!("{error}. Check that --endpoints (HOLDFAST_ENDPOINTS) points to Holdfast nodes"),
            ),
        }
    }

    pub(crate) fn unanswered(unanswered: &Unanswered) -> Self {
        Self::new(UNREACHABLE, outage::message(unanswered, None))
    }

    pub(crate) fn unreachable(what: impl fmt::Display) -> Self {
        Self::new(UNREACHABLE, format!("{what}. {}", outage::CHECK_ENDPOINTS))
    }

    pub(crate) fn of_refusal(refusal: &Refusal) -> Self {
        let wait = format!(". {}", wait_advice(refusal.delay.unwrap_or_default()));
        let advice = match refusal.code {
            Some(ErrorCode::Held) => wait.as_str(),
            Some(ErrorCode::WaitTimeout) => ". Try again, or set a longer --wait",
            Some(ErrorCode::LeaseExpired) => ". Acquire it again with a new token; a longer --ttl may help",
            Some(ErrorCode::Deadlock) => return Self::new(BUSY, deadlock(&refusal.cycle)),
            Some(ErrorCode::NotFound) if refusal.detail.starts_with("There is nothing at this path") => {
                return Self::other(UNKNOWN_PATH);
            }
            Some(ErrorCode::TokenConflict) => {
                ". Use a new token to change the owner, TTL, session, metadata, delay, minimum or maximum hold, interval or schedule"
            }
            Some(ErrorCode::Unauthenticated) => ". Check --certs, --api-key-file and HOLDFAST_API_KEY",
            _ => "",
        };
        let detail = refusal.detail.trim_end_matches('.');
        Self::new(refusal_status(refusal), format!("{detail} ({}){advice}", refusal.code_text))
    }
}

/// Suggests a wait that outlasts a delay.
pub(crate) fn wait_advice(delay: Duration) -> String {
    match delay.as_secs() + 5 {
        ..30 => "Wait for it with --wait 30s".into(),
        seconds => format!("Wait for it with --wait {}m", seconds.div_ceil(60)),
    }
}

/// The message for a completed run.
pub(crate) fn already_done(name: &str, done: &AlreadyDone) -> String {
    let AlreadyDone { owner, fence, done_ago, .. } = done;
    format!(
        "{name:?} was already completed by {owner:?} (fence {fence}), {} ago",
        duration::text_of(*done_ago)
    )
}

/// Says when the run after a completed one is allowed.
pub(crate) fn next_run(done: &AlreadyDone) -> String {
    match done.next_in.is_zero() {
        true => "the next run is already due".into(),
        false => format!("the next run is due in {}", duration::text_of(done.next_in)),
    }
}

/// The message for a deadlock.
pub(crate) fn deadlock(cycle: &[String]) -> String {
    if let [name] = cycle {
        return format!(
            "this command already runs under {name:?} and would wait for itself (deadlock). Remove the inner lock, or use \
             a different name"
        );
    }
    let names: Vec<_> = cycle.iter().map(|name| format!("{name:?}")).collect();
    let names = names.join(", ");
    format!(
        "waiting would create a cycle between these locks: {names} (deadlock). Release the ones that you hold, then \
         acquire them again"
    )
}

/// Prints a message to standard error, and ignores a failed write.
pub(crate) fn note(text: &str) {
    let _ = line_on_stderr(&format!("holdfast: {text}"));
}

fn refusal_status(refusal: &Refusal) -> u8 {
    match refusal.code {
        Some(
            ErrorCode::Held
            | ErrorCode::WaitTimeout
            | ErrorCode::QueueFull
            | ErrorCode::QuotaFull
            | ErrorCode::RateLimited
            | ErrorCode::Deadlock
            | ErrorCode::AlreadyDone,
        ) => BUSY,
        Some(
            ErrorCode::LeaseExpired
            | ErrorCode::LeaseReleased
            | ErrorCode::LeaseForced
            | ErrorCode::NotHolder
            | ErrorCode::SessionExpired
            | ErrorCode::SessionNotFound
            | ErrorCode::SessionNotYours,
        ) => LOST,
        Some(ErrorCode::InvalidArgument | ErrorCode::TooLarge) => USAGE,
        _ if refusal.is_access_denied() => DENIED,
        _ => OTHER,
    }
}
