//! Decides whether, when and where a failed request is retried.

use std::time::{Duration, Instant};

use super::classify::Failure;
use super::endpoint::Endpoints;
use super::lookup::LOOKUP_PATIENCE;
use super::request::Purpose;
use super::route::{Fallback, Route};
use super::transport::Transport;
use crate::model::error::{CallError, Unanswered};
use crate::time::backoff::{self, Backoff};
use crate::time::clock::Moment;

/// The timing of one call.
#[derive(Clone, Copy, Debug)]
pub(crate) struct RetryPolicy {
    /// The deadline of the call.
    pub(crate) until: Moment,
    /// The timeout of the first request. It doubles after each one that times out, up to `timeout_max`.
    pub(crate) first_timeout: Duration,
    pub(crate) timeout_max: Duration,
    pub(crate) pause_max: Duration,
    /// Whether a request may be retried even if it might already have been applied.
    pub(crate) is_idempotent: bool,
    /// Whether the deadline is the end of a lease. If so, each request gets only part of the remaining time before the
    /// next node is tried. The earlier request stays open, because the cluster may just be slow.
    pub(crate) is_renewal: bool,
}

impl RetryPolicy {
    const TIMEOUT_MIN: Duration = Duration::from_millis(30);
    pub(crate) const FIRST_TIMEOUT: Duration = Duration::from_secs(1);
    /// A running node answers within 5 s, whatever happens to the cluster.
    pub(crate) const TIMEOUT_MAX: Duration = Duration::from_secs(6);

    pub(crate) fn until(until: Moment) -> Self {
        let (first_timeout, timeout_max) = (Self::FIRST_TIMEOUT, Self::TIMEOUT_MAX);
        Self {
            until,
            first_timeout,
            timeout_max,
            pause_max: backoff::PAUSE_MAX,
            is_idempotent: true,
            is_renewal: false,
        }
    }

    /// Shorter timeouts and pauses, so that several requests fit into the rest of a lease.
    pub(crate) fn renewal(until: Moment, ttl: Duration) -> Self {
        Self {
            first_timeout: (ttl / 10).clamp(Self::TIMEOUT_MIN, Self::FIRST_TIMEOUT),
            pause_max: (ttl / 10).clamp(Duration::from_millis(10), backoff::PAUSE_MAX),
            is_renewal: true,
            ..Self::until(until)
        }
    }

    /// How long to wait for one request before the next node is asked.
    pub(crate) fn patience(&self, timeout: Duration, time_left: Duration) -> Duration {
        let share = if self.is_renewal { (time_left / 3).max(Self::TIMEOUT_MIN) } else { time_left };
        timeout.min(share).min(time_left)
    }

    /// How long to wait for the lookup of one host name. Unlike a request's timeout it does not grow, because the lookup
    /// continues while the call tries other endpoints.
    pub(crate) fn lookup_patience(&self, time_left: Duration) -> Duration {
        self.patience(self.first_timeout.min(LOOKUP_PATIENCE), time_left)
    }
}

/// The failures of one call so far.
pub(crate) struct Retries<'a> {
    endpoints: &'a Endpoints,
    transport: &'a Transport,
    purpose: Purpose,
    fallback: Fallback,
    /// The endpoint and route of a request that is to be sent again after a lookup.
    resumed: Option<(usize, Route)>,
    is_lookup_slow: bool,
    /// A lower bound on the start time of the current request.
    since: Instant,
    backoff: Backoff,
    /// The last failure of each endpoint, in the order of the first try.
    failures: Vec<(usize, Failure)>,
    protocol_errors: usize,
    pub(crate) may_have_happened: bool,
}

impl<'a> Retries<'a> {
    pub(crate) fn new(
        endpoints: &'a Endpoints,
        transport: &'a Transport,
        purpose: Purpose,
        pause_max: Duration,
    ) -> Self {
        let backoff = Backoff::up_to(pause_max);
        Self {
            endpoints,
            transport,
            purpose,
            fallback: Fallback::of_call(purpose),
            resumed: None,
            is_lookup_slow: false,
            since: Instant::now(),
            backoff,
            failures: Vec::new(),
            protocol_errors: 0,
            may_have_happened: false,
        }
    }

    /// The endpoint and the route for the next request.
    pub(crate) fn next_route(&mut self) -> (usize, Route) {
        self.endpoints.refresh_addresses();
        self.resumed.take().unwrap_or_else(|| (self.endpoints.current(), Route::Unresolved))
    }

