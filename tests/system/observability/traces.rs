//! Tracing, with a test collector that receives spans from real nodes.

use std::convert::Infallible;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use holdfast_tests::{Attempt, Cluster, PATIENCE, Setup, eventually};
use holdfast_tls::{NodeTls, RoleNames, TlsMode};
use http_body_util::{BodyExt, Empty};
use hyper::body::Incoming;
use hyper::service::service_fn;
use hyper::{Method, Request, Response};
use hyper_util::rt::TokioIo;
use opentelemetry_proto::tonic::collector::trace::v1::ExportTraceServiceRequest;
use opentelemetry_proto::tonic::common::v1::any_value::Value as OtlpValue;
use opentelemetry_proto::tonic::common::v1::{AnyValue, KeyValue};
use opentelemetry_proto::tonic::trace::v1::Span;
use opentelemetry_proto::tonic::trace::v1::span::SpanKind;
use prost::Message;
use serde_json::json;
use tokio::net::TcpListener;
use tokio::task::JoinSet;
use tokio_rustls::TlsAcceptor;

use crate::security::tls::Certs;

/// A span, and which node has sent it.
#[derive(Clone, Debug)]
struct Sent {
    node: String,
    span: Span,
}

impl Sent {
    fn attribute(&self, key: &str) -> Option<String> {
        text(&self.span.attributes, key)
    }
}

fn text(attributes: &[KeyValue], key: &str) -> Option<String> {
    let value: &AnyValue = attributes.iter().find(|attribute| attribute.key == key)?.value.as_ref()?;
    match value.value.as_ref()? {
        OtlpValue::StringValue(text) => Some(text.clone()),
        OtlpValue::IntValue(number) => Some(number.to_string()),
        other => panic!("an attribute of another kind: {other:?}"),
    }
}

/// A trace collector that stops when dropped.
struct Collector {
    url: String,
    spans: Arc<Mutex<Vec<Sent>>>,
    raw: Arc<Mutex<Vec<u8>>>,
    _serving: JoinSet<()>,
}

impl Collector {
    async fn start() -> Self {
        Self::start_with(None).await
    }

    async fn start_with(tls: Option<TlsAcceptor>) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let scheme = if tls.is_some() { "https" } else { "http" };
        let url = format!("{scheme}://{}", listener.local_addr().unwrap());
        let (spans, raw) = (Arc::<Mutex<Vec<Sent>>>::default(), Arc::<Mutex<Vec<u8>>>::default());
        let mut serving = JoinSet::new();
        let (taken, bytes) = (spans.clone(), raw.clone());
        serving.spawn(async move {
            let mut connections = JoinSet::new();
            loop {
                let (stream, _) = listener.accept().await.unwrap();
                let (taken, bytes) = (taken.clone(), bytes.clone());
                let take = service_fn(move |request| take(request, taken.clone(), bytes.clone()));
                let (tls, http) = (tls.clone(), hyper::server::conn::http1::Builder::new());
                connections.spawn(async move {
                    // Ignore errors, because a node drops its connection when it exits.
                    let _ = match tls {
                        Some(tls) => {
                            http.serve_connection(TokioIo::new(tls.accept(stream).await.unwrap()), take).await
                        }
                        None => http.serve_connection(TokioIo::new(stream), take).await,
                    };
                });
            }
        });
        Self { url, spans, raw, _serving: serving }
    }

    fn spans(&self) -> Vec<Sent> {
        self.spans.lock().unwrap().clone()
    }

    /// Waits until the request's spans have arrived, and returns all spans of the trace.
    async fn trace(&self, trace_id: &str) -> Vec<Sent> {
        eventually(Duration::from_secs(20), &format!("trace {trace_id} has come"), async || {
            let all = self.spans().into_iter();
            let trace: Vec<_> = all.filter(|sent| hex(&sent.span.trace_id) == trace_id).collect();
            trace.iter().any(|sent| sent.span.kind() == SpanKind::Server).then_some(trace)
        })
        .await
    }
}

async fn take(
    request: Request<Incoming>,
    spans: Arc<Mutex<Vec<Sent>>>,
    raw: Arc<Mutex<Vec<u8>>>,
) -> Result<Response<Empty<Bytes>>, Infallible> {
    assert_eq!((request.method(), request.uri().path()), (&Method::POST, "/v1/traces"));
    assert_eq!(request.headers()["content-type"], "application/x-protobuf");
    let body = request.into_body().collect().await.unwrap().to_bytes();
    raw.lock().unwrap().extend_from_slice(&body);
    let export = ExportTraceServiceRequest::decode(body).unwrap();
    for of_node in export.resource_spans {
        let attributes = of_node.resource.unwrap().attributes;
        assert_eq!(text(&attributes, "service.name").as_deref(), Some("holdfast"));
        let node = text(&attributes, "service.instance.id").unwrap();
        let all = of_node.scope_spans.into_iter().flat_map(|scope| scope.spans);
        spans.lock().unwrap().extend(all.map(|span| Sent { node: node.clone(), span }));
    }
    Ok(Response::new(Empty::new()))
}

fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

const PARENT: &str = "00f067aa0ba902b7";

/// Sends an acquire request with this trace id in its `traceparent` header.
async fn acquire(cluster: &Cluster, node: u64, attempt: &Attempt, trace_id: &str) -> u16 {
    let parent = format!("00-{trace_id}-{PARENT}-01");
    let headers =
        [("content-type", "application/json"), ("traceparent", &*parent), ("x-request-id", trace_id)];
    let path = format!("/v1/locks/{}/acquire", attempt.lock);
    let body = Bytes::from(attempt.body().to_string());
    let response = cluster.client(node).send_with(Method::POST, &path, &headers, body, attempt.wait()).await;
    response.unwrap().status
}

fn named<'a>(trace: &'a [Sent], name: &str) -> &'a Sent {
    let found: Vec<_> = trace.iter().filter(|sent| sent.span.name == name).collect();
    assert_eq!(found.len(), 1, "{name}: {trace:#?}");
    found[0]
}

#[tokio::test(flavor = "multi_thread")]
async fn a_trace_has_a_span_for_each_step_of_a_request() {
    let collector = Collector::start().await;
    let mut setup = Setup::nodes(3);
    setup.args = vec!["--otlp-endpoint".into(), collector.url.clone()];
    let cluster = setup.start().await;
    let leader = cluster.leader().await;
    let follower = cluster.others(leader)[0];

    let (at_leader, at_follower, in_queue) = (&"1".repeat(32), &"2".repeat(32), &"3".repeat(32));
    let holder = Attempt::at("db").owner("holder");
    assert_eq!(acquire(&cluster, leader, &holder, at_leader).await, 200);
    let other = Attempt::at("other");
    assert_eq!(acquire(&cluster, follower, &other, at_follower).await, 200);
    let waiter = Attempt::at("db").wait_ms(60_000);
    let waiting = async { acquire(&cluster, follower, &waiter, in_queue).await };
    let releasing = async {
        eventually(PATIENCE, "it waits", async || {
            (cluster.client(leader).lock("db").await.ok()?.body["queue_length"] == 1).then_some(())
        })
        .await;
        cluster.client(leader).release(&holder).await.unwrap().ok();
    };
    let (status, ()) = tokio::join!(waiting, releasing);
    assert_eq!(status, 200);

    let trace = collector.trace(at_leader).await;
    let root = named(&trace, "POST /v1/locks/{name}/acquire");
    assert_eq!((root.node.clone(), hex(&root.span.parent_span_id)), (leader.to_string(), PARENT.into()));
    for (key, value) in [
        ("http.request.method", "POST"),
        ("http.route", "/v1/locks/{name}/acquire"),
        ("http.response.status_code", "200"),
        ("holdfast.code", "ok"),
        ("holdfast.lock", "db"),
        ("holdfast.request_id", at_leader),
    ] {
        assert_eq!(root.attribute(key).as_deref(), Some(value), "{key}");
    }
    is_inside(named(&trace, "propose"), root);
    is_inside(named(&trace, "commit"), named(&trace, "propose"));

    let trace = collector.trace(at_follower).await;
    let root = named(&trace, "POST /v1/locks/{name}/acquire");
    assert_eq!(root.node, follower.to_string());
    let forward = named(&trace, "forward");
    assert_eq!(forward.attribute("holdfast.leader_id"), Some(leader.to_string()));
    is_inside(forward, named(&trace, "propose"));
    is_inside(named(&trace, "propose"), root);

    let trace = collector.trace(in_queue).await;
    let root = named(&trace, "POST /v1/locks/{name}/acquire");
    is_inside(named(&trace, "queue_wait"), root);
    is_inside(named(&trace, "claim"), root);

    // A read, without a context from its client, and a failure.
    cluster.client(follower).lock("db").await.unwrap().ok();
    assert_eq!(cluster.client(leader).acquire(&Attempt::at("db")).await.unwrap().code(), "held");
    let (reads, refused) = eventually(Duration::from_secs(20), "both have come", async || {
        let spans = collector.spans();
        let reads =
            spans.iter().find(|sent| sent.attribute("http.route").as_deref() == Some("/v1/locks/{name}"));
        let refused = spans.iter().find(|sent| sent.attribute("holdfast.code").as_deref() == Some("held"));
        Some((reads?.clone(), refused?.clone()))
    })
    .await;
    assert_eq!(refused.attribute("http.response.status_code").as_deref(), Some("409"));
    let trace = collector.trace(&hex(&reads.span.trace_id)).await;
    assert!(trace.iter().any(|sent| sent.span.name == "read_index"), "{trace:#?}");
    // A node flushes its spans at shutdown, and no span contains a token.
    assert!(cluster.node(follower).terminate().await.success());
    let raw = String::from_utf8_lossy(&collector.raw.lock().unwrap()).into_owned();
    for attempt in [&holder, &other, &waiter] {
        assert!(!raw.contains(&attempt.token));
    }
}

