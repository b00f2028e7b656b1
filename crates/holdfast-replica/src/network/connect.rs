//! Connects to a host that has several addresses, some of which may be silent.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use tokio::net::TcpStream;
use tokio::time::{sleep, timeout};

use super::limits::CONNECT_STAGGER;

/// Returns the first connection that succeeds, and gives each address `timeout_each`.
///
/// The addresses are tried in order. As in Happy Eyeballs (RFC 8305), the next attempt starts when an earlier one fails
/// or takes too long, and the earlier one continues.
///
/// # Errors
/// The last error other than a timeout, or else [`io::ErrorKind::TimedOut`].
pub async fn connect_any(addresses: &[SocketAddr], timeout_each: Duration) -> io::Result<TcpStream> {
    let mut untried = addresses.iter().copied();
    let mut attempts = FuturesUnordered::new();
    let mut last_error = io::Error::from(io::ErrorKind::TimedOut);
    loop {
        attempts.extend(untried.next().map(|address| timeout(timeout_each, TcpStream::connect(address))));
        tokio::select! {
            attempt = attempts.next() => match attempt {
                Some(Ok(Ok(stream))) => return Ok(stream),
                Some(Ok(Err(error))) => last_error = error,
                Some(Err(_)) => {}
                None => return Err(last_error),
            },
            () = sleep(CONNECT_STAGGER), if untried.len() > 0 => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;

    use test_support::{PATIENCE, reserve_port};
    use tokio::net::TcpListener;

    use super::*;

    #[tokio::test]
    async fn a_closed_port_is_skipped_and_is_the_error_if_no_address_works() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let (open, closed) = (listener.local_addr().unwrap(), reserve_port(Ipv4Addr::LOCALHOST));
        assert_eq!(connect_any(&[closed, open], PATIENCE).await.unwrap().peer_addr().unwrap(), open);
        let error = connect_any(&[closed, closed], PATIENCE).await.unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::ConnectionRefused);
    }
}
