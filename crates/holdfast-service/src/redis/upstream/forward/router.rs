//! Runs a connection's commands on the cluster's keys, or forwards them.

use std::sync::Arc;

use bytes::Bytes;
use holdfast_redis::{ErrorKind, Protocol, Reply};
use tokio::time::Instant;

use super::relay::OpenLink;
use super::trial::empty_draft;
use crate::redis::connection::caller::{RedisCaller, Request};
use crate::redis::connection::liveness::ClientLiveness;
use crate::redis::run::job::Replies;
use crate::redis::state::RedisService;
use crate::redis::upstream::node::Upstream;
use crate::redis::waiters::key_listeners::Watches;

/// Routes one connection's commands to the active store, checking permissions in either case.
pub struct Router<'a> {
    pub(super) redis: &'a RedisService,
    pub(super) upstream: &'a Upstream,
    /// The client's RESP version.
    pub protocol: Protocol,
    pub(super) link: Option<Box<OpenLink>>,
    /// Whether the next transaction depends on a `WATCH` at the upstream.
    pub(super) has_watched: bool,
}

/// An attempt to run a command on the cluster's keys.
pub(super) struct LocalTry {
    revision: u64,
    begun: Instant,
}

impl<'a> Router<'a> {
    /// Creates the router for a new connection.
    pub fn new(redis: &'a RedisService, upstream: &'a Upstream) -> Self {
        Self { redis, upstream, protocol: Protocol::Resp2, link: None, has_watched: false }
    }

    /// See [`RedisService::run_batch`].
    pub async fn run_batch(
        &mut self,
        caller: &mut RedisCaller,
        requests: &[Request],
        watches: &Watches,
        liveness: &Arc<ClientLiveness>,
    ) -> Result<Replies, Reply> {
        loop {
            if let Some(permit) = self.upstream.permit(caller).await? {
                let replies = Box::pin(self.relay_batch(caller, requests, liveness, &permit)).await?;
                return Ok(Replies { replies, must_close: false });
            }
            let local_try = self.begin_local();
            let replied = self.redis.run_batch(caller, requests, watches, liveness).await?;
            if !replied.replies.iter().all(|reply| self.has_met_switch(&local_try, reply)) {
                return Ok(replied);
            }
            caller.time_lost += local_try.begun.elapsed();
        }
    }

    /// See [`RedisService::run_transaction`]. A switch between `WATCH` and `EXEC` counts as a change of the keys.
    pub async fn run_transaction(
        &mut self,
        caller: &mut RedisCaller,
        requests: &[Request],
        mut watches: Watches,
        liveness: &Arc<ClientLiveness>,
    ) -> Result<Replies, Reply> {
        loop {
            let permit = self.upstream.permit(caller).await?;
            let has_local_watches = !watches.is_empty() || !watches.are_unchanged(&mut empty_draft());
            match permit {
                Some(_) if has_local_watches => return Err(Reply::NullArray),
                Some(permit) => {
                    let replies =
                        Box::pin(self.relay_transaction(caller, requests, liveness, &permit)).await?;
                    return Ok(Replies { replies, must_close: false });
                }
                None if self.has_watched => return Err(Reply::NullArray),
                None => {}
            }
            let local_try = self.begin_local();
            match self.redis.run_transaction(caller, requests, std::mem::take(&mut watches), liveness).await {
                Err(reply) if self.has_met_switch(&local_try, &reply) => {
                    caller.time_lost += local_try.begun.elapsed()
                }
                result => return result,
            }
            if has_local_watches {
                return Err(Reply::NullArray);
            }
        }
    }

    /// See [`RedisService::watch`].
    pub async fn watch(
        &mut self,
        caller: &mut RedisCaller,
        watches: &mut Watches,
        request: &Request,
    ) -> Result<(), Reply> {
        loop {
            if self.forward(caller, request).await?.is_some() {
                // A `WATCH` on a new link does not restore watches that were lost with the previous link.
                if let Some(link) = self.link.as_mut().filter(|_| !self.has_watched) {
                    link.has_all_watches = true;
                }
                self.has_watched = true;
                return Ok(());
            }
            let local_try = self.begin_local();
            match self.redis.watch(caller, watches, &request.args[1..]).await {
                Err(reply) if self.has_met_switch(&local_try, &reply) => {
                    caller.time_lost += local_try.begun.elapsed()
                }
                result => return result,
            }
        }
    }

    /// Ends the watches at the upstream. Call it after each transaction, too.
    pub fn unwatch(&mut self) {
        self.has_watched = false;
    }

    /// See [`RedisService::load_script`]. While forwarding, the nodes also keep a script that only the upstream can run.
    pub async fn load_script(
        &mut self,
        caller: &mut RedisCaller,
        request: &Request,
        text: &Bytes,
    ) -> Result<Reply, Reply> {
        let Some(sha) = self.forward(caller, request).await? else {
            return self.redis.load_script(caller, text).await;
        };
        self.redis.scripts.add_text(Bytes::copy_from_slice(text));
        self.redis.peers.share_script(text).await;
        Ok(sha)
    }

    /// Forwards one command. Returns `None` if the cluster serves the keys itself.
    pub async fn forward(
        &mut self,
        caller: &mut RedisCaller,
        request: &Request,
    ) -> Result<Option<Reply>, Reply> {
        let Some(permit) = self.upstream.permit(caller).await? else { return Ok(None) };
        let liveness = ClientLiveness::default();
        let reply = Box::pin(self.relay_batch(caller, std::slice::from_ref(request), &liveness, &permit))
            .await?
            .remove(0);
        if reply.is_error() { Err(reply) } else { Ok(Some(reply)) }
    }

    pub(super) fn begin_local(&mut self) -> LocalTry {
        self.link = None;
        LocalTry { revision: self.upstream.stage().revision, begun: Instant::now() }
    }

    /// Whether a switch between stores prevented the command from running.
    pub(super) fn has_met_switch(&self, local_try: &LocalTry, reply: &Reply) -> bool {
        if reply.error_kind() != Some(ErrorKind::Loading) {
            return false;
        }
        let stage = self.upstream.stage();
        stage.revision != local_try.revision || !stage.phase.is_local()
    }
}
