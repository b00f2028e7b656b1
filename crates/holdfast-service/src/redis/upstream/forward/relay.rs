//! Forwards a batch or a transaction over the connection's own link.

use std::collections::BTreeSet;

use bytes::Bytes;
use holdfast_core::keys::{Blob, Key};
use holdfast_core::upstream::{CHANNELS_MAX, Reach};
use holdfast_redis::{ErrorKind, Kind, REPLY_BYTES_MAX, Reply, ReplyError};
use tokio::time::{Instant, timeout_at};

use super::gate::{ForwardPermit, not_done, unknown_outcome};
use super::router::Router;
use super::trial::AllowedCommand;
use crate::operation::Operation;
use crate::redis::connection::caller::{RedisCaller, Request};
use crate::redis::connection::liveness::ClientLiveness;
use crate::redis::errors::within;
use crate::redis::upstream::server::{Command, Fault, Link, command, digests_command, parse_digests};

/// Above this reply size, a batch waits until the node has memory for its replies.
const LIGHT_BYTES: usize = 128 << 10;
/// The maximum total size of a batch's replies, in bytes.
const BATCH_BYTES_MAX: usize = 16 << 20;

/// A link with no outstanding replies.
pub(super) struct OpenLink {
    pub(super) link: Link,
    migration_epoch: u64,
    /// Whether the link is watching keys and has received every `WATCH` from its client.
    pub(super) has_all_watches: bool,
}

