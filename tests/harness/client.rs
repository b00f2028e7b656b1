//! Bare HTTP or HTTPS to one node.

use std::fmt::Write as _;
use std::path::Path;
use std::time::{Duration, Instant};

use bytes::Bytes;
use holdfast_tls::rustls::ClientConfig;
use holdfast_tls::{Certificates, probe_client_config};
use http_body_util::{BodyExt, Full};
use hyper::header::CONTENT_TYPE;
use hyper::{HeaderMap, Method, Request};
use hyper_rustls::HttpsConnector;
use hyper_util::client::legacy::Client as Pool;
use hyper_util::client::legacy::connect::HttpConnector;
use hyper_util::rt::TokioExecutor;
use serde_json::{Value, json};

use crate::attempt::Attempt;
use crate::response::{NoResponse, Reply, Response};

/// The service must respond within the requested wait plus this time.
const OWED_WITHIN: Duration = Duration::from_secs(5);
/// Extra time allowed for a busy machine and the network before a request times out.
const SLACK: Duration = Duration::from_secs(1);

/// Talks to one node. Dropping a call closes its connection.
#[derive(Clone, Debug)]
pub struct Client {
    url: String,
    pool: Pool<HttpsConnector<HttpConnector>, Full<Bytes>>,
}

impl Client {
    /// A client for `http://HOST:PORT`, with connections of its own.
    pub fn new(url: impl Into<String>) -> Self {
        Self::with_tls(url, probe_client_config())
    }

    /// A client for `https://HOST:PORT` with a certificate directory.
    ///
    /// # Panics
    /// If the directory is not valid.
    pub fn with_certificates(url: impl Into<String>, directory: &Path) -> Self {
        Self::with_tls(
            url,
            Certificates::open(directory).expect("the test has made the folder").client_config(),
        )
    }

    fn with_tls(url: impl Into<String>, tls: ClientConfig) -> Self {
        let mut connector = HttpConnector::new();
        connector.set_nodelay(true);
        connector.enforce_http(false);
        let connector = HttpsConnector::from((connector, tls));
        Self { url: url.into(), pool: Pool::builder(TokioExecutor::new()).build(connector) }
    }

    /// The node's URL.
    pub fn url(&self) -> &str {
        &self.url
    }

    /// `GET` a path.
    pub async fn get(&self, path: &str) -> Reply {
        self.send(Method::GET, path, None, Bytes::new(), Duration::ZERO).await
    }

    /// `POST` JSON to a path, with a request that may wait for `wait`.
    pub async fn post(&self, path: &str, body: &Value, wait: Duration) -> Reply {
        let bytes = Bytes::from(body.to_string());
        self.send(Method::POST, path, Some("application/json"), bytes, wait).await
    }

    /// `DELETE` a path, with JSON.
    pub async fn delete(&self, path: &str, body: &Value) -> Reply {
        let bytes = Bytes::from(body.to_string());
        self.send(Method::DELETE, path, Some("application/json"), bytes, Duration::ZERO).await
    }

    /// Tries to get a lock.
    pub async fn acquire(&self, attempt: &Attempt) -> Reply {
        self.post(&path_of(&attempt.lock, "/acquire"), &attempt.body(), attempt.wait()).await
    }

    /// Renews the attempt's hold without changing its TTL.
    pub async fn renew(&self, attempt: &Attempt) -> Reply {
        self.on_hold(attempt, "/renew").await
    }

    /// Releases the attempt's hold, or removes the attempt from the queue.
    pub async fn release(&self, attempt: &Attempt) -> Reply {
        self.on_hold(attempt, "/release").await
    }

    /// Reads a lock's state.
    pub async fn lock(&self, name: &str) -> Reply {
        self.get(&path_of(name, "")).await
    }

    /// The value of one series of `/metrics`, with its labels as the node writes them. `None` if the node does not
    /// answer or lacks the series.
    pub async fn metric(&self, series: &str) -> Option<f64> {
        let metrics = self.get("/metrics").await.ok()?.body;
        metrics.as_str()?.lines().find_map(|line| line.strip_prefix(series)?.strip_prefix(' ')?.parse().ok())
    }

    async fn on_hold(&self, attempt: &Attempt, action: &str) -> Reply {
        let body = json!({ "token": attempt.token });
        self.post(&path_of(&attempt.lock, action), &body, Duration::ZERO).await
    }

    /// Sends any request, whose body is declared as `content_type`, and which may wait for `wait`.
    pub async fn send(
        &self,
        method: Method,
        path: &str,
        content_type: Option<&str>,
        body: Bytes,
        wait: Duration,
    ) -> Reply {
        let content_type = content_type.map(|content_type| (CONTENT_TYPE.as_str(), content_type));
        self.send_with(method, path, content_type.as_slice(), body, wait).await
    }

    /// Sends any request with any headers, which may wait for `wait`.
    pub async fn send_with(
        &self,
        method: Method,
        path: &str,
        headers: &[(&str, &str)],
        body: Bytes,
        wait: Duration,
    ) -> Reply {
        let begun = Instant::now();
        let mut request = Request::builder().method(method).uri(format!("{}{path}", self.url));
        for (name, value) in headers {
            request = request.header(*name, *value);
        }
        let request = request.body(Full::new(body)).map_err(|error| NoResponse::Broken(error.to_string()))?;
        match tokio::time::timeout(wait + OWED_WITHIN + SLACK, self.exchange(request)).await {
            Ok(Ok((status, headers, body))) => Ok(Response { status, headers, body, took: begun.elapsed() }),
            Ok(Err(why)) => Err(NoResponse::Broken(why)),
            Err(_) => Err(NoResponse::Silent(begun.elapsed())),
        }
    }

    async fn exchange(&self, request: Request<Full<Bytes>>) -> Result<(u16, HeaderMap, Value), String> {
        let response = self.pool.request(request).await.map_err(|error| format!("{error:?}"))?;
        let (head, body) = response.into_parts();
        let bytes = body.collect().await.map_err(|error| error.to_string())?.to_bytes();
        let text = || Value::String(String::from_utf8_lossy(&bytes).into_owned());
        let value = serde_json::from_slice(&bytes).unwrap_or_else(|_| text());
        Ok((head.status.as_u16(), head.headers, value))
    }
}

fn path_of(lock: &str, action: &str) -> String {
    format!("/v1/locks/{}{action}", encode_segment(lock))
}

/// Percent-encodes everything that is not plainly a letter or a digit.
pub fn encode_segment(text: &str) -> String {
    text.bytes().fold(String::new(), |mut path, byte| {
        match byte {
            b'a'..=b'z' | b'A'..=b'Z' | b'0'..=b'9' | b'-' | b'_' => path.push(char::from(byte)),
            _ => write!(path, "%{byte:02X}").expect("writing to a string cannot fail"),
        }
        path
    })
}
