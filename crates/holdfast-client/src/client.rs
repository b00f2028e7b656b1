//! The client, its builder and its retry loop.

use std::collections::HashSet;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt, StreamExt};
use holdfast_api::{Fenced, Token};
use holdfast_tls::Certificates;
use reqwest::Response;
use serde::de::DeserializeOwned;
use tokio::sync::{AcquireError, SemaphorePermit};

use crate::http::address::{Addresses, Secrets};
use crate::http::classify::Failure;
use crate::http::credentials::{ApiKey, Credentials};
use crate::http::endpoint::{EndpointError, Endpoints};
use crate::http::limits::Limits;
use crate::http::readiness::Readiness;
use crate::http::request::{Purpose, Request};
use crate::http::retry::{Retries, RetryPolicy};
use crate::http::route::Route;
use crate::http::transport::{Tls, Transport, number_header, read_body, within};
use crate::model::error::{CallError, Unanswered};
use crate::model::outer_holds::{HOLDS_VARIABLE, outer_holds};
use crate::model::owner::DefaultOwner;
use crate::model::response::Answer;
use crate::time::clock::{Clock, Moment};

const DEFAULT_TIMEOUT: Duration = Duration::from_secs(10);
/// Below the usual idle timeouts of proxies and load balancers: 30 s, 50 s, 60 s.
const DEFAULT_LONG_POLL: Duration = Duration::from_secs(25);
const LONG_POLL_MIN: Duration = Duration::from_secs(1);
/// Below the service's longest wait for one request.
const LONG_POLL_MAX: Duration = Duration::from_secs(570);
/// An endless wait, a watch and an observer tolerate an outage of this many timeouts, once they have reached the cluster.
pub(crate) const TIMEOUTS_AFTER_CONTACT: u32 = 6;

/// A client of one cluster. Clones share the connections and the current endpoint.
///
/// Every call can fail with a [`CallError`]. Each method documents only the errors that are specific to it.
#[derive(Clone, Debug)]
pub struct Client {
    pub(crate) shared: Arc<Shared>,
}

#[derive(Debug)]
pub(crate) struct Shared {
    pub(crate) endpoints: Endpoints,
    pub(crate) transport: Transport,
    pub(crate) limits: Limits,
    pub(crate) readiness: Readiness,
    pub(crate) api_key: Option<ApiKey>,
    pub(crate) timeout: Duration,
    pub(crate) long_poll: Duration,
    clock: Clock,
    outer_holds: Vec<Fenced>,
    guarded_fences: Mutex<HashSet<u64>>,
    pub(crate) default_owner: Option<DefaultOwner>,
}

/// Builds a [`Client`].
#[derive(Clone, Debug)]
pub struct ClientBuilder {
    endpoints: Result<Addresses, EndpointError>,
    credentials: Credentials,
    clock: Clock,
    timeout: Duration,
    long_poll: Duration,
    outer_holds: Option<Vec<Fenced>>,
    pub(crate) default_owner: Option<DefaultOwner>,
}

impl ClientBuilder {
    /// The base URLs of the nodes, such as `https://n1:7101`. Any node can handle any request, so list several for failover.
    /// A user name and a password in a URL are ignored. A string may list several endpoints, separated by commas or white space.
    ///
    /// `HOST:PORT` uses TLS if the client has certificates, or if any endpoint has `https://` or is `HOST:443`. With an API
    /// key, it also does unless the host is `localhost` or a loopback address.
    #[must_use]
    pub fn endpoints<S: Into<String>>(self, endpoints: impl IntoIterator<Item = S>) -> Self {
        Self { endpoints: Addresses::parse(endpoints), ..self }
    }

    /// Sets both the certificates and the API key, usually from [`Credentials::from_env`].
    #[must_use]
    pub fn credentials(self, credentials: Credentials) -> Self {
        Self { credentials, ..self }
    }

