//! Runs a blocking pop on the active store, and resumes it on the other store after a switch.

use std::pin::{Pin, pin};
use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt;
use holdfast_redis::{Access, REPLY_BYTES_MAX, Reply, UNKNOWN_COMMAND, blocking_timeout, lookup};
use holdfast_replica::requests::Consistency;
use holdfast_replica::runtime::CALL_TIMEOUT;
use tokio::time::{Instant, sleep};

use super::gate::{ForwardPermit, not_done, unknown_outcome};
use super::router::Router;
use super::trial::AllowedCommand;
use crate::operation::Operation;
use crate::redis::connection::caller::{RedisCaller, Request};
use crate::redis::connection::liveness::ClientLiveness;
use crate::redis::errors::{reply_of, within};
use crate::redis::upstream::node::CounterGuard;

/// Blocking commands that only the upstream supports.
const OTHER_BLOCKING: [&str; 7] =
    ["blmove", "blmpop", "bzpopmin", "bzpopmax", "bzmpop", "xread", "xreadgroup"];
/// How often to recheck a waiter's permissions and the node's leader.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// How soon after a switch a pop must resume to be sure of its signal. Signals of python-redis-lock expire after 1 s.
const LATE_MS: u64 = 700;
/// A timeout of 0 means forever, and Redis 6 rounds 1 ms down to 0.
const TIMEOUT_MIN: Duration = Duration::from_millis(10);

