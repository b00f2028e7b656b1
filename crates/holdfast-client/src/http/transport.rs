//! Sends one HTTP request, without retries.

use std::sync::atomic::Ordering;
use std::sync::{Mutex, MutexGuard};
use std::time::{Duration, Instant};

use bytes::Bytes;
use holdfast_tls::rustls::ClientConfig;
use holdfast_tls::{Certificates, Handshake};
use reqwest::Response;
use reqwest::header::{ACCEPT, CONTENT_TYPE};

use super::classify::Failure;
use super::credentials::ApiKey;
use super::diagnose::{describe, explain_without_certificates};
use super::lane::{self, ConnectTimeout, Lane};
use super::request::{Purpose, Request};
use super::route::Route;

/// The largest body that is read. A full page of locks with full queues fits.
const BODY_LEN_MAX: usize = 64 * 1024 * 1024;

/// A connection pool. Dropping a request closes its connection, which makes the service cancel a wait.
#[derive(Debug)]
pub(crate) struct Transport {
    tls: Tls,
    connect_timeout: ConnectTimeout,
    pool: Mutex<Pool>,
}

/// How `https://` connections are secured.
#[derive(Debug)]
pub(crate) enum Tls {
    /// No CA is trusted, so plain HTTP needs no CA files.
    None,
    Fixed(Box<ClientConfig>),
    Directory(Certificates),
}

/// The connections for one generation of the certificate directory.
///
/// Holders and probes may connect to a remembered address, so an acquire must never reuse their connections.
#[derive(Debug)]
struct Pool {
    /// Reserved for renewals and releases, so that waiting requests cannot occupy their connections.
    holders: Lane,
    probes: Lane,
    others: Lane,
    handshake: Option<Handshake>,
    generation: u64,
}

impl Tls {
    fn generation(&self) -> u64 {
        let Self::Directory(certificates) = self else { return 0 };
        certificates.reload_if_due();
        certificates.generation()
    }
}

impl Pool {
    fn new(tls: &Tls, generation: u64, connect_timeout: ConnectTimeout) -> Self {
        let (config, handshake) = match tls {
            Tls::None => (None, None),
            Tls::Fixed(config) => (Some(ClientConfig::clone(config)), None),
            Tls::Directory(certificates) => {
                let handshake = certificates.handshake();
                (Some(handshake.client_config()), Some(handshake))
            }
        };
        Self {
            // A renewal tries the next node while it is still connecting, so a short timeout would gain nothing.
            holders: Lane::new(config.clone(), connect_timeout.after_failure.into()),
            probes: Lane::new(config.clone(), connect_timeout),
            others: Lane::new(config, connect_timeout),
            handshake,
            generation,
        }
    }

    fn lane(&mut self, purpose: Purpose) -> &mut Lane {
        match purpose {
            Purpose::Renewal | Purpose::Release => &mut self.holders,
            Purpose::Probe => &mut self.probes,
            Purpose::Other => &mut self.others,
        }
    }
}

impl Transport {
    pub(crate) fn new(tls: Tls, connect_timeout: ConnectTimeout) -> Self {
        Self { pool: Mutex::new(Pool::new(&tls, tls.generation(), connect_timeout)), tls, connect_timeout }
    }

    /// A counter that increases when the certificate directory changes.
    pub(crate) fn generation(&self) -> u64 {
        self.tls.generation()
    }

