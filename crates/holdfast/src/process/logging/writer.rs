//! Writes a node's log to standard error without ever blocking the node.
//!
//! A separate thread writes the lines, from a queue with a limit. A line is dropped and counted if the queue is full,
//! because standard error is not being read, or if it cannot be written, because the disk is full or the reader has
//! gone.

use std::collections::VecDeque;
use std::io::{self, ErrorKind, Write};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tracing_subscriber::fmt::MakeWriter;

/// The maximum size of the queue, in bytes.
const WAITING_MAX: usize = 4 * 1024 * 1024;
/// How long to spend flushing the queue when the process exits.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(1);
/// Pause before the next try if standard error is non-blocking and full.
const FULL_PAUSE: Duration = Duration::from_millis(10);

/// Puts lines into the queue. Cheap to clone.
#[derive(Clone, Debug)]
pub(super) struct LogWriter(Arc<Shared>);

#[derive(Debug)]
struct Shared {
    queue: Mutex<Queue>,
    /// Notified when the queue changes.
    changed: Condvar,
    /// Called for each line that is dropped.
    count_lost: fn(u64),
}

#[derive(Debug, Default)]
struct Queue {
    lines: VecDeque<Vec<u8>>,
    bytes: usize,
    is_writing: bool,
}

/// On drop, waits until the queue is written, or for [`FLUSH_TIMEOUT`].
#[derive(Debug)]
pub(super) struct FlushOnDrop(LogWriter);

impl LogWriter {
    /// Starts the thread that writes to `out`.
    pub(super) fn start(
        out: impl Write + Send + 'static,
        count_lost: fn(u64),
    ) -> io::Result<(Self, FlushOnDrop)> {
        let shared = Shared { queue: Mutex::default(), changed: Condvar::new(), count_lost };
        let writer = Self(Arc::new(shared));
        let drained = writer.clone();
        std::thread::Builder::new().name("log".into()).spawn(move || drained.0.drain(out))?;
        Ok((writer.clone(), FlushOnDrop(writer)))
    }
}

impl Shared {
    fn queue(&self) -> MutexGuard<'_, Queue> {
        self.queue.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn push(&self, line: &[u8]) {
        let mut queue = self.queue();
        if queue.bytes + line.len() > WAITING_MAX {
            drop(queue);
            return (self.count_lost)(1);
        }
        queue.bytes += line.len();
        queue.lines.push_back(line.to_vec());
        self.changed.notify_all();
    }

    fn drain(&self, out: impl Write) {
        let mut out = Lines { out, is_torn: false };
        loop {
            let line = self.next();
            if out.write(&line).is_err() {
                (self.count_lost)(1);
            }
            self.queue().is_writing = false;
            self.changed.notify_all();
        }
    }

    fn next(&self) -> Vec<u8> {
        let queue = self.changed.wait_while(self.queue(), |queue| queue.lines.is_empty());
        let mut queue = queue.unwrap_or_else(PoisonError::into_inner);
        let line = queue.lines.pop_front().expect("the queue is not empty");
        queue.bytes -= line.len();
        queue.is_writing = true;
        line
    }
}

/// Writes whole lines. A line that follows a partly written one starts on a new line.
struct Lines<W> {
    out: W,
    is_torn: bool,
}

impl<W: Write> Lines<W> {
    fn write(&mut self, line: &[u8]) -> io::Result<()> {
        if self.is_torn {
            self.write_all(b"\n")?;
            self.is_torn = false;
        }
        self.write_all(line)
    }

    fn write_all(&mut self, mut bytes: &[u8]) -> io::Result<()> {
        while !bytes.is_empty() {
            match self.out.write(bytes) {
                Ok(0) => return Err(ErrorKind::WriteZero.into()),
                Ok(len) => {
                    bytes = &bytes[len..];
                    self.is_torn = !bytes.is_empty();
                }
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                Err(error) if error.kind() == ErrorKind::WouldBlock => std::thread::sleep(FULL_PAUSE),
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }
}

impl Drop for FlushOnDrop {
    fn drop(&mut self) {
        let shared = &self.0.0;
        let is_busy = |queue: &mut Queue| queue.is_writing || !queue.lines.is_empty();
        // Lines still queued after the timeout are lost.
        let _ = shared.changed.wait_timeout_while(shared.queue(), FLUSH_TIMEOUT, is_busy);
    }
}

impl<'a> MakeWriter<'a> for LogWriter {
    type Writer = Self;

    fn make_writer(&'a self) -> Self {
        self.clone()
    }
}

/// `tracing` writes one whole line at a time.
impl Write for LogWriter {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        self.0.push(line);
        Ok(line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::net::UnixStream;
    use std::sync::atomic::{AtomicU64, Ordering};
    use std::sync::mpsc;

    use super::*;

    fn ignore(_: u64) {}

    #[test]
    fn every_line_is_written_in_order_before_the_end() {
        let (out, sent) = mpsc::channel();
        struct Out(mpsc::Sender<Vec<u8>>);
        impl Write for Out {
            fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
                self.0.send(bytes.to_vec()).map(|()| bytes.len()).map_err(io::Error::other)
            }
            fn flush(&mut self) -> io::Result<()> {
                Ok(())
            }
        }
        let (mut writer, flush) = LogWriter::start(Out(out), ignore).unwrap();
        for n in 0..1_000 {
            writeln!(writer, "{n}").unwrap();
        }
        drop(flush);
        let sent: Vec<_> = sent.try_iter().flatten().collect();
        let expected: String = (0..1_000).map(|n| format!("{n}\n")).collect();
        assert_eq!(String::from_utf8(sent).unwrap(), expected);
    }

    #[test]
    fn unread_log_lines_never_block_and_are_counted() {
        static LOST: AtomicU64 = AtomicU64::new(0);
        fn count(lines: u64) {
            LOST.fetch_add(lines, Ordering::Relaxed);
        }
        let (out, _never_read) = UnixStream::pair().unwrap();
        let (mut writer, _flush) = LogWriter::start(out, count).unwrap();
        let line = vec![b'x'; WAITING_MAX / 64];
        for _ in 0..256 {
            writer.write_all(&line).unwrap();
        }
        assert!(LOST.load(Ordering::Relaxed) >= 128, "{LOST:?}");
    }

    #[test]
    fn the_line_after_a_partial_write_starts_on_a_new_line() {
        /// A fake disk with limited space.
        struct Disk(usize, Vec<u8>);
        impl Write for Disk {
            fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
                if self.0 == 0 {
                    return Err(ErrorKind::StorageFull.into());
                }
                let len = self.0.min(bytes.len());
                self.0 -= len;
                self.1.extend_from_slice(&bytes[..len]);
                Ok(len)
            }
            fn flush(&mut self) -> io::Result<()> {
                Ok(())
            }
        }
        let mut lines = Lines { out: Disk(6, Vec::new()), is_torn: false };
        lines.write(b"one\n").unwrap();
        assert!(lines.write(b"two\n").is_err());
        assert!(lines.write(b"three\n").is_err());
        lines.out.0 = 100;
        lines.write(b"four\n").unwrap();
        assert_eq!(lines.out.1, b"one\ntw\nfour\n");
    }
}
