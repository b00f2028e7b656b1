//! Host name lookups.

mod background;
#[cfg(all(target_os = "linux", target_env = "gnu"))]
mod static_glibc;

use std::io;
use std::net::{SocketAddr, ToSocketAddrs};

pub use self::background::resolve_host_in_background;

/// Returns the addresses of `host` in the order of the system's resolver. Blocks until the resolver responds or gives up.
///
/// After [`disable_nss_modules`], a lookup may run `getent` as a child process.
///
/// # Errors
///
/// Fails if the name is unknown or no name server responds.
pub fn resolve_host(host: &str, port: u16) -> io::Result<Vec<SocketAddr>> {
    let in_process = || Ok((host, port).to_socket_addrs()?.collect());
    #[cfg(all(target_os = "linux", target_env = "gnu"))]
    if let Some(resolver) = static_glibc::Resolver::installed() {
        return resolver.resolve(host, port, in_process);
    }
    in_process()
}

/// Stops glibc from loading the host's name service (NSS) modules, which can crash a statically linked binary.
/// [`resolve_host`] then uses these modules through `getent`. With another C library, this does nothing.
///
/// This changes the whole process, so only the `main` function of a static binary calls it, before it starts a thread.
///
/// # Errors
///
/// Fails if glibc cannot load `/etc/nsswitch.conf`. The modules are then still enabled, so the process must exit.
pub fn disable_nss_modules() -> io::Result<()> {
    #[cfg(all(target_os = "linux", target_env = "gnu"))]
    static_glibc::Resolver::install()?;
    Ok(())
}
