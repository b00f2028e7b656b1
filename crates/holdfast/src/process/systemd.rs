//! systemd's notify protocol, `sd_notify(3)`.
//!
//! Without `NOTIFY_SOCKET` nothing is sent.

use std::convert::Infallible;
use std::ffi::OsStr;
use std::io;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::net::SocketAddr;
use std::time::Duration;

use tokio::net::UnixDatagram;

/// The polling interval for the node's status.
const STATUS_EVERY: Duration = Duration::from_secs(1);

/// The socket of the service manager, if there is one.
pub(crate) struct ServiceManager {
    socket: Option<UnixDatagram>,
    /// The service manager's watchdog timeout.
    watchdog: Option<Duration>,
}

impl ServiceManager {
    /// Connects as the environment says, inside a runtime.
    pub(crate) fn of_this_process() -> Self {
        let number = |name: &str| std::env::var(name).ok()?.parse::<u64>().ok();
        let is_meant = number("WATCHDOG_PID").is_none_or(|pid| pid == u64::from(std::process::id()));
        let watchdog =
            number("WATCHDOG_USEC").filter(|usec| is_meant && *usec > 0).map(Duration::from_micros);
        let name = std::env::var_os("NOTIFY_SOCKET").filter(|name| !name.is_empty());
        let socket = name.and_then(|name| {
            let connected = connect(&name);
            connected
                .inspect_err(|error| tracing::warn!(%error, ?name, "cannot connect to the service manager"))
                .ok()
        });
        Self { socket, watchdog }
    }

    /// Sends a status line.
    pub(crate) async fn send_status(&self, status: &str) {
        self.notify(&format!("STATUS={status}")).await;
    }

    /// Reports that the node is stopping.
    pub(crate) async fn report_stopping(&self) {
        self.notify("STOPPING=1").await;
    }

    /// Reports readiness, then each change of the status, and a watchdog ping after each successful liveness check.
    pub(crate) async fn report_status(
        &self,
        status: impl Fn() -> String,
        is_alive: impl AsyncFn(),
    ) -> Infallible {
        if self.socket.is_none() {
            std::future::pending::<!>().await;
        }
        let mut said = status();
        self.notify(&format!("READY=1\nSTATUS={said}")).await;
        let saying = async {
            loop {
                tokio::time::sleep(STATUS_EVERY).await;
                let now = status();
                if now != said {
                    self.send_status(&now).await;
                    said = now;
                }
            }
        };
        tokio::select! {
            never = saying => never,
            never = self.ping_watchdog(is_alive) => never,
        }
    }

    /// Sends three pings per watchdog timeout.
    async fn ping_watchdog(&self, is_alive: impl AsyncFn()) -> Infallible {
        let Some(span) = self.watchdog else { std::future::pending().await };
        loop {
            is_alive().await;
            self.notify("WATCHDOG=1").await;
            tokio::time::sleep(span / 3).await;
        }
    }

    /// Waits for room if the manager is behind, so that nothing gets lost.
    async fn notify(&self, state: &str) {
        let Some(socket) = &self.socket else { return };
        if let Err(error) = socket.send(state.as_bytes()).await {
            tracing::warn!(%error, state, "cannot notify the service manager");
        }
    }
}

/// A name that begins with `@` is one of the abstract namespace.
fn connect(name: &OsStr) -> io::Result<UnixDatagram> {
    let address = match name.as_bytes().strip_prefix(b"@") {
        Some(abstract_name) => holdfast_os::abstract_socket_address(abstract_name)?,
        None => SocketAddr::from_pathname(name)?,
    };
    let socket = std::os::unix::net::UnixDatagram::unbound()?;
    socket.connect_addr(&address)?;
    socket.set_nonblocking(true)?;
    UnixDatagram::from_std(socket)
}

#[cfg(test)]
mod tests {
    use std::cell::{Cell, RefCell};

    use super::*;

    const WATCHDOG: Duration = Duration::from_secs(30);

    /// A manager and its receiving socket.
    fn manager(watchdog: Option<Duration>) -> (ServiceManager, UnixDatagram) {
        let (socket, receiver) = UnixDatagram::pair().unwrap();
        (ServiceManager { socket: Some(socket), watchdog }, receiver)
    }

    /// All messages received so far.
    fn received(receiver: &UnixDatagram) -> Vec<String> {
        let mut buffer = [0; 1024];
        let mut received = Vec::new();
        while let Ok(len) = receiver.try_recv(&mut buffer) {
            received.push(String::from_utf8(buffer[..len].to_vec()).unwrap());
        }
        received
    }

    async fn run_reporting(
        manager: &ServiceManager,
        span: Duration,
        status: impl Fn() -> String,
        is_alive: impl AsyncFn(),
    ) {
        let run_reporting = manager.report_status(status, is_alive);
        assert!(tokio::time::timeout(span, run_reporting).await.is_err());
    }

    #[tokio::test(start_paused = true)]
    async fn a_live_node_pings_the_watchdog_three_times_per_timeout() {
        let (manager, receiver) = manager(Some(WATCHDOG));
        run_reporting(&manager, WATCHDOG * 2 - Duration::from_millis(1), || "serving".into(), async || {})
            .await;
        let received = received(&receiver);
        assert_eq!(received[0], "READY=1\nSTATUS=serving");
        assert_eq!(received[1..], ["WATCHDOG=1"; 6]);
    }

    #[tokio::test(start_paused = true)]
    async fn a_hung_node_does_not_ping_the_watchdog() {
        let (manager, receiver) = manager(Some(WATCHDOG));
        let is_stuck = Cell::new(true);
        let is_alive = async || {
            while is_stuck.get() {
                tokio::time::sleep(Duration::from_secs(1)).await; // Time is what is tested here.
            }
        };
        let check = async {
            tokio::time::sleep(WATCHDOG * 4).await; // As above.
            assert_eq!(received(&receiver), ["READY=1\nSTATUS=serving"]);
            is_stuck.set(false);
            tokio::time::sleep(Duration::from_secs(2)).await; // As above.
            assert_eq!(received(&receiver), ["WATCHDOG=1"]);
        };
        tokio::join!(run_reporting(&manager, WATCHDOG * 5, || "serving".into(), is_alive), check);
    }

    #[tokio::test(start_paused = true)]
    async fn a_changed_status_is_sent_even_while_the_node_hangs() {
        let (manager, receiver) = manager(Some(WATCHDOG));
        let standings = RefCell::new(["c", "b", "b", "b", "a", "a"].to_vec());
        let status = || {
            let mut standings = standings.borrow_mut();
            if standings.len() > 1 { standings.pop().unwrap().into() } else { standings[0].into() }
        };
        run_reporting(&manager, WATCHDOG, status, async || std::future::pending().await).await;
        assert_eq!(received(&receiver), ["READY=1\nSTATUS=a", "STATUS=b", "STATUS=c"]);
    }

    #[tokio::test(start_paused = true)]
    async fn liveness_is_not_checked_without_a_watchdog() {
        let (manager, receiver) = manager(None);
        run_reporting(&manager, WATCHDOG, || "serving".into(), async || panic!("nobody wants to know")).await;
        assert_eq!(received(&receiver).len(), 1);
    }
}
