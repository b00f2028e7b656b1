//! Parses the list of endpoints that a user has configured.

use url::{Host, Url};

use super::credentials::Credentials;
use super::endpoint::EndpointError;

const HTTPS_PORT: u16 = 443;
const PEER_ADDRESS: &str = "ID=HOST:PORT is a peer address, and clients need the client port";

/// Valid endpoints, without user names and passwords. The scheme of `HOST:PORT` depends on the credentials, which a builder
/// may get later.
#[derive(Clone, Debug, Default)]
pub(crate) struct Addresses(Vec<Address>);

#[derive(Clone, Debug)]
enum Address {
    Url(Url),
    WithoutScheme { http: Url, https: Url },
}

/// The credentials that decide the scheme of `HOST:PORT`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Secrets {
    None,
    /// An API key or an identity token, without certificates.
    Key,
    Certificates,
}

impl Secrets {
    pub(crate) fn of(credentials: &Credentials) -> Self {
        match (&credentials.certificates, &credentials.api_key) {
            (Some(_), _) => Self::Certificates,
            (None, Some(_)) => Self::Key,
            (None, None) => Self::None,
        }
    }
}

impl Addresses {
    /// Each string may contain several endpoints, separated by commas or white space.
    pub(crate) fn parse<S: Into<String>>(lists: impl IntoIterator<Item = S>) -> Result<Self, EndpointError> {
        let lists: Vec<String> = lists.into_iter().map(Into::into).collect();
        let texts = lists.iter().flat_map(|list| split(list));
        let explain = |text, why| {
            EndpointError::with_example(text, if has_node_id(text) { PEER_ADDRESS.into() } else { why })
        };
        let parse = |text| Address::parse(text).map_err(|why| explain(text, why));
        texts.map(parse).collect::<Result<_, _>>().map(Self)
    }

    /// The base URLs. `HOST:PORT` uses TLS if anything else does, or if a key would leave this machine in the clear.
    pub(crate) fn into_urls(self, secrets: Secrets) -> Vec<Url> {
        let uses_tls = secrets == Secrets::Certificates || self.0.iter().any(Address::implies_tls);
        let choose = |address| match address {
            Address::Url(url) => url,
            Address::WithoutScheme { https, .. }
                if uses_tls || (secrets == Secrets::Key && !is_loopback(&https)) =>
            {
                https
            }
            Address::WithoutScheme { http, .. } => http,
        };
        self.0.into_iter().map(choose).collect()
    }
}

impl Address {
    fn parse(text: &str) -> Result<Self, String> {
        if text.trim_start_matches('[').starts_with(['"', '\'']) {
            return Err("remove the quotes".into());
        }
        let Some((scheme, _)) = text.split_once("://") else { return Self::without_scheme(text) };
        match scheme.to_ascii_lowercase().as_str() {
            "http" | "https" => base_url(text).map(Self::Url),
            "redis" | "rediss" => Err("this client needs a node's HTTP port, not its Redis port".into()),
            _ => Err("the scheme must be http:// or https://".into()),
        }
    }

    fn without_scheme(text: &str) -> Result<Self, String> {
        if text.starts_with("http:/") || text.starts_with("https:/") || text.contains("//") {
            return Err("the scheme must be http:// or https://".into());
        }
        let http = base_url(&format!("http://{text}"))?;
        let https = base_url(&format!("https://{text}"))?;
        if http.domain().is_some_and(|host| host.contains('=')) {
            return Err(PEER_ADDRESS.into());
        }
        // Each URL omits the default port of its own scheme.
        if http.port().or(https.port()).is_none() {
            return Err("it needs both a host and a port".into());
        }
        Ok(Self::WithoutScheme { http, https })
    }

    fn implies_tls(&self) -> bool {
        match self {
            Self::Url(url) => url.scheme() == "https",
            Self::WithoutScheme { http, .. } => http.port() == Some(HTTPS_PORT),
        }
    }
}

fn is_loopback(url: &Url) -> bool {
    match url.host() {
        Some(Host::Ipv4(ip)) => ip.is_loopback(),
        Some(Host::Ipv6(ip)) => ip.to_canonical().is_loopback(),
        Some(Host::Domain(name)) => name == "localhost",
        None => false,
    }
}

/// Whether the text starts with `ID=`, like an entry of `--initial-cluster`, possibly after a scheme.
fn has_node_id(text: &str) -> bool {
    let text = text.strip_prefix("http://").or(text.strip_prefix("https://")).unwrap_or(text);
    text.split_once('=').is_some_and(|(id, _)| id.parse::<u64>().is_ok())
}

