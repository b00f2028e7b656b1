//! HTTP on a connection, and what all routes share: the state, the middleware, extractors, responses and errors.

mod app;
mod body;
mod call;
mod connection;
mod cors;
mod credentials;
mod error;
mod extract;
mod locality;
mod middleware;
mod origin;
mod request_id;
mod request_log;
mod response;
mod route;
mod streaming;

pub(crate) use self::app::{App, AppState};
pub(crate) use self::body::{JsonBytes, Valid, ValidOrDefault};
pub(crate) use self::call::Call;
pub use self::call::with_request;
pub(crate) use self::connection::Http;
#[cfg(test)]
pub(crate) use self::connection::HttpConnection;
pub(crate) use self::credentials::Schemes;
pub(crate) use self::error::{ApiError, ApiResult, PROBLEM_JSON, RETRY_AFTER_MAX_S};
pub(crate) use self::extract::{Elapsed, Id, Name, Query, Selected};
pub(crate) use self::middleware::RouteLayer;
pub(crate) use self::origin::{PageHosts, is_from_browser};
pub(crate) use self::request_id::REQUEST_ID_LEN_MAX;
pub(crate) use self::request_log::RequestLog;
pub(crate) use self::response::{JSON, await_grant, grant_response, typed};
pub(crate) use self::route::{Parameters, Route};
pub(crate) use self::streaming::one_chunk_at_a_time;
