//! Protects the API from cross-site requests and DNS rebinding.
//!
//! Programs send no `Origin` header. Browsers send it with every write. A request with an `Origin` is served only if
//! the origin equals the requested host, and no attacker can point that host's name at this node.
//!
//! After DNS rebinding, a page's reads have no `Origin`. So a browser's request over loopback must also name a known host.

use std::collections::BTreeSet;
use std::net::IpAddr;

use holdfast_api::ErrorCode;
use hyper::header::{ACCEPT_LANGUAGE, HOST, HeaderName, ORIGIN, REFERER, USER_AGENT};
use hyper::http::request::Parts;
use hyper::http::uri::{Authority, Scheme};
use hyper::{HeaderMap, Uri};

use super::error::ApiError;

const HOSTS_FILE: &str = "/etc/hosts";
/// Headers that browsers set and that a page cannot change.
const BROWSER_HEADERS: [HeaderName; 4] =
    [ORIGIN, REFERER, HeaderName::from_static("sec-fetch-site"), HeaderName::from_static("sec-fetch-mode")];

/// The host names that browsers may use to reach a node.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct PageHosts {
    /// The node's advertised host name and the additional configured names.
    of_pages: BTreeSet<String>,
    /// The machine's own names. They are accepted for reads over loopback.
    of_machine: BTreeSet<String>,
    /// The option `page_urls`.
    pub(super) page_urls: Vec<String>,
}

/// Whether a request arrived over loopback.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Side {
    /// Over loopback.
    Local,
    /// From anywhere else.
    Remote,
}

impl PageHosts {
    /// Collects the allowed names from the client URL, the configured list and the hosts file.
    pub(crate) async fn of_node(client_url: &str, listed: &[String]) -> Self {
        // A missing hosts file is treated as empty.
        Self::new(client_url, listed, &tokio::fs::read_to_string(HOSTS_FILE).await.unwrap_or_default())
    }

    fn new(client_url: &str, listed: &[String], hosts_file: &str) -> Self {
        let advertised = client_url.parse::<Uri>().ok().and_then(|url| Some(url.host()?.to_owned()));
        let of_pages = advertised.iter().chain(listed).map(|host| host.to_ascii_lowercase()).collect();
        let lines = hosts_file.lines().filter_map(|line| line.split('#').next());
        let of_machine = lines.flat_map(local_names).map(str::to_ascii_lowercase).collect();
        Self { of_pages, of_machine, page_urls: Vec::new() }
    }

    /// Adds the URLs that browsers use to reach the members, and allows their hosts.
    pub(crate) fn with_page_urls(mut self, page_urls: Vec<String>) -> Self {
        let host = |url: &String| Some(url.parse::<Uri>().ok()?.host()?.to_ascii_lowercase());
        self.of_pages.extend(page_urls.iter().filter_map(host));
        Self { page_urls, ..self }
    }

    /// Rejects browser requests from foreign origins.
    pub(super) fn check(&self, head: &Parts, side: Side) -> Result<(), ApiError> {
        let mut origins = head.headers.get_all(ORIGIN).iter();
        let Some(origin) = origins.next() else {
            let is_known = || Host::of(head).is_none_or(|host| self.is_of_this_machine(host.name));
            return if side == Side::Remote || !may_be_from_page(head) || is_known() {
                Ok(())
            } else {
                Err(unknown_host())
            };
        };
        let is_own = |host: Host<'_>| {
            self.has_pages(host.name) && origin.to_str().is_ok_and(|origin| host.is_origin(origin))
        };
        let is_one = origins.next().is_none();
        if is_one && Host::of(head).is_some_and(is_own) { Ok(()) } else { Err(foreign_page()) }
    }

    /// An attacker cannot point an IP address or `localhost` at this node.
    fn has_pages(&self, host: &str) -> bool {
        is_address(host)
            || host.eq_ignore_ascii_case("localhost")
            || self.of_pages.contains(&host.to_ascii_lowercase())
    }

    /// An attacker outside the local network cannot control a name without a dot.
    fn is_of_this_machine(&self, host: &str) -> bool {
        !host.contains('.') || self.has_pages(host) || self.of_machine.contains(&host.to_ascii_lowercase())
    }
}

