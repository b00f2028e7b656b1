//! Looks up host names without letting a slow name server block anything else.
//!
//! The system's resolver blocks and cannot be cancelled. Each lookup therefore runs on a detached thread, which neither
//! the runtime nor the process waits for. A name has at most one lookup in flight, and all callers share it. The result
//! is kept even if every caller has stopped waiting, so the next attempt can use it.
//!
//! A lost packet would stall all those callers, so a slow lookup is *hedged* with a second query to the system's
//! resolver. The lookup ends when its first query ends or the second succeeds, and the other result is discarded.
//!
//! See `docs/design/name-resolution.md`.

use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use tokio::sync::watch;
use tokio::time::timeout;

use super::limits::{
    HOST_NAMES_MAX, LATE_RESULT_VALIDITY, LOOKUP_GRACE, LOOKUP_HEDGE_AFTER, LOOKUP_SLOW_AFTER,
};
use super::throttle::Throttle;

type ResolveHost = dyn Fn(&str) -> io::Result<Vec<SocketAddr>> + Send + Sync;

/// Resolves `HOST:PORT` addresses. An IP address needs no lookup.
pub struct Resolver {
    resolve_host: Arc<ResolveHost>,
    hedge_after: Duration,
    names: Mutex<BTreeMap<String, watch::Sender<NameState>>>,
    warnings: Mutex<Throttle>,
}

/// Why a host name has no address.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum LookupError {
    /// The lookup is still running.
    #[error("the DNS lookup of {host} is slow")]
    Slow {
        /// The host name.
        host: String,
    },
    /// The latest lookup has failed.
    #[error("the DNS lookup of {host} failed: {cause}")]
    Failed {
        /// The host name.
        host: String,
        /// The error of the system's resolver.
        cause: String,
        /// Whether that lookup or the next one took long, which suggests that a name server does not respond.
        was_slow: bool,
    },
}

#[derive(Default)]
struct NameState {
    /// When the lookup in flight started.
    running_since: Option<Instant>,
    /// The number of threads that wait for the system's resolver, including one whose lookup has already ended.
    queries: usize,
    hedged_at: Option<Instant>,
    latest: Option<Outcome>,
    /// The result of the last successful lookup, without ports.
    addresses: Vec<SocketAddr>,
}

/// A finished lookup.
struct Outcome {
    started: Instant,
    finished: Instant,
    error: Option<String>,
}

impl Outcome {
    fn duration(&self) -> Duration {
        self.finished - self.started
    }

    fn age(&self) -> Duration {
        self.finished.elapsed()
    }
}

impl Default for Resolver {
    fn default() -> Self {
        Self::new(|host| holdfast_os::resolve_host(host, 0))
    }
}

impl Resolver {
    fn new(resolve_host: impl Fn(&str) -> io::Result<Vec<SocketAddr>> + Send + Sync + 'static) -> Self {
        Self {
            resolve_host: Arc::new(resolve_host),
            hedge_after: LOOKUP_HEDGE_AFTER,
            names: Mutex::default(),
            warnings: Mutex::default(),
        }
    }

    /// Returns the addresses that DNS currently has for `address`, and waits up to `patience` for them.
    ///
    /// A result that has just arrived counts as current, so a caller that retries, or that first waits with more
    /// patience, gets the result of a slow lookup.
    pub(crate) async fn resolve(
        &self,
        address: &str,
        patience: Duration,
    ) -> Result<Vec<SocketAddr>, LookupError> {
        let is_current = |outcome: &Outcome| match outcome.duration() > LOOKUP_SLOW_AFTER {
            true => outcome.age() < LATE_RESULT_VALIDITY,
            false => outcome.age() < LOOKUP_GRACE,
        };
        self.resolve_or_reuse(address, patience, is_current).await
    }

    /// Returns the addresses that DNS currently has for a server that this node connects to all the time. Logs a
    /// throttled warning if the lookup is slow or fails.
    ///
    /// If lookups take longer than `patience`, each result stays current until the next one is due.
    ///
    /// # Errors
    /// If the lookup fails, or there is no current result within `patience`.
    pub async fn resolve_monitored(
        &self,
        address: &str,
        patience: Duration,
    ) -> Result<Vec<SocketAddr>, LookupError> {
        let is_current = |outcome: &Outcome| {
            outcome.duration() > patience && outcome.age() < outcome.duration() + LATE_RESULT_VALIDITY
        };
        let result = self.resolve_or_reuse(address, patience, is_current).await;
        self.warn_of_problem(address, result.as_ref().err());
        result
    }