    /// Returns the pool, replacing it if the certificate directory has changed, because the certificate of the old
    /// connections may expire soon.
    fn pool(&self) -> MutexGuard<'_, Pool> {
        let generation = self.generation();
        let mut pool = self.pool.lock().expect("the mutex is not poisoned");
        if pool.generation < generation {
            *pool = Pool::new(&self.tls, generation, self.connect_timeout);
        }
        pool
    }

    /// Call this after a failed request. The retry uses a new connection, because a load balancer may have dropped the idle
    /// ones too.
    pub(crate) fn reset(&self, host: &str, purpose: Purpose, try_began: Instant) {
        let mut pool = self.pool();
        // A waiter's probes must move to the same address as the waiter.
        if pool.lane(purpose).reset(host, try_began) && matches!(purpose, Purpose::Other) {
            pool.probes.reset(host, Instant::now());
        }
    }

    /// Returns when the head of the response has arrived.
    pub(crate) async fn send(
        &self,
        base: &str,
        route: &Route,
        request: &Request,
        key: Option<&ApiKey>,
    ) -> Result<Response, Failure> {
        let url = format!("{base}{}", request.path);
        let (client, is_used, handshake) = {
            let mut pool = self.pool();
            let lane = pool.lane(request.purpose);
            lane.is_used.fetch_or(matches!(route, Route::Remembered(_)), Ordering::Relaxed);
            (lane.client.clone(), lane.is_used.clone(), pool.handshake.clone())
        };
        let mut builder = client.request(request.method.clone(), url).header(ACCEPT, "application/json");
        if let Some(key) = key {
            builder = builder.bearer_auth(key.latest());
        }
        if let Some(elapsed) = request.elapsed {
            builder = builder.header("Holdfast-Elapsed-Ms", elapsed.as_millis().to_string());
        }
        if let Some(json) = &request.json {
            builder = builder.header(CONTENT_TYPE, "application/json").body(json.clone());
        }
        let explain = |error: &reqwest::Error| match &handshake {
            Some(handshake) => handshake.explain(error),
            None => explain_without_certificates(error),
        };
        let began = Instant::now();
        let result = lane::send(builder, route.addresses()).await;
        is_used.fetch_or(result.is_ok(), Ordering::Relaxed);
        if let Some(host) = result.as_ref().err().and_then(host_of_tls_timeout)
            && matches!(request.purpose, Purpose::Other)
        {
            // The caller does not reset a lane for a request that was never sent, but the retry needs the longer timeout.
            self.reset(host, request.purpose, began);
        }
        result.map_err(|error| match explain(&error) {
            _ if lane::needs_addresses(&error) => Failure::NeedsLookup,
            Some(why) => Failure::Tls(why),
            None if error.is_connect() || error.is_builder() => Failure::NotConnected(describe(&error)),
            None => Failure::unknown_outcome(describe(&error)),
        })
    }
}

/// The host, if the error is a timeout while opening an HTTPS connection.
fn host_of_tls_timeout(error: &reqwest::Error) -> Option<&str> {
    error.url().filter(|url| url.scheme() == "https" && error.is_connect() && error.is_timeout())?.host_str()
}

pub(crate) async fn read_body(mut response: Response) -> Result<Bytes, Failure> {
    let mut body = Vec::new();
    while let Some(chunk) =
        response.chunk().await.map_err(|error| Failure::unknown_outcome(describe(&error)))?
    {
        if body.len() + chunk.len() > BODY_LEN_MAX {
            return Err(Failure::unknown_outcome(format!(
                "the response is larger than {BODY_LEN_MAX} bytes"
            )));
        }
        body.extend_from_slice(&chunk);
    }
    Ok(body.into())
}

pub(crate) fn number_header(response: &Response, name: &str) -> Option<u64> {
    response.headers().get(name)?.to_str().ok()?.parse().ok()
}

/// The next chunk of a stream, unless the stream has ended, failed or timed out.
pub(crate) async fn next_chunk(response: &mut Response, timeout: Duration) -> Option<Bytes> {
    tokio::time::timeout(timeout, response.chunk()).await.ok()?.ok()?
}

pub(crate) async fn within<T>(
    timeout: Duration,
    exchange: impl Future<Output = Result<T, Failure>>,
) -> Result<T, Failure> {
    tokio::time::timeout(timeout, exchange).await.unwrap_or_else(|_| Err(Failure::timed_out(timeout)))
}
