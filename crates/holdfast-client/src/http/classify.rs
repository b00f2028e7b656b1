//! Sorts failed requests by whether a retry can help.

use std::time::Duration;

use bytes::Bytes;
use holdfast_api::ErrorCode;
use holdfast_core::format_duration;

use crate::model::error::Refusal;

/// The pause after a 429 that does not specify a retry delay.
const RETRY_AFTER_DEFAULT: Duration = Duration::from_secs(1);

/// Why one request gave no result.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Failure {
    /// The request was not sent.
    #[error("{0}")]
    NotConnected(String),
    /// The request was not sent, because it needs a new connection and its route has no addresses yet.
    #[error("the host name has not been resolved yet")]
    NeedsLookup,
    /// The request was not sent, because the lookup of its host name is still running.
    #[error("cannot resolve the host name: the name server did not respond in time")]
    SlowLookup,
    /// One side refused the TLS handshake. Only another endpoint can help.
    #[error("{0}")]
    Tls(String),
    /// The request may succeed later or at another endpoint.
    #[error("{why}")]
    Transient { may_have_happened: bool, why: String },
    /// The response is not a valid Holdfast API response. Only another endpoint can help.
    #[error("{0}")]
    Protocol(String),
    /// The caller has exceeded its rate limit.
    #[error("{refusal}")]
    RateLimited { retry_after: Duration, refusal: Box<Refusal> },
    /// The service gave a definite response.
    #[error("{0}")]
    Refused(Box<Refusal>),
    /// The node at a remembered address does not know the token or the caller, so it may belong to another cluster.
    #[error("the last known address may now belong to another cluster, and DNS has not confirmed it: {0}")]
    MaybeForeign(Box<Refusal>),
}

impl Failure {
    pub(crate) fn unknown_outcome(why: impl Into<String>) -> Self {
        Self::Transient { may_have_happened: true, why: why.into() }
    }

    pub(crate) fn timed_out(after: Duration) -> Self {
        Self::unknown_outcome(format!("no response within {}", format_duration(after)))
    }

    /// Reclassifies a failure at a remembered address.
    pub(crate) fn at_remembered_address(self) -> Self {
        let Self::Refused(refusal) = self else { return self };
        let is_unknown = matches!(
            refusal.code,
            Some(ErrorCode::NotHolder | ErrorCode::SessionNotFound | ErrorCode::SessionNotYours)
        );
        if is_unknown || refusal.is_access_denied() {
            Self::MaybeForeign(refusal)
        } else {
            Self::Refused(refusal)
        }
    }

    /// Classifies a response whose status is not 200. The content type is ignored.
    pub(crate) fn of_response(status: u16, retry_after: Option<Duration>, body: &Bytes) -> Self {
        let Some(refusal) = Refusal::parse(status, body) else {
            return match status {
                408 | 429 | 500.. => Self::unknown_outcome(format!("status {status} from a proxy")),
                300..400 => {
                    Self::Protocol(format!("status {status}, a redirect, which clients do not follow"))
                }
                _ => Self::Protocol(format!("status {status} with a body that is not from Holdfast")),
            };
        };
        if status == 429 {
            let exact = refusal.field("retry_after_ms").map(Duration::from_millis);
            return Self::RateLimited {
                retry_after: exact.or(retry_after).unwrap_or(RETRY_AFTER_DEFAULT),
                refusal,
            };
        }
        let may_have_happened = match refusal.code {
            Some(ErrorCode::NoLeader | ErrorCode::NoSpace | ErrorCode::RequestTimeout) => false,
            Some(ErrorCode::UnknownOutcome | ErrorCode::Internal) => true,
            None if status >= 500 => true,
            _ => return Self::Refused(refusal),
        };
        // Later sentences describe the effect of this one request. `Unanswered` describes that of all of them.
        let cause = refusal.detail.split(". ").next().unwrap_or_default().trim_end_matches('.');
        Self::Transient { may_have_happened, why: format!("{cause} ({})", refusal.code_text) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn classify(status: u16, body: &'static str) -> Failure {
        Failure::of_response(status, None, &body.into())
    }

    #[test]
    fn transient_failures_say_whether_the_request_may_have_taken_effect() {
        for (status, body, expected) in [
            (503, r#"{"code":"no_leader"}"#, false),
            (504, r#"{"code":"unknown_outcome"}"#, true),
            (502, "<html>Bad gateway</html>", true),
        ] {
            let Failure::Transient { may_have_happened, .. } = classify(status, body) else {
                panic!("{body}")
            };
            assert_eq!(may_have_happened, expected, "{body}");
        }
    }

    #[test]
    fn an_unknown_code_is_a_refusal_and_an_error_page_is_not() {
        let Failure::Refused(refusal) = classify(409, r#"{"code":"of_the_future"}"#) else {
            panic!("no refusal")
        };
        assert_eq!((refusal.code, refusal.code_text.as_str()), (None, "of_the_future"));
        assert!(matches!(classify(404, "<html>Nothing</html>"), Failure::Protocol(_)));
    }
}
