//! The current request of an HTTP/1 connection, kept outside of hyper so that it can outlive hyper's buffers.
//!
//! Hyper keeps 16 KiB for each connection, and a client may wait for a lock for hours. The driver therefore drops hyper's
//! connection while a request is queued. When the response is ready, a new hyper connection reads a placeholder request and
//! sends the response to it.

use std::convert::Infallible;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll, ready};

use axum::response::Response;
use axum::routing::future::RouteFuture;
use futures_util::FutureExt;
use hyper::body::Incoming;
use hyper::header::{CONNECTION, TRANSFER_ENCODING};
use hyper::{Request, Version};

/// Shared by hyper and the driver, which run in the same task.
#[derive(Default)]
pub(super) struct ParkedRequest(Mutex<Slot>);

#[derive(Default)]
struct Slot {
    running: Option<RouteFuture<Infallible>>,
    /// The response of a parked request, until hyper takes it.
    response: Option<Box<Response>>,
    is_http10: bool,
    keeps_alive: bool,
}

impl ParkedRequest {
    /// Starts a request that hyper has read, unless it is the placeholder.
    pub(super) fn start(
        &self,
        request: Request<Incoming>,
        route: impl FnOnce(Request<Incoming>) -> RouteFuture<Infallible>,
    ) {
        let mut slot = self.slot();
        if slot.response.is_none() {
            slot.is_http10 = request.version() == Version::HTTP_10;
            slot.keeps_alive = keeps_alive(&request);
            slot.running = Some(route(request));
        }
    }

    /// Polls the request for hyper.
    pub(super) fn poll_response(&self, cx: &mut Context<'_>) -> Poll<Result<Response, Infallible>> {
        let mut slot = self.slot();
        if let Some(response) = slot.response.take() {
            return Poll::Ready(Ok(*response));
        }
        let response =
            ready!(slot.running.as_mut().expect("a request runs until it is answered").poll_unpin(cx));
        slot.running = None;
        Poll::Ready(response)
    }

    /// Polls the request while it is parked, and stores its response.
    pub(super) fn poll_parked(&self, cx: &mut Context<'_>) -> Poll<()> {
        let Ok(response) = ready!(self.poll_response(cx));
        self.slot().response = Some(Box::new(response));
        Poll::Ready(())
    }

    /// Makes the current request the last one of its connection.
    pub(super) fn disable_keep_alive(&self) {
        self.slot().keeps_alive = false;
    }

    /// A request without a body that has the version and the keep-alive setting of the parked one.
    pub(super) fn placeholder(&self) -> String {
        let slot = self.slot();
        let version = if slot.is_http10 { "1.0" } else { "1.1" };
        let connection = if slot.keeps_alive { "keep-alive" } else { "close" };
        format!("POST / HTTP/{version}\r\nconnection: {connection}\r\n\r\n")
    }

    fn slot(&self) -> MutexGuard<'_, Slot> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Whether the connection persists after this request (RFC 9112, section 9.3).
///
/// It must not if the request has both `Transfer-Encoding` and `Content-Length` (section 6.1). Hyper has removed the second
/// header by now, so every chunked request is treated that way.
fn keeps_alive(request: &Request<Incoming>) -> bool {
    let has_option = |name: &str| {
        let values = request.headers().get_all(CONNECTION).iter().filter_map(|value| value.to_str().ok());
        values.flat_map(|value| value.split(',')).any(|option| option.trim().eq_ignore_ascii_case(name))
    };
    !has_option("close")
        && !request.headers().contains_key(TRANSFER_ENCODING)
        && (request.version() != Version::HTTP_10 || has_option("keep-alive"))
}
