//! HTTP: endpoints, host names, credentials, single requests and the rules for retries.

pub(crate) mod address;
pub(crate) mod classify;
pub(crate) mod credentials;
mod diagnose;
pub(crate) mod endpoint;
mod lane;
pub(crate) mod limits;
pub(crate) mod lookup;
pub(crate) mod readiness;
pub(crate) mod request;
pub(crate) mod retry;
pub(crate) mod route;
pub(crate) mod sse;
pub(crate) mod transport;
