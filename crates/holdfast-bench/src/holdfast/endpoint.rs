//! Opens plain or TLS connections to one node.

use std::fmt::Debug;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use holdfast_client::{ApiKey, Credentials};
use hyper::Uri;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_rustls::rustls::ClientConfig;
use tokio_rustls::rustls::pki_types::ServerName;

use crate::target::TargetError;

/// A TCP connection, with or without TLS.
pub trait Stream: AsyncRead + AsyncWrite + Debug + Send + Sync + Unpin {}

impl<T: AsyncRead + AsyncWrite + Debug + Send + Sync + Unpin> Stream for T {}

/// One node, for clients that manage their own connections.
#[derive(Clone, Debug)]
pub struct Endpoint {
    /// The base URL, without a trailing slash.
    pub url: Arc<str>,
    /// `HOST:PORT`.
    pub address: Arc<str>,
    /// The key to send with each request.
    pub api_key: Option<ApiKey>,
    /// The host name, or an IP address without brackets.
    host: Arc<str>,
    port: u16,
    tls: Option<(Arc<ClientConfig>, ServerName<'static>)>,
}

impl Endpoint {
    /// Parses `http://HOST[:PORT]` or `https://HOST[:PORT]`. A path, a user name and a password are ignored.
    pub fn parse(url: &str, credentials: &Credentials) -> Result<Self, TargetError> {
        let url = holdfast_client::redact_endpoint(url);
        let malformed = || {
            TargetError::Refused(format!("`{url}` is not an endpoint: use a URL like http://127.0.0.1:7101"))
        };
        let uri: Uri = url.parse().map_err(|_| malformed())?;
        let host = uri.host().ok_or_else(malformed)?;
        let (tls, default_port) = match uri.scheme_str() {
            Some("http") => (None, 80),
            Some("https") => {
                let config =
                    credentials.tls_config().map_err(|error| TargetError::Refused(error.to_string()))?;
                let name = ServerName::try_from(host.trim_matches(['[', ']']).to_owned())
                    .map_err(|_| malformed())?;
                (Some((Arc::new(config), name)), 443)
            }
            _ => return Err(malformed()),
        };
        let port = uri.port_u16().unwrap_or(default_port);
        let (address, host) = (format!("{host}:{port}").into(), host.trim_matches(['[', ']']).into());
        Ok(Self { url: url.into(), address, api_key: credentials.api_key.clone(), host, port, tls })
    }

    pub(crate) fn is_tls(&self) -> bool {
        self.tls.is_some()
    }

    /// Connects, and completes the TLS handshake if there is one. The timeout applies to each address of the host, and
    /// does not include the lookup.
    pub async fn connect(&self, timeout: Duration) -> Result<Box<dyn Stream>, TargetError> {
        self.open_any(timeout).await.map_err(|error| TargetError::Unreachable {
            address: self.address.to_string(),
            why: explain(&error),
        })
    }

    async fn open_any(&self, timeout: Duration) -> io::Result<Box<dyn Stream>> {
        let mut last =
            io::Error::new(io::ErrorKind::NotFound, "the host name does not resolve to any address");
        for address in holdfast_os::resolve_host_in_background(&self.host, self.port).await? {
            match tokio::time::timeout(timeout, self.open(address)).await {
                Ok(Ok(stream)) => return Ok(stream),
                // A later address that refuses the connection would hide a TLS error.
                Ok(Err(error)) if error.kind() == io::ErrorKind::InvalidData => return Err(error),
                Ok(Err(error)) => last = error,
                Err(late) => last = late.into(),
            }
        }
        Err(last)
    }

    async fn open(&self, address: SocketAddr) -> io::Result<Box<dyn Stream>> {
        let stream = TcpStream::connect(address).await?;
        stream.set_nodelay(true)?;
        Ok(match self.tls.clone() {
            Some((config, name)) => Box::new(TlsConnector::from(config).connect(name, stream).await?),
            None => Box::new(stream),
        })
    }
}

pub(crate) fn explain(error: &io::Error) -> String {
    holdfast_tls::explain(error).unwrap_or_else(|| error.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_endpoint_is_an_http_url_whose_password_is_never_shown() {
        let address = |url| Endpoint::parse(url, &Credentials::default()).map(|endpoint| endpoint.address);
        assert_eq!(&*address("http://[::1]:7101/").unwrap(), "[::1]:7101");
        assert_eq!(&*address("http://me:secret@n1").unwrap(), "n1:80");
        for url in ["127.0.0.1:7101", "ftp://n1", "ftp://me:secret@n1", "n1", ""] {
            let error = address(url).unwrap_err().to_string();
            assert!(error.contains("not an endpoint") && !error.contains("secret"), "{error}");
        }
    }
}
