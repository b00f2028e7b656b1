//! Renders errors as `application/problem+json` responses.

use axum::http::StatusCode;
use axum::http::header::{HeaderValue, RETRY_AFTER, WWW_AUTHENTICATE};
use axum::response::{IntoResponse, Response};
use holdfast_api::{ErrorCode, Problem};
use holdfast_service::ServiceError;

use super::call::with_request;
use super::response::typed;

pub(crate) const PROBLEM_JSON: &str = "application/problem+json";
/// The longest `Retry-After`, in seconds. Most holds are released long before their lease ends.
pub(crate) const RETRY_AFTER_MAX_S: u64 = 60;

pub(crate) type ApiResult<T> = Result<T, ApiError>;

/// The error of every handler and extractor.
#[derive(Debug)]
pub(crate) struct ApiError(pub(crate) Box<Problem>);

impl<E: Into<ServiceError>> From<E> for ApiError {
    fn from(error: E) -> Self {
        Self(error.into().0)
    }
}

impl ApiError {
    pub(crate) fn new(code: ErrorCode, detail: impl Into<String>) -> Self {
        ServiceError::new(code, detail).into()
    }

    pub(crate) fn code(&self) -> ErrorCode {
        self.0.code
    }

    /// A response with the status and headers of this error, and another body. The middleware reads the code from its
    /// extensions.
    pub(crate) fn with_body(&self, content_type: &'static str, body: String) -> Response {
        let mut response = typed(content_type, body);
        *response.status_mut() = StatusCode::from_u16(self.0.status).expect("every code has a valid status");
        response.extensions_mut().insert(self.code());
        if self.code() == ErrorCode::Unauthenticated {
            response.headers_mut().insert(WWW_AUTHENTICATE, HeaderValue::from_static("Bearer"));
        }
        if let Some(ms) = self.retry_after_ms() {
            response.headers_mut().insert(RETRY_AFTER, retry_after_s(ms).into());
        }
        response
    }

    fn retry_after_ms(&self) -> Option<u64> {
        let Problem { retry_after_ms, delay_ms, holder, queue_length, status, .. } = &*self.0;
        let lease_ms = holder.as_ref().map(|holder| holder.expires_in_ms);
        retry_after_ms.or(*delay_ms).or(lease_ms).or((queue_length.is_some() || *status == 503).then_some(0))
    }
}

impl IntoResponse for ApiError {
    fn into_response(mut self) -> Response {
        with_request(|_, id| self.0.request_id = Some(id.to_owned()));
        self.with_body(PROBLEM_JSON, serde_json::to_string(&self.0).expect("a problem has string keys only"))
    }
}

fn retry_after_s(ms: u64) -> u64 {
    ms.div_ceil(1000).clamp(1, RETRY_AFTER_MAX_S)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn retry_after_is_whole_seconds_from_1_to_60() {
        assert_eq!([0, 1, 1_000, 1_001, 86_400_000].map(retry_after_s), [1, 1, 1, 2, 60]);
    }
}
