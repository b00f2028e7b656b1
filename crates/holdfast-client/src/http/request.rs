//! Requests and their paths.

use std::time::Duration;

use bytes::Bytes;
use holdfast_core::LockName;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, PercentEncode, utf8_percent_encode};
use reqwest::Method;
use serde::Serialize;

use crate::model::error::CallError;
use crate::model::options::Consistency;

/// A request that can be sent to any endpoint, any number of times.
pub(crate) struct Request {
    pub(crate) method: Method,
    /// Path and query, percent-encoded.
    pub(crate) path: String,
    pub(crate) json: Option<Bytes>,
    /// Whether the request is read-only.
    pub(crate) is_read: bool,
    pub(crate) purpose: Purpose,
    /// How long ago the call began. A request that has it must be built again for each send.
    pub(crate) elapsed: Option<Duration>,
}

/// Selects the connections and the limit that a request uses.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Purpose {
    Renewal,
    Release,
    /// A health check or a read of metrics.
    Probe,
    Other,
}

impl Purpose {
    /// The last path segment of a write is its action.
    fn of_write(path: &str) -> Self {
        match path.split('?').next().unwrap_or_default().rsplit('/').next() {
            Some("renew") => Self::Renewal,
            Some("release" | "resign" | "end") => Self::Release,
            _ => Self::Other,
        }
    }
}

impl Request {
    pub(crate) fn get(path: impl Into<String>) -> Self {
        Self {
            method: Method::GET,
            path: path.into(),
            json: None,
            is_read: true,
            purpose: Purpose::Other,
            elapsed: None,
        }
    }

    /// A `GET` of the base URL itself.
    pub(crate) fn probe() -> Self {
        Self { purpose: Purpose::Probe, ..Self::get("") }
    }

    pub(crate) fn post(path: impl Into<String>, body: &impl Serialize) -> Self {
        Self::new(Method::POST, path, body)
    }

    /// A read that needs a body.
    pub(crate) fn ask(path: impl Into<String>, body: &impl Serialize) -> Self {
        Self { is_read: true, purpose: Purpose::Other, ..Self::post(path, body) }
    }

    pub(crate) fn new(method: Method, path: impl Into<String>, body: &impl Serialize) -> Self {
        let json = serde_json::to_vec(body).expect("requests of the API have string keys only");
        let path = path.into();
        Self {
            method,
            purpose: Purpose::of_write(&path),
            path,
            json: Some(json.into()),
            is_read: false,
            elapsed: None,
        }
    }

    /// Adds a query parameter, if it has a value.
    pub(crate) fn query(mut self, key: &str, value: Option<impl ToString>) -> Self {
        if let Some(value) = value {
            let separator = if self.path.contains('?') { '&' } else { '?' };
            self.path += &format!("{separator}{key}={}", encode(&value.to_string()));
        }
        self
    }

    pub(crate) fn consistency(self, consistency: Consistency) -> Self {
        self.query("consistency", (consistency == Consistency::Stale).then_some("stale"))
    }
}

/// Checks a name before it becomes part of a path.
pub(crate) fn lock_name(name: &str) -> Result<LockName, CallError> {
    LockName::new(name).map_err(|error| CallError::invalid_argument(format!("the lock's name {error}")))
}

/// The path of a lock. `action` is empty or begins with a slash.
pub(crate) fn lock_path(name: &LockName, action: &str) -> String {
    path("locks", name, action)
}

pub(crate) fn election_path(name: &LockName, action: &str) -> String {
    path("elections", name, action)
}

/// URL parsers remove the segments `.` and `..`, even encoded, so these two names go into the query.
fn path(collection: &str, name: &LockName, action: &str) -> String {
    match name.as_str() {
        name @ ("." | "..") => format!("/v1/{collection}/-{action}?name={name}"),
        name => format!("/v1/{collection}/{}{action}", encode(name)),
    }
}

/// No session has the id `.`, `..` or `-`, so the service gives the same response for all three.
pub(crate) fn session_path(id: &str, action: &str) -> String {
    format!("/v1/sessions/{}{action}", encode(if matches!(id, "." | "..") { "-" } else { id }))
}

/// Encodes everything but the unreserved characters of RFC 3986.
fn encode(text: &str) -> PercentEncode<'_> {
    const RESERVED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');
    utf8_percent_encode(text, RESERVED)
}