impl Router<'_> {
    pub(super) async fn relay_batch(
        &mut self,
        caller: &RedisCaller,
        requests: &[Request],
        liveness: &ClientLiveness,
        permit: &ForwardPermit<'_>,
    ) -> Result<Vec<Reply>, Reply> {
        let call = self.redis.admit_as(caller, Operation::RunCommands, requests[0].command.name).await?;
        let mut open = self.take_link(caller, permit).await?;
        let mut trials = Vec::new();
        for request in requests {
            let check = self.redis.command_check(caller, request.command.name);
            let allowed =
                within(permit.deadline, self.try_out(&mut open.link, &call, request, check.clone()))
                    .await??;
            trials.push(allowed.and_then(|allowed| {
                allowed.admit(allowed.is_rate_limited(self.has_watched), liveness).map(|()| allowed)
            }));
            check.inspect(|check| check.finish(None));
        }
        let admitted: Vec<_> = trials.iter().flatten().collect();
        self.note_rewritten(&admitted);
        let commands = admitted.iter().map(|allowed| allowed.command.clone()).collect();
        let mut replies = self.exchange(open, commands, &admitted, permit).await?.into_iter();
        let reply_to = |trial: Result<AllowedCommand<'_>, Reply>| match trial {
            Ok(allowed) => allowed.finish(self.upstream, replies.next().expect("each command has a reply")),
            Err(refusal) => refusal,
        };
        Ok(trials.into_iter().map(reply_to).collect())
    }

    /// Forwards a transaction. An `Err` holds the complete reply to `EXEC`.
    pub(super) async fn relay_transaction(
        &mut self,
        caller: &mut RedisCaller,
        requests: &[Request],
        liveness: &ClientLiveness,
        permit: &ForwardPermit<'_>,
    ) -> Result<Vec<Reply>, Reply> {
        let call = self.redis.admit_as(caller, Operation::RunCommands, "exec").await?;
        let mut open = self.take_link(caller, permit).await?;
        if self.has_watched && !std::mem::take(&mut open.has_all_watches) {
            return Err(Reply::NullArray);
        }
        let check = self.redis.command_check(caller, "exec");
        let mut trials = Vec::new();
        for request in requests {
            let allowed =
                within(permit.deadline, self.try_out(&mut open.link, &call, request, check.clone()))
                    .await??;
            trials.push(
                allowed.and_then(|allowed| allowed.admit(allowed.acquires, liveness).map(|()| allowed)),
            );
        }
        check.inspect(|check| check.finish(None));
        let trials: Vec<_> = trials.into_iter().collect::<Result<_, _>>()?;
        let queued = trials.iter().map(|allowed| allowed.command.clone());
        let commands = [command(&["MULTI"])].into_iter().chain(queued).chain([command(&["EXEC"])]).collect();
        let replies = match self.exchange(open, commands, &Vec::from_iter(&trials), permit).await?.pop() {
            Some(Reply::Array(replies)) => replies,
            refusal => return Err(refusal.unwrap_or(Reply::NullArray)),
        };
        for (request, reply) in requests.iter().zip(&replies) {
            if request.command.name == "select" && !reply.is_error() {
                self.redis.run_stateless(caller, &request.args);
                self.link = None; // The link's cached database number is now stale.
            }
        }
        Ok(trials.iter().zip(replies).map(|(allowed, reply)| allowed.finish(self.upstream, reply)).collect())
    }

    /// Takes or opens the connection's link, ready for the next command. The link closes unless the caller puts it back.
    ///
    /// Every forwarded command passes through here, so this is where the client's own credentials are checked.
    pub(super) async fn take_link(
        &mut self,
        caller: &RedisCaller,
        permit: &ForwardPermit<'_>,
    ) -> Result<Box<OpenLink>, Reply> {
        let is_usable = |open: &mut Box<OpenLink>| {
            open.migration_epoch == permit.migration_epoch
                && open.link.protocol == self.protocol
                && open.link.is_open()
        };
        let has_link = self.link.as_mut().is_some_and(is_usable);
        within(permit.deadline, self.upstream.admit(caller, has_link)).await??;
        let kept = self.link.take().filter(|_| has_link);
        let prepare = async {
            let mut open = match kept {
                Some(open) => open,
                None => Box::new(OpenLink {
                    link: self.upstream.connect(&permit.server, self.protocol).await?,
                    migration_epoch: permit.migration_epoch,
                    has_all_watches: false,
                }),
            };
            if !self.has_watched && std::mem::take(&mut open.has_all_watches) {
                open.link
                    .call(command(&["UNWATCH"]))
                    .await
                    .map_err(|fault| self.upstream.describe(&fault))?;
            }
            open.link.select(caller.db.into()).await.map_err(|fault| self.upstream.describe(&fault))?;
            Ok(open)
        };
        within(permit.deadline, prepare).await?.map_err(|why: String| not_done(&why))
    }

    /// Sends the commands, and returns their replies once they are confirmed.
    async fn exchange(
        &mut self,
        mut open: Box<OpenLink>,
        mut commands: Vec<Command>,
        trials: &[&AllowedCommand<'_>],
        permit: &ForwardPermit<'_>,
    ) -> Result<Vec<Reply>, Reply> {
        let observed = self.note_forwarded(trials);
        if !observed.is_empty() {
            commands.insert(0, digests_command(observed.clone()));
            commands.push(digests_command(observed.clone()));
        }
        let round_trip =
            timeout_at(permit.deadline, self.round_trip(&mut open.link, commands, permit.deadline)).await;
        let mut replies =
            round_trip.unwrap_or(Err(Fault::Timeout)).map_err(|fault| self.failure(&fault, trials))?;
        let db = open.link.db;
        // The upstream may have changed its password.
        if replies.iter().all(|reply| reply.error_kind() != Some(ErrorKind::NoAuth)) {
            self.link = Some(open);
        }
        if !observed.is_empty() {
            let after = replies.remove(replies.len() - 1);
            self.note_changes(&observed, &replies.remove(0), &after);
        }
        self.upstream.confirm(permit.migration_epoch, permit.deadline).await?;
        let _ = timeout_at(permit.deadline, self.upstream.note_reach(reach_of(db, trials))).await;
        Ok(replies)
    }

    async fn round_trip(
        &self,
        link: &mut Link,
        commands: Vec<Command>,
        deadline: Instant,
    ) -> Result<Vec<Reply>, Fault> {
        let count = commands.len();
        link.send(commands).await?;
        let mut replies = Vec::with_capacity(count);
        let mut room = LIGHT_BYTES;
        let mut memory = None;
        while replies.len() < count {
            match link.receive(room).await {
                Ok(reply) => {
                    room = room.saturating_sub(reply.size());
                    replies.push(reply);
                }
                Err(Fault::Reply(ReplyError::TooLarge(_))) if memory.is_none() => {
                    let permit = self.redis.heavy_permit(&["upstream"], deadline).await;
                    let _permit = permit.map_err(|busy| Fault::Unusable(busy.to_string()))?;
                    memory = Some(self.redis.unread().reserve(BATCH_BYTES_MAX));
                    room = BATCH_BYTES_MAX;
                }
                Err(fault) => return Err(fault),
            }
        }
        Ok(replies)
    }

    fn failure(&self, fault: &Fault, trials: &[&AllowedCommand<'_>]) -> Reply {
        let why = self.upstream.describe(fault);
        if matches!(fault, Fault::Reply(ReplyError::TooLarge(_))) {
            self.upstream.note_unsupported(&format!("a reply of more than {REPLY_BYTES_MAX} bytes"));
        } else if trials.iter().all(|allowed| allowed.request.command.kind == Kind::Read) {
            return not_done(&why);
        }
        unknown_outcome(&why)
    }

    /// Counts the commands and records their keys. Returns the keys to read before and after them for an observation.
    pub(super) fn note_forwarded(&self, trials: &[&AllowedCommand<'_>]) -> Vec<Bytes> {
        let mut local = self.upstream.local();
        local.forwarded += trials.len() as u64;
        let written = || trials.iter().flat_map(|allowed| &allowed.written);
        for name in written() {
            local.notes.add_name(name);
        }
        if local.observation.is_none() {
            return Vec::new();
        }
        Vec::from_iter(written().cloned().collect::<BTreeSet<_>>())
    }

    /// Marks keys that a batch writes more than once as unverified. The watcher may see an intermediate value that
    /// this node never reads.
    fn note_rewritten(&self, trials: &[&AllowedCommand<'_>]) {
        let Some(observation) = &mut self.upstream.local().observation else { return };
        let mut seen = BTreeSet::new();
        for name in trials.iter().flat_map(|allowed| &allowed.written).filter(|name| !seen.insert(*name)) {
            observation.add_unverified(name);
        }
    }

    fn note_changes(&self, names: &[Bytes], before: &Reply, after: &Reply) {
        let Some(observation) = &mut self.upstream.local().observation else { return };
        let mut changes = parse_digests(before).into_iter().zip(parse_digests(after));
        for name in names {
            match changes.next() {
                Some((before, after)) => observation.add_change(name, before, after),
                None => observation.add_unverified(name),
            }
        }
    }
}

fn reach_of(db: u32, trials: &[&AllowedCommand<'_>]) -> Reach {
    let has_written = trials.iter().any(|allowed| !allowed.written.is_empty());
    let published =
        trials.iter().map(|allowed| allowed.request).filter(|request| request.command.name == "publish");
    Reach {
        databases: u8::try_from(db).into_iter().filter(|_| has_written).collect(),
        channels: published
            .map(|request| &request.args[1])
            .take(CHANNELS_MAX)
            .map(|name| Blob::new(&name[..name.len().min(Key::LEN_MAX)]))
            .collect(),
    }
}
