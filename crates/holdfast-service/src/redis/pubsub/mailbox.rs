//! A subscriber's bounded queue of pending messages.
//!
//! All mailboxes share one copy of a message. A connection encodes only a few kilobytes ahead of its client, so the
//! backlog of a slow subscriber stays here.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::Relaxed;

use holdfast_redis::Reply;
use parking_lot::Mutex;
use tokio::sync::Notify;

/// The maximum size of one subscriber's backlog, as its client would receive it.
pub(crate) const BACKLOG_BYTES_MAX: usize = 8 << 20;
/// When all backlogs together take this much memory, each is limited to [`BACKLOG_MEMORY_MIN`].
const NODE_MEMORY_MAX: usize = 64 << 20;
const BACKLOG_MEMORY_MIN: usize = 128 << 10;
/// That limit doubles with each such amount that is still free, so the subscribers farthest behind are dropped first.
const NODE_MEMORY_STEP: usize = 2 << 20;
/// What the protocol adds to the channel, pattern and payload of a message.
const FRAMING_BYTES: usize = 32;
/// The memory of a message, beyond those three.
pub(super) const MESSAGE_OVERHEAD_BYTES: usize = 256;
/// The memory of a place in a queue: a pointer, spare capacity, and the smaller buffers that the queue has outgrown.
const PLACE_BYTES: usize = 24;

/// A message for one or more mailboxes. It counts towards the node's limit until it is dropped.
pub(crate) struct SharedMessage {
    push: Reply,
    /// The total length of its channel, pattern and payload.
    len: usize,
    node_memory: Arc<AtomicUsize>,
}

impl SharedMessage {
    pub(crate) fn new(push: Reply, len: usize, node_memory: &Arc<AtomicUsize>) -> Arc<Self> {
        node_memory.fetch_add(MESSAGE_OVERHEAD_BYTES + len, Relaxed);
        Arc::new(Self { push, len, node_memory: node_memory.clone() })
    }
}

impl Drop for SharedMessage {
    fn drop(&mut self) {
        self.node_memory.fetch_sub(MESSAGE_OVERHEAD_BYTES + self.len, Relaxed);
    }
}

pub(crate) struct Mailbox {
    backlog: Mutex<Backlog>,
    /// The memory of all mailboxes of the node, and of their messages.
    pub(crate) node_memory: Arc<AtomicUsize>,
    /// Notified when the mailbox is no longer empty, or is closed.
    pub(crate) filled: Notify,
}

#[derive(Default)]
struct Backlog {
    messages: VecDeque<Arc<SharedMessage>>,
    /// The sum of their lengths.
    len: usize,
    /// The error that follows the messages, after which the connection ends.
    closed: Option<Reply>,
}

impl Mailbox {
    pub(crate) fn new(node_memory: Arc<AtomicUsize>) -> Self {
        Self { backlog: Mutex::default(), node_memory, filled: Notify::new() }
    }

    pub(crate) fn push(&self, message: &Arc<SharedMessage>) {
        let mut backlog = self.backlog.lock();
        if backlog.closed.is_some() {
            return;
        }
        backlog.messages.push_back(message.clone());
        backlog.len += message.len;
        if let Some(limit) = backlog.exceeded_limit(self.node_memory.fetch_add(PLACE_BYTES, Relaxed)) {
            // The backlog is freed now, so that no other subscriber is dropped for the same memory.
            self.clear(&mut backlog);
            backlog.closed = Some(Reply::refusal(format!(
                "this subscriber is more than {limit} bytes behind, and will be disconnected"
            )));
        }
        if backlog.messages.len() <= 1 {
            self.filled.notify_one();
        }
    }

    pub(crate) fn close(&self, error: Reply) {
        self.backlog.lock().closed.get_or_insert(error);
        self.filled.notify_one();
    }

    pub(crate) fn backlog_len(&self) -> usize {
        self.backlog.lock().messages.len()
    }

