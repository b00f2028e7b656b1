//! Host name lookups.

use std::io;
use std::net::{SocketAddr, ToSocketAddrs};

/// Returns the addresses of `host` in the order of the system's resolver. Blocks until the resolver responds or gives up.
///
/// # Errors
///
/// Fails if the name is unknown or no name server responds.
pub fn resolve_host(host: &str, port: u16) -> io::Result<Vec<SocketAddr>> {
    Ok((host, port).to_socket_addrs()?.collect())
}
