//! Single `GET` requests without retries: health checks, metrics and the cluster's state.

use std::time::{Duration, Instant};

use bytes::Bytes;
use holdfast_api::{Cluster, Member};

use crate::client::Client;
use crate::http::classify::Failure;
use crate::http::credentials::{ApiKey, Credentials};
use crate::http::endpoint::{parse_url, redact_endpoint};
use crate::http::request::Request;
use crate::http::route::{Fallback, Route};
use crate::http::transport::{Tls, Transport, read_body, within};

/// A probe is not retried, so the late result of its lookup can only help the next probe.
const ANY_LATE_RESULT: Fallback = Fallback::LateResult { not_before: None };

impl Credentials {
    /// The HTTP status of a `GET` with these credentials, or an error message.
    ///
    /// Without any credentials the server's certificate is not verified, as in the probes of Kubernetes.
    pub async fn probe(&self, url: &str, timeout: Duration) -> Result<u16, String> {
        let tls = match self {
            _ if !is_https(url) => Tls::None,
            Self { certificates: Some(certificates), .. } => Tls::Directory(certificates.clone()),
            Self { api_key: None, .. } => Tls::Fixed(Box::new(holdfast_tls::probe_client_config())),
            _ => Tls::Fixed(Box::new(self.tls_config().map_err(|error| error.to_string())?)),
        };
        Ok(get(&Transport::new(tls, timeout.into()), url, self.api_key.as_ref(), ANY_LATE_RESULT, timeout)
            .await?
            .0)
    }
}

impl Client {
    /// The base URLs of the endpoints, each with its scheme and without a trailing slash.
    pub fn endpoints(&self) -> Vec<String> {
        let endpoints = &self.shared.endpoints;
        (0..endpoints.len()).map(|at| endpoints.url(at).to_owned()).collect()
    }

    /// The Prometheus metrics of one member, read at its advertised URL, or why they cannot be read.
    pub async fn member_metrics(&self, member: &Member, timeout: Duration) -> Result<String, String> {
        let url = format!("{}/metrics", member.client_url.as_ref().ok_or("the member advertises no URL")?);
        // A client that uses TLS never sends its key in plain text to an address that it was not given.
        let is_downgrade = self.shared.endpoints.first_https().is_some() && !is_https(&url);
        let key = self.shared.api_key.as_ref().filter(|_| !is_downgrade);
        text(&url, get(&self.shared.transport, &url, key, ANY_LATE_RESULT, timeout).await?)
    }

    /// Like [`Client::cluster`], but asks only the current endpoint, and only once. For `holdfast cluster status`.
    #[doc(hidden)]
    pub async fn probe_cluster(&self, timeout: Duration) -> Result<Cluster, String> {
        let endpoints = &self.shared.endpoints;
        let (url, key) =
            (format!("{}/v1/cluster", endpoints.url(endpoints.current())), self.shared.api_key.as_ref());
        let body = text(&url, get(&self.shared.transport, &url, key, ANY_LATE_RESULT, timeout).await?)?;
        serde_json::from_str(&body).map_err(|error| error.to_string())
    }

    /// Whether the node at an endpoint is ready. Concurrent callers share one probe.
    pub(crate) async fn is_ready(&self, at: usize) -> bool {
        let client = self.clone();
        let probe =
            async move { client.shared.readiness.check(|timeout| client.ask_readiness(at, timeout)).await };
        self.shared.readiness.share(at, Box::pin(probe)).await
    }

    /// A 4xx counts as ready, because a proxy may not forward this path.
    async fn ask_readiness(&self, at: usize, timeout: Duration) -> bool {
        let url = format!("{}/readyz", self.shared.endpoints.url(at));
        // Slow DNS must not make a waiter leave a node that it is already connected to.
        get(&self.shared.transport, &url, None, Fallback::LastKnown { since: Instant::now() }, timeout)
            .await
            .is_ok_and(|(status, _)| status < 500)
    }
}

fn is_https(url: &str) -> bool {
    parse_url(url).is_ok_and(|url| url.scheme() == "https")
}

async fn get(
    transport: &Transport,
    url: &str,
    key: Option<&ApiKey>,
    fallback: Fallback,
    timeout: Duration,
) -> Result<(u16, Bytes), String> {
    let url = parse_url(url).map_err(|error| error.to_string())?;
    let (host, mut route) = (url.host_str().expect("an http URL has a host"), Route::Unresolved);
    let exchange = async {
        loop {
            match transport.send(url.as_str(), &route, &Request::probe(), key).await {
                Err(Failure::NeedsLookup) => route = route.clone().resolve(host, fallback, timeout).await?,
                Err(failure) => return Err(failure),
                Ok(response) => return Ok((response.status().as_u16(), read_body(response).await?)),
            }
        }
    };
    within(timeout, exchange).await.map_err(|failure| {
        let is_resolving = matches!((&route, &failure), (Route::Resolving(_), Failure::Transient { .. }));
        format!("no response from {url}: {}", if is_resolving { Failure::SlowLookup } else { failure })
    })
}

fn text(url: &str, (status, body): (u16, Bytes)) -> Result<String, String> {
    match status {
        200 => Ok(String::from_utf8_lossy(&body).into_owned()),
        _ => Err(format!("{} returned status {status}", redact_endpoint(url))),
    }
}
