//! Finds the addresses for a request that needs a new connection.
//!
//! A request is first sent without addresses, which succeeds if the endpoint is an IP address or has an idle connection.
//! Otherwise it fails immediately with [`Failure::NeedsLookup`], and the caller resolves its route and sends it again.
//! The time of a lookup therefore counts towards neither the request's timeout nor the lease, and a request that fails
//! during a lookup is known to have had no effect.

use std::time::{Duration, Instant};

use super::classify::Failure;
use super::lookup::{self, HostAddresses, Lookup};
use super::request::Purpose;

/// The range of intervals at which a request that waits for a lookup checks the pool for an idle connection.
const POOL_CHECK_MIN: Duration = Duration::from_millis(2);
const POOL_CHECK_MAX: Duration = Duration::from_millis(50);

/// How a request reaches its host.
#[derive(Clone, Debug)]
pub(crate) enum Route {
    /// No lookup has been needed so far.
    Unresolved,
    /// The request is waiting for a lookup.
    Resolving(PendingLookup),
    /// DNS has just returned these addresses.
    Fresh(HostAddresses),
    /// DNS is slow or down. These addresses may now belong to another cluster.
    Remembered(HostAddresses),
}

#[derive(Clone, Debug)]
pub(crate) struct PendingLookup {
    lookup: Lookup,
    waiting_since: Instant,
    patience: Duration,
}

/// What a request may use instead of a lookup that does not finish in time.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Fallback {
    /// The last known addresses, which are also used if the lookup fails. They count as fresh if DNS has just returned
    /// them, during the call that began at `since`.
    LastKnown { since: Instant },
    /// The late result of the previous lookup, unless it arrived before this time.
    LateResult { not_before: Option<Instant> },
}

impl Fallback {
    /// The fallback of a call that starts now. Renewals and releases can affect only the cluster that knows their token,
    /// whereas any cluster would grant an acquire.
    pub(crate) fn of_call(purpose: Purpose) -> Self {
        match purpose {
            Purpose::Renewal | Purpose::Release => Self::LastKnown { since: Instant::now() },
            Purpose::Probe | Purpose::Other => Self::LateResult { not_before: Some(Instant::now()) },
        }
    }

    fn route(self, host: &str) -> Option<Route> {
        match self {
            Self::LastKnown { since } => {
                lookup::last_known(host).map(|known| match known.is_fresh(Some(since)) {
                    true => Route::Fresh(known.addresses),
                    false => Route::Remembered(known.addresses),
                })
            }
            Self::LateResult { not_before } => {
                let late = lookup::late_result(host)?;
                late.is_fresh(not_before).then_some(Route::Fresh(late.addresses))
            }
        }
    }
}

impl Route {
    pub(super) fn addresses(&self) -> Option<HostAddresses> {
        match self {
            Self::Unresolved | Self::Resolving(_) => None,
            Self::Fresh(addresses) | Self::Remembered(addresses) => Some(addresses.clone()),
        }
    }

    /// Waits briefly for a lookup, and returns the route with which to send the request again.
    ///
    /// The fallback is used once the lookup has run for half of `patience`. Without one, the request fails after it has
    /// waited for all of `patience`. Only the `patience` of the first call for a lookup counts.
    pub(crate) async fn resolve(
        self,
        host: &str,
        fallback: Fallback,
        patience: Duration,
    ) -> Result<Self, Failure> {
        let pending = match self {
            Self::Resolving(pending) => pending,
            _ => PendingLookup { lookup: Lookup::start(host), waiting_since: Instant::now(), patience },
        };
        pending.lookup.hedge_if_due(host);
        let (waited, patience) = (pending.waiting_since.elapsed(), pending.patience);
        let interval = waited.clamp(POOL_CHECK_MIN, POOL_CHECK_MAX).min(patience.saturating_sub(waited));
        match (pending.lookup.result_within(interval).await, fallback.route(host)) {
            (Some(Ok(addresses)), _) => Ok(Self::Fresh(addresses)),
            (Some(Err(_)), Some(route)) if matches!(fallback, Fallback::LastKnown { .. }) => Ok(route),
            (Some(Err(why)), _) => Err(Failure::NotConnected(format!("cannot resolve the host name: {why}"))),
            (None, Some(route)) if pending.lookup.started.elapsed() >= patience / 2 => Ok(route),
            (None, _) if pending.waiting_since.elapsed() >= patience => Err(Failure::SlowLookup),
            (None, _) => Ok(Self::Resolving(pending)),
        }
    }

    /// Whether the request has been waiting for a lookup for a quarter of its patience.
    pub(super) fn is_slow(&self) -> bool {
        matches!(self, Self::Resolving(pending) if pending.waiting_since.elapsed() >= pending.patience / 4)
    }
}
