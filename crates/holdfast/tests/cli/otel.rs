//! OpenTelemetry's variables decide whether a real node sends traces, and where.

use std::process::Stdio;
use std::sync::{Arc, Mutex};

use http_body_util::{BodyExt, Empty};
use hyper::body::{Bytes, Incoming};
use hyper::{Request, Response};
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};

use crate::processes::{Notes, holdfast, signal, status};

const LOCK: &str = "traced-lock";

/// Collects the path and the body of each export as text.
async fn collect(listener: TcpListener, exports: Arc<Mutex<String>>) {
    loop {
        let (stream, _) = listener.accept().await.unwrap();
        let take = hyper::service::service_fn(async |request: Request<Incoming>| {
            let path = request.uri().path().to_owned();
            let body = request.into_body().collect().await?.to_bytes();
            exports.lock().unwrap().push_str(&format!("{path} {}", String::from_utf8_lossy(&body)));
            Ok::<_, hyper::Error>(Response::new(Empty::<Bytes>::new()))
        });
        let mut http = hyper::server::conn::http1::Builder::new();
        let _ = http.keep_alive(false).serve_connection(hyper_util::rt::TokioIo::new(stream), take).await;
    }
}

/// What a node with these variables exports after one request that its client samples. `@` is the collector's URL.
async fn exported(variables: &[(&str, &str)]) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    let (exports, notes) = (Arc::new(Mutex::default()), Notes::new());
    let mut command = holdfast("");
    command.args(["serve", "--node-id=1", "--listen=127.0.0.1:0", "--peer-listen=127.0.0.1:0"]);
    command.arg("--log-format=json").arg("--data-dir").arg(notes.path("data")).stdout(Stdio::null());
    command.env("OTEL_EXPORTER_OTLP_ENDPOINT", &url);
    command.envs(variables.iter().map(|(name, value)| (name, value.replace('@', &url))));
    let life = async {
        let mut node = command.spawn().unwrap();
        let mut log = BufReader::new(node.stderr.take().unwrap()).lines();
        let address = loop {
            let line = log.next_line().await.unwrap().expect("the node logs its address");
            let line: serde_json::Value = serde_json::from_str(&line).unwrap();
            if let Some(address) = line["url"].as_str().and_then(|url| url.strip_prefix("http://")) {
                break address.to_owned();
            }
        };
        let mut stream = TcpStream::connect(&address).await.unwrap();
        let request = format!(
            "GET /v1/locks/{LOCK} HTTP/1.1\r\nHost: {address}\r\nConnection: close\r\n\
             traceparent: 00-44444444444444444444444444444444-5555555555555555-01\r\n\r\n"
        );
        stream.write_all(request.as_bytes()).await.unwrap();
        assert!(stream.read_to_end(&mut Vec::new()).await.unwrap() > 0);
        // A node flushes its pending spans when it shuts down.
        signal(node.id().unwrap(), libc::SIGTERM);
        assert_eq!(status(node).await, 0);
    };
    tokio::select! {
        () = life => exports.lock().unwrap().clone(),
        () = collect(listener, exports.clone()) => unreachable!(),
    }
}

#[tokio::test]
async fn otel_variables_choose_the_collector_and_the_service_name() {
    let general = exported(&[]).await;
    assert!(general.starts_with("/v1/traces ") && general.contains(LOCK), "{general}");
    let own = [("OTEL_EXPORTER_OTLP_TRACES_ENDPOINT", "@/spans"), ("OTEL_SERVICE_NAME", "locks-of-billing")];
    let own = exported(&own).await;
    assert!(own.starts_with("/spans ") && own.contains("locks-of-billing"), "{own}");
}

#[tokio::test]
async fn otel_variables_turn_traces_off() {
    for variables in [
        &[("OTEL_SDK_DISABLED", "true")][..],
        &[("OTEL_TRACES_EXPORTER", "none")],
        &[("OTEL_TRACES_SAMPLER", "always_off")],
        &[("OTEL_TRACES_SAMPLER", "traceidratio"), ("OTEL_TRACES_SAMPLER_ARG", "0")],
        &[("OTEL_TRACES_SAMPLER", "parentbased_always_off"), ("OTEL_PROPAGATORS", "none")],
    ] {
        assert_eq!(exported(variables).await, "", "{variables:?}");
    }
}
