//! Mirrors a connection's subscriptions to the upstream, from before forwarding starts until after the take-over.
//!
//! The subscriptions at the node stay throughout, so a subscriber hears whichever store publishes.

use std::collections::BTreeSet;
use std::future::pending;

use bytes::Bytes;
use holdfast_core::upstream::{Phase, Stage};
use holdfast_redis::{ErrorKind, ErrorReply, Protocol, REPLY_BYTES_MAX, Reply};
use holdfast_replica::requests::Consistency;

use crate::redis::connection::caller::RedisCaller;
use crate::redis::pubsub::channels::{Subscriber, Topic};
use crate::redis::upstream::node::{CounterGuard, Upstream};
use crate::redis::upstream::server::{Fault, Link, command};

const MISSED: &str = "the keys were migrated, and this node may have missed messages during the switch";

type Subscriptions = BTreeSet<(Topic, Bytes)>;

/// The subscriptions of one connection at the upstream.
pub struct Mirror<'a> {
    upstream: &'a Upstream,
    listener: Option<Box<Listener>>,
    /// Set while the connection has subscriptions that are not mirrored to the upstream.
    unmirrored: Option<CounterGuard<'a>>,
    /// The stage at the last [`Mirror::follow`].
    seen: Stage,
}

struct Listener {
    link: Link,
    subscriptions: Subscriptions,
    fault: Option<Fault>,
}

impl<'a> Mirror<'a> {
    /// Creates the mirror for a new connection.
    pub fn new(upstream: &'a Upstream) -> Self {
        Self { upstream, listener: None, unmirrored: None, seen: Stage::default() }
    }

    /// Fails if the caller's subscriptions may not be mirrored. Call it before subscribing: a client that is rejected here
    /// can still authenticate, whereas any error of [`Self::follow`] ends the connection.
    pub async fn admit(&self, caller: &RedisCaller) -> Result<(), Reply> {
        if self.upstream.stage().phase.is_local() {
            return Ok(());
        }
        self.upstream.admit(caller, self.listener.is_some()).await
    }

    /// Resolves when [`Self::take_messages`] has something to do. Cancel-safe.
    pub async fn next_event(&mut self) {
        if self.listener.is_none() && self.unmirrored.is_none() {
            return pending().await;
        }
        let message = async {
            let Some(listener) = &mut self.listener else { return pending().await };
            match listener.link.receive(REPLY_BYTES_MAX).await {
                Ok(push) => listener.link.pushes.push(push),
                Err(fault) => listener.fault = Some(fault),
            }
        };
        tokio::select! {
            () = message => {}
            _ = self.upstream.replica().wait_for_stage(|stage| has_switched(&self.seen, stage)) => {}
        }
    }

    /// The upstream's messages. After an error the connection must end, because it may have missed some.
    pub async fn take_messages(
        &mut self,
        caller: &RedisCaller,
        subscriber: Option<&Subscriber>,
    ) -> Result<Vec<Reply>, Reply> {
        if let Some(fault) = self.listener.as_ref().and_then(|listener| listener.fault.as_ref()) {
            return Err(ended(&self.upstream.describe(fault)));
        }
        if has_switched(&self.seen, &self.upstream.stage()) {
            return self.follow(caller, subscriber).await;
        }
        Ok(self.listener.as_mut().map(|listener| listener.messages()).unwrap_or_default())
    }

    /// Like [`Self::take_messages`], after a change of the subscriptions.
    pub async fn follow(
        &mut self,
        caller: &RedisCaller,
        subscriber: Option<&Subscriber>,
    ) -> Result<Vec<Reply>, Reply> {
        if subscriber.is_some() {
            self.upstream.wait_until_decided().await?;
        }
        // Count the subscriber first, so either a hand-back waits for it or we see the hand-back below.
        let counted = subscriber.map(|_| CounterGuard::new(&self.upstream.unmirrored));
        let was_unmirrored = std::mem::replace(&mut self.unmirrored, counted).is_some();
        let before = std::mem::replace(&mut self.seen, self.upstream.stage());
        match subscriber {
            Some(subscriber) if !self.seen.phase.is_local() => {
                Box::pin(self.upstream.admit(caller, self.listener.is_some())).await?;
                Box::pin(self.listen(subscriber, was_unmirrored)).await
            }
            Some(_) if was_unmirrored && before.migration_epoch != self.seen.migration_epoch => {
                Err(ended(MISSED))
            }
            Some(_) | None => self.stop_listening().await,
        }
    }

