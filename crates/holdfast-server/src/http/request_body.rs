//! Reading what the client sends: within a size, within a time, and only if it is JSON.

use std::time::Duration;

use bytes::{Bytes, BytesMut};
use holdfast_api::{BODY_LEN_MAX, BYTE_ORDER_MARK, ErrorCode, InvalidArgument, RequestBody, read_body};
use holdfast_replica::runtime::TokioRuntime;
use holdfast_replica::runtime::request_timing::{self, StepKind};
use http_body_util::BodyExt;
use hyper::HeaderMap;
use hyper::body::Incoming;
use hyper::header::{CONTENT_ENCODING, CONTENT_LENGTH, CONTENT_TYPE, HeaderValue};

use serde_json::{Map, Value};

use super::failure::Failure;
use super::origin::is_of_browser;
use crate::{bell, context};

/// Longest time from the end of a request's head to the end of its body.
pub(crate) const BODY_TIMEOUT: Duration = Duration::from_secs(4);
/// How much of a body that was refused is read all the same, and for how long.
const DISCARDED_BYTES_MAX: usize = 16 << 20;
const DISCARDED_TIMEOUT: Duration = Duration::from_secs(2);

/// Refuses a body that says itself that it is too large, before a byte of it is read.
pub(crate) fn check_announced_len(headers: &HeaderMap) -> Result<(), Failure> {
    let len = headers.get(CONTENT_LENGTH).and_then(|len| len.to_str().ok()?.parse::<u64>().ok());
    if len.is_some_and(|len| len > BODY_LEN_MAX as u64) { Err(Failure::too_large()) } else { Ok(()) }
}

/// Reads what nobody wants. Over HTTP/2, a client whose body is cut off while it sends may throw away the answer, too.
pub(crate) async fn discard(mut body: Incoming) {
    let mut len = 0;
    let read_on = async {
        while let Some(Ok(frame)) = body.frame().await {
            len += frame.data_ref().map_or(0, Bytes::len);
            if len > DISCARDED_BYTES_MAX {
                return;
            }
        }
    };
    // Whoever sends for longer than that goes without an answer.
    let _ = tokio::time::timeout(DISCARDED_TIMEOUT, read_on).await;
}

/// A body whose fields may all be left out: no body and no content type at all is the empty request.
pub(crate) async fn read_optional<T: RequestBody + Default>(
    headers: &HeaderMap,
    body: Incoming,
) -> Result<T, Failure> {
    let bytes = read_bytes(body).await?;
    if bytes.is_empty() && declares_nothing(headers) {
        return Ok(T::default());
    }
    parse(headers, &bytes)
}

/// A JSON object with whatever fields.
pub(super) async fn read_object(headers: &HeaderMap, body: Incoming) -> Result<Map<String, Value>, Failure> {
    let object = read_object_if_any(headers, body).await?;
    object.ok_or_else(|| InvalidArgument::new("body", "is missing; it must be a JSON object").into())
}

/// The same, or none if the body is empty, whatever it is declared as.
pub(super) async fn read_object_if_any(
    headers: &HeaderMap,
    body: Incoming,
) -> Result<Option<Map<String, Value>>, Failure> {
    let bytes = read_bytes(body).await?;
    if bytes.is_empty() {
        return Ok(None);
    }
    check_is_json(headers, &bytes)?;
    let object = serde_json::from_slice(&bytes);
    object.map(Some).map_err(|_| InvalidArgument::new("body", "must be a JSON object").into())
}

/// A body that must be there.
pub(crate) async fn read<T: RequestBody>(headers: &HeaderMap, body: Incoming) -> Result<T, Failure> {
    let bytes = read_bytes(body).await?;
    if bytes.is_empty() && declares_nothing(headers) {
        return Err(InvalidArgument::new("body", "is missing; it must be a JSON object").into());
    }
    parse(headers, &bytes)
}

fn parse<T: RequestBody>(headers: &HeaderMap, bytes: &[u8]) -> Result<T, Failure> {
    check_is_json(headers, bytes)?;
    Ok(read_body(bytes)?)
}

