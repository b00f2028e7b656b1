//! A connection pool for one kind of request, with failover between a host's IP addresses.

use std::collections::HashMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::{Duration, Instant};

use holdfast_tls::rustls::ClientConfig;
use reqwest::dns::{Addrs, Name, Resolve, Resolving};
use reqwest::{RequestBuilder, Response};

use super::diagnose::causes;
use super::lookup::HostAddresses;

const IDLE_TIMEOUT: Duration = Duration::from_secs(20);
const IDLE_CONNECTIONS_MAX: usize = 8;
/// TCP keepalive detects a vanished node after about this time, also during a long wait.
const DEAD_PEER_AFTER: Duration = Duration::from_secs(5);

tokio::task_local! {
    /// Passes the addresses of a request to the [`Resolver`], because reqwest has no such setting for a single request.
    static ADDRESSES: Option<HostAddresses>;
}

/// The time limit for a new connection, including its TLS handshake.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ConnectTimeout {
    /// Short, so that a new client quickly gets past a frozen node.
    pub(super) first: Duration,
    /// Applies once a request has failed, because handshakes are slow while a whole fleet reconnects.
    pub(super) after_failure: Duration,
}

impl From<Duration> for ConnectTimeout {
    fn from(timeout: Duration) -> Self {
        Self { first: timeout, after_failure: timeout }
    }
}

#[derive(Debug)]
pub(super) struct Lane {
    pub(super) client: reqwest::Client,
    /// Whether `client` may have an idle connection, or one to a remembered address.
    pub(super) is_used: Arc<AtomicBool>,
    config: Option<ClientConfig>,
    connect_timeout: ConnectTimeout,
    resolver: Resolver,
    reset_at: Option<Instant>,
}

impl Lane {
    pub(super) fn new(config: Option<ClientConfig>, connect_timeout: ConnectTimeout) -> Self {
        let resolver = Resolver::default();
        let client = http_client(config.clone(), connect_timeout.first, resolver.clone());
        Self { client, is_used: Arc::default(), config, connect_timeout, resolver, reset_at: None }
    }

    /// Drops the idle connections and moves on to the host's next address. Ignores failures of requests that began before
    /// the last reset, because they used the old connections. Returns whether it has reset the lane.
    pub(super) fn reset(&mut self, host: &str, try_began: Instant) -> bool {
        if Some(try_began) < self.reset_at {
            return false;
        }
        let ConnectTimeout { first, after_failure } = self.connect_timeout;
        let timeout_grows = self.reset_at.is_none() && first < after_failure;
        self.reset_at = Some(Instant::now());
        *self.resolver.skipped().entry(host.to_owned()).or_default() += 1;
        // An unused client stays, so that a slow handshake that is still running yields a connection for the next request.
        if timeout_grows || self.is_used.load(Ordering::Relaxed) {
            self.client = http_client(self.config.clone(), after_failure, self.resolver.clone());
            self.is_used = Arc::default();
        }
        true
    }
}

/// Sends a request. If its URL has a host name and no connection is idle, it connects to one of `addresses`.
pub(super) async fn send(
    request: RequestBuilder,
    addresses: Option<HostAddresses>,
) -> reqwest::Result<Response> {
    ADDRESSES.scope(addresses, async { request.send().await }).await
}

/// Whether [`send`] failed because it needed addresses and had none.
pub(super) fn needs_addresses(error: &reqwest::Error) -> bool {
    causes(error).any(|cause| cause.is::<NoAddresses>())
}

#[derive(Debug, thiserror::Error)]
#[error("the request has no addresses")]
struct NoAddresses;

/// Gives reqwest the addresses of the current request, and rotates them after a failure. reqwest alone only tries the next
/// address if it cannot connect, and a frozen process still accepts connections.
#[derive(Clone, Debug, Default)]
struct Resolver {
    /// For each host, the number of resolved addresses to rotate from the front of the list to the back.
    skipped: Arc<Mutex<HashMap<String, usize>>>,
}

impl Resolver {
    fn skipped(&self) -> MutexGuard<'_, HashMap<String, usize>> {
        self.skipped.lock().expect("the mutex is not poisoned")
    }
}

impl Resolve for Resolver {
    fn resolve(&self, name: Name) -> Resolving {
        let skipped = self.skipped().get(name.as_str()).copied().unwrap_or_default();
        let found = ADDRESSES.try_with(Clone::clone).ok().flatten();
        Box::pin(async move {
            let mut found = found.ok_or(NoAddresses)?.to_vec();
            let first = skipped.checked_rem(found.len()).unwrap_or_default();
            found.rotate_left(first);
            let addresses: Addrs = Box::new(found.into_iter());
            Ok(addresses)
        })
    }
}

fn http_client(
    config: Option<ClientConfig>,
    connect_timeout: Duration,
    resolver: Resolver,
) -> reqwest::Client {
    let builder = reqwest::Client::builder()
        .user_agent(concat!("holdfast-client/", env!("CARGO_PKG_VERSION")))
        // Tokens and keys go to the endpoints only, and the caller must know of every request that was sent.
        .no_proxy()
        .redirect(reqwest::redirect::Policy::none())
        .retry(reqwest::retry::never())
        // Each request in flight has its own connection, so a renewal never queues behind a wait.
        .http1_only()
        .dns_resolver(resolver)
        .connect_timeout(connect_timeout)
        .tcp_keepalive(DEAD_PEER_AFTER / 2)
        .tcp_keepalive_interval(DEAD_PEER_AFTER / 4)
        .tcp_keepalive_retries(2)
        .pool_idle_timeout(IDLE_TIMEOUT)
        .pool_max_idle_per_host(IDLE_CONNECTIONS_MAX);
    #[cfg(any(target_os = "android", target_os = "fuchsia", target_os = "linux"))]
    let builder = builder.tcp_user_timeout(DEAD_PEER_AFTER);
    let builder = match config {
        Some(config) => builder.tls_backend_preconfigured(config),
        None => builder.tls_certs_only([]),
    };
    builder.build().expect("these settings are valid and read no files")
}