    async fn listen(&mut self, subscriber: &Subscriber, was_unmirrored: bool) -> Result<Vec<Reply>, Reply> {
        let replica = self.upstream.replica();
        let server = replica.read(Consistency::Stale, |table, _| table.upstream().server.clone()).await;
        let server = server.map_err(|request_error| ended(&request_error.to_string()))?;
        let mut listener = match self.listener.take() {
            Some(listener) if listener.link.identity.id == server.id => listener,
            Some(_) => return Err(ended(MISSED)),
            None => {
                let link =
                    self.upstream.connect(&server, Protocol::Resp3).await.map_err(|why| ended(&why))?;
                Box::new(Listener { link, subscriptions: Subscriptions::new(), fault: None })
            }
        };
        let mut wanted = Subscriptions::new();
        for topic in [Topic::Channel, Topic::Pattern] {
            wanted.extend(subscriber.names(topic).into_iter().map(|name| (topic, name)));
        }
        if wanted.iter().any(|(_, name)| name.starts_with(b"__key")) {
            self.upstream.note_unsupported("keyspace notifications");
        }
        listener.change_to(wanted).await.map_err(|fault| match fault {
            // A denied channel is not an outage, so subscribing again would not help.
            Fault::Refused { line, .. } if line.starts_with("NOPERM") => {
                Reply::Error(ErrorReply::of_line(line.into()))
            }
            fault => ended(&self.upstream.describe(&fault)),
        })?;
        let is_in_time = |now: Stage| {
            now.migration_epoch == self.seen.migration_epoch
                && (now.phase == Phase::HandingBack || now.phase.is_local())
        };
        if was_unmirrored && !replica.read_stage().await.is_ok_and(is_in_time) {
            return Err(ended(MISSED));
        }
        self.unmirrored = None;
        Ok(self.listener.insert(listener).messages())
    }

    async fn stop_listening(&mut self) -> Result<Vec<Reply>, Reply> {
        let Some(mut listener) = self.listener.take() else { return Ok(Vec::new()) };
        listener
            .change_to(Subscriptions::new())
            .await
            .map_err(|fault| ended(&self.upstream.describe(&fault)))?;
        Ok(listener.messages())
    }
}

impl Listener {
    /// Updates the upstream subscriptions. Returns once the change is applied and all earlier messages have arrived.
    async fn change_to(&mut self, wanted: Subscriptions) -> Result<(), Fault> {
        let mut commands = Vec::new();
        for subscription @ (topic, name) in wanted.symmetric_difference(&self.subscriptions) {
            let kind = if *topic == Topic::Pattern { "P" } else { "" };
            let verb = if wanted.contains(subscription) { "SUBSCRIBE" } else { "UNSUBSCRIBE" };
            commands.push(vec![format!("{kind}{verb}").into(), name.clone()]);
        }
        self.link.send(commands).await?;
        self.link.call(command(&["PING"])).await?;
        self.subscriptions = wanted;
        Ok(())
    }

    fn messages(&mut self) -> Vec<Reply> {
        let is_message = |push: &Reply| {
            push.items().first().and_then(Reply::as_bytes).is_some_and(|kind| kind.ends_with(b"message"))
        };
        self.link.pushes.drain(..).filter(is_message).collect()
    }
}

fn has_switched(before: &Stage, now: &Stage) -> bool {
    before.migration_epoch != now.migration_epoch || before.phase.is_local() != now.phase.is_local()
}

fn ended(why: &str) -> Reply {
    Reply::failure(ErrorKind::Loading, format_args!("Subscribe again on a new connection: {why}"))
}