/// The host and port that a request is addressed to.
#[derive(Clone, Copy, Debug)]
struct Host<'a> {
    name: &'a str,
    port: Option<u16>,
}

impl<'a> Host<'a> {
    /// Returns `None` if the request has no host. Browsers always send one.
    fn of(head: &'a Parts) -> Option<Self> {
        let named = || head.headers.get(HOST)?.to_str().ok();
        let text = head.uri.authority().map(Authority::as_str).or_else(named)?;
        let with_port = text.rsplit_once(':').and_then(|(name, port)| Some((name, port.parse().ok()?)));
        Some(match with_port {
            Some((name, port)) => Self { name, port: Some(port) },
            None => Self { name: text, port: None },
        })
    }

    /// Whether the origin matches this host. The default port follows the origin's scheme, because a proxy may terminate TLS.
    fn is_origin(self, origin: &str) -> bool {
        let Ok(origin) = origin.parse::<Uri>() else { return false };
        let (Some(scheme), Some(own)) = (origin.scheme(), origin.authority()) else { return false };
        let usual = if *scheme == Scheme::HTTPS { 443 } else { 80 };
        own.host().eq_ignore_ascii_case(self.name)
            && own.port_u16().unwrap_or(usual) == self.port.unwrap_or(usual)
    }
}

/// Whether the request's `Origin` is the requested host, whatever its name.
pub(super) fn is_same_origin(head: &Parts) -> bool {
    let origin = head.headers.get(ORIGIN).and_then(|origin| origin.to_str().ok());
    Host::of(head).zip(origin).is_some_and(|(host, origin)| host.is_origin(origin))
}

/// Whether the headers indicate a browser request, from any origin.
pub(crate) fn is_from_browser(headers: &HeaderMap) -> bool {
    BROWSER_HEADERS.iter().any(|name| headers.contains_key(name))
}

/// Whether a request without an `Origin` may come from a page.
///
/// Over plain HTTP a browser sends no `Sec-Fetch-Site`, and a page can turn `Referer` off and change `User-Agent`. It cannot
/// remove `Accept-Language`, or add `Sec-Fetch-Mode`, which Node's `fetch` sends beside it. A page's writes have an `Origin`.
fn may_be_from_page(head: &Parts) -> bool {
    let has = |name: &str| head.headers.contains_key(name);
    let agent = head.headers.get(USER_AGENT).and_then(|agent| agent.to_str().ok()).unwrap_or_default();
    let is_browser = agent.starts_with("Mozilla/")
        && !["PowerShell", "compatible;"].iter().any(|program| agent.contains(program));
    let has_language = has(ACCEPT_LANGUAGE.as_str()) && !has("sec-fetch-mode");
    has(REFERER.as_str()) || has("sec-fetch-site") || (head.method.is_safe() && (is_browser || has_language))
}

/// The host names that a line of the hosts file maps to a loopback address.
fn local_names(line: &str) -> impl Iterator<Item = &str> {
    let mut words = line.split_ascii_whitespace();
    let is_local =
        words.next().and_then(|text| text.parse::<IpAddr>().ok()).is_some_and(|ip| ip.is_loopback());
    words.filter(move |_| is_local)
}

fn is_address(host: &str) -> bool {
    let bare = host.strip_prefix('[').and_then(|host| host.strip_suffix(']')).unwrap_or(host);
    bare.parse::<IpAddr>().is_ok()
}

fn foreign_page() -> ApiError {
    ApiError::new(
        ErrorCode::ForeignOrigin,
        "A browser sent this request from an origin that is not allowed; nothing was changed. If the page is yours, serve it \
         from the same origin as the API, and list that host in page_hosts.",
    )
}

fn unknown_host() -> ApiError {
    ApiError::new(
        ErrorCode::ForeignOrigin,
        "This looks like a browser request over loopback for an unknown host name; nothing was changed. Use localhost, or \
         list the host in page_hosts.",
    )
}

