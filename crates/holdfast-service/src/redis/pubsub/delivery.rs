//! Delivers published messages to this node's subscribers, yielding regularly to other tasks.
//!
//! Pattern matching can be expensive, so it has a separate queue that channel subscribers do not wait for.

use std::collections::VecDeque;
use std::convert::Infallible;
use std::sync::atomic::Ordering;

use bytes::Bytes;
use holdfast_redis::Reply;
use tokio::task::yield_now;

use super::channels::{Channels, Message, Topic};
use crate::redis::state::RedisService;

/// How much work to do before yielding.
const SLICE_WORK: u64 = 64_000;
/// The maximum size of the pattern queue.
const QUEUE_BYTES_MAX: usize = 4 << 20;
const MISSED: &str = "this node has missed messages. Subscribe again";

impl RedisService {
    pub(crate) async fn deliver_messages(&self) -> Infallible {
        let mut entries = self.messages.lock().await;
        let mut patterns = PatternQueue::default();
        let mut work = 0;
        loop {
            while entries.is_empty() && !patterns.messages.is_empty() {
                patterns.advance(&self.channels);
                yield_now().await;
            }
            let Some(entry) = entries.recv().await else { std::future::pending().await };
            if self.has_missed_messages.swap(false, Ordering::Relaxed) {
                self.channels.close_all(&Reply::refusal(MISSED));
            }
            for message in entry {
                work += self.channels.deliver_to_channel(&message) + patterns.push(message, &self.channels);
                if work >= SLICE_WORK {
                    work = 0;
                    yield_now().await;
                }
            }
        }
    }
}

/// The messages that have not been compared with all patterns.
#[derive(Default)]
struct PatternQueue {
    messages: VecDeque<Message>,
    bytes: usize,
    /// Where to resume matching the first message.
    last_pattern: Option<Bytes>,
}

impl PatternQueue {
    /// Queues a message, and starts matching it if the queue was empty. Returns the work done.
    fn push(&mut self, message: Message, channels: &Channels) -> u64 {
        if self.bytes > QUEUE_BYTES_MAX {
            channels.close(Topic::Pattern, &Reply::refusal(MISSED));
            *self = Self::default();
        }
        self.bytes += message.bytes();
        self.messages.push_back(message);
        if self.messages.len() == 1 { self.advance(channels) } else { 0 }
    }

    /// Matches the first message for up to one slice. Returns the work done.
    fn advance(&mut self, channels: &Channels) -> u64 {
        let Some(first) = self.messages.front() else { return 0 };
        let work = channels.deliver_to_patterns(first, &mut self.last_pattern, SLICE_WORK);
        if self.last_pattern.is_none() {
            self.bytes -= first.bytes();
            self.messages.pop_front();
        }
        work
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;

    #[test]
    fn costly_patterns_get_their_message_once_and_in_bounded_slices() {
        let channels = Arc::<Channels>::default();
        let mut subscriber = channels.subscriber();
        let patterns: Vec<Bytes> = (480..490).map(|len| format!("*{}b", "a".repeat(len)).into()).collect();
        subscriber.subscribe(Topic::Pattern, &patterns, 0).unwrap();
        let message =
            Message { revision: 1, channel: ("a".repeat(1_023) + "b").into(), payload: "hello".into() };
        let mut queue = PatternQueue::default();
        let mut slices = vec![queue.push(message, &channels)];
        while !queue.messages.is_empty() {
            slices.push(queue.advance(&channels));
        }
        assert!(slices.iter().all(|work| *work < 5 * SLICE_WORK), "{slices:?}");
        assert_eq!((subscriber.take_messages(usize::MAX).len(), queue.bytes), (patterns.len(), 0));
    }
}
