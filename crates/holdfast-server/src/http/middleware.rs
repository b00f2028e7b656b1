//! The layer around every route: request id, checks of the head, panics, metrics, log line and trace.
//!
//! It is one layer because axum boxes and clones each layer for every request.

use std::convert::Infallible;
use std::panic::AssertUnwindSafe;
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
use axum::routing::future::RouteFuture;
use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use holdfast_api::ErrorCode;
use holdfast_service::node::request_timing;
use holdfast_service::{Client, Protocol, Scope, ServiceError};
use http_body_util::BodyExt;
use tower::{Layer, Service};

use super::app::App;
use super::body::{check_content_length, discard};
use super::call::{Call, CallState};
use super::connection::HttpConnection;
use super::cors;
use super::credentials::take_authorization;
use super::error::{ApiError, ApiResult};
use super::extract::selection_of;
use super::origin::{Side, is_same_origin};
use super::request_id::X_REQUEST_ID;
use super::route::Route;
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
        let work =
            request_timing::record(move || begun.elapsed(), endpoint.clone().dispatch(call.clone(), request));
        // Boxed, because the async block would store it twice.
        let work = Box::pin(work);
        Box::pin(call.clone().scope(async move {
            let Endpoint { app, route, metrics, .. } = &*endpoint;
            let (in_flight, observed) = (call.connection.shared.begin(), metrics.begin());
            let (response, steps) = work.await;
            let summary = RequestSummary {
                method: method.as_str(),
                route: route.label.as_deref(),
                name: call.shown_name(),
                code: response.extensions().get::<ErrorCode>().copied(),
                took: begun.elapsed(),
                steps: &steps,
            };
            if let Some(code) = summary.code {
                call.context.refuse(route.operation, code);
            }
            observed.record_response(summary.code, summary.took);
            app.log.record_response(&summary);
            if let Some((traces, parent)) = app.traces.as_ref().zip(parent) {
                traces.record_response(&summary, call.context.id(), &parent);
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
        let App { service, request_ids, .. } = &*self.app;
        let id = request_ids.given(request.headers()).unwrap_or_else(|| request_ids.make());
        let connection =
            request.extensions_mut().remove::<Arc<HttpConnection>>().expect("a request has a connection");
        let client = Client {
            protocol: if connection.shared.is_health_port() { Protocol::HealthPort } else { Protocol::Http },
            address: connection.shared.peer,
            certificate: connection.shared.certificate().cloned(),
            authorization: take_authorization(request.headers_mut(), self.route.schemes),
        };
        Call(Arc::new(CallState {
            context: service.context(client, id, self.route.label.clone()),
            connection,
            node_id: service.node_id(),
            route: self.route.clone(),
            name: Default::default(),
            member_origin: Default::default(),
            shows_name: (self.app.traces.is_some() || tracing::enabled!(tracing::Level::DEBUG)).into(),
            has_unread_body: (!request.body().is_end_stream()).into(),
        }))
    }

    /// Runs the checks and the handler. A panic fails one request only: the replica has no state that a cancelled call
    /// leaves half changed.
    fn dispatch(self: Arc<Self>, call: Call, request: Request) -> impl Future<Output = Response> {
        // Boxed, so that the request's memory is freed before the handler waits.
        let admitted = Box::pin(self.admit(call, request));
        let handled = async move {
            let handler = admitted.await?;
            Ok(handler.await)
        };
        AssertUnwindSafe(handled).catch_unwind().map(|result| match result {
            Ok(Ok(Ok(response))) => response,
            Ok(Err(error)) => ApiError::into_response(error),
            Err(_panic) => ApiError::from(ServiceError::bug()).into_response(),
        })
    }

    /// Validates the request head, then starts the handler.
    async fn admit(self: Arc<Self>, call: Call, request: Request) -> ApiResult<RouteFuture<Infallible>> {
        let (head, body) = request.into_parts();
        if let Err(error) = self.check(&call, &head).await {
            if head.version == Version::HTTP_2 {
                discard(body).await;
            }
            return Err(error);
        }
        Ok(self.handler.clone().call(Request::from_parts(head, body)))
    }

    fn check_origin(&self, call: &Call, head: &Parts) -> ApiResult<()> {
        // A page served over plain HTTP can be tampered with, so it must not use the browser's client certificate.
        let is_trusted = |origin: &HeaderValue| {
            !call.connection.shared.is_tls() || origin.as_bytes().starts_with(b"https://")
        };
        if let Some(origin) = cors::member_origin(head, || self.app.page_origins(head)).filter(is_trusted) {
            call.member_origin.get_or_init(|| Box::new(origin));
            return Ok(());
        }
        // Browsers send an `Origin` for script modules. The console must load from any host that may read the API.
        if self.route.is_console_file && is_same_origin(head) {
            return Ok(());
        }
        let side = if call.connection.shared.is_loopback() { Side::Local } else { Side::Remote };
        self.app.page_hosts.check(head, side)
    }

    /// Validates the request head. The service enforces permissions itself, but checking early avoids reading the body of a
    /// request that would be denied.
    async fn check(&self, call: &Call, head: &Parts) -> ApiResult<()> {
        self.app.check_tls(call)?;
        self.check_origin(call, head)?;
        let Some(parameters) = &self.route.parameters else { return Ok(()) };
        check_content_length(&head.headers, self.route.body_len_max)?;
        if let Some(name) = parameters.check(&head.uri)? {
            call.name.get_or_init(|| name);
        }
        let Some(operation) = self.route.operation else { return Ok(()) };
        let selection = parameters.has_prefix().then(|| selection_of(&head.uri)).transpose()?;
        let scope = call.name.get().map(Scope::Lock).or(selection.as_ref().map(Scope::Selection));
        Ok(self.app.service.admit(&call.context, operation, &scope.unwrap_or(Scope::Any)).await?)
    }
}

/// Updates the connection's state and adds the headers that every response has.
fn finish(call: &Call, version: Version, mut response: Response) -> Response {
    call.connection.unpark();
    call.connection.has_unread_body.set(call.has_unread_body.load(Ordering::Relaxed));
    let headers = response.headers_mut();
    headers.entry(CACHE_CONTROL).or_insert(const { HeaderValue::from_static("no-store") });
    headers.insert(X_REQUEST_ID, HeaderValue::from_str(call.context.id()).expect("an id is printable ASCII"));
    if let Some(origin) = call.member_origin.get() {
        cors::allow(HeaderValue::clone(origin), headers);
    }
    if call.connection.must_close.get() && version != Version::HTTP_2 {
        headers.insert(CONNECTION, HeaderValue::from_static("close"));
    }
    response
}
