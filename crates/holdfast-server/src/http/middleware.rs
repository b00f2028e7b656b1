//! The layer around every route: request id, checks, panics, metrics, log line and trace.
//!
//! It is one layer because axum boxes and clones each layer for every request.

use std::any::Any;
use std::convert::Infallible;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::task::{Context, Poll};
use std::time::Instant;

use axum::body::{Body, HttpBody};
use axum::extract::Request;
use axum::http::Version;
use axum::http::header::{CACHE_CONTROL, CONNECTION, HeaderValue};
use axum::http::request::Parts;
use axum::response::{IntoResponse, Response};
use axum::routing::Route as Handler;
use futures_util::future::BoxFuture;
use holdfast_api::latest::ErrorCode;
use holdfast_replica::runtime::request_timing::{self, StepKind};
use http_body_util::BodyExt;
use tower::{Layer, Service, service_fn};
use tower_http::catch_panic::CatchPanic;

use super::app::App;
use super::audit::AuditGuard;
use super::body::{check_content_length, discard};
use super::call::{Call, CallContext};
use super::call_access::CallAccess;
use super::cors;
use super::error::{ApiError, ApiResult};
use super::origin::{Side, is_same_origin};
use super::request_id::X_REQUEST_ID;
use super::response::Deferred;
use super::route::Route;
use crate::connections::Connection;
use crate::metrics::RouteMetrics;
use crate::traces::RequestSummary;

/// The layer of one route.
#[derive(Clone)]
pub(crate) struct RouteLayer {
    app: Arc<App>,
    route: Arc<Route>,
}

impl RouteLayer {
    pub(crate) fn new(app: &Arc<App>, route: Route) -> Self {
        Self { app: app.clone(), route: Arc::new(route) }
    }
}

impl Layer<Handler> for RouteLayer {
    type Service = RouteService;

    fn layer(&self, handler: Handler) -> RouteService {
        let Self { app, route } = self.clone();
        let metrics = app.metrics.route(route.label.as_deref());
        RouteService(Arc::new(Endpoint { app, route, metrics, handler }))
    }
}

/// A handler inside its layer.
#[derive(Clone)]
pub(crate) struct RouteService(Arc<Endpoint>);

struct Endpoint {
    app: Arc<App>,
    route: Arc<Route>,
    metrics: Arc<RouteMetrics>,
    handler: Handler,
}

impl Service<Request> for RouteService {
    type Response = Response;
    type Error = Infallible;
    type Future = BoxFuture<'static, Result<Response, Infallible>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        Poll::Ready(Ok(()))
    }

    /// The future is dropped early if the client disconnects. It lives during a wait, so it does not capture the request.
    fn call(&mut self, mut request: Request) -> Self::Future {
        let (endpoint, begun) = (self.0.clone(), Instant::now());
        let call = endpoint.new_call(&mut request);
        let (method, version) = (request.method().clone(), request.version());
        let parent = endpoint.app.traces.as_ref().map(|traces| Box::new(traces.parent(request.headers())));
        let dispatch = service_fn(|request| endpoint.clone().dispatch(call.clone(), request));
        let work = CatchPanic::custom(dispatch, panic_response).call(request);
        let on_step = |step| Call::current().connection.is_queued.set(step == StepKind::QueueWait);
        // Boxed, because the async block would store it twice.
        let work = Box::pin(request_timing::record(move || begun.elapsed(), on_step, work));
        Box::pin(call.clone().scope(async move {
            let Endpoint { app, route, metrics, .. } = &*endpoint;
            let (in_flight, observed) = (call.connection.begin(), metrics.begin());
            let audit = AuditGuard::new(app, &call);
            let (Ok(response), steps) = work.await;
            let summary = RequestSummary {
                method: method.as_str(),
                route: route.label.as_deref(),
                name: call.shown_name(),
                code: response.extensions().get::<ErrorCode>().copied(),
                took: begun.elapsed(),
                steps: &steps,
            };
            audit.answered(summary.code);
            observed.answered(summary.code, summary.took);
            app.log.answered(&summary);
            if let Some((traces, parent)) = app.traces.as_ref().zip(parent) {
                traces.answered(&summary, call.id.to_str().unwrap_or_default(), &parent);
            }
            let response = response.map(|body| match body.size_hint().exact() {
                Some(_) => Body::new(body),
                // A stream is in flight until its body is dropped.
                None => Body::new(body.map_frame(move |frame| {
                    let _in_flight = &in_flight;
                    frame
                })),
            });
            Ok(finish(&call, version, response))
        }))
    }
}

