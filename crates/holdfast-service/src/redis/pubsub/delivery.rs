//! Takes published messages to the subscribers of this node, in slices of work.
//!
//! Patterns can be costly to compare, so they have a queue of their own. The subscribers of a channel never wait for it.

use std::collections::VecDeque;
use std::convert::Infallible;
use std::sync::atomic::Ordering;

use bytes::Bytes;
use holdfast_redis::Reply;
use tokio::task::yield_now;

use super::channels::{Channels, Message, Topic};
use crate::redis::state::RedisService;

/// After so much work, other tasks get their turn.
const SLICE_WORK: u64 = 64_000;
/// The most bytes of messages that wait for their comparison with the patterns.
const QUEUE_BYTES_MAX: usize = 4 << 20;
const MISSED: &str = "ERR this node has missed messages. Subscribe again";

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
            let Some(entry) = entries.recv().await else { return std::future::pending().await };
            if self.has_missed_messages.swap(false, Ordering::Relaxed) {
                self.channels.close_all(&Reply::error(MISSED));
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
    /// How far the first message has come.
    last_pattern: Option<Bytes>,
}

impl PatternQueue {
    /// Adds a message, and begins with it if no other waits. Returns its work.
    fn push(&mut self, message: Message, channels: &Channels) -> u64 {
        if self.bytes > QUEUE_BYTES_MAX {
            channels.close(Topic::Pattern, &Reply::error(MISSED));
            *self = Self::default();
        }
        self.bytes += message.bytes();
        self.messages.push_back(message);
        if self.messages.len() == 1 { self.advance(channels) } else { 0 }
    }

    /// Does up to one slice of work for the first message, and returns it.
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
        assert_eq!((subscriber.take_messages().len(), queue.bytes), (patterns.len(), 0));
    }
}
