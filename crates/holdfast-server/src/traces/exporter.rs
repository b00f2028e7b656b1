//! Exports spans as OTLP protobuf over HTTP or HTTPS.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use holdfast_tls::rustls::ClientConfig;
use holdfast_tls::{Certificates, service_client_config};
use http_body_util::{BodyExt, Full, Limited};
use hyper::{Request, Response};
use hyper_rustls::HttpsConnector;
use hyper_util::client::legacy::Client;
use hyper_util::client::legacy::connect::HttpConnector;
use hyper_util::rt::TokioExecutor;
use opentelemetry_http::{HttpClient, HttpError};
use opentelemetry_otlp::{Protocol, WithExportConfig, WithHttpConfig};
use opentelemetry_sdk::Resource;
use opentelemetry_sdk::error::OTelSdkResult;
use opentelemetry_sdk::trace::{SpanData, SpanExporter};
use tokio::runtime::Handle;

use crate::config::TraceConfig;
use crate::resolver::Resolver;

/// The maximum size of a collector's response, in bytes.
const RESPONSE_LEN_MAX: usize = 64 * 1024;

/// Sends batches to the collector that is configured.
pub(super) fn exporter(
    config: &TraceConfig,
    certificates: Option<&Certificates>,
) -> Result<impl SpanExporter + use<>, String> {
    let tls = service_client_config(certificates);
    let exporter = opentelemetry_otlp::SpanExporter::builder()
        .with_http()
        .with_http_client(Sender::new(Handle::current(), tls, config.timeout))
        .with_endpoint(&config.url)
        .with_protocol(Protocol::HttpBinary)
        .with_timeout(config.timeout)
        .build();
    let exporter = exporter.map_err(|error| error.to_string())?;
    Ok(LoggingExporter { exporter, endpoint: config.url.clone(), is_failing: AtomicBool::new(false) })
}

/// Logs the first failure and the recovery, not every failed export.
#[derive(Debug)]
struct LoggingExporter<E> {
    exporter: E,
    endpoint: String,
    is_failing: AtomicBool,
}

impl<E: SpanExporter> SpanExporter for LoggingExporter<E> {
    async fn export(&self, batch: Vec<SpanData>) -> OTelSdkResult {
        let result = self.exporter.export(batch).await;
        let endpoint = &self.endpoint;
        match (&result, self.is_failing.swap(result.is_err(), Ordering::Relaxed)) {
            (Err(error), false) => {
                tracing::warn!(%error, endpoint, "cannot export traces; dropping them until the collector accepts them");
            }
            (Ok(()), true) => tracing::info!(endpoint, "exporting traces again"),
            (Ok(()), false) | (Err(_), true) => {}
        }
        result
    }

    fn shutdown_with_timeout(&self, timeout: Duration) -> OTelSdkResult {
        self.exporter.shutdown_with_timeout(timeout)
    }

    fn set_resource(&mut self, resource: &Resource) {
        self.exporter.set_resource(resource);
    }
}

/// An HTTP client that uses the node's runtime, because the library's export thread has no runtime.
#[derive(Debug)]
struct Sender {
    http: Client<HttpsConnector<HttpConnector<Resolver>>, Full<Bytes>>,
    runtime: Handle,
    timeout: Duration,
}

impl Sender {
    fn new(runtime: Handle, tls: ClientConfig, timeout: Duration) -> Self {
        let mut connector = HttpConnector::new_with_resolver(Resolver);
        connector.set_nodelay(true);
        connector.set_connect_timeout(Some(timeout));
        connector.enforce_http(false);
        let connector = HttpsConnector::from((connector, tls));
        Self { http: Client::builder(TokioExecutor::new()).build(connector), runtime, timeout }
    }
}

#[async_trait]
impl HttpClient for Sender {
    async fn send_bytes(&self, request: Request<Bytes>) -> Result<Response<Bytes>, HttpError> {
        let (http, timeout) = (self.http.clone(), self.timeout);
        let exchange = async move {
            let response = http.request(request.map(Full::new)).await?;
            let (head, body) = response.into_parts();
            let body = Limited::new(body, RESPONSE_LEN_MAX).collect().await?.to_bytes();
            Ok(Response::from_parts(head, body))
        };
        self.runtime.spawn(async move { tokio::time::timeout(timeout, exchange).await? }).await?
    }
}
