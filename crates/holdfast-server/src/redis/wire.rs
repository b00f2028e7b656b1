//! Buffered I/O for one connection.
//!
//! Reading and writing continue while commands run. This detects disconnects, and supports clients that send a whole
//! pipeline before they read any reply.

use std::future::poll_fn;
use std::pin::{Pin, pin};
use std::task::{Context, Poll, ready};
use std::time::Duration;

use bytes::{Buf, BytesMut};
use holdfast_service::redis::UnreadBytes;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::time::{Instant, Sleep, sleep, timeout};

use crate::listener::ClientStream;

const READ_BYTES: usize = 8 << 10;
/// How much is read ahead while a command runs.
const READ_AHEAD_BYTES_MAX: usize = 64 << 10;
/// Unread replies up to this size do not count towards the node's limit.
const UNREAD_BYTES_FREE: usize = 16 << 10;
/// The limit for a connection's unread replies. Further commands wait until the client reads.
pub(super) const UNREAD_BYTES_MAX: usize = 4 << 20;
/// While the node is at its limit for unread replies, a client that stalls for this long is disconnected.
const STALL_TIMEOUT: Duration = Duration::from_secs(2);
/// How long to wait for a client to read some of its replies.
const WRITE_TIMEOUT: Duration = Duration::from_secs(5);
/// How long a refused client may go on sending. Closing earlier would reset the connection and hide the error.
const LINGER: Duration = Duration::from_secs(2);

pub(super) struct Wire<'a, S> {
    stream: S,
    pub(super) input: BytesMut,
    pub(super) output: BytesMut,
    /// Bytes have arrived that the parser has not seen.
    pub(super) has_new_input: bool,
    /// The client has closed its sending side. It may still be reading.
    pub(super) is_input_closed: bool,
    /// Replies can no longer be delivered.
    pub(super) is_broken: bool,
    /// The arrival time of the oldest unparsed input.
    pub(super) arrived: Instant,
    /// The last read filled the buffer, so more input is probably already waiting in the socket.
    is_behind: bool,
    /// A timer that runs while the client is not reading a large reply.
    stall: Option<Pin<Box<Sleep>>>,
    needs_flush: bool,
    unread_total: &'a UnreadBytes,
    /// This connection's part of `unread_total`.
    unread_counted: usize,
}

impl<'a, S: ClientStream> Wire<'a, S> {
    pub(super) fn new(stream: S, unread_total: &'a UnreadBytes) -> Self {
        Self {
            stream,
            input: BytesMut::new(),
            output: BytesMut::new(),
            has_new_input: false,
            is_input_closed: false,
            is_broken: false,
            arrived: Instant::now(),
            is_behind: false,
            stall: None,
            needs_flush: false,
            unread_total,
            unread_counted: 0,
        }
    }

    /// Writes pending output until new input arrives or the input closes. Cancel-safe.
    pub(super) async fn next_input(&mut self) {
        poll_fn(|cx| {
            let _ = self.poll_write(cx);
            match self.has_new_input || self.is_input_closed {
                true => Poll::Ready(()),
                false => self.poll_read(cx),
            }
        })
        .await;
    }

    /// Like [`Self::next_input`], but also returns when all output is written. Cancel-safe.
    pub(super) async fn next_input_or_written(&mut self) {
        poll_fn(|cx| {
            let written = self.poll_write(cx);
            match self.has_new_input || self.is_input_closed || self.poll_read(cx).is_ready() {
                true => Poll::Ready(()),
                false => written,
            }
        })
        .await;
    }

    /// Writes pending output and reads ahead until the client closes its sending side. Cancel-safe.
    pub(super) async fn input_closed(&mut self) {
        poll_fn(|cx| {
            let _ = self.poll_write(cx);
            while !self.is_input_closed {
                if self.input.len() >= READ_AHEAD_BYTES_MAX {
                    return Poll::Pending;
                }
                ready!(self.poll_read(cx));
            }
            Poll::Ready(())
        })
        .await;
    }

    /// Whether the client has read enough of its replies for one more command to run.
    pub(super) fn has_room(&mut self) -> bool {
        self.count_unread();
        self.unread_counted == 0 || (self.output.len() < UNREAD_BYTES_MAX && !self.unread_total.is_full())
    }

