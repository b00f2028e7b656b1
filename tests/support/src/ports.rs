//! Reserves ports, so that they stay available while no server is listening.

use std::net::{IpAddr, SocketAddr};

use tokio::net::TcpSocket;

/// Reserves a port, so that Linux does not assign it to another socket until this process exits.
///
/// It refuses connections until a server binds it with `SO_REUSEADDR`, as `TcpListener` does.
///
/// # Panics
/// If `host` has no free port.
pub fn reserve_port(host: impl Into<IpAddr>) -> SocketAddr {
    let host = host.into();
    let socket = if host.is_ipv4() { TcpSocket::new_v4() } else { TcpSocket::new_v6() };
    let socket = socket.expect("the process may open a socket");
    socket.set_reuseaddr(true).expect("every socket has this option");
    socket.bind((host, 0).into()).expect("the host has a free port");
    let address = socket.local_addr().expect("it is bound");
    std::mem::forget(socket);
    address
}

#[cfg(test)]
mod tests {
    use std::net::{Ipv4Addr, TcpListener, TcpStream};

    use super::*;

    #[test]
    fn a_reserved_port_is_not_assigned_to_another_listener_while_unbound() {
        let reserved = [(); 100].map(|()| reserve_port(Ipv4Addr::LOCALHOST));
        for address in reserved {
            drop(TcpListener::bind(address).unwrap());
        }
        for _ in 0..1_000 {
            let other = TcpListener::bind("127.0.0.1:0").unwrap();
            assert!(!reserved.contains(&other.local_addr().unwrap()));
        }
        assert!(TcpStream::connect(reserved[0]).is_err());
        let _listener = TcpListener::bind(reserved[0]).unwrap();
        assert!(TcpStream::connect(reserved[0]).is_ok());
    }
}
