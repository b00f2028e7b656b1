//! Looks up host names, and remembers their addresses.
//!
//! The system's resolver blocks and cannot be cancelled. Each lookup therefore runs on a detached thread, which delays
//! neither the shutdown of a runtime nor the exit of the process. All clients of a process share one lookup per name, so
//! lookups that hang do not pile up.
//!
//! A lost packet would stall all those clients, so a slow lookup is *hedged* with a second query to the system's
//! resolver. The lookup ends when its first query ends or the second succeeds, and the other result is discarded.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::{Duration, Instant};

use tokio::sync::watch;

/// How long a call waits for a lookup before it tries the next endpoint. A lookup that takes longer is late.
pub(crate) const LOOKUP_PATIENCE: Duration = Duration::from_secs(1);
/// Less than [`LOOKUP_PATIENCE`], so that the second query can succeed before the call tries the next endpoint.
const HEDGE_AFTER: Duration = Duration::from_millis(750);
/// How long a late result may be used. This gives a call time to return to the endpoint and try each of its addresses.
const LATE_RESULT_LIFETIME: Duration = Duration::from_secs(10);

static HOSTS: Mutex<BTreeMap<String, Host>> = Mutex::new(BTreeMap::new());

/// The addresses of a host name, with port 0.
pub(super) type HostAddresses = Arc<[SocketAddr]>;

#[derive(Default)]
struct Host {
    in_flight: Option<Lookup>,
    /// The number of threads that wait for the system's resolver, including one whose lookup has already ended.
    queries: usize,
    hedged_at: Option<Instant>,
    last_known: Option<LookupResult>,
    /// Whether the most recent lookup succeeded late.
    was_late: bool,
}

/// The result of a successful lookup.
#[derive(Clone)]
pub(super) struct LookupResult {
    pub(super) addresses: HostAddresses,
    arrived: Instant,
}

impl LookupResult {
    /// Whether the result has just arrived, and not before `not_before`.
    pub(super) fn is_fresh(&self, not_before: Option<Instant>) -> bool {
        Some(self.arrived) >= not_before && self.arrived.elapsed() < LATE_RESULT_LIFETIME
    }
}

/// A running or finished lookup. Dropping it does not stop the lookup.
#[derive(Clone, Debug)]
pub(super) struct Lookup {
    pub(super) started: Instant,
    result: watch::Sender<Option<Result<HostAddresses, String>>>,
}

/// One call of the system's resolver.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Query {
    First,
    Hedge,
}

impl Lookup {
    /// Starts a lookup, or joins the lookup of this name that is in flight.
    pub(super) fn start(name: &str) -> Self {
        let mut hosts = hosts();
        let host = hosts.entry(name.to_owned()).or_default();
        if let Some(lookup) = &host.in_flight {
            return lookup.clone();
        }
        let lookup = Self { started: Instant::now(), result: watch::Sender::new(None) };
        host.in_flight = Some(lookup.clone());
        lookup.spawn(name, host, Query::First);
        lookup
    }

    /// Starts a second query if this lookup is slow, unless two are already running for the name.
    pub(super) fn hedge_if_due(&self, name: &str) {
        let mut hosts = hosts();
        let host = hosts.get_mut(name).expect("no name is ever removed");
        let last_query = host.hedged_at.map_or(self.started, |at| at.max(self.started));
        if !self.has_ended() && host.queries == 1 && last_query.elapsed() >= HEDGE_AFTER {
            host.hedged_at = Some(Instant::now());
            self.spawn(name, host, Query::Hedge);
        }
    }

    /// Returns `None` if the lookup is still running after `timeout`.
    pub(super) async fn result_within(&self, timeout: Duration) -> Option<Result<HostAddresses, String>> {
        let mut changes = self.result.subscribe();
        let result = tokio::time::timeout(timeout, changes.wait_for(Option::is_some)).await.ok()?;
        result.expect("this lookup holds a sender").clone()
    }

    fn has_ended(&self) -> bool {
        self.result.borrow().is_some()
    }

    fn spawn(&self, name: &str, host: &mut Host, query: Query) {
        let (lookup, name) = (self.clone(), name.to_owned());
        let run = move || {
            let result = holdfast_os::resolve_host(&name, 0);
            let result = result.map(HostAddresses::from).map_err(|error| error.to_string());
            lookup.finish(hosts().get_mut(&name).expect("no name is ever removed"), query, result);
        };
        host.queries += 1;
        if let Err(error) = std::thread::Builder::new().name("holdfast-dns".into()).spawn(run) {
            self.finish(host, query, Err(format!("cannot start a thread: {error}")));
        }
    }

    fn finish(&self, host: &mut Host, query: Query, result: Result<HostAddresses, String>) {
        host.queries -= 1;
        if self.has_ended() || (query == Query::Hedge && result.is_err()) {
            return;
        }
        host.in_flight = None;
        host.was_late = result.is_ok() && self.started.elapsed() >= LOOKUP_PATIENCE;
        if let Ok(addresses) = &result {
            host.last_known = Some(LookupResult { addresses: addresses.clone(), arrived: Instant::now() });
        }
        self.result.send_replace(Some(result));
    }
}

/// The result of the last successful lookup, however old it is.
pub(super) fn last_known(name: &str) -> Option<LookupResult> {
    hosts().get(name)?.last_known.clone()
}

/// The result of the most recent lookup, if that lookup succeeded late.
pub(super) fn late_result(name: &str) -> Option<LookupResult> {
    hosts().get(name).filter(|host| host.was_late)?.last_known.clone()
}

fn hosts() -> MutexGuard<'static, BTreeMap<String, Host>> {
    HOSTS.lock().expect("the mutex is not poisoned")
}
