//! The sockets that a node listens on.

use std::future::poll_fn;
use std::io::{self, ErrorKind};
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr, TcpListener};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::task::{Context, Poll};

use socket2::{Domain, Protocol, SockRef, Socket, Type};
use tokio::net::TcpStream;

use super::connection::PortKind;
use crate::config::ServeConfig;
use crate::error::ServeError;

/// Connections that may wait to be accepted.
const BACKLOG: i32 = 4096;

/// The sockets of a node, bound already.
#[derive(Debug)]
pub struct Listeners {
    /// For clients.
    pub client: TcpListener,
    /// More client sockets: the same port at the other addresses that the host name resolves to.
    pub extra_client: Vec<TcpListener>,
    /// For peers.
    pub peer: TcpListener,
    /// For probes and metrics over plain HTTP. Usually empty.
    pub health: Vec<TcpListener>,
    /// For Redis clients. Empty if that port is closed.
    pub redis: Vec<TcpListener>,
    /// For clients of Redis Sentinel. Empty if that port is closed.
    pub sentinel: Vec<TcpListener>,
}

impl Listeners {
    /// Binds the configured addresses.
    ///
    /// # Errors
    /// Fails if an address is in use, cannot be resolved or is not permitted.
    pub fn bind(config: &ServeConfig) -> Result<Self, ServeError> {
        let (client, extra_client) = bind_all(&config.listen)?;
        Ok(Self {
            client,
            extra_client,
            peer: bind(&config.peer_listen)?,
            health: bind_optional(config.health_listen.as_deref())?,
            redis: bind_optional(config.redis.redis.listen.as_deref())?,
            sentinel: bind_optional(config.redis.sentinel.listen.as_deref())?,
        })
    }
}

/// Like [`bind_all`], for a port that may be disabled.
pub(crate) fn bind_optional(addr: Option<&str>) -> Result<Vec<TcpListener>, ServeError> {
    let bound = addr.map(bind_all).transpose()?;
    Ok(bound.into_iter().flat_map(|(first, others)| [first].into_iter().chain(others)).collect())
}

pub(crate) fn listen_error(addr: &str, source: io::Error) -> ServeError {
    ServeError::Listen { addr: addr.into(), source }
}

/// Binds the first address of `HOST:PORT` that this machine has.
pub(crate) fn bind(addr: &str) -> Result<TcpListener, ServeError> {
    let bound = addresses(addr).and_then(|addresses| bind_first(&addresses).map(|(listener, _)| listener));
    bound.map_err(|source| listen_error(addr, source))
}

/// Binds all addresses of `HOST:PORT` at the same port. Addresses that this machine does not have are omitted.
///
/// `localhost` stands for an address of IPv4 and one of IPv6, and some clients try only one of them.
pub(crate) fn bind_all(addr: &str) -> Result<(TcpListener, Vec<TcpListener>), ServeError> {
    let bound = addresses(addr).and_then(|addresses| {
        let (first, rest) = bind_first(&addresses)?;
        let port = first.local_addr()?.port();
        let also = rest.iter().filter_map(|other| bind_also(SocketAddr::new(other.ip(), port))).collect();
        Ok((first, also))
    });
    bound.map_err(|source| listen_error(addr, source))
}

/// IPv4 addresses come first: a node advertises the first one.
fn addresses(addr: &str) -> io::Result<Vec<SocketAddr>> {
    if let Ok(address) = addr.parse() {
        return Ok(vec![address]);
    }
    let invalid = |message| io::Error::new(ErrorKind::InvalidInput, message);
    let (host, port) = addr.rsplit_once(':').ok_or_else(|| invalid("invalid socket address"))?;
    let port = port.parse().map_err(|_| invalid("invalid port value"))?;
    if host == "localhost" {
        return Ok(vec![(Ipv4Addr::LOCALHOST, port).into(), (Ipv6Addr::LOCALHOST, port).into()]);
    }
    let mut addresses = holdfast_os::resolve_host(host, port)?;
    addresses.sort_by_key(SocketAddr::is_ipv6);
    addresses.dedup();
    Ok(addresses)
}

/// Binds the first address that is available on this machine, and also returns the remaining addresses.
fn bind_first(addresses: &[SocketAddr]) -> io::Result<(TcpListener, &[SocketAddr])> {
    let mut last = io::Error::new(ErrorKind::NotFound, "the host name does not resolve to any address");
    for (at, address) in addresses.iter().enumerate() {
        match bind_one(*address) {
            Ok(listener) => return Ok((listener, &addresses[at + 1..])),
            // Do not try the next address, because clients of this address would reach another process.
            Err(error) if error.kind() == ErrorKind::AddrInUse => return Err(error),
            Err(error) => last = error,
        }
    }
    Err(last)
}

fn bind_also(address: SocketAddr) -> Option<TcpListener> {
    match bind_one(address) {
        Ok(listener) => Some(listener),
        // This machine has no such address.
        Err(error) if [ErrorKind::AddrNotAvailable, ErrorKind::Unsupported].contains(&error.kind()) => None,
        Err(error) => {
            tracing::warn!(%address, %error, "cannot bind this address; serving clients on the host's other addresses");
            None
        }
    }
}