#[track_caller]
fn is_inside(inner: &Sent, outer: &Sent) {
    assert_eq!(inner.span.parent_span_id, outer.span.span_id, "{inner:#?}\n{outer:#?}");
    let (inner, outer) = (&inner.span, &outer.span);
    // The spans are timed independently, so allow a small difference.
    const SLACK_NS: u64 = 1_000_000;
    assert!(inner.start_time_unix_nano + SLACK_NS >= outer.start_time_unix_nano, "{inner:#?}\n{outer:#?}");
    assert!(inner.end_time_unix_nano <= outer.end_time_unix_nano + SLACK_NS, "{inner:#?}\n{outer:#?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn sampling_follows_the_traceparent_and_the_ratio() {
    let collector = Collector::start().await;
    let mut setup = Setup::nodes(1);
    setup.args = ["--otlp-endpoint", &collector.url, "--trace-sample-ratio", "0"].map(Into::into).into();
    let cluster = setup.start().await;
    let trace_id = "4".repeat(32);
    for _ in 0..10 {
        cluster.client(1).lock("db").await.unwrap().ok();
    }
    assert_eq!(acquire(&cluster, 1, &Attempt::at("db"), &trace_id).await, 200);
    // The client's sampling flag overrides the ratio.
    collector.trace(&trace_id).await;
    let unsampled = format!("00-{}-{PARENT}-00", "5".repeat(32));
    let headers = [("traceparent", unsampled.as_str())];
    let client = cluster.client(1);
    client.send_with(Method::GET, "/v1/locks/db", &headers, Bytes::new(), Duration::ZERO).await.unwrap().ok();
    assert!(cluster.node(1).terminate().await.success());
    let traces = collector.spans().into_iter().map(|sent| hex(&sent.span.trace_id));
    assert!(traces.into_iter().all(|id| id == trace_id));
}

#[tokio::test(flavor = "multi_thread")]
async fn an_unreachable_collector_drops_spans_and_is_logged_once() {
    let free = test_support::reserve_port(std::net::Ipv4Addr::LOCALHOST);
    let mut setup = Setup::nodes(1);
    setup.args = vec!["--otlp-endpoint".into(), format!("http://{free}")];
    let cluster = setup.start().await;
    let told = |log: &str| log.matches("cannot export traces").count();
    let client = cluster.client(1);
    let mut slowest = Duration::ZERO;
    eventually(Duration::from_secs(40), "it is told of", async || {
        slowest = slowest.max(client.lock("db").await.unwrap().ok().took);
        (told(&cluster.node(1).log()) > 0).then_some(())
    })
    .await;
    // Produce several batches of spans, all of which fail to export.
    for _ in 0..1_500 {
        let response = client.post("/v1/locks/db/acquire", &json!({}), Duration::ZERO).await.unwrap();
        slowest = slowest.max(response.took);
    }
    let begun = std::time::Instant::now();
    assert!(cluster.node(1).terminate().await.success());
    assert!(begun.elapsed() < Duration::from_secs(5), "{:?}", begun.elapsed());
    assert!(slowest < Duration::from_secs(1), "{slowest:?}");
    assert_eq!(told(&cluster.node(1).log()), 1, "{}", cluster.node(1).log());
}

#[tokio::test(flavor = "multi_thread")]
async fn traces_reach_a_collector_over_tls() {
    let certs = Certs::new();
    let tls = NodeTls::open(&certs.path("node"), TlsMode::Only, RoleNames::default()).unwrap();
    let collector = Collector::start_with(Some(tls.server_config().into())).await;
    let args = [certs.args("both"), vec![format!("--otlp-endpoint={}", collector.url)]].concat();
    let cluster = Setup { args, ..Setup::nodes(1) }.start().await;
    cluster.client(1).acquire(&Attempt::at("db")).await.unwrap().ok();
    eventually(PATIENCE, "a span has come", async || collector.spans().pop()).await;
}
