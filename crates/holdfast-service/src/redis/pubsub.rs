//! Subscriptions and their rights. A channel has the rights of the lock with its name.

use std::sync::atomic::Ordering::Relaxed;

use bytes::Bytes;
use holdfast_access::Need;
use holdfast_redis::{Access, Reply, glob_matches};
use holdfast_replica::requests::Consistency;

use super::caller::RedisCaller;
use super::channels::{Subscriber, Topic};
use super::errors::{integer, reply_of};
use super::state::RedisService;
use crate::checks::CommandCheck;
use crate::error::ServiceResult;

impl RedisService {
    /// Subscribes to all names or to none, and returns the number of subscriptions after each.
    pub async fn subscribe(
        &self,
        caller: &RedisCaller,
        subscriber: &mut Option<Subscriber>,
        topic: Topic,
        names: &[Bytes],
    ) -> Result<Vec<usize>, Reply> {
        // Clients do not repeat a refused subscription. Without a leader, it may get messages from just before it.
        let current =
            self.service.replica.read(Consistency::Linearizable, |table, now| table.draft(now, 0).revision());
        let revision = current.await.unwrap_or(0);
        if let Some(check) = self.command_check(caller, "subscribe") {
            let checked = require_all(&check, topic, names).and_then(|()| check.count_call());
            check.finish(None);
            checked.map_err(|error| reply_of(&error))?;
        }
        subscriber.get_or_insert_with(|| self.channels.subscriber()).subscribe(topic, names, revision)
    }

    /// The messages that wait. An error comes last if the subscriber has missed some or lost its right.
    pub fn take_messages(&self, caller: &RedisCaller, subscriber: &Subscriber) -> Vec<Reply> {
        let messages = subscriber.take_messages();
        let check = self.command_check(caller, "subscribe").filter(|_| subscriber.is_of(&self.channels));
        let Some(check) = check else { return messages };
        let mut checked = check.require_need(Need::Known);
        if subscriber.checked_revision.swap(check.revision(), Relaxed) != check.revision() {
            for topic in [Topic::Channel, Topic::Pattern] {
                checked = checked.and_then(|()| require_all(&check, topic, &subscriber.names(topic)));
            }
        }
        check.finish(None);
        checked.map_or_else(|error| vec![reply_of(&error)], |()| messages)
    }

    /// The readable channels that have subscribers at this node.
    pub fn list_channels(&self, caller: &RedisCaller, pattern: Option<&Bytes>) -> Reply {
        let check = self.command_check(caller, "pubsub");
        let mut names = self.channels.names(Topic::Channel);
        names.retain(|name| check.as_ref().is_none_or(|check| check.allows(Access::List, name)));
        names.retain(|name| pattern.is_none_or(|pattern| glob_matches(pattern, name)));
        Reply::Array(names.into_iter().map(Reply::Bulk).collect())
    }

    /// Each channel, followed by the number of its subscribers at this node.
    pub fn count_subscribers(&self, caller: &RedisCaller, channels: &[Bytes]) -> Result<Reply, Reply> {
        if let Some(check) = self.command_check(caller, "pubsub") {
            let checked = require_all(&check, Topic::Channel, channels);
            check.finish(None);
            checked.map_err(|error| reply_of(&error))?;
        }
        let pair = |name: &Bytes| [Reply::Bulk(name.clone()), integer(self.channels.subscribers_of(name))];
        Ok(Reply::Array(channels.iter().flat_map(pair).collect()))
    }

    /// The number of different patterns at this node.
    pub fn count_patterns(&self) -> Reply {
        integer(self.channels.names(Topic::Pattern).len())
    }
}

/// A pattern needs the right for every name that begins like it.
fn require_all(check: &CommandCheck, topic: Topic, names: &[Bytes]) -> ServiceResult<()> {
    names.iter().try_for_each(|name| {
        match name.iter().position(|byte| b"*?[\\".contains(byte)).filter(|_| topic == Topic::Pattern) {
            Some(wildcard) => check.require_prefix(&name[..wildcard]),
            None => check.require(Access::Read, name),
        }
    })
}