    /// Call this after [`Failure::NeedsLookup`], and send the request again if it succeeds.
    pub(crate) async fn resolve(
        &mut self,
        at: usize,
        route: Route,
        patience: Duration,
    ) -> Result<(), Failure> {
        let route = route.resolve(self.endpoints.host(at), self.fallback, patience).await?;
        // The other names are probably slow too, and a failover should not wait for them one after another.
        let was_slow = std::mem::replace(&mut self.is_lookup_slow, route.is_slow());
        if self.is_lookup_slow && !was_slow {
            self.endpoints.start_lookups();
        }
        self.resumed = Some((at, route));
        Ok(())
    }

    /// Records a failure at endpoint `at`. Returns the pause before the retry, or the error that ends the call.
    pub(crate) fn record(
        &mut self,
        at: usize,
        failure: Failure,
        time_left: Duration,
    ) -> Result<Duration, CallError> {
        let mut pause = self.backoff.pause();
        match &failure {
            Failure::Refused(refusal) => return Err(CallError::Refused(refusal.clone())),
            Failure::RateLimited { retry_after, refusal } => {
                pause = pause.saturating_add(*retry_after);
                if pause >= time_left && !self.may_have_happened {
                    return Err(CallError::Refused(refusal.clone()));
                }
            }
            Failure::Protocol(why) => {
                self.protocol_errors += 1;
                self.may_have_happened = true;
                if self.protocol_errors >= self.endpoints.len() {
                    return Err(CallError::Protocol(format!("{} returned {why}", self.endpoints.url(at))));
                }
            }
            Failure::Transient { may_have_happened, .. } => {
                self.may_have_happened |= may_have_happened;
                self.transport.reset(self.endpoints.host(at), self.purpose, self.since);
                self.since = Instant::now();
            }
            Failure::MaybeForeign(_) => {
                // Later requests would trust this connection, because only the request that opened it knows its route.
                self.transport.reset(self.endpoints.host(at), self.purpose, Instant::now());
                self.since = Instant::now();
            }
            // The wait for the lookup was pause enough.
            Failure::SlowLookup => pause = Duration::ZERO,
            Failure::NeedsLookup | Failure::NotConnected(_) | Failure::Tls(_) => {}
        }
        if !matches!(failure, Failure::RateLimited { .. }) {
            self.endpoints.fail_over(at);
        }
        match self.failures.iter_mut().find(|(known, _)| *known == at) {
            // Keep the earlier failure, which is more informative than a request cut short by the deadline.
            Some((_, Failure::Transient { .. } | Failure::NotConnected(_))) if time_left.is_zero() => {}
            Some((_, last)) => *last = failure,
            None => self.failures.push((at, failure)),
        }
        self.tls_error().map_or(Ok(pause.min(time_left)), Err)
    }

    /// An error if TLS has failed at every endpoint that can be reached.
    fn tls_error(&self) -> Option<CallError> {
        let (at, why) = self.failures.iter().find(|(_, failure)| matches!(failure, Failure::Tls(_)))?;
        let unusable = self
            .failures
            .iter()
            .filter(|(_, last)| matches!(last, Failure::Tls(_) | Failure::NotConnected(_)));
        (unusable.count() == self.endpoints.len()).then(|| match self.may_have_happened {
            true => self.unanswered(),
            false => CallError::tls_failed(&format!("{}: {why}", self.endpoints.url(*at))),
        })
    }

    /// Records that the deadline passed while a request was in flight.
    pub(crate) fn record_deadline(&mut self, elapsed: Duration) {
        let at = self.endpoints.current();
        if self.failures.iter().all(|(known, _)| *known != at) {
            self.failures.push((at, Failure::timed_out(elapsed)));
        }
        self.may_have_happened = true;
    }

    pub(crate) fn unanswered(&self) -> CallError {
        // The deadline may have passed during the first lookup for an endpoint.
        let unresolved = match &self.resumed {
            Some((at, Route::Resolving(_))) if self.failures.iter().all(|(known, _)| known != at) => {
                Some((*at, Failure::SlowLookup))
            }
            _ => None,
        };
        let failures = self.failures.iter().chain(&unresolved);
        let said = failures.map(|(at, last)| (self.endpoints.url(*at).to_owned(), last.to_string()));
        CallError::Unanswered(Unanswered { may_have_happened: self.may_have_happened, said: said.collect() })
    }
}
