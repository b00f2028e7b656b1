//! The audit log. A thread writes JSON lines from a bounded queue, so a slow disk or reader never blocks a call.

use std::collections::HashSet;
use std::hash::{BuildHasher, Hash, RandomState};
use std::io::{self, Write};
use std::net::IpAddr;
use std::num::NonZeroU32;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicU64, AtomicUsize};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::{Duration, Instant};

use holdfast_access::TokenBucket;
use parking_lot::Mutex;
use serde_json::{Value, json};
use tokio::sync::oneshot;

use super::audit_output::Output;

/// The limit of the queue, in bytes. Lines of low priority get half of it.
const QUEUE_BYTES_MAX: usize = 2 << 20;
/// How many refusals of one address are written per second.
const REFUSALS_PER_S: NonZeroU32 = NonZeroU32::new(1_000).expect("the rate is not zero");
/// Addresses are hashed to this many buckets, so that unauthenticated clients cannot fill the memory.
const ADDRESS_BUCKETS: usize = 256;
/// How many things [`AuditLog::is_new`] remembers.
const SEEN_MAX: usize = 100_000;
/// How often dropped lines are reported.
const REPORT_INTERVAL: Duration = Duration::from_secs(5);
const FLUSH_TIMEOUT: Duration = Duration::from_secs(1);

/// What is audited, and where to. A node without certificates and without an access policy audits only if one of the two
/// options is set.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AuditConfig {
    /// None counts as [`AuditLevel::Security`].
    pub level: Option<AuditLevel>,
    /// None means standard error.
    pub file: Option<PathBuf>,
}

/// Which lines the audit log has.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AuditLevel {
    /// Refusals, calls that need `operate` or `admin`, new access policies, and the first call with each identity token.
    Security,
    /// Also grants and endings.
    All,
}

/// Which lines are dropped first. A flood of refusals or grants must not hide what an operator does.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Priority {
    Low,
    High,
}

/// Queues audit lines. Its thread ends when it is dropped.
#[derive(Debug)]
pub struct AuditLog {
    /// None if neither `audit` nor `audit_file` is set.
    pub(crate) level: Option<AuditLevel>,
    shared: Arc<Shared>,
    queue: mpsc::Sender<Message>,
    by_address: Vec<Mutex<TokenBucket>>,
    seen: Mutex<HashSet<u64>>,
    hasher: RandomState,
    started: Instant,
}

#[derive(Debug, Default)]
struct Shared {
    node_id: u64,
    queued_bytes: AtomicUsize,
    dropped: AtomicU64,
}

enum Message {
    Line(String),
    /// The sender is dropped when all earlier lines are written.
    Flush(oneshot::Sender<()>),
}

impl AuditLog {
    /// Opens the output and starts the thread.
    ///
    /// # Errors
    /// The file cannot be opened.
    pub fn open(node_id: u64, config: &AuditConfig) -> io::Result<Self> {
        let level = config.level.or(config.file.as_ref().map(|_| AuditLevel::Security));
        Self::start(node_id, level, Output::open(config.file.clone())?)
    }

    fn start(
        node_id: u64,
        level: Option<AuditLevel>,
        output: impl Write + Send + 'static,
    ) -> io::Result<Self> {
        let shared = Arc::new(Shared { node_id, ..Shared::default() });
        let ((queue, messages), writer) = (mpsc::channel(), shared.clone());
        std::thread::Builder::new().name("audit".into()).spawn(move || writer.drain(&messages, output))?;
        let by_address = (0..ADDRESS_BUCKETS).map(|_| Mutex::new(TokenBucket::new(REFUSALS_PER_S))).collect();
        Ok(Self {
            level,
            shared,
            queue,
            by_address,
            seen: Mutex::default(),
            hasher: RandomState::new(),
            started: Instant::now(),
        })
    }

