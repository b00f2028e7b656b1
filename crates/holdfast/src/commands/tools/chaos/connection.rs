//! One connection of one client to one node.

use std::time::Duration;

use bytes::Bytes;
use holdfast_bench::holdfast::Endpoint;
use http_body_util::{BodyExt, Full};
use hyper::client::conn::http1::{SendRequest, handshake};
use hyper::header::{AUTHORIZATION, CONTENT_TYPE, HOST};
use hyper::{Method, Request};
use hyper_util::rt::TokioIo;
use tokio::task::JoinSet;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);

/// Dropping it closes the connection, even with a request in flight.
#[derive(Debug)]
pub(super) struct Connection {
    sender: SendRequest<Full<Bytes>>,
    endpoint: Endpoint,
    /// The task that drives the connection.
    _driver: JoinSet<()>,
}

/// Status and body.
pub(super) type StatusAndBody = (u16, Bytes);

impl Connection {
    pub(super) async fn open(to: &Endpoint) -> Result<Self, String> {
        let stream = to.connect(CONNECT_TIMEOUT).await.map_err(|error| error.to_string())?;
        let (sender, connection) =
            handshake(TokioIo::new(stream)).await.map_err(|error| error.to_string())?;
        let mut driver = JoinSet::new();
        driver.spawn(async move {
            // The sender reports the error to a request in flight.
            let _ = connection.await;
        });
        Ok(Self { sender, endpoint: to.clone(), _driver: driver })
    }

    /// Whether a request can be sent.
    pub(super) async fn is_open(&mut self) -> bool {
        self.sender.ready().await.is_ok()
    }

    /// Sends a request and reads the whole response. After an error the outcome is unknown.
    pub(super) async fn exchange(
        &mut self,
        method: Method,
        path: &str,
        body: Vec<u8>,
    ) -> Result<StatusAndBody, String> {
        let mut request = Request::builder();
        if let Some(key) = &self.endpoint.api_key {
            request = request.header(AUTHORIZATION, format!("Bearer {}", key.expose()));
        }
        let request = request
            .method(method)
            .uri(path)
            .header(HOST, &*self.endpoint.address)
            .header(CONTENT_TYPE, "application/json")
            .body(Full::new(body.into()))
            .map_err(|error| error.to_string())?;
        let response = self.sender.send_request(request).await.map_err(|error| error.to_string())?;
        let status = response.status().as_u16();
        let body = response.into_body().collect().await.map_err(|error| error.to_string())?;
        Ok((status, body.to_bytes()))
    }
}