/// Whether an empty body is none at all.
fn declares_nothing(headers: &HeaderMap) -> bool {
    headers.get(CONTENT_TYPE).is_none_or(|value| is_a_form(value) && !is_of_browser(headers))
}

/// Whether a program sends JSON as curl does where it is not told what it sends. A form of a page is none.
fn is_json_of_curl(headers: &HeaderMap, bytes: &[u8]) -> bool {
    let text = bytes.strip_prefix(BYTE_ORDER_MARK).unwrap_or(bytes);
    text.trim_ascii_start().first() == Some(&b'{')
        && headers.get(CONTENT_TYPE).is_some_and(is_a_form)
        && !is_of_browser(headers)
}

fn check_is_json(headers: &HeaderMap, bytes: &[u8]) -> Result<(), Failure> {
    let refuse = |detail| Err(Failure::new(ErrorCode::UnsupportedMediaType, detail));
    if !headers.get(CONTENT_TYPE).is_some_and(is_json) && !is_json_of_curl(headers, bytes) {
        return refuse("Send the body as JSON, with the header Content-Type: application/json.");
    }
    if headers
        .get(CONTENT_ENCODING)
        .is_some_and(|coding| !coding.as_bytes().eq_ignore_ascii_case(b"identity"))
    {
        return refuse("Send the body as it is: this service takes no Content-Encoding.");
    }
    Ok(())
}

/// `application/json` or a kind of it, as `application/ld+json`, with parameters or without.
fn is_json(value: &HeaderValue) -> bool {
    let kind = essence(value).to_ascii_lowercase();
    kind.strip_prefix(b"application/").is_some_and(|kind| kind == b"json" || kind.ends_with(b"+json"))
}

/// What curl declares unless it is told something else, and browsers for forms.
fn is_a_form(value: &HeaderValue) -> bool {
    essence(value).eq_ignore_ascii_case(b"application/x-www-form-urlencoded")
}

fn essence(value: &HeaderValue) -> &[u8] {
    value.as_bytes().split(|byte| *byte == b';').next().unwrap_or_default().trim_ascii()
}

async fn read_bytes(body: Incoming) -> Result<Bytes, Failure> {
    let _step = request_timing::step::<TokioRuntime>(StepKind::Body);
    match tokio::time::timeout(BODY_TIMEOUT, collect(body)).await {
        Ok(result) => result.inspect(|bytes| context::note_body(bytes)),
        Err(_) => {
            let detail =
                format!("The request's body did not arrive within {} seconds.", BODY_TIMEOUT.as_secs());
            Err(Failure::new(ErrorCode::RequestTimeout, detail))
        }
    }
}

/// All of it; a body that comes in one piece is not copied.
async fn collect(mut body: Incoming) -> Result<Bytes, Failure> {
    let mut whole = Bytes::new();
    let mut joined = BytesMut::new();
    while let Some(frame) = bell::next_frame(&mut body).await {
        let frame = frame.map_err(|_| InvalidArgument::new("body", "could not be read to its end"))?;
        let Ok(data) = frame.into_data() else { continue };
        if whole.len() + joined.len() + data.len() > BODY_LEN_MAX {
            return Err(Failure::too_large());
        }
        if whole.is_empty() && joined.is_empty() {
            whole = data;
            continue;
        }
        if joined.is_empty() {
            joined.extend_from_slice(&std::mem::take(&mut whole));
        }
        joined.extend_from_slice(&data);
    }
    Ok(if joined.is_empty() { whole } else { joined.freeze() })
}

#[cfg(test)]
mod tests {
    use hyper::header::HeaderName;

    use super::*;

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
    fn json_under_curls_default_type_is_taken_from_programs_alone() {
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
    fn a_body_that_announces_too_much_is_refused_unread() {
        let headers = |len: u64| HeaderMap::from_iter([(CONTENT_LENGTH, HeaderValue::from(len))]);
        assert!(check_announced_len(&headers(65_536)).is_ok());
        assert_eq!(check_announced_len(&headers(65_537)).unwrap_err().code(), ErrorCode::TooLarge);
    }
}