    async fn resolve_or_reuse(
        &self,
        address: &str,
        patience: Duration,
        is_current: impl Fn(&Outcome) -> bool,
    ) -> Result<Vec<SocketAddr>, LookupError> {
        if let Ok(literal) = address.parse() {
            return Ok(vec![literal]);
        }
        let lookup = self.start(address)?;
        match lookup.latest_if(is_current) {
            Some(late) => timeout(lookup.grace_left(), lookup.finished()).await.unwrap_or(Ok(late)),
            None => lookup.within(patience).await,
        }
    }

    /// Whether `address` needs no lookup, or has a last known address.
    pub(super) fn has_address(&self, address: &str) -> bool {
        let names = self.names.lock().expect("the mutex is not poisoned");
        let state = split(address).and_then(|(host, _)| names.get(host));
        address.parse::<SocketAddr>().is_ok()
            || state.is_some_and(|state| !state.borrow().addresses.is_empty())
    }

    /// Starts a lookup of the host in `address`, or joins the one in flight.
    pub(super) fn start(&self, address: &str) -> Result<Lookup, LookupError> {
        let (host, port) = split(address).ok_or_else(|| LookupError::Failed {
            host: address.to_owned(),
            cause: "the address is not HOST:PORT".to_owned(),
            was_slow: false,
        })?;
        let state = self.state_of(host);
        let (mut started, mut is_new) = (Instant::now(), false);
        state.send_modify(|state| {
            is_new = state.running_since.is_none();
            state.queries += usize::from(is_new);
            // The time is read under the lock, so that it is later than the start of every finished lookup.
            started = *state.running_since.get_or_insert_with(Instant::now);
        });
        let (resolve_host, hedge_after) = (self.resolve_host.clone(), self.hedge_after);
        let lookup = Lookup { host: host.to_owned(), port, started, state, resolve_host, hedge_after };
        if is_new {
            lookup.spawn(Query::First);
        }
        Ok(lookup)
    }

    fn state_of(&self, host: &str) -> watch::Sender<NameState> {
        let mut names = self.names.lock().expect("the mutex is not poisoned");
        if names.len() >= HOST_NAMES_MAX && !names.contains_key(host) {
            let idle = names.iter().filter(|(_, state)| state.borrow().queries == 0);
            let oldest =
                idle.min_by_key(|(_, state)| state.borrow().latest.as_ref().map(|latest| latest.finished));
            if let Some(oldest) = oldest.map(|(name, _)| name.clone()) {
                names.remove(&oldest);
            }
        }
        names.entry(host.to_owned()).or_default().clone()
    }

    /// Logs at most one warning a minute for each name.
    fn warn_of_problem(&self, address: &str, error: Option<&LookupError>) {
        let Some((host, _)) = split(address) else { return };
        let Some(problem) = error.cloned().or_else(|| self.slowness_of(host)) else { return };
        if self.warnings.lock().expect("the mutex is not poisoned").admits(
            host.to_owned(),
            "dns",
            Instant::now(),
        ) {
            tracing::warn!(host, "{problem}. Check the name, and the name servers in /etc/resolv.conf");
        }
    }

    fn slowness_of(&self, host: &str) -> Option<LookupError> {
        let names = self.names.lock().expect("the mutex is not poisoned");
        let duration = names.get(host)?.borrow().latest.as_ref()?.duration();
        (duration > LOOKUP_SLOW_AFTER).then(|| LookupError::Slow { host: host.to_owned() })
    }
}

fn split(address: &str) -> Option<(&str, u16)> {
    let (host, port) = address.rsplit_once(':')?;
    Some((host.trim_matches(['[', ']']), port.parse().ok()?))
}

/// One call of the system's resolver.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Query {
    First,
    Hedge,
}

fn finish(
    state: &watch::Sender<NameState>,
    started: Instant,
    query: Query,
    result: io::Result<Vec<SocketAddr>>,
) {
    state.send_modify(|state| {
        state.queries -= 1;
        if state.running_since != Some(started) || (query == Query::Hedge && result.is_err()) {
            return;
        }
        let error = match result {
            Ok(addresses) if addresses.is_empty() => Some("the name has no address".to_owned()),
            Ok(addresses) => {
                state.addresses = addresses;
                None
            }
            Err(error) => Some(error.to_string()),
        };
        state.running_since = None;
        state.latest = Some(Outcome { started, finished: Instant::now(), error });
    });
}

/// One lookup, with the earlier results for its name. Dropping it does not cancel the lookup.
pub(super) struct Lookup {
    host: String,
    port: u16,
    started: Instant,
    state: watch::Sender<NameState>,
    resolve_host: Arc<ResolveHost>,
    hedge_after: Duration,
}