impl Endpoint {
    fn new_call(&self, request: &mut Request) -> Call {
        let ids = &self.app.request_ids;
        Call(Arc::new(CallContext {
            id: ids.given(request.headers()).unwrap_or_else(|| ids.make()),
            connection: request.extensions_mut().remove::<Arc<Connection>>().expect("the driver adds it"),
            node_id: self.app.replica.node_id(),
            route: self.route.clone(),
            access: CallAccess::take_from(request.headers_mut(), self.route.schemes),
            name: Default::default(),
            member_origin: Default::default(),
            shows_name: (self.app.traces.is_some() || tracing::enabled!(tracing::Level::DEBUG)).into(),
            has_unread_body: (!request.body().is_end_stream()).into(),
        }))
    }

    /// Runs the checks and the handler, then awaits the response if the handler has deferred it.
    fn dispatch(
        self: Arc<Self>,
        call: Call,
        request: Request,
    ) -> impl Future<Output = Result<Response, Infallible>> {
        let (app, waiting) = (self.app.clone(), call.clone());
        // Boxed, so that its memory is freed before a deferred response is awaited.
        let handled = Box::pin(async move {
            let (head, body) = request.into_parts();
            if let Err(error) = self.check(&call, &head).await {
                if head.version == Version::HTTP_2 {
                    discard(body).await;
                }
                return error.into_response();
            }
            let is_read = head.method.is_safe();
            let Ok(response) = self.handler.clone().call(Request::from_parts(head, body)).await;
            // The node may have caught up for this read, and learned of a newer access text.
            if is_read { if_still_allowed(&self.app, &call, response) } else { response }
        });
        async move {
            let deferred = {
                let mut response = handled.await;
                let Some(deferred) = Deferred::take(&mut response) else { return Ok(response) };
                deferred
            };
            // Dropping the wait leaves the queue, and dropping a grant gives it up.
            Ok(tokio::select! {
                biased;
                response = deferred => if_still_allowed(&app, &waiting, response),
                error = app.revoked(&waiting) => error.into_response(),
            })
        }
    }

    fn check_origin(&self, call: &Call, head: &Parts) -> ApiResult<()> {
        // A plain page can be altered on its way, so it must not act with the browser's client certificate.
        let is_trusted =
            |origin: &HeaderValue| !call.connection.is_tls() || origin.as_bytes().starts_with(b"https://");
        if let Some(origin) = cors::member_origin(head, || self.app.page_origins(head)).filter(is_trusted) {
            call.member_origin.get_or_init(|| Box::new(origin));
            return Ok(());
        }
        // Browsers send an `Origin` for a script module. The page must load wherever its reads are served.
        if self.route.is_page_file && is_same_origin(head) {
            return Ok(());
        }
        let side = if call.connection.is_loopback() { Side::Local } else { Side::Remote };
        self.app.page_hosts.check(head, side)
    }

    /// Checks what the head of a request shows.
    async fn check(&self, call: &Call, head: &Parts) -> ApiResult<()> {
        self.app.require_tls(&call.connection)?;
        self.app.record_if_plain(call);
        self.check_origin(call, head)?;
        let Some(parameters) = &self.route.parameters else { return Ok(()) };
        check_content_length(&head.headers, self.route.body_len_max)?;
        if let Some(name) = parameters.check(&head.uri)? {
            call.name.get_or_init(|| name);
        }
        self.app.authorize(call, head).await
    }
}

fn if_still_allowed(app: &App, call: &Call, response: Response) -> Response {
    app.reauthorize(call).map_or_else(IntoResponse::into_response, |()| response)
}

/// Updates the connection's state and adds the headers that every response has.
fn finish(call: &Call, version: Version, mut response: Response) -> Response {
    call.connection.is_queued.set(false);
    call.connection.has_unread_body.set(call.has_unread_body.load(Ordering::Relaxed));
    let headers = response.headers_mut();
    headers.entry(CACHE_CONTROL).or_insert(const { HeaderValue::from_static("no-store") });
    headers.insert(X_REQUEST_ID, call.id.clone());
    if let Some(origin) = call.member_origin.get() {
        cors::allow(HeaderValue::clone(origin), headers);
    }
    if call.connection.must_close.get() && version != Version::HTTP_2 {
        headers.insert(CONNECTION, HeaderValue::from_static("close"));
    }
    response
}

/// A panic fails one request only: the replica has no state that a cancelled call leaves half changed.
fn panic_response(_: Box<dyn Any + Send>) -> Response {
    ApiError::bug().into_response()
}