    /// Queues one line, or counts it as dropped. `fields` is an object.
    pub(crate) fn write(&self, event: &str, priority: Priority, fields: Value) {
        let line = self.shared.line(event, fields);
        let limit = match priority {
            Priority::Low => QUEUE_BYTES_MAX / 2,
            Priority::High => QUEUE_BYTES_MAX,
        };
        let len = line.len();
        if self.shared.queued_bytes.fetch_add(len, Relaxed) + len > limit
            || self.queue.send(Message::Line(line)).is_err()
        {
            self.shared.queued_bytes.fetch_sub(len, Relaxed);
            self.count_dropped(1);
        }
    }

    /// Queues the audit line for a rejected request, subject to a rate limit per client address.
    pub(crate) fn write_refusal(&self, event: &str, address: Option<IpAddr>, fields: impl FnOnce() -> Value) {
        let bucket = &self.by_address[self.hasher.hash_one(address) as usize % ADDRESS_BUCKETS];
        let taken = bucket.lock().take(self.started.elapsed());
        match taken {
            Ok(()) => self.write(event, Priority::Low, fields()),
            Err(_) => self.count_dropped(1),
        }
    }

    /// Whether `what` is seen for the first time. The set is cleared when it is full.
    pub(crate) fn is_new(&self, what: impl Hash) -> bool {
        let mut seen = self.seen.lock();
        if seen.len() >= SEEN_MAX {
            seen.clear();
        }
        seen.insert(self.hasher.hash_one(what))
    }

    pub(super) fn count_dropped(&self, lines: u64) {
        self.shared.dropped.fetch_add(lines, Relaxed);
    }

    /// How many lines were dropped since the start.
    pub(crate) fn dropped(&self) -> u64 {
        self.shared.dropped.load(Relaxed)
    }

    /// Waits until the queue is written, for a limited time.
    pub(crate) async fn flush(&self) {
        let (done, flushed) = oneshot::channel();
        if self.queue.send(Message::Flush(done)).is_ok()
            && tokio::time::timeout(FLUSH_TIMEOUT, flushed).await.is_err()
        {
            tracing::warn!("the last audit lines were not written in time");
        }
    }
}

impl Shared {
    fn line(&self, event: &str, mut fields: Value) -> String {
        fields["time"] = crate::timestamp::rfc_3339_now().into();
        fields["target"] = "audit".into();
        fields["node"] = self.node_id.into();
        fields["event"] = event.into();
        format!("{fields}\n")
    }

    fn drain(&self, messages: &mpsc::Receiver<Message>, mut output: impl Write) {
        let (mut reported, mut reported_at, mut last_error) = (0, Instant::now(), None);
        loop {
            match messages.recv_timeout(REPORT_INTERVAL) {
                Ok(Message::Line(line)) => {
                    if let Err(error) = output.write_all(line.as_bytes()) {
                        self.dropped.fetch_add(1, Relaxed);
                        last_error = Some(error.to_string());
                    }
                    self.queued_bytes.fetch_sub(line.len(), Relaxed);
                }
                Ok(Message::Flush(done)) => drop(done),
                Err(RecvTimeoutError::Timeout) => {}
                Err(RecvTimeoutError::Disconnected) => return,
            }
            let count = self.dropped.load(Relaxed) - reported;
            if count > 0 && reported_at.elapsed() >= REPORT_INTERVAL {
                tracing::warn!(count, error = last_error.take(), "audit lines were dropped");
                // If this write fails too, the warning and the metric remain.
                let _ = output.write_all(self.line("dropped", json!({"count": count})).as_bytes());
                (reported, reported_at) = (reported + count, Instant::now());
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_blocked_output_drops_and_counts_lines_but_keeps_room_for_operators() {
        let (reader, writer) = io::pipe().unwrap();
        let log = AuditLog::start(1, None, writer).unwrap();
        let fields = json!({"lock": "x".repeat(10_000)});
        for _ in 0..400 {
            log.write("refused", Priority::Low, fields.clone());
        }
        log.write("privileged", Priority::High, fields);
        let dropped = log.dropped();
        drop(log);
        let written = io::read_to_string(reader).unwrap();
        assert!(dropped > 0 && written.contains("privileged"));
        assert_eq!(written.matches("refused").count() as u64 + dropped, 400);
    }
}
