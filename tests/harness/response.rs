//! Raw HTTP responses from a node.

use std::time::Duration;

use hyper::HeaderMap;
use serde_json::Value;

/// An HTTP response.
#[derive(Clone, Debug)]
pub struct Response {
    /// HTTP status.
    pub status: u16,
    /// HTTP headers.
    pub headers: HeaderMap,
    /// The parsed JSON body, or a string if the body is not JSON.
    pub body: Value,
    /// The time from sending the request to receiving the complete response.
    pub took: Duration,
}

/// Why there was no response.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum NoResponse {
    /// The connection was refused or broke.
    Broken(String),
    /// The response did not arrive within the guaranteed time.
    Silent(Duration),
}

/// A response or a transport failure.
pub type Reply = Result<Response, NoResponse>;

impl Response {
    /// Whether the status is 200.
    pub fn is_ok(&self) -> bool {
        self.status == 200
    }

    /// The stable error code; empty for a success.
    pub fn code(&self) -> &str {
        self.body["code"].as_str().unwrap_or_default()
    }

    /// The human-readable error message.
    pub fn detail(&self) -> &str {
        self.body["detail"].as_str().unwrap_or_default()
    }

    /// Whether the client should retry, because there is no leader or the outcome is unknown.
    pub fn has_no_outcome(&self) -> bool {
        matches!(self.status, 503 | 504)
    }

    /// Asserts that the request succeeded.
    ///
    /// # Panics
    /// If the request failed.
    #[track_caller]
    pub fn ok(self) -> Self {
        assert!(self.is_ok(), "not a success: {} {}", self.status, self.body);
        self
    }

    /// The fence of a grant.
    ///
    /// # Panics
    /// If it is not a grant.
    #[track_caller]
    pub fn fence(&self) -> u64 {
        let fence = self.body["fence"].as_u64();
        fence.unwrap_or_else(|| panic!("not a grant: {} {}", self.status, self.body))
    }

    /// Reads a field that is in milliseconds.
    ///
    /// # Panics
    /// If there is none.
    #[track_caller]
    pub fn millis(&self, field: &str) -> Duration {
        let ms = self.body[field].as_u64();
        Duration::from_millis(ms.unwrap_or_else(|| panic!("no {field}: {} {}", self.status, self.body)))
    }

    /// The fence of the holder of a lock; none if it is free.
    pub fn held_fence(&self) -> Option<u64> {
        self.body["holders"][0]["fence"].as_u64()
    }

    /// The owners of a lock's waiters, in queue order.
    pub fn queue(&self) -> Vec<String> {
        let waiters = self.body["queue"].as_array().into_iter().flatten();
        waiters.filter_map(|waiter| waiter["owner"].as_str().map(str::to_owned)).collect()
    }
}
