//! Extractors for request bodies, with limits for size and time.
//!
//! The extractors of acquires box their futures. Axum reserves room for them in the handler's future, which lives as long
//! as a client waits.

use std::pin::pin;
use std::time::Duration;

use axum::body::{Body, HttpBody};
use axum::extract::{FromRequest, Request};
use axum::http::HeaderMap;
use axum::http::header::{CONTENT_ENCODING, CONTENT_LENGTH, CONTENT_TYPE, HeaderValue};
use bytes::Bytes;
use futures_util::future::poll_immediate;
use holdfast_api::{BYTE_ORDER_MARK, ErrorCode, InvalidArgument, Validate};
use holdfast_core::format_duration;
use holdfast_service::node::TokioRuntime;
use holdfast_service::node::request_timing::{self, StepKind};
use http_body_util::{BodyExt, Limited};

use super::call::Call;
use super::connection::{BUFFERED_BODY_BYTES_MAX, HttpConnection};
use super::error::{ApiError, ApiResult};
use super::origin::is_from_browser;

/// The longest time from the end of a request's head to the end of its body.
const BODY_TIMEOUT: Duration = Duration::from_secs(4);
/// How much of a rejected body is still read, and for how long.
const DISCARD_BYTES_MAX: usize = 16 << 20;
const DISCARD_TIMEOUT: Duration = Duration::from_secs(2);

/// An empty body does not count as `{}` if it is declared as JSON, because a script with an unset variable sends one.
const EMPTY_JSON: &str = "is empty; it must be a JSON object. To use the defaults, send {}, or pass an empty request \
    object to a generated client";

/// The validated values of a JSON body of type `T`.
pub(crate) struct Valid<T: Validate>(pub(crate) T::Valid);

impl<S: Sync, T: Validate> FromRequest<S> for Valid<T> {
    type Rejection = ApiError;

    fn from_request(mut request: Request, _: &S) -> impl Future<Output = ApiResult<Self>> + Send {
        let missing = || InvalidArgument::new("body", "is missing; it must be a JSON object");
        Box::pin(async move { Ok(Self(T::read(&read_json(&mut request).await?.ok_or_else(missing)?)?)) })
    }
}

/// Like [`Valid`], but a request without a body counts as `{}`.
pub(crate) struct ValidOrDefault<T: Validate>(pub(crate) T::Valid);

impl<S: Sync, T: Validate> FromRequest<S> for ValidOrDefault<T> {
    type Rejection = ApiError;

    fn from_request(mut request: Request, _: &S) -> impl Future<Output = ApiResult<Self>> + Send {
        Box::pin(async move {
            let json = read_json(&mut request).await?;
            if json.as_ref().is_some_and(|json| json.trim_ascii().is_empty()) {
                return Err(InvalidArgument::new("body", EMPTY_JSON).into());
            }
            Ok(Self(T::read(json.as_deref().unwrap_or(b"{}"))?))
        })
    }
}

/// An unparsed body that is either empty or declared as JSON.
pub(crate) struct JsonBytes(pub(crate) Bytes);

impl<S: Sync> FromRequest<S> for JsonBytes {
    type Rejection = ApiError;

    async fn from_request(mut request: Request, _: &S) -> ApiResult<Self> {
        let bytes = read(request.body_mut()).await?;
        if !bytes.is_empty() {
            check_is_json(request.headers(), &bytes)?;
        }
        Ok(Self(bytes))
    }
}

/// Returns none if the request has no body.
async fn read_json(request: &mut Request) -> ApiResult<Option<Bytes>> {
    let bytes = read(request.body_mut()).await?;
    if bytes.is_empty() && declares_nothing(request.headers()) {
        return Ok(None);
    }
    check_is_json(request.headers(), &bytes)?;
    Ok(Some(bytes))
}

async fn read(body: &mut Body) -> ApiResult<Bytes> {
    let (call, _step) = (Call::current(), request_timing::step::<TokioRuntime>(StepKind::Body));
    let mut collected = pin!(collect(body, &call.connection, call.route.body_len_max));
    // Most bodies arrive with their head and need no timer.
    let bytes = match poll_immediate(&mut collected).await {
        Some(result) => result,
        None => tokio::time::timeout(BODY_TIMEOUT, collected).await.map_err(|_| {
            let detail =
                format!("The request's body did not arrive within {}.", format_duration(BODY_TIMEOUT));
            ApiError::new(ErrorCode::RequestTimeout, detail)
        })?,
    }?;
    call.body_was_read(&bytes);
    Ok(bytes)
}

/// A request over the connection's limit is rejected. If it waited, its unread bytes would fill the flow-control window and
/// block the other bodies.
async fn collect(body: &mut Body, connection: &HttpConnection, len_max: usize) -> ApiResult<Bytes> {
    let mut buffer = connection.body_buffer();
    while let Some(frame) = body.frame().await {
        let frame = frame.map_err(|_| InvalidArgument::new("body", "could not be read completely"))?;
        let Ok(chunk) = frame.into_data() else { continue };
        if buffer.bytes().len() + chunk.len() > len_max {
            return Err(too_large(len_max));
        }
        if buffer.bytes().is_empty() && body.is_end_stream() {
            return Ok(chunk);
        }
        if !buffer.push(&chunk) {
            let detail = format!(
                "The incomplete request bodies of this connection exceed {BUFFERED_BODY_BYTES_MAX} bytes. Nothing was \
                 changed. Send fewer large requests at a time."
            );
            return Err(ApiError::new(ErrorCode::NoLeader, detail));
        }
    }
    Ok(Bytes::copy_from_slice(buffer.bytes()))
}

