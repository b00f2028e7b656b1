//! The errors of calls.

use std::fmt;
use std::time::Duration;

use bytes::Bytes;
use holdfast_api::{ErrorCode, HeldBy, Problem};
use holdfast_core::format_duration;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

/// The client's own code for a TLS handshake that one of the two sides refused.
const TLS_FAILED: &str = "tls_failed";

/// Why a call gave no result.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum CallError {
    /// The request was refused.
    #[error("{0}")]
    Refused(Box<Refusal>),
    /// The cluster was unreachable, or had no leader, until the call timed out.
    #[error("{0}")]
    Unanswered(Unanswered),
    /// The response is not a valid Holdfast API response.
    #[error("unexpected response: {0}")]
    Protocol(String),
}

impl CallError {
    /// Whether the request was refused with this code.
    pub fn is_refused_with(&self, code: ErrorCode) -> bool {
        matches!(self, Self::Refused(refusal) if refusal.is(code))
    }

    /// Marks the error as having had no effect, which is always true for a read.
    pub(crate) fn without_effect(self) -> Self {
        match self {
            Self::Unanswered(read) => Self::Unanswered(Unanswered { may_have_happened: false, ..read }),
            error => error,
        }
    }

    /// A refusal that the client makes without asking the service.
    pub(crate) fn local(problem: &Problem) -> Self {
        Self::from_json(problem.status, &json!(problem))
    }

    pub(crate) fn invalid_argument(detail: impl Into<String>) -> Self {
        Self::local(&Problem::new(ErrorCode::InvalidArgument, detail))
    }

    pub(crate) fn tls_failed(detail: &str) -> Self {
        Self::from_json(0, &json!({"code": TLS_FAILED, "detail": detail}))
    }

    fn from_json(status: u16, problem: &Value) -> Self {
        Self::Refused(Refusal::parse(status, &problem.to_string().into()).expect("the problem has a code"))
    }
}

/// A refusal that an immediate retry would not change.
#[derive(Clone, PartialEq, Eq)]
pub struct Refusal {
    /// The HTTP status; 0 if the TLS handshake failed.
    pub status: u16,
    /// The error code, unless this version of the client does not know it.
    pub code: Option<ErrorCode>,
    /// The error code as the service wrote it; `tls_failed` if the TLS handshake failed.
    pub code_text: String,
    /// A human-readable explanation of what failed and what to do.
    pub detail: String,
    /// With `held` and `wait_timeout`: the holder.
    pub holder: Option<HeldBy>,
    /// With `held` and `wait_timeout`: the number of waiters.
    pub queue_length: Option<u64>,
    /// With `deadlock`: the locks of the cycle.
    pub cycle: Vec<String>,
    /// With `held`: the remaining lock delay after the previous hold expired or was revoked.
    pub delay: Option<Duration>,
    /// With `already_done`: the completed run.
    pub already_done: Option<AlreadyDone>,
    /// The body as the service sent it.
    pub json: Bytes,
}

impl Refusal {
    /// Whether the refusal has this code.
    pub fn is(&self, code: ErrorCode) -> bool {
        self.code == Some(code)
    }

    /// Whether a certificate, the API key or a missing permission is the cause.
    pub fn is_access_denied(&self) -> bool {
        matches!(self.status, 401 | 403) || matches!(&*self.code_text, TLS_FAILED | "tls_required")
    }

    /// With `limit_conflict`: the lock's current limit, if it has one.
    pub fn limit_in_force(&self) -> Option<u32> {
        self.field("limit").filter(|_| self.is(ErrorCode::LimitConflict))
    }

    /// In a call about several locks: the lock that caused the refusal.
    pub fn lock(&self) -> Option<String> {
        self.field("name")
    }

    /// Any field of the body, such as `readable` of `forbidden` or `used` of `quota_full`.
    pub fn field<T: DeserializeOwned>(&self, name: &str) -> Option<T> {
        field(&serde_json::from_slice(&self.json).ok()?, name)
    }

    /// Parses a problem document. Only `code` is required, because a newer service may send any code and fields.
    pub(crate) fn parse(status: u16, json: &Bytes) -> Option<Box<Self>> {
        let problem = &serde_json::from_slice(json).ok()?;
        Some(Box::new(Self {
            status,
            code: field(problem, "code"),
            code_text: field(problem, "code")?,
            detail: field(problem, "detail").unwrap_or_default(),
            holder: field(problem, "holder"),
            queue_length: field(problem, "queue_length"),
            cycle: field(problem, "cycle").unwrap_or_default(),
            delay: field(problem, "delay_ms").map(Duration::from_millis),
            already_done: AlreadyDone::parse(problem),
            json: json.clone(),
        }))
    }
}

fn field<T: DeserializeOwned>(problem: &Value, name: &str) -> Option<T> {
    T::deserialize(problem.get(name)?).ok()
}

impl fmt::Debug for Refusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Refusal({} {}: {})", self.status, self.code_text, self.detail)
    }
}

impl fmt::Display for Refusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} ({})", self.detail, self.code_text)
    }
}

/// A run that was completed in the current period.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "the run was already completed {} ago by {owner:?} with fence {fence}; the next run is {}",
    format_duration(*.done_ago),
    due(*.next_in)
)]
pub struct AlreadyDone {
    /// The owner of that run.
    pub owner: String,
    /// The fence of that run.
    pub fence: u64,
    /// The time until the next run is allowed. It is zero if this attempt waited for a run that outlasted its period.
    pub next_in: Duration,
    /// The time since the run was completed.
    pub done_ago: Duration,
}

fn due(next_in: Duration) -> String {
    if next_in.is_zero() { "already due".into() } else { format!("due in {}", format_duration(next_in)) }
}

impl AlreadyDone {
    fn parse(problem: &Value) -> Option<Self> {
        Some(Self {
            owner: field(problem, "owner")?,
            fence: field(problem, "fence")?,
            next_in: Duration::from_millis(field(problem, "next_in_ms")?),
            done_ago: Duration::from_millis(field(problem, "done_ms_ago").unwrap_or(0)),
        })
    }
}

/// No endpoint gave a definite response in time.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Unanswered {
    /// Whether the request may have taken effect. A retry with the same token is safe either way.
    pub may_have_happened: bool,
    /// Each endpoint that was tried, with its last failure.
    pub said: Vec<(String, String)>,
}

impl fmt::Display for Unanswered {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let effect = match self.may_have_happened {
            true => {
                "The request may have been applied. It is safe to retry, with the same token if it has one"
            }
            false => "Nothing was changed",
        };
        let said: Vec<_> = self.said.iter().map(|(endpoint, why)| format!("{endpoint}: {why}")).collect();
        let said = if said.is_empty() { "timed out".into() } else { said.join("; ") };
        write!(f, "no endpoint returned a usable response ({said}). {effect}")
    }
}