    /// Takes the oldest messages until they fill `room` bytes. The last message of a closed mailbox is its error.
    pub(crate) fn take(&self, mut room: usize) -> Vec<Reply> {
        let mut backlog = self.backlog.lock();
        let mut taken = Vec::new();
        while room > 0
            && let Some(message) = backlog.messages.pop_front()
        {
            room = room.saturating_sub(FRAMING_BYTES + message.len);
            backlog.len -= message.len;
            taken.push(message.push.clone());
        }
        self.node_memory.fetch_sub(PLACE_BYTES * taken.len(), Relaxed);
        if backlog.messages.is_empty() {
            backlog.messages.shrink_to_fit();
            taken.extend(backlog.closed.clone());
        }
        taken
    }

    fn clear(&self, backlog: &mut Backlog) {
        self.node_memory.fetch_sub(PLACE_BYTES * std::mem::take(backlog).messages.len(), Relaxed);
    }
}

impl Backlog {
    fn exceeded_limit(&self, node_memory: usize) -> Option<usize> {
        let free_steps = NODE_MEMORY_MAX.saturating_sub(node_memory) / NODE_MEMORY_STEP;
        let memory_max = BACKLOG_MEMORY_MIN.saturating_mul(2_usize.saturating_pow(free_steps as u32));
        let size_with = |overhead: usize| self.len + overhead * self.messages.len();
        if size_with(FRAMING_BYTES) > BACKLOG_BYTES_MAX {
            return Some(BACKLOG_BYTES_MAX);
        }
        (size_with(MESSAGE_OVERHEAD_BYTES) > memory_max).then_some(memory_max)
    }
}

impl Drop for Mailbox {
    fn drop(&mut self) {
        self.clear(&mut self.backlog.lock());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn publish<'a>(mailboxes: impl IntoIterator<Item = &'a Mailbox>, len: usize, memory: &Arc<AtomicUsize>) {
        let message = SharedMessage::new(Reply::Null, len, memory);
        mailboxes.into_iter().for_each(|mailbox| mailbox.push(&message));
    }

    #[test]
    fn a_backlog_is_taken_in_parts_and_its_error_comes_last() {
        let memory = Arc::default();
        let mailbox = Mailbox::new(Arc::clone(&memory));
        (0..4).for_each(|_| publish([&mailbox], 1_000, &memory));
        mailbox.close(Reply::error("ERR closed"));
        assert_eq!([0, 1, 2_000].map(|room| mailbox.take(room).len()), [0, 1, 2]);
        assert_eq!(mailbox.take(1), [Reply::Null, Reply::error("ERR closed")]);
        assert_eq!(memory.load(Relaxed), 0);
    }

    #[test]
    fn a_message_for_many_subscribers_counts_once() {
        let memory = Arc::default();
        let mailboxes: Vec<_> = (0..1_000).map(|_| Mailbox::new(Arc::clone(&memory))).collect();
        (0..100).for_each(|_| publish(&mailboxes, 4_000, &memory));
        assert!(mailboxes.iter().all(|mailbox| mailbox.take(usize::MAX).len() == 100));
    }

    #[test]
    fn silent_subscribers_are_dropped_before_one_that_is_less_behind() {
        let memory = Arc::default();
        let reader = Mailbox::new(Arc::clone(&memory));
        let silent: Vec<_> = (0..50).map(|_| Mailbox::new(Arc::clone(&memory))).collect();
        for _ in 0..10 {
            for _ in 0..100 {
                silent.iter().chain([&reader]).for_each(|mailbox| publish([mailbox], 4_000, &memory));
                assert!(memory.load(Relaxed) <= NODE_MEMORY_MAX);
            }
            assert_eq!(reader.take(usize::MAX).len(), 100);
        }
        assert!(silent[0].take(0)[0].is_error());
        drop(silent);
        assert_eq!(memory.load(Relaxed), 0);
    }
}