/// Rejects a body whose declared length is over the limit, before it is read.
pub(super) fn check_content_length(headers: &HeaderMap, len_max: usize) -> ApiResult<()> {
    let len = headers.get(CONTENT_LENGTH).and_then(|len| len.to_str().ok()?.parse::<u64>().ok());
    if len.is_some_and(|len| len > len_max as u64) { Err(too_large(len_max)) } else { Ok(()) }
}

fn too_large(len_max: usize) -> ApiError {
    ApiError::new(ErrorCode::TooLarge, format!("The request body exceeds {len_max} bytes."))
}

/// Reads and drops a rejected body. Some HTTP/2 clients lose the response if their stream is reset while they send.
pub(super) async fn discard(body: Body) {
    let mut body = Limited::new(body, DISCARD_BYTES_MAX);
    let read_all = async { while let Some(Ok(_)) = body.frame().await {} };
    let _ = tokio::time::timeout(DISCARD_TIMEOUT, read_all).await;
}

/// Whether an empty body counts as absent, not as invalid JSON.
fn declares_nothing(headers: &HeaderMap) -> bool {
    headers.get(CONTENT_TYPE).is_none_or(|value| is_a_form(value) && !is_from_browser(headers))
}

/// Whether this is JSON with the default content type of `curl -d`. Browsers are excluded: any page can submit a
/// form.
fn is_json_from_curl(headers: &HeaderMap, bytes: &[u8]) -> bool {
    let text = bytes.strip_prefix(BYTE_ORDER_MARK).unwrap_or(bytes);
    text.trim_ascii_start().first() == Some(&b'{')
        && headers.get(CONTENT_TYPE).is_some_and(is_a_form)
        && !is_from_browser(headers)
}

fn check_is_json(headers: &HeaderMap, bytes: &[u8]) -> ApiResult<()> {
    let refuse = |detail| Err(ApiError::new(ErrorCode::UnsupportedMediaType, detail));
    if !headers.get(CONTENT_TYPE).is_some_and(is_json) && !is_json_from_curl(headers, bytes) {
        return refuse("Send the body as JSON, with the header Content-Type: application/json.");
    }
    if headers
        .get(CONTENT_ENCODING)
        .is_some_and(|coding| !coding.as_bytes().eq_ignore_ascii_case(b"identity"))
    {
        return refuse("Content-Encoding is not supported. Send the body uncompressed.");
    }
    Ok(())
}

/// Whether the content type is `application/json` or a variant such as `application/ld+json`. Ignores parameters.
fn is_json(value: &HeaderValue) -> bool {
    let kind = essence(value).to_ascii_lowercase();
    kind.strip_prefix(b"application/").is_some_and(|kind| kind == b"json" || kind.ends_with(b"+json"))
}

fn is_a_form(value: &HeaderValue) -> bool {
    essence(value).eq_ignore_ascii_case(b"application/x-www-form-urlencoded")
}

fn essence(value: &HeaderValue) -> &[u8] {
    value.as_bytes().split(|byte| *byte == b';').next().unwrap_or_default().trim_ascii()
}

#[cfg(test)]
mod tests {
    use holdfast_api::{AcquireManyRequest, AcquireRequest};
    use hyper::header::HeaderName;

    use super::*;

    #[test]
    fn reading_a_body_reserves_no_memory_in_a_waiters_future() {
        let one = ValidOrDefault::<AcquireRequest>::from_request(Request::default(), &());
        let many = Valid::<AcquireManyRequest>::from_request(Request::default(), &());
        assert_eq!([size_of_val(&one), size_of_val(&many)], [size_of::<usize>(); 2]);
    }

    #[test]
    fn json_may_be_declared_with_parameters_and_in_any_case() {
        for value in [
            "application/json",
            "Application/JSON",
            "application/json; charset=utf-8",
            "application/vnd.api+json",
            "application/merge-patch+json;charset=utf-8",
        ] {
            assert!(is_json(&HeaderValue::from_static(value)), "{value}");
        }
        for value in ["", "text/json", "application/jsonp", "application/json+xml", "text/plain"] {
            assert!(!is_json(&HeaderValue::from_static(value)), "{value}");
        }
    }

    #[test]
    fn json_with_curls_default_content_type_is_accepted_except_from_browsers() {
        const FORM: &str = "application/x-www-form-urlencoded";
        let headers = |more: &[(&'static str, &'static str)]| {
            let all = [("content-type", FORM)].iter().chain(more);
            let named = |(name, value): &(&'static str, &'static str)| {
                (HeaderName::from_static(name), HeaderValue::from_static(value))
            };
            HeaderMap::from_iter(all.map(named))
        };
        assert!(check_is_json(&headers(&[]), b" {}").is_ok());
        assert!(check_is_json(&headers(&[]), "\u{feff}{}".as_bytes()).is_ok());
        assert!(check_is_json(&headers(&[]), b"owner=me").is_err());
        for of_browser in
            [("origin", "http://localhost"), ("referer", "http://x/"), ("sec-fetch-site", "cross-site")]
        {
            assert!(check_is_json(&headers(&[of_browser]), b"{}").is_err(), "{of_browser:?}");
            assert!(!declares_nothing(&headers(&[of_browser])), "{of_browser:?}");
        }
        assert!(declares_nothing(&headers(&[])));
    }

    #[test]
    fn an_oversized_content_length_is_rejected_without_reading_the_body() {
        let headers = |len: u64| HeaderMap::from_iter([(CONTENT_LENGTH, HeaderValue::from(len))]);
        assert!(check_content_length(&headers(65_536), 65_536).is_ok());
        assert_eq!(check_content_length(&headers(65_537), 65_536).unwrap_err().code(), ErrorCode::TooLarge);
    }
}