    /// Writes until the next command may run. Returns `false` if the client stops reading.
    pub(super) async fn make_room(&mut self) -> bool {
        while !self.has_room() {
            let before = self.output.len();
            let progress = poll_fn(|cx| {
                let _ = self.poll_write(cx);
                if self.output.len() < before { Poll::Ready(()) } else { Poll::Pending }
            });
            if timeout(WRITE_TIMEOUT, progress).await.is_err() {
                return false;
            }
        }
        true
    }

    /// Writes the last replies while the client reads them, and discards what the client still sends.
    pub(super) async fn close(&mut self) {
        loop {
            let before = self.output.len();
            let written = poll_fn(|cx| {
                let _ = self.poll_discard(cx);
                self.poll_write(cx)
            });
            if timeout(WRITE_TIMEOUT, written).await.is_ok() || self.output.len() == before {
                break;
            }
        }
        let _ = timeout(LINGER, self.stream.shutdown()).await;
    }

    /// After [`Self::close`], waits for a refused client to stop sending.
    pub(super) async fn linger(&mut self) {
        let _ = timeout(LINGER, poll_fn(|cx| self.poll_discard(cx))).await;
    }

    fn poll_discard(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        while !self.is_input_closed {
            self.input.clear();
            ready!(self.poll_read(cx));
        }
        Poll::Ready(())
    }

    fn poll_read(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        if self.input.capacity() - self.input.len() < READ_BYTES / 4 {
            self.input.reserve(READ_BYTES);
        }
        let was_behind = std::mem::take(&mut self.is_behind);
        let read = ready!(pin!(self.stream.read_buf(&mut self.input)).poll(cx));
        match read {
            Ok(0) => self.is_input_closed = true,
            Ok(_) => {
                if !was_behind && !self.has_new_input {
                    self.arrived = Instant::now();
                }
                self.is_behind = self.input.len() == self.input.capacity();
                self.has_new_input = true;
            }
            Err(_) => (self.is_input_closed, self.is_broken) = (true, true),
        }
        Poll::Ready(())
    }

    /// Ready when all output is written, or the connection is broken.
    fn poll_write(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        while !self.output.is_empty() && !self.is_broken {
            self.count_unread();
            match Pin::new(&mut self.stream).poll_write(cx, &self.output) {
                Poll::Ready(Ok(written @ 1..)) => self.output.advance(written),
                Poll::Ready(Ok(0) | Err(_)) => self.is_broken = true,
                Poll::Pending => {
                    ready!(self.poll_stalled(cx));
                    self.is_broken = true;
                    self.is_input_closed = true;
                    self.input.clear();
                }
            }
            self.stall = None;
            self.needs_flush = true;
        }
        if self.is_broken {
            self.output = BytesMut::new();
            self.count_unread();
            return Poll::Ready(());
        }
        if self.needs_flush {
            self.is_broken |= ready!(Pin::new(&mut self.stream).poll_flush(cx)).is_err();
            self.needs_flush = false;
            self.count_unread();
            if self.output.try_reclaim(UNREAD_BYTES_FREE) {
                self.output = BytesMut::new(); // An idle connection keeps no large buffer.
            }
        }
        Poll::Ready(())
    }

    /// Ready when the client has read nothing for too long, and other clients need the memory of its replies.
    fn poll_stalled(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        while self.unread_counted > 0 {
            ready!(self.stall.get_or_insert_with(|| Box::pin(sleep(STALL_TIMEOUT))).as_mut().poll(cx));
            if self.unread_total.is_full() {
                return Poll::Ready(());
            }
            self.stall = None;
        }
        Poll::Pending
    }

    /// The buffer keeps its memory until all of it is written, so the count falls only then.
    fn count_unread(&mut self) {
        let mut unread = self.output.len().saturating_sub(UNREAD_BYTES_FREE);
        if !self.output.is_empty() {
            unread = unread.max(self.unread_counted);
        }
        if unread != self.unread_counted {
            self.unread_total.replace(std::mem::replace(&mut self.unread_counted, unread), unread);
        }
    }
}

impl<S> Drop for Wire<'_, S> {
    fn drop(&mut self) {
        self.unread_total.replace(self.unread_counted, 0);
    }
}