fn bind_one(address: SocketAddr) -> io::Result<TcpListener> {
    let bound = bind_socket(address);
    match bound {
        // `[::]` stands for all addresses. On a machine without IPv6 these are the addresses of IPv4.
        Err(error) if address.ip() == Ipv6Addr::UNSPECIFIED && is_about_family(&error) => {
            bind_socket((Ipv4Addr::UNSPECIFIED, address.port()).into())
        }
        bound => bound,
    }
}

fn is_about_family(error: &io::Error) -> bool {
    matches!(error.raw_os_error(), Some(libc::EAFNOSUPPORT | libc::EADDRNOTAVAIL))
}

fn bind_socket(address: SocketAddr) -> io::Result<TcpListener> {
    if address.ip() != Ipv6Addr::UNSPECIFIED {
        let listener = TcpListener::bind(address)?;
        SockRef::from(&listener).listen(BACKLOG)?;
        return Ok(listener);
    }
    let socket = Socket::new(Domain::IPV6, Type::STREAM, Some(Protocol::TCP))?;
    // The socket accepts IPv4 as well, whatever the default of the machine is.
    socket.set_only_v6(false)?;
    socket.set_reuse_address(true)?;
    socket.bind(&address.into())?;
    socket.listen(BACKLOG)?;
    Ok(socket.into())
}

/// Accepts clients at several sockets.
#[derive(Debug)]
pub(crate) struct ClientListeners {
    listeners: Vec<(tokio::net::TcpListener, PortKind)>,
    /// The index of the listener that accepted the last client, for round-robin polling.
    last: AtomicUsize,
}

impl ClientListeners {
    /// Must be called inside a runtime.
    pub(crate) fn new(kind: PortKind, listeners: impl IntoIterator<Item = TcpListener>) -> io::Result<Self> {
        Self { listeners: Vec::new(), last: AtomicUsize::new(0) }.with(kind, listeners)
    }

    /// Adds the sockets of another port.
    pub(crate) fn with(
        mut self,
        kind: PortKind,
        listeners: impl IntoIterator<Item = TcpListener>,
    ) -> io::Result<Self> {
        for listener in listeners {
            listener.set_nonblocking(true)?;
            self.listeners.push((tokio::net::TcpListener::from_std(listener)?, kind));
        }
        Ok(self)
    }

    /// Closes the sockets of one port.
    pub(super) fn close(&mut self, port: PortKind) {
        self.listeners.retain(|(_, kind)| *kind != port);
    }

    /// Accepts the next client. Dropping the future loses no client. Only one task may wait here at a time.
    pub(crate) async fn accept(&self) -> io::Result<(TcpStream, PortKind)> {
        poll_fn(|context| self.poll_accept(context)).await
    }

    fn poll_accept(&self, context: &mut Context<'_>) -> Poll<io::Result<(TcpStream, PortKind)>> {
        let (last, count) = (self.last.load(Ordering::Relaxed), self.listeners.len());
        for at in (1..=count).map(|step| (last + step) % count) {
            let (listener, kind) = &self.listeners[at];
            if let Poll::Ready(accepted) = listener.poll_accept(context) {
                self.last.store(at, Ordering::Relaxed);
                return Poll::Ready(accepted.map(|(stream, _)| (stream, *kind)));
            }
        }
        Poll::Pending
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Whether a client gets through to a port at this address.
    async fn serves(listeners: &ClientListeners, address: &str, port: u16) -> bool {
        let (client, served) = tokio::join!(TcpStream::connect(format!("{address}:{port}")), async {
            tokio::time::timeout(std::time::Duration::from_secs(5), listeners.accept()).await
        });
        client.is_ok() && served.is_ok_and(|served| served.is_ok())
    }

    #[tokio::test]
    async fn localhost_and_all_addresses_are_ipv4_and_ipv6() {
        for addr in ["localhost:0", "[::]:0"] {
            let (client, extra_client) = bind_all(addr).unwrap();
            let port = client.local_addr().unwrap().port();
            let listeners =
                ClientListeners::new(PortKind::Http, [client].into_iter().chain(extra_client)).unwrap();
            assert!(serves(&listeners, "127.0.0.1", port).await, "{addr}");
            assert!(serves(&listeners, "[::1]", port).await, "{addr}");
            assert!(serves(&listeners, "127.0.0.1", port).await, "{addr} a second time");
        }
    }

    #[tokio::test]
    async fn a_specific_address_binds_only_that_address() {
        let (client, extra_client) = bind_all("127.0.0.1:0").unwrap();
        assert!(extra_client.is_empty());
        let port = client.local_addr().unwrap().port();
        assert!(TcpStream::connect(format!("[::1]:{port}")).await.is_err());
    }

    #[test]
    fn a_port_in_use_fails_with_its_address() {
        let taken = TcpListener::bind("127.0.0.1:0").unwrap();
        let addr = format!("localhost:{}", taken.local_addr().unwrap().port());
        assert!(bind_all(&addr).unwrap_err().to_string().contains(&addr));
    }
}
