//! A connection whose ClientHello is complete, while it waits for a handshake thread.

use std::future::poll_fn;
use std::sync::{Arc, Mutex, PoisonError};
use std::task::{Poll, ready};

use futures_util::FutureExt;
use tokio::io::{Interest, ReadBuf};
use tokio::net::TcpStream;
use tokio::time::Instant;
use tokio_rustls::StartHandshake;

use super::connection::Connection;
use crate::tls::{QueueWait, Transport};

/// The first byte of a TLS alert. Some clients send one before they close the connection.
const ALERT: u8 = 21;

/// The connection's task watches the socket until a handshake thread takes it.
pub(super) struct QueuedHello {
    waiting: Mutex<Option<(StartHandshake<TcpStream>, QueueWait)>>,
    connection: Arc<Connection>,
}

impl QueuedHello {
    pub(super) fn new(
        hello: StartHandshake<TcpStream>,
        connection: &Arc<Connection>,
        transport: &Transport,
    ) -> Self {
        connection.set_queued_since(Some(Instant::now()));
        Self {
            waiting: Mutex::new(Some((hello, QueueWait::begin(&transport.metrics)))),
            connection: connection.clone(),
        }
    }

    /// Ends the wait. Returns `None` if the client has given up.
    pub(super) fn take(&self) -> Option<StartHandshake<TcpStream>> {
        self.connection.set_queued_since(None);
        let (hello, _wait) = self.waiting.lock().unwrap_or_else(PoisonError::into_inner).take()?;
        let readiness = hello.io.ready(Interest::READABLE).now_or_never();
        readiness.is_none_or(|ready| ready.is_ok_and(|ready| !ready.is_read_closed())).then_some(hello)
    }

    /// Resolves if the client gives up during the wait. If other bytes follow the hello, only [`Self::take`] notices.
    pub(super) async fn abandoned(&self) {
        poll_fn(|cx| {
            let waiting = self.waiting.lock().unwrap_or_else(PoisonError::into_inner);
            let Some((hello, _)) = &*waiting else { return Poll::Pending };
            let mut next = [0];
            match ready!(hello.io.poll_peek(cx, &mut ReadBuf::new(&mut next))) {
                Ok(1) if next != [ALERT] => Poll::Pending,
                Ok(_) | Err(_) => Poll::Ready(()),
            }
        })
        .await;
    }
}