#[cfg(test)]
mod tests {
    use hyper::Request;

    use super::*;

    const HOSTS: &str =
        "127.0.0.1 localhost\n127.0.1.1 box.corp.example box # this machine\n10.0.0.7 other.example\n";

    const LANGUAGE: (&str, &str) = ("accept-language", "*");

    fn check(side: Side, headers: &[(&str, &str)]) -> bool {
        let hosts = PageHosts::new("http://n1.example:7101", &["Locks.Example".into()], HOSTS);
        let mut request = Request::builder().uri("/v1/locks");
        for (name, value) in headers {
            request = request.header(*name, *value);
        }
        hosts.check(&request.body(()).unwrap().into_parts().0, side).is_ok()
    }

    #[test]
    fn a_request_from_the_nodes_own_origin_is_allowed() {
        for (origin, host) in [
            ("http://127.0.0.1:7101", "127.0.0.1:7101"),
            ("http://[::1]:7101", "[::1]:7101"),
            ("http://localhost:7101", "LOCALHOST:7101"),
            ("http://n1.example:7101", "n1.example:7101"),
            ("https://locks.example", "locks.example"),
            ("https://locks.example", "locks.example:443"),
            ("http://10.0.0.7", "10.0.0.7"),
        ] {
            assert!(check(Side::Remote, &[("host", host), ("origin", origin)]), "{origin} {host}");
        }
    }

    #[test]
    fn a_request_from_a_foreign_origin_is_rejected() {
        for (origin, host) in [
            ("http://evil.example", "127.0.0.1:7101"),
            ("null", "127.0.0.1:7101"),
            ("", "127.0.0.1:7101"),
            ("http://127.0.0.1:8000", "127.0.0.1:7101"),
            ("http://localhost:7101", "127.0.0.1:7101"),
            // DNS rebinding: the attacker's name resolves to this node.
            ("http://evil.example:7101", "evil.example:7101"),
            ("http://box:7101", "box:7101"),
        ] {
            for side in [Side::Local, Side::Remote] {
                assert!(!check(side, &[("host", host), ("origin", origin)]), "{origin} {host}");
            }
        }
        let twice = [("host", "localhost"), ("origin", "http://localhost"), ("origin", "http://localhost")];
        assert!(!check(Side::Remote, &twice));
        assert!(!check(Side::Remote, &[("origin", "http://localhost")]));
    }

    #[test]
    fn a_browser_request_over_loopback_needs_a_host_header_of_this_machine() {
        for host in [
            "localhost:7101",
            "127.0.0.1",
            "box",
            "box.corp.example:7101",
            "n1.example",
            "locks.example",
            "n7",
        ] {
            assert!(check(Side::Local, &[("host", host), LANGUAGE]), "{host}");
        }
        assert!(check(Side::Local, &[]), "no browser leaves it out");
        for host in ["evil.example:7101", "other.example", "localhost.evil.example"] {
            assert!(!check(Side::Local, &[("host", host), LANGUAGE]), "{host}");
            assert!(check(Side::Remote, &[("host", host), LANGUAGE]), "{host}");
        }
    }

    #[test]
    fn non_browser_clients_behind_a_local_proxy_may_use_any_host() {
        let is_served =
            |more: &[(&str, &str)]| check(Side::Local, &[&[("host", "locks.corp.example")], more].concat());
        assert!(is_served(&[]) && is_served(&[("user-agent", "curl/8.5.0")]));
        assert!(is_served(&[LANGUAGE, ("sec-fetch-mode", "cors"), ("user-agent", "node")]));
        assert!(is_served(&[("user-agent", "Mozilla/5.0 (Windows NT 10.0) PowerShell/7.4.0")]));
        for header in [
            LANGUAGE,
            ("referer", "http://x/"),
            ("sec-fetch-site", "same-origin"),
            ("user-agent", "Mozilla/5.0"),
        ] {
            assert!(!is_served(&[header]), "{header:?}");
        }
    }
}
