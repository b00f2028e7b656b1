//! The subscriptions of a connection, and `PUBSUB`.

use bytes::Bytes;
use holdfast_redis::{Reply, errors};
use holdfast_service::redis::{Request, Subscriber, Topic};

use super::state::{ConnectionState, text, word};

impl ConnectionState<'_> {
    /// Runs one of the four commands that begin and end subscriptions. Each name gets a reply of its own.
    pub(super) async fn change_subscriptions(&mut self, request: &Request) -> Vec<Reply> {
        let (command, names) = (request.command.name, &request.args[1..]);
        let topic = if command.starts_with('p') { Topic::Pattern } else { Topic::Channel };
        let confirmation = |name: Reply, count: usize| {
            Reply::Push(vec![text(command), name, Reply::Integer(count.try_into().unwrap_or(i64::MAX))])
        };
        if !command.ends_with("unsubscribe") {
            return match self.subscribe(topic, names).await {
                Ok(counts) => names
                    .iter()
                    .zip(counts)
                    .map(|(name, count)| confirmation(Reply::Bulk(name.clone()), count))
                    .collect(),
                Err(reply) => vec![reply],
            };
        }
        let names = match (&self.subscriber, names) {
            (Some(subscriber), []) => subscriber.names(topic),
            _ => names.to_vec(),
        };
        let mut confirmations = Vec::new();
        for name in names {
            self.subscriber.iter_mut().for_each(|subscriber| subscriber.unsubscribe(topic, &name));
            confirmations.push(confirmation(Reply::Bulk(name), self.subscriptions()));
        }
        if confirmations.is_empty() {
            confirmations.push(confirmation(Reply::Null, self.subscriptions()));
        }
        confirmations
    }

    async fn subscribe(&mut self, topic: Topic, names: &[Bytes]) -> Result<Vec<usize>, Reply> {
        match self.is_sentinel() {
            true => {
                // A Sentinel subscriber may be unauthenticated, and is idle until the next failover.
                self.connection.may_idle.set(true);
                self.redis.subscribe_to_sentinel(&mut self.subscriber, topic, names)
            }
            false => self.redis.subscribe(&self.caller, &mut self.subscriber, topic, names).await,
        }
    }

    /// Resolves when a message is pending or the connection's identity token becomes invalid. [`Self::take_messages`]
    /// handles both cases. Cancel-safe.
    pub(super) async fn next_message(&self) {
        let token_ended = self.redis.token_ended(&self.caller);
        match &self.subscriber {
            Some(subscriber) => tokio::select! {
                () = subscriber.next_message() => {}
                () = token_ended => {}
            },
            None => token_ended.await,
        }
    }

    pub(super) fn backlog_len(&self) -> usize {
        self.subscriber.as_ref().map_or(0, Subscriber::backlog_len)
    }

    /// Returns about `room` bytes of pending messages. Disconnects the subscriber if it missed some or lost its
    /// permission.
    pub(super) fn take_messages(&mut self, room: usize) -> Vec<Reply> {
        self.must_close |= self.redis.has_token_ended(&self.caller);
        let Some(subscriber) = &self.subscriber else { return Vec::new() };
        let mut messages = self.redis.take_messages(&self.caller, subscriber, room);
        if let Some(error) = messages.pop_if(|last| last.is_error()) {
            self.disconnect_subscriber(&error);
        }
        messages
    }

    /// Closes the connection without sending `error`, because an error that they did not ask for crashes Node.js clients.
    pub(super) fn disconnect_subscriber(&mut self, error: &Reply) {
        if !std::mem::replace(&mut self.must_close, true) {
            self.redis.record_disconnected_subscriber(&self.caller, error);
        }
    }

    pub(super) async fn pubsub(&self, args: &[Bytes]) -> Result<Reply, Reply> {
        let (redis, caller) = (self.redis, &self.caller);
        match (word(&args[1]).as_str(), &args[2..]) {
            ("channels", []) => redis.list_channels(caller, b"*").await,
            ("channels", [pattern]) => redis.list_channels(caller, pattern).await,
            ("numsub", channels) => redis.count_subscribers(caller, channels).await,
            ("numpat", []) => redis.count_patterns(caller).await,
            (name @ ("channels" | "numpat"), _) => Err(errors::wrong_arity(&format!("pubsub|{name}"))),
            _ => Err(errors::unknown_subcommand("PUBSUB", &args[1])),
        }
    }
}