impl Router<'_> {
    /// Whether a command that the Redis port does not support must go to [`Self::blocking_pop`].
    pub fn blocks_at_upstream(request: &Request) -> bool {
        request.command.name == UNKNOWN_COMMAND.name
            && OTHER_BLOCKING.iter().any(|name| request.args[0].eq_ignore_ascii_case(name.as_bytes()))
    }

    /// See [`RedisService::blocking_pop`](crate::redis::RedisService::blocking_pop).
    pub async fn blocking_pop(
        &mut self,
        caller: &mut RedisCaller,
        request: &Request,
        liveness: &ClientLiveness,
        stop: impl Future<Output = ()>,
    ) -> Result<Reply, Reply> {
        let timeout = if Self::blocks_at_upstream(request) { None } else { blocking_timeout(&request.args)? };
        let mut ends = timeout.and_then(|timeout| Instant::now().checked_add(timeout));
        let mut request = request.clone();
        let mut stop = pin!(stop.fuse());
        let mut permit = self.upstream.permit(caller).await?;
        loop {
            let reply = match permit {
                Some(permit) => {
                    Box::pin(self.pop_at_upstream(caller, &request, ends, liveness, stop.as_mut(), permit))
                        .await?
                }
                None => self.pop_at_cluster(caller, &request, liveness, stop.as_mut()).await?,
            };
            if let Some(reply) = reply {
                return Ok(reply);
            }
            lookup(&request.args)?;
            caller.time_lost = Duration::ZERO;
            permit = self.upstream.permit(caller).await?;
            if Box::pin(self.is_late_for_switch()).await {
                ends = Some(Instant::now());
            }
            if let (Some(ends), Some(seconds)) = (ends, Arc::make_mut(&mut request.args).last_mut()) {
                let left = ends.saturating_duration_since(Instant::now()).max(TIMEOUT_MIN);
                *seconds = format!("{:.3}", left.as_secs_f64()).into();
            }
        }
    }

    /// Whether a wake-up signal could have expired since the switch. If so, the client must recheck its lock.
    async fn is_late_for_switch(&self) -> bool {
        let age = self
            .upstream
            .replica()
            .read(Consistency::Linearizable, |table, now| now.since(table.upstream().switched_at));
        !age.await.is_ok_and(|age_ms| age_ms < LATE_MS)
    }

    /// Runs the pop on the cluster's keys. Returns `None` if a switch between stores interrupted the wait.
    async fn pop_at_cluster(
        &mut self,
        caller: &RedisCaller,
        request: &Request,
        liveness: &ClientLiveness,
        stop: Pin<&mut impl Future<Output = ()>>,
    ) -> Result<Option<Reply>, Reply> {
        lookup(&request.args)?;
        let local_try = self.begin_local();
        let ended = async {
            tokio::select! {
                () = stop => {}
                _ = self.upstream.replica().wait_for_stage(|stage| !stage.phase.is_local()) => {}
            }
        };
        let pop = async {
            Box::pin(self.redis.check_absent_lists(caller, request)).await?;
            self.redis.blocking_pop(caller, request, liveness, ended).await
        };
        match pop.await {
            Err(reply) if self.has_met_switch(&local_try, &reply) && !self.redis.service.is_closing() => {
                Ok(None)
            }
            result => result.map(Some),
        }
    }

    /// Runs the pop at the upstream. Returns `None` if a switch between stores interrupted the wait.
    async fn pop_at_upstream(
        &mut self,
        caller: &RedisCaller,
        request: &Request,
        ends: Option<Instant>,
        liveness: &ClientLiveness,
        stop: Pin<&mut impl Future<Output = ()>>,
        permit: ForwardPermit<'_>,
    ) -> Result<Option<Reply>, Reply> {
        let Self { redis, upstream, .. } = *self;
        let unknown = |fault| unknown_outcome(&upstream.describe(&fault));
        let call = redis.admit_as(caller, Operation::RunCommands, request.command.name).await?;
        let mut open = self.take_link(caller, &permit).await?;
        let check = redis.command_check(caller, request.command.name);
        let allowed =
            within(permit.deadline, self.try_out(&mut open.link, &call, request, check.clone())).await??;
        let allowed = allowed.and_then(|allowed| allowed.admit(true, liveness).map(|()| allowed));
        check.inspect(|check| check.finish(None));
        let allowed = allowed?;
        let _blocked = redis.begin_blocking(&call)?;
        self.note_forwarded(&[&allowed]);
        within(permit.deadline, open.link.send(vec![allowed.command.clone()])).await?.map_err(unknown)?;
        let migration_epoch = permit.migration_epoch;
        drop(permit); // A take-over does not wait for a blocked client.
        let replied = tokio::select! {
            biased;
            reply = open.link.receive(REPLY_BYTES_MAX) => Ok(reply.map_err(unknown)?),
            _ = upstream.replica().wait_for_stage(|stage| stage.migration_epoch > migration_epoch) => Err(None),
            () = liveness.gone() => Err(Some(Reply::NullArray)),
            () = stop => Err(Some(not_done("this node is shutting down"))),
            reply = self.must_give_up(caller, &allowed, ends) => Err(Some(reply)),
        };
        let _under_way = CounterGuard::new(&upstream.under_way);
        let reply = match replied {
            Ok(reply) => {
                self.link = Some(open);
                reply
            }
            Err(otherwise) => match open.link.withdraw(REPLY_BYTES_MAX).await.map_err(unknown)? {
                Some(reply) => reply,
                None => return Ok(otherwise),
            },
        };
        if !matches!(reply, Reply::Null | Reply::NullArray) {
            self.note_popped(&allowed);
            upstream.confirm(migration_epoch, Instant::now() + CALL_TIMEOUT).await?;
        }
        Ok(Some(allowed.finish(upstream, reply)))
    }

    /// Resolves to a reply if the upstream is overdue, the caller loses permission, or the node loses its leader.
    async fn must_give_up(
        &self,
        caller: &RedisCaller,
        allowed: &AllowedCommand<'_>,
        ends: Option<Instant>,
    ) -> Reply {
        loop {
            sleep(CHECK_INTERVAL).await;
            if ends.is_some_and(|ends| ends.elapsed() > CHECK_INTERVAL) {
                return Reply::NullArray;
            }
            if let Some(check) = self.redis.command_check(caller, allowed.request.command.name)
                && let Err(error) =
                    allowed.written.iter().try_for_each(|name| check.require(Access::Write, name))
            {
                check.finish(None);
                return reply_of(&error);
            }
            // A leaderless node would miss a take-over, and could not deliver a popped element.
            if self.redis.master.borrow().known_at.elapsed() > CALL_TIMEOUT {
                return not_done("this node has no leader");
            }
        }
    }

    fn note_popped(&self, allowed: &AllowedCommand<'_>) {
        let Some(observation) = &mut self.upstream.local().observation else { return };
        for name in &allowed.written {
            observation.add_unverified(name);
        }
    }
}
