//! OpenTelemetry traces, sent to a collector over OTLP.
//!
//! The spans of a request are built from its recorded steps after it is answered. They go into the library's bounded
//! queue, so a slow or absent collector only loses spans.

mod exporter;

use std::sync::Arc;
use std::time::{Duration, SystemTime};

use holdfast_api::ErrorCode;
use holdfast_service::node::request_timing::{Step, StepKind};
use holdfast_tls::Certificates;
use hyper::HeaderMap;
use opentelemetry::propagation::{Extractor, TextMapPropagator};
use opentelemetry::trace::{Span, SpanBuilder, SpanKind, Status, TraceContextExt, Tracer, TracerProvider};
use opentelemetry::{Context, KeyValue};
use opentelemetry_sdk::Resource;
use opentelemetry_sdk::propagation::TraceContextPropagator;
use opentelemetry_sdk::resource::EnvResourceDetector;
use opentelemetry_sdk::trace::{Sampler, SdkTracer, SdkTracerProvider};

use self::exporter::exporter;
use crate::config::TraceConfig;

/// How long the export of the last spans may take at shutdown.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(2);

/// Creates and exports spans. Cheap to clone.
#[derive(Clone, Debug)]
pub(crate) struct Traces(Arc<Inner>);

#[derive(Debug)]
struct Inner {
    provider: SdkTracerProvider,
    tracer: SdkTracer,
    /// None if `traceparent` is ignored.
    propagator: Option<TraceContextPropagator>,
}

/// A completed request, for its trace and its log line.
#[derive(Debug)]
pub(crate) struct RequestSummary<'a> {
    pub(crate) method: &'a str,
    pub(crate) route: Option<&'a str>,
    /// The lock or election.
    pub(crate) name: Option<&'a str>,
    /// None for a success.
    pub(crate) code: Option<ErrorCode>,
    pub(crate) took: Duration,
    /// Step times are relative to the start of the request.
    pub(crate) steps: &'a [Step],
}

impl Traces {
    /// Starts the exporter on the current tokio runtime.
    ///
    /// # Errors
    /// If the configuration is invalid.
    pub(crate) fn start(
        config: &TraceConfig,
        node_id: u64,
        version: &str,
        certificates: Option<&Certificates>,
    ) -> Result<Self, String> {
        let resource = Resource::builder_empty()
            .with_attributes([
                KeyValue::new("service.version", version.to_owned()),
                KeyValue::new("service.instance.id", node_id.to_string()),
            ])
            .with_detector(Box::new(EnvResourceDetector::new()))
            .with_service_name(config.service_name.clone())
            .build();
        let mut sampler = Sampler::TraceIdRatioBased(config.sampling.ratio());
        if config.sampling.is_parent_based {
            sampler = Sampler::ParentBased(Box::new(sampler));
        }
        let provider = SdkTracerProvider::builder()
            .with_batch_exporter(exporter(config, certificates)?)
            .with_sampler(sampler)
            .with_resource(resource)
            .build();
        let tracer = provider.tracer("holdfast");
        let propagator = config.reads_traceparent.then(TraceContextPropagator::new);
        Ok(Self(Arc::new(Inner { provider, tracer, propagator })))
    }

    /// Flushes the remaining spans, with a timeout.
    pub(crate) async fn shutdown(&self) {
        let provider = self.0.provider.clone();
        let shut = move || provider.shutdown_with_timeout(SHUTDOWN_TIMEOUT);
        // The exporter has already logged a failure.
        let _ = tokio::task::spawn_blocking(shut).await;
    }

    /// The trace that a request belongs to, if its headers specify one.
    pub(crate) fn parent(&self, headers: &HeaderMap) -> Context {
        match &self.0.propagator {
            Some(propagator) => propagator.extract_with_context(&Context::new(), &Headers(headers)),
            None => Context::new(),
        }
    }

    /// Records the spans of a request that has just completed.
    pub(crate) fn record_response(&self, request: &RequestSummary<'_>, request_id: &str, parent: &Context) {
        let now = SystemTime::now();
        let begun = now.checked_sub(request.took).unwrap_or(now);
        let mut span = self.0.tracer.build_with_context(root(request, request_id, begun), parent);
        if let Some(code) = request.code.filter(|code| code.status() >= 500) {
            span.set_status(Status::error(code.as_str()));
        }
        let within = parent.with_remote_span_context(span.span_context().clone());
        if span.is_recording() {
            self.add_steps(request.steps, begun, &within);
        }
        span.end_with_timestamp(now);
    }

    fn add_steps(&self, steps: &[Step], begun: SystemTime, parent: &Context) {
        let mut inner = Vec::new();
        for step in steps {
            match step.kind {
                StepKind::Commit | StepKind::Forward(_) => inner.push(step),
                // A proposal's child steps finish first, so they are recorded before the proposal.
                StepKind::Propose => {
                    let within = self.add(step, begun, parent);
                    inner.drain(..).for_each(|part| drop(self.add(part, begun, &within)));
                }
                _ => drop(self.add(step, begun, parent)),
            }
        }
    }

    /// Adds the span of a step. Returns the context for its children.
    fn add(&self, step: &Step, begun: SystemTime, parent: &Context) -> Context {
        let mut builder = SpanBuilder::from_name(step.kind.name()).with_start_time(begun + step.began);
        if let StepKind::Forward(leader) = step.kind {
            let leader = KeyValue::new("holdfast.leader_id", whole(leader));
            builder = builder.with_kind(SpanKind::Client).with_attributes([leader]);
        }
        let mut span = self.0.tracer.build_with_context(builder, parent);
        let within = parent.with_remote_span_context(span.span_context().clone());
        span.end_with_timestamp(begun + step.began + step.took);
        within
    }
}

/// The request's root span, named by OpenTelemetry's HTTP conventions.
fn root(request: &RequestSummary<'_>, request_id: &str, begun: SystemTime) -> SpanBuilder {
    let name = match request.route {
        Some(route) => format!("{} {route}", request.method),
        None => request.method.to_owned(),
    };
    let status = request.code.map_or(200, ErrorCode::status);
    let mut attributes = vec![
        KeyValue::new("http.request.method", request.method.to_owned()),
        KeyValue::new("http.response.status_code", i64::from(status)),
        KeyValue::new("holdfast.code", request.code.map_or("ok", ErrorCode::as_str)),
        KeyValue::new("holdfast.request_id", request_id.to_owned()),
    ];
    attributes.extend(request.route.map(|route| KeyValue::new("http.route", route.to_owned())));
    attributes.extend(request.name.map(|lock| KeyValue::new("holdfast.lock", lock.to_owned())));
    SpanBuilder::from_name(name)
        .with_kind(SpanKind::Server)
        .with_start_time(begun)
        .with_attributes(attributes)
}

fn whole(number: u64) -> i64 {
    i64::try_from(number).unwrap_or(i64::MAX)
}

/// Extracts `traceparent` from the request headers.
struct Headers<'a>(&'a HeaderMap);

impl Extractor for Headers<'_> {
    fn get(&self, key: &str) -> Option<&str> {
        // `tracestate` is not propagated.
        self.0.get(key).filter(|_| key == "traceparent")?.to_str().ok()
    }

    fn keys(&self) -> Vec<&str> {
        self.0.keys().map(hyper::header::HeaderName::as_str).collect()
    }
}