impl Lookup {
    /// Waits until the system's resolver responds or gives up.
    pub(super) async fn finished(&self) -> Result<Vec<SocketAddr>, LookupError> {
        let is_over =
            |state: &NameState| state.latest.as_ref().is_some_and(|latest| latest.started >= self.started);
        let mut changes = self.state.subscribe();
        loop {
            self.hedge_if_due();
            if let Ok(state) = timeout(self.hedge_after, changes.wait_for(is_over)).await {
                let state = state.expect("this lookup holds a sender");
                return self.failure(&state).map_or_else(|| Ok(self.with_port(&state)), Err);
            }
        }
    }

    fn hedge_if_due(&self) {
        let is_due = self.state.send_if_modified(|state| {
            let last_query = state.hedged_at.map_or(self.started, |at| at.max(self.started));
            let is_due = state.running_since == Some(self.started)
                && state.queries == 1
                && last_query.elapsed() >= self.hedge_after;
            if is_due {
                state.queries += 1;
                state.hedged_at = Some(Instant::now());
            }
            is_due
        });
        if is_due {
            self.spawn(Query::Hedge);
        }
    }

    /// Runs a query that has already been counted.
    fn spawn(&self, query: Query) {
        let (resolve_host, host) = (self.resolve_host.clone(), self.host.clone());
        let (state, started) = (self.state.clone(), self.started);
        let run = move || finish(&state, started, query, resolve_host(&host));
        if let Err(error) = std::thread::Builder::new().name("dns-lookup".to_owned()).spawn(run) {
            finish(&self.state, started, query, Err(error));
        }
    }

    /// Waits up to `patience`. If that is too short and the previous lookup failed, returns that failure.
    pub(super) async fn within(&self, patience: Duration) -> Result<Vec<SocketAddr>, LookupError> {
        if let Ok(result) = timeout(patience, self.finished()).await {
            return result;
        }
        let host = self.host.clone();
        Err(match self.state.borrow().latest.as_ref().and_then(|latest| latest.error.clone()) {
            Some(cause) => LookupError::Failed { host, cause, was_slow: true },
            None => LookupError::Slow { host },
        })
    }

    /// How much longer a caller that has other addresses to use should wait for this lookup.
    pub(super) fn grace_left(&self) -> Duration {
        LOOKUP_GRACE.saturating_sub(self.started.elapsed())
    }

    /// The result of the last successful lookup, however old it is. Empty if there was none.
    pub(super) fn last_known(&self) -> Vec<SocketAddr> {
        self.with_port(&self.state.borrow())
    }

    /// Whether a lookup that started after `since` has just returned `address`.
    pub(super) fn has_confirmed(&self, address: SocketAddr, since: Instant) -> bool {
        self.latest_if(|outcome| outcome.started > since && outcome.age() < LATE_RESULT_VALIDITY)
            .is_some_and(|addresses| addresses.contains(&address))
    }

    /// The result of the latest finished lookup, if it succeeded and satisfies `fits`.
    fn latest_if(&self, fits: impl Fn(&Outcome) -> bool) -> Option<Vec<SocketAddr>> {
        let state = self.state.borrow();
        let latest = state.latest.as_ref()?;
        (latest.error.is_none() && fits(latest)).then(|| self.with_port(&state))
    }

    fn failure(&self, state: &NameState) -> Option<LookupError> {
        let latest = state.latest.as_ref()?;
        let was_slow = latest.duration() > LOOKUP_SLOW_AFTER;
        Some(LookupError::Failed { host: self.host.clone(), cause: latest.error.clone()?, was_slow })
    }

    fn with_port(&self, state: &NameState) -> Vec<SocketAddr> {
        let mut addresses = state.addresses.clone();
        addresses.iter_mut().for_each(|address| address.set_port(self.port));
        addresses
    }
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc;

    use test_support::{PATIENCE, let_pass};

    use super::*;

    const NAME: &str = "n1.test:7201";
    const SHORT: Duration = Duration::from_millis(10);

    /// A resolver whose lookups each block until the test sends an IP address, or `None` for a failure.
    fn resolver() -> (Resolver, mpsc::Sender<Option<&'static str>>) {
        let (respond, responses) = mpsc::channel::<Option<&str>>();
        let responses = Mutex::new(responses);
        let resolver = Resolver::new(move |_| match responses.lock().unwrap().recv() {
            Ok(Some(ip)) => Ok(vec![SocketAddr::new(ip.parse().unwrap(), 0)]),
            Ok(None) | Err(_) => Err(io::Error::other("unknown")),
        });
        (Resolver { hedge_after: PATIENCE, ..resolver }, respond)
    }

    fn at(ip: &str) -> Vec<SocketAddr> {
        vec![SocketAddr::new(ip.parse().unwrap(), 7201)]
    }

