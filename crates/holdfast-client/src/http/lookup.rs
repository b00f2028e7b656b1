//! Looks up host names, and remembers their addresses.
//!
//! The system's resolver blocks and cannot be cancelled. Each lookup therefore runs on a detached thread, which delays
//! neither the shutdown of a runtime nor the exit of the process. All clients of a process share one lookup per name, so
//! lookups that hang do not pile up.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::{Duration, Instant};

use tokio::sync::watch;

/// How long a call waits for a lookup before it tries the next endpoint. A lookup that takes longer is late.
pub(crate) const LOOKUP_PATIENCE: Duration = Duration::from_secs(1);
/// How long a late result may be used. This gives a call time to return to the endpoint and try each of its addresses.
const LATE_RESULT_LIFETIME: Duration = Duration::from_secs(10);

static HOSTS: Mutex<BTreeMap<String, Host>> = Mutex::new(BTreeMap::new());

/// The addresses of a host name, with port 0.
pub(super) type HostAddresses = Arc<[SocketAddr]>;

#[derive(Default)]
struct Host {
    in_flight: Option<Lookup>,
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
    result: watch::Receiver<Option<Result<HostAddresses, String>>>,
}

impl Lookup {
    /// Starts a lookup, or joins the lookup of this name that is in flight.
    pub(super) fn start(name: &str) -> Self {
        let mut hosts = hosts();
        let host = hosts.entry(name.to_owned()).or_default();
        if let Some(lookup) = &host.in_flight {
            return lookup.clone();
        }
        let (sender, result) = watch::channel(None);
        let (started, name, thread_sender) = (Instant::now(), name.to_owned(), sender.clone());
        let lookup = Self { started, result };
        let thread = std::thread::Builder::new().name("holdfast-dns".into());
        match thread.spawn(move || thread_sender.send_replace(Some(resolve(&name, started)))) {
            Ok(_detached) => host.in_flight = Some(lookup.clone()),
            Err(error) => drop(sender.send_replace(Some(Err(format!("cannot start a thread: {error}"))))),
        }
        lookup
    }

    /// Returns `None` if the lookup is still running after `timeout`.
    pub(super) async fn result_within(&mut self, timeout: Duration) -> Option<Result<HostAddresses, String>> {
        let result = tokio::time::timeout(timeout, self.result.wait_for(Option::is_some)).await.ok()?;
        result.map_or_else(|_| Some(Err("the resolver panicked".into())), |result| result.clone())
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

fn resolve(name: &str, started: Instant) -> Result<HostAddresses, String> {
    let result = holdfast_os::resolve_host(name, 0).map(HostAddresses::from);
    let mut hosts = hosts();
    let host = hosts.get_mut(name).expect("no name is ever removed");
    host.in_flight = None;
    host.was_late = result.is_ok() && started.elapsed() >= LOOKUP_PATIENCE;
    if let Ok(addresses) = &result {
        host.last_known = Some(LookupResult { addresses: addresses.clone(), arrived: Instant::now() });
    }
    result.map_err(|error| error.to_string())
}

fn hosts() -> MutexGuard<'static, BTreeMap<String, Host>> {
    HOSTS.lock().expect("no holder panics")
}
