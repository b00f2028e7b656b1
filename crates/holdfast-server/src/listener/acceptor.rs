//! Accepts TCP connections, also while the process is out of file descriptors.

use std::fs::File;
use std::io;
use std::time::Duration;

use socket2::{SockRef, TcpKeepalive};
use tokio::net::TcpStream;
use tokio::time::Instant;

use super::connection::PortKind;
use super::sockets::ClientListeners;

/// The first and the longest pause after `accept` has failed.
const BACKOFF: (Duration, Duration) = (Duration::from_millis(10), Duration::from_secs(1));

/// Failures of `accept` are logged at most this often.
const LOG_INTERVAL: Duration = Duration::from_secs(10);

/// TCP keepalive detects a dead client machine after 10 + 3 * 5 seconds.
pub(crate) const KEEPALIVE_TIME: Duration = Duration::from_secs(10);
const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(5);
const KEEPALIVE_RETRIES: u32 = 3;
/// A client that stops reading its response is disconnected after this time, which matches the keepalive timeout.
const UNREAD_TIMEOUT: Duration = Duration::from_secs(25);
/// How much the kernel queues for an HTTP client that is not reading. It counts towards the node's memory limit.
const UNSENT_BYTES_MAX: u32 = 16 << 10;

/// Accepts clients and retries after errors.
pub(super) struct Acceptor {
    listeners: ClientListeners,
    /// The next pause. None if the last `accept` succeeded.
    pause: Option<Duration>,
    /// A reserved descriptor. It is closed to accept one more client, so that an operator can still ask what is
    /// wrong.
    spare: Option<File>,
    logged_at: Option<Instant>,
}

impl Acceptor {
    pub(super) fn new(listeners: ClientListeners) -> Self {
        Self { listeners, pause: None, spare: spare(), logged_at: None }
    }

    pub(super) fn close(&mut self, port: PortKind) {
        self.listeners.close(port);
    }

    /// Tries to restore the reserved descriptor. Returns true if that fails.
    pub(super) fn is_out_of_descriptors(&mut self) -> bool {
        if self.spare.is_none() {
            self.spare = spare();
        }
        self.spare.is_none()
    }

    /// Accepts the next client. Cancel-safe.
    pub(super) async fn next(&mut self) -> (TcpStream, PortKind) {
        loop {
            match self.listeners.accept().await {
                Ok((stream, port)) => {
                    if !self.is_out_of_descriptors() {
                        self.pause = None;
                    }
                    set_socket_options(&stream, port);
                    return (stream, port);
                }
                Err(error) if is_about_descriptors(&error) && self.spare.take().is_some() => {
                    self.log_failure(&error)
                }
                Err(error) if is_about_one_connection(&error) => {}
                Err(error) => self.wait_after(&error).await,
            }
        }
    }

    async fn wait_after(&mut self, error: &io::Error) {
        self.log_failure(error);
        let pause = self.pause.unwrap_or(BACKOFF.0);
        self.pause = Some((pause * 2).min(BACKOFF.1));
        tokio::time::sleep(pause).await;
    }

    fn log_failure(&mut self, error: &io::Error) {
        if self.logged_at.is_none_or(|logged_at| logged_at.elapsed() >= LOG_INTERVAL) {
            self.logged_at = Some(Instant::now());
            tracing::warn!(%error, "temporarily unable to accept new connections; closing idle ones");
        }
    }
}

fn set_socket_options(stream: &TcpStream, port: PortKind) {
    let keepalive = TcpKeepalive::new()
        .with_time(KEEPALIVE_TIME)
        .with_interval(KEEPALIVE_INTERVAL)
        .with_retries(KEEPALIVE_RETRIES);
    let socket = SockRef::from(stream);
    let result = stream.set_nodelay(true).and_then(|()| socket.set_tcp_keepalive(&keepalive));
    let result = result.and_then(|()| holdfast_os::set_unacknowledged_timeout(&socket, UNREAD_TIMEOUT));
    let result = result.and_then(|()| match port {
        PortKind::Http => holdfast_os::set_unsent_limit(&socket, UNSENT_BYTES_MAX),
        // A Redis client may send a long pipeline before it reads any reply.
        PortKind::Health | PortKind::Redis | PortKind::Sentinel => Ok(()),
    });
    if let Err(error) = result {
        tracing::debug!(%error, "cannot set the socket options of a connection");
    }
}

fn spare() -> Option<File> {
    File::open("/dev/null").ok()
}

fn is_about_descriptors(error: &io::Error) -> bool {
    matches!(error.raw_os_error(), Some(libc::EMFILE | libc::ENFILE))
}

/// Whether the client disconnected before it was accepted, which does not affect the next one.
fn is_about_one_connection(error: &io::Error) -> bool {
    use io::ErrorKind::{ConnectionAborted, ConnectionRefused, ConnectionReset};
    matches!(error.kind(), ConnectionAborted | ConnectionRefused | ConnectionReset)
}

#[cfg(test)]
mod tests {
    use std::fs::File;
    use std::os::fd::AsRawFd;

    use super::*;

    fn limit() -> libc::rlimit {
        let mut limit = libc::rlimit { rlim_cur: 0, rlim_max: 0 };
        // SAFETY: the pointer is valid for the whole call.
        assert_eq!(unsafe { libc::getrlimit(libc::RLIMIT_NOFILE, &raw mut limit) }, 0);
        limit
    }

    fn set_limit(limit: libc::rlimit) {
        // SAFETY: the pointer is valid for the whole call.
        assert_eq!(unsafe { libc::setrlimit(libc::RLIMIT_NOFILE, &raw const limit) }, 0);
    }

    #[tokio::test(start_paused = true)]
    async fn a_client_is_accepted_once_there_are_descriptors_again() {
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let connect = || std::net::TcpStream::connect(listener.local_addr().unwrap()).unwrap();
        let _clients = [connect(), connect()];
        let mut acceptor = Acceptor::new(ClientListeners::new(PortKind::Http, [listener]).unwrap());
        let full = limit();
        // The lowest descriptor that is free: all below are in use.
        let free = File::open("/dev/null").unwrap().as_raw_fd();
        set_limit(libc::rlimit { rlim_cur: free.try_into().unwrap(), ..full });
        let one = tokio::time::timeout(Duration::from_secs(60), acceptor.next()).await;
        let other = tokio::time::timeout(Duration::from_secs(60), acceptor.next()).await;
        set_limit(full);
        assert!(one.is_ok(), "one client is let in with what was kept for that");
        assert!(other.is_err(), "no descriptor was left");
        assert_eq!(acceptor.pause, Some(BACKOFF.1));
        acceptor.next().await;
        assert!(!acceptor.is_out_of_descriptors());
    }
}