fn split(list: &str) -> Vec<&str> {
    // The password in a single URL may contain a separator.
    let after_password = list.rsplit_once('@').map(|(_, rest)| rest.trim_end());
    if list.matches("://").count() == 1
        && after_password.is_some_and(|rest| !rest.contains([',', ' ', '\n']))
        && Url::parse(list).is_ok_and(|url| url.password().is_some())
    {
        return vec![list.trim()];
    }
    list.split(',').flat_map(str::split_whitespace).collect()
}

fn base_url(text: &str) -> Result<Url, String> {
    let mut url = match Url::parse(text) {
        Ok(url) => url,
        Err(_) if text.contains(';') => return Err("separate endpoints with commas".into()),
        Err(_) if text.contains("::") && !text.contains('[') => {
            return Err("an IPv6 address needs brackets, as in [::1]:7101".into());
        }
        Err(error) => return Err(error.to_string()),
    };
    if url.query().is_some() || url.fragment().is_some() {
        return Err("it must not have a query (?) or a fragment (#)".into());
    }
    // Both fail only for a URL without a host, which these schemes do not allow.
    let _ = (url.set_username(""), url.set_password(None));
    Ok(url)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn urls(list: &str, secrets: Secrets) -> String {
        let urls = Addresses::parse([list]).unwrap().into_urls(secrets);
        urls.iter().map(Url::as_str).collect::<Vec<_>>().join(" ")
    }

    #[test]
    fn pasted_addresses_are_accepted() {
        assert_eq!(
            urls(" a:1, HTTP://b:2/\n[::1]:3,", Secrets::None),
            "http://a:1/ http://b:2/ http://[::1]:3/"
        );
        assert_eq!(urls("me:secret@proxy:80/locks", Secrets::None), "http://proxy/locks");
        assert_eq!(urls("http://me:se,cr et@a:1", Secrets::None), "http://a:1/");
        assert_eq!(urls("http://me:secret@a:1/,b:2", Secrets::None), "http://a:1/ http://b:2/");
    }

    #[test]
    fn an_address_without_a_scheme_uses_tls_if_other_settings_imply_it() {
        assert_eq!(
            urls("a:1,b:80,http://c:3", Secrets::Certificates),
            "https://a:1/ https://b:80/ http://c:3/"
        );
        assert_eq!(urls("a:1,https://b:2", Secrets::None), "https://a:1/ https://b:2/");
        assert_eq!(urls("a:443", Secrets::None), "https://a/");
    }

    #[test]
    fn a_key_leaves_this_machine_in_the_clear_only_with_an_explicit_scheme() {
        for host in ["a", "10.0.0.1", "[fd00::1]", "localhost.example", "127.0.0.1.example"] {
            assert_eq!(urls(&format!("{host}:1"), Secrets::Key), format!("https://{host}:1/"));
        }
        for host in ["LocalHost", "127.0.0.1", "127.8.9.1", "[::1]", "[::ffff:127.0.0.1]"] {
            assert!(urls(&format!("{host}:1"), Secrets::Key).starts_with("http://"), "{host}");
        }
        assert_eq!(
            urls("a:1,localhost:2,http://c:3", Secrets::Key),
            "https://a:1/ http://localhost:2/ http://c:3/"
        );
    }

    #[test]
    fn a_bad_endpoint_is_rejected_with_the_cause_and_an_example_but_no_secret() {
        for (text, mistake) in [
            ("secret@a", "a host and a port"),
            ("7101", "a host and a port"),
            (":7101", "empty host"),
            ("http://", "empty host"),
            ("https://u:secret@a:x", "port"),
            ("ftp://a", "scheme"),
            ("http:/a:1", "scheme"),
            ("redis://:secret@a:6379", "Redis port"),
            ("1=a:7201", "peer address"),
            ("1=127.0.0.1:7201", "peer address"),
            ("1=[::1]:7201", "peer address"),
            ("1=http://a:7201", "peer address"),
            ("http://1=127.0.0.1:7201", "peer address"),
            ("\"a:1\"", "quotes"),
            ("a:1;b:1", "commas"),
            ("::1:7101", "brackets"),
            ("http://a/?key=secret", "query"),
        ] {
            let error = Addresses::parse([text]).unwrap_err().to_string();
            assert!(error.contains(mistake), "{text}: {error}");
            assert!(error.contains("http://127.0.0.1:7101") && !error.contains("secret"), "{text}: {error}");
        }
    }
}