    #[tokio::test]
    async fn an_ip_address_needs_no_lookup() {
        let (resolver, _respond) = resolver();
        assert_eq!(resolver.resolve("192.0.2.1:7201", SHORT).await, Ok(at("192.0.2.1")));
        assert_eq!(resolver.resolve("[2001:db8::1]:7201", SHORT).await, Ok(at("2001:db8::1")));
        let error = resolver.resolve("n1.test", SHORT).await.unwrap_err();
        assert!(error.to_string().contains("not HOST:PORT"), "{error}");
    }

    #[tokio::test]
    async fn callers_share_one_lookup_for_each_name() {
        let (resolver, respond) = resolver();
        let lookups = [NAME, NAME, "n1.test:7101"].map(|address| resolver.start(address).unwrap());
        assert!(lookups.iter().all(|lookup| lookup.started == lookups[0].started));
        respond.send(Some("192.0.2.1")).unwrap();
        assert_eq!(lookups[1].within(PATIENCE).await, Ok(at("192.0.2.1")));
        assert_eq!(lookups[2].within(PATIENCE).await.unwrap()[0].port(), 7101);
    }

    #[tokio::test]
    async fn a_hanging_query_is_hedged_until_one_succeeds_and_its_own_result_is_then_discarded() {
        let (report, mut queries) = tokio::sync::mpsc::unbounded_channel();
        let resolver = Resolver::new(move |_| {
            let (respond, response) = mpsc::channel::<io::Result<Vec<SocketAddr>>>();
            report.send(respond).unwrap();
            response.recv().unwrap()
        });
        let mut next_query = async || timeout(PATIENCE, queries.recv()).await.unwrap().unwrap();
        let lookup = Resolver { hedge_after: SHORT, ..resolver }.start(NAME).unwrap();
        let first = next_query().await;
        let (result, ()) = tokio::join!(lookup.within(PATIENCE), async {
            next_query().await.send(Err(io::Error::other("server failure"))).unwrap();
            next_query().await.send(Ok(at("192.0.2.2"))).unwrap();
        });
        assert_eq!(result, Ok(at("192.0.2.2")));

        first.send(Ok(at("192.0.2.1"))).unwrap();
        lookup.state.subscribe().wait_for(|state| state.queries == 0).await.unwrap();
        assert_eq!(lookup.last_known(), at("192.0.2.2"));
    }

    #[tokio::test]
    async fn a_late_result_is_current_until_a_later_lookup_fails() {
        let (resolver, respond) = resolver();
        let slow = LookupError::Slow { host: "n1.test".into() };
        assert_eq!(resolver.resolve(NAME, LOOKUP_SLOW_AFTER + SHORT).await, Err(slow));
        let lookup = resolver.start(NAME).unwrap();
        respond.send(Some("192.0.2.1")).unwrap();
        lookup.finished().await.unwrap();
        assert_eq!(resolver.resolve(NAME, SHORT).await, Ok(at("192.0.2.1")));
        assert_eq!(resolver.resolve_monitored(NAME, SHORT).await, Ok(at("192.0.2.1")));

        let lookup = resolver.start(NAME).unwrap();
        respond.send(None).unwrap();
        lookup.finished().await.unwrap_err();
        assert!(matches!(resolver.resolve(NAME, SHORT).await, Err(LookupError::Failed { .. })));
        assert!(matches!(resolver.resolve_monitored(NAME, SHORT).await, Err(LookupError::Failed { .. })));
        assert_eq!(lookup.last_known(), at("192.0.2.1"));
    }

    #[tokio::test]
    async fn an_old_result_is_not_current_while_dns_is_silent() {
        let (resolver, respond) = resolver();
        respond.send(Some("192.0.2.1")).unwrap();
        let begun = Instant::now();
        assert_eq!(resolver.resolve(NAME, PATIENCE).await, Ok(at("192.0.2.1")));
        let_pass(begun.elapsed() + LATE_RESULT_VALIDITY).await;
        assert!(matches!(resolver.resolve(NAME, SHORT).await, Err(LookupError::Slow { .. })));
        assert!(matches!(resolver.resolve_monitored(NAME, SHORT).await, Err(LookupError::Slow { .. })));
    }

    #[tokio::test]
    async fn the_number_of_remembered_names_is_bounded() {
        let resolver = Resolver { hedge_after: PATIENCE, ..Resolver::new(|_| Ok(at("192.0.2.1"))) };
        for number in 0..=HOST_NAMES_MAX {
            resolver.resolve(&format!("n{number}.test:7201"), PATIENCE).await.unwrap();
        }
        let names = resolver.names.lock().unwrap();
        assert!(names.len() == HOST_NAMES_MAX && !names.contains_key("n0.test"));
    }
}
