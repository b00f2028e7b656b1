//! The endpoints of a client, and failover between them.

use std::sync::Mutex;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use reqwest::Url;

use super::lane::ConnectTimeout;
use super::lookup::Lookup;
use crate::time::clock::Moment;

/// How often a client that is in use looks up the host names of all its endpoints.
const REFRESH_INTERVAL: Duration = Duration::from_secs(30);

/// Why the endpoints cannot be used.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum EndpointError {
    /// The list is empty.
    #[error("at least one endpoint is needed, such as http://127.0.0.1:7101")]
    None,
    /// An endpoint is not a usable URL or `HOST:PORT`.
    #[error("cannot use `{given}` as an endpoint: {why}")]
    Malformed {
        /// The text, without the parts that may contain a secret.
        given: String,
        /// What is wrong with it.
        why: String,
    },
}

impl EndpointError {
    pub(super) fn with_example(text: &str, why: String) -> Self {
        Self::malformed(text, format!("{why}. An endpoint looks like http://127.0.0.1:7101"))
    }

    pub(crate) fn malformed(text: &str, why: impl ToString) -> Self {
        let text = text.rsplit_once('@').map_or_else(|| text.to_owned(), |(_, host)| format!("…@{host}"));
        let given = text.find(['?', '#']).map_or_else(|| text.clone(), |at| format!("{}…", &text[..=at]));
        Self::Malformed { given, why: why.to_string() }
    }
}

/// Parses an `http://` or `https://` URL. A user name and a password in it are dropped: they are never sent or shown.
pub(crate) fn parse_url(text: &str) -> Result<Url, EndpointError> {
    let has_scheme = ["http://", "https://"].iter().any(|scheme| text.to_lowercase().starts_with(scheme));
    let why = match Url::parse(text) {
        _ if !has_scheme => "it must begin with http:// or https://".into(),
        Ok(mut url) => {
            // Both fail only for a URL without a host, which these schemes do not allow.
            let _ = (url.set_username(""), url.set_password(None));
            return Ok(url);
        }
        Err(error) => error.to_string(),
    };
    Err(EndpointError::with_example(text, why))
}

/// An endpoint for a message: without the user name and the password that it may have.
pub fn redact_endpoint(text: &str) -> String {
    match parse_url(text.trim()) {
        Ok(url) => url.as_str().trim_end_matches('/').to_owned(),
        Err(_) => text.rsplit('@').next().unwrap_or_default().to_owned(),
    }
}

/// The base URLs of nodes or proxies. All calls use the current one until it fails.
#[derive(Debug)]
pub(crate) struct Endpoints {
    urls: Vec<Url>,
    current: AtomicUsize,
    last_responses: Mutex<Vec<Option<Moment>>>,
    refreshed_at: Mutex<Option<Instant>>,
}

impl Endpoints {
    pub(crate) fn new(urls: Vec<Url>) -> Result<Self, EndpointError> {
        if urls.is_empty() {
            return Err(EndpointError::None);
        }
        let last_responses = Mutex::new(vec![None; urls.len()]);
        Ok(Self { urls, current: AtomicUsize::new(0), last_responses, refreshed_at: Mutex::default() })
    }

    pub(crate) fn len(&self) -> usize {
        self.urls.len()
    }

    /// The index of the endpoint to use.
    pub(crate) fn current(&self) -> usize {
        self.current.load(Ordering::Relaxed)
    }

    /// The base URL, without a trailing slash.
    pub(crate) fn url(&self, at: usize) -> &str {
        self.urls[at].as_str().trim_end_matches('/')
    }

    pub(crate) fn host(&self, at: usize) -> &str {
        self.urls[at].host_str().expect("an http URL has a host")
    }

    pub(crate) fn first_https(&self) -> Option<&str> {
        self.urls.iter().position(|url| url.scheme() == "https").map(|at| self.url(at))
    }

    /// Looks up all host names in the background if that is due, so that a holder can later fail over without DNS.
    pub(crate) fn refresh_addresses(&self) {
        let mut refreshed_at = self.refreshed_at.lock().expect("the mutex is not poisoned");
        if refreshed_at.is_none_or(|at| at.elapsed() >= REFRESH_INTERVAL) {
            *refreshed_at = Some(Instant::now());
            self.start_lookups();
        }
    }

    pub(super) fn start_lookups(&self) {
        for name in self.urls.iter().filter_map(Url::domain) {
            Lookup::start(name);
        }
    }

    /// The timeout covers all addresses of a host name and the TLS handshake, so it is longer where these are needed.
    pub(crate) fn connect_timeout(&self) -> ConnectTimeout {
        let is_tcp_only = self.urls.iter().all(|url| url.scheme() == "http" && url.domain().is_none());
        let first = Duration::from_secs(if is_tcp_only { 1 } else { 3 });
        ConnectTimeout { first, after_failure: if self.first_https().is_some() { 2 * first } else { first } }
    }

    /// Moves on from endpoint `at`, unless another call has done so already.
    pub(crate) fn fail_over(&self, at: usize) {
        let _ =
            self.current.compare_exchange(at, (at + 1) % self.len(), Ordering::Relaxed, Ordering::Relaxed);
    }

    /// Switches back to an endpoint whose response arrived after the call had failed over.
    pub(crate) fn return_to(&self, at: usize) {
        self.current.store(at, Ordering::Relaxed);
    }

    pub(crate) fn record_response(&self, at: usize, now: Moment) {
        self.last_responses.lock().expect("the mutex is not poisoned")[at] = Some(now);
    }

    pub(crate) fn responded_since(&self, at: usize, moment: Moment) -> bool {
        self.last_responses.lock().expect("the mutex is not poisoned")[at] > Some(moment)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::http::address::{Addresses, Secrets};

    fn parse(texts: &[&str]) -> Result<Endpoints, EndpointError> {
        Endpoints::new(Addresses::parse(texts.iter().copied())?.into_urls(Secrets::None))
    }

    #[test]
    fn an_empty_list_is_rejected() {
        assert_eq!(parse(&[" ,"]).unwrap_err(), EndpointError::None);
        assert_eq!(parse(&[""; 0]).unwrap_err(), EndpointError::None);
    }

    #[test]
    fn a_path_before_the_api_is_kept() {
        assert_eq!(parse(&["http://proxy:81/locks/"]).unwrap().url(0), "http://proxy:81/locks");
    }

    #[test]
    fn two_calls_that_fail_at_one_endpoint_fail_over_once() {
        let endpoints = parse(&["http://a", "http://b", "http://c"]).unwrap();
        endpoints.fail_over(0);
        endpoints.fail_over(0);
        assert_eq!(endpoints.current(), 1);
    }
}