    /// The certificates for `https://` endpoints. Renewed files are used without a restart.
    #[must_use]
    pub fn certificates(mut self, certificates: Certificates) -> Self {
        self.credentials.certificates = Some(certificates);
        self
    }

    /// The API key to send with every request.
    #[must_use]
    pub fn api_key(mut self, key: ApiKey) -> Self {
        self.credentials.api_key = Some(key);
        self
    }

    /// How long a call retries while no endpoint gives a usable response. The default is 10 s.
    #[must_use]
    pub fn timeout(self, timeout: Duration) -> Self {
        Self { timeout, ..self }
    }

    /// How often a waiting request is replaced by a new one, which keeps the place in the queue. Set it below the idle
    /// timeout of your load balancer. It is clamped to between 1 s and 570 s. The default is 25 s.
    #[must_use]
    pub fn long_poll(self, long_poll: Duration) -> Self {
        Self { long_poll: long_poll.clamp(LONG_POLL_MIN, LONG_POLL_MAX), ..self }
    }

    /// The holds that a parent process has for this program. A wait for one of them is refused as a deadlock. The default
    /// comes from the environment that `holdfast lock` sets.
    #[must_use]
    pub fn running_under(self, holds: impl IntoIterator<Item = Fenced>) -> Self {
        Self { outer_holds: Some(holds.into_iter().collect()), ..self }
    }

    /// Replaces the clock that measures leases, for tests.
    #[must_use]
    pub fn clock(self, clock: Clock) -> Self {
        Self { clock, ..self }
    }

    /// Checks the endpoints. It does not connect yet.
    pub fn build(self) -> Result<Client, EndpointError> {
        let Self { credentials, clock, timeout, long_poll, default_owner, .. } = self;
        let endpoints = Endpoints::new(self.endpoints?.into_urls(Secrets::of(&credentials)))?;
        let tls = match (&credentials.certificates, endpoints.first_https()) {
            // Enable TLS even without an https:// endpoint, because `member_metrics` may read advertised HTTPS URLs.
            (Some(certificates), _) => Tls::Directory(certificates.clone()),
            (None, Some(url)) => Tls::Fixed(Box::new(credentials.tls_config().map_err(|error| {
                let why =
                    format!("no trusted CA was found ({error}): specify a directory with ca.crt (--certs, HOLDFAST_CERTS), or use http:// for a node without TLS");
                EndpointError::malformed(url, why)
            })?)),
            (None, None) => Tls::None,
        };
        let (transport, api_key) = (Transport::new(tls, endpoints.connect_timeout()), credentials.api_key);
        let outer_holds = self
            .outer_holds
            .unwrap_or_else(|| outer_holds(&std::env::var(HOLDS_VARIABLE).unwrap_or_default()));
        let limits = Limits::of_this_process();
        let shared = Shared {
            endpoints,
            transport,
            limits,
            readiness: Readiness::default(),
            api_key,
            timeout,
            long_poll,
            clock,
            outer_holds,
            guarded_fences: Mutex::default(),
            default_owner,
        };
        Ok(Client { shared: Arc::new(shared) })
    }
}

impl Client {
    /// Starts to build a client with no endpoints, no credentials and the owner `anonymous`. See also [`Client::from_env`].
    pub fn builder() -> ClientBuilder {
        ClientBuilder {
            endpoints: Ok(Addresses::default()),
            credentials: Credentials::default(),
            clock: Clock::system(),
            timeout: DEFAULT_TIMEOUT,
            long_poll: DEFAULT_LONG_POLL,
            outer_holds: None,
            default_owner: None,
        }
    }

    /// The clock that measures leases.
    pub fn clock(&self) -> &Clock {
        &self.shared.clock
    }

    /// See [`ClientBuilder::running_under`].
    pub fn running_under(&self) -> &[Fenced] {
        &self.shared.outer_holds
    }

