//! What all routes share: the state, the middleware, extractors, responses and errors.

mod app;
mod audit;
mod authorize;
mod body;
mod call;
mod call_access;
mod caller;
mod cors;
mod error;
mod extract;
mod middleware;
mod origin;
mod refusal;
mod request_id;
mod request_log;
mod requires;
mod response;
mod route;

pub(crate) use self::app::{App, AppState};
pub(crate) use self::body::{JsonBytes, Valid, ValidOrDefault};
pub(crate) use self::call::Call;
pub use self::call::with_request;
pub(crate) use self::error::{ApiError, ApiResult, PROBLEM_JSON, RETRY_AFTER_MAX_S};
pub(crate) use self::extract::{Id, Name, Query};
pub(crate) use self::middleware::RouteLayer;
pub(crate) use self::origin::{PageHosts, is_from_browser};
pub(crate) use self::request_id::REQUEST_ID_LEN_MAX;
pub(crate) use self::request_log::RequestLog;
pub(crate) use self::requires::Requires;
pub(crate) use self::response::{Deferred, JSON, grant_response, typed};
pub(crate) use self::route::{Parameters, Route};