    /// The fences for which this client has a guard.
    pub(crate) fn guarded_fences(&self) -> MutexGuard<'_, HashSet<u64>> {
        self.shared.guarded_fences.lock().expect("the mutex is not poisoned")
    }

    /// Returns `owner` if it is set, or else the client's default owner for this token, if there is one.
    pub(crate) fn owner_or_default(&self, owner: Option<String>, token: Option<&Token>) -> Option<String> {
        owner.or_else(|| Some(self.shared.default_owner.as_ref()?.for_call(token)))
    }

    pub(crate) fn now(&self) -> Moment {
        self.clock().now()
    }

    /// The default policy for a call that starts now.
    pub(crate) fn policy(&self) -> RetryPolicy {
        RetryPolicy::until(self.now().after(self.shared.timeout))
    }

    /// The policy for a watch or an observer that has reached the cluster before.
    pub(crate) fn policy_after_contact(&self) -> RetryPolicy {
        RetryPolicy::until(self.now().after(self.shared.timeout.saturating_mul(TIMEOUTS_AFTER_CONTACT)))
    }

    /// Retries a request until it gets a definite response or times out. All requests but a transfer are idempotent.
    pub(crate) async fn call<T: DeserializeOwned>(&self, request: Request) -> Result<Answer<T>, CallError> {
        self.call_with(request, self.policy()).await
    }

    pub(crate) async fn call_with<T: DeserializeOwned>(
        &self,
        request: Request,
        policy: RetryPolicy,
    ) -> Result<Answer<T>, CallError> {
        let _permit = self.call_permit(request.purpose, Some(policy.until)).await?;
        self.call_unlimited(request, policy).await
    }

    pub(crate) async fn call_permit(
        &self,
        purpose: Purpose,
        until: Option<Moment>,
    ) -> Result<SemaphorePermit<'_>, CallError> {
        let Shared { endpoints, limits, .. } = &*self.shared;
        self.permit(limits.calls(purpose).acquire(), until).await.ok_or_else(|| {
            let why = "too many earlier requests from this client are still in flight";
            let said = vec![(endpoints.url(endpoints.current()).to_owned(), why.to_owned())];
            CallError::Unanswered(Unanswered { may_have_happened: false, said })
        })
    }

    /// Waits for a semaphore, but not beyond `until`.
    pub(crate) async fn permit<P>(
        &self,
        permit: impl Future<Output = Result<P, AcquireError>>,
        until: Option<Moment>,
    ) -> Option<P> {
        let Some(until) = until else { return permit.await.ok() };
        tokio::select! {
            biased;
            permit = permit => permit.ok(),
            () = self.clock().sleep_until(until) => None,
        }
    }

    /// Bypasses the concurrency limits, so that a long poll does not take a permit away from short requests.
    pub(crate) async fn call_unlimited<T: DeserializeOwned>(
        &self,
        request: Request,
        policy: RetryPolicy,
    ) -> Result<Answer<T>, CallError> {
        let result =
            self.retry(policy, request.purpose, |at, route| self.exchange(at, route, &request)).await;
        if request.is_read { result.map_err(CallError::without_effect) } else { result }
    }

    /// Sends a request that may take seconds to process, where an early retry would only add load.
    pub(crate) async fn slow_call<T: DeserializeOwned>(
        &self,
        request: Request,
    ) -> Result<Answer<T>, CallError> {
        self.call_with(request, RetryPolicy { first_timeout: RetryPolicy::TIMEOUT_MAX, ..self.policy() })
            .await
    }

    /// Retries a read until the head of its response arrives. Also returns the index of the endpoint.
    pub(crate) async fn open_stream(
        &self,
        request: &Request,
        policy: RetryPolicy,
    ) -> Result<(usize, Response), CallError> {
        let policy = RetryPolicy { first_timeout: RetryPolicy::TIMEOUT_MAX, ..policy };
        let opened = self
            .retry(policy, request.purpose, |at, route| async move {
                Ok((at, self.send(at, &route, request).await?))
            })
            .await;
        opened.map_err(CallError::without_effect)
    }

    async fn retry<T, F>(
        &self,
        policy: RetryPolicy,
        purpose: Purpose,
        try_at: impl Fn(usize, Route) -> F,
    ) -> Result<T, CallError>
    where
        F: Future<Output = Result<T, Failure>>,
    {
        let (endpoints, time_left) = (&self.shared.endpoints, || policy.until.since(self.now()));
        let mut retries = Retries::new(endpoints, &self.shared.transport, purpose, policy.pause_max);
        let (mut timeout, mut overdue) = (policy.first_timeout, FuturesUnordered::new());
        while !time_left().is_zero() {
            let ((at, route), patience) = (retries.next_route(), policy.patience(timeout, time_left()));
            let mut request = Box::pin(
                within(policy.timeout_max, try_at(at, route.clone())).map(move |result| (at, result)),
            );
            let failure = tokio::select! {
                biased;
                (_, result) = &mut request => match result {
                    Ok(response) => return Ok(response),
                    Err(failure) => failure,
                },
                result = self.late_response(&mut overdue) => return result,
                () = tokio::time::sleep(patience) => {
                    timeout = (timeout * 2).min(policy.timeout_max);
                    overdue.extend(policy.is_renewal.then_some(request));
                    Failure::timed_out(patience)
                }
            };
            let failure = match failure {
                Failure::NeedsLookup => {
                    let patience = policy.lookup_patience(time_left());
                    tokio::select! {
                        result = self.late_response(&mut overdue) => return result,
                        resolved = retries.resolve(at, route, patience) => match resolved {
                            Ok(()) => continue,
                            Err(failure) => failure,
                        },
                    }
                }
                failure => failure,
            };
            let pause = retries.record(at, failure, time_left())?;
            if retries.may_have_happened && !policy.is_idempotent {
                break;
            }
            tokio::select! {
                result = self.late_response(&mut overdue) => return result,
                () = tokio::time::sleep(pause) => {}
            }
        }
        Err(retries.unanswered())
    }

    /// Waits for a definite response to one of the requests that a call has stopped waiting for.
    async fn late_response<T>(
        &self,
        overdue: &mut FuturesUnordered<impl Future<Output = (usize, Result<T, Failure>)>>,
    ) -> Result<T, CallError> {
        while let Some((at, result)) = overdue.next().await {
            match result {
                Ok(response) => {
                    self.shared.endpoints.return_to(at);
                    return Ok(response);
                }
                Err(Failure::Refused(refusal)) => return Err(CallError::Refused(refusal)),
                Err(_) => {}
            }
        }
        std::future::pending().await
    }

    /// Sends one request to one endpoint, and parses the response. Unknown fields are ignored.
    pub(crate) async fn exchange<T: DeserializeOwned>(
        &self,
        at: usize,
        route: Route,
        request: &Request,
    ) -> Result<Answer<T>, Failure> {
        let sent = self.now();
        let json = read_body(self.send(at, &route, request).await?).await?;
        match serde_json::from_slice(&json) {
            Ok(value) => Ok(Answer { value, json, sent }),
            Err(error) => Err(Failure::Protocol(format!("status 200 with an unexpected body ({error})"))),
        }
    }

    /// Returns a response with status 200.
    async fn send(&self, at: usize, route: &Route, request: &Request) -> Result<Response, Failure> {
        let Shared { endpoints, transport, api_key, .. } = &*self.shared;
        let response = transport.send(endpoints.url(at), route, request, api_key.as_ref()).await?;
        endpoints.record_response(at, self.now());
        let retry_after = number_header(&response, "retry-after").map(Duration::from_secs);
        let failure = match response.status().as_u16() {
            200 => return Ok(response),
            status => Failure::of_response(status, retry_after, &read_body(response).await?),
        };
        Err(if matches!(route, Route::Remembered(_)) { failure.at_remembered_address() } else { failure })
    }
}
