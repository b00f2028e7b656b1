//! `BLPOP`. Waiting writes nothing to the log: the nodes agree on who is first by asking each other.

use std::future::{pending, ready};
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use holdfast_core::keys::{Draft, Key};
use holdfast_redis::{Access, ErrorKind, Reply, blpop_timeout, execute};
use holdfast_replica::requests::{Consistency, KeyCall};
use tokio::sync::Notify;
use tokio::time::{Instant, sleep_until};

use super::caller::{RedisCaller, Request};
use super::errors::{error_of, reply_of};
use super::key_listeners::Ticket;
use super::state::RedisService;
use crate::checks::CommandCheck;
use crate::operation::Operation;

/// How soon a waiter looks again while an earlier one has not taken its element.
const TURN_INTERVAL: Duration = Duration::from_millis(20);

/// What a look at the lists has found.
enum Look {
    Empty,
    /// The first list that has an element.
    Filled(Key),
    Answered(Reply),
}

impl RedisService {
    /// Waits for an element, in the order of arrival at any node. `stop` ends the wait, but not a pop in flight.
    pub async fn blocking_pop(
        &self,
        caller: &RedisCaller,
        request: &Request,
        stop: impl Future<Output = ()>,
    ) -> Reply {
        self.pop_in_turn(caller, request, stop).await.unwrap_or_else(|error| error)
    }

    async fn pop_in_turn(
        &self,
        caller: &RedisCaller,
        request: &Request,
        stop: impl Future<Output = ()>,
    ) -> Result<Reply, Reply> {
        let deadline = blpop_timeout(&request.args)?.and_then(|timeout| Instant::now().checked_add(timeout));
        let (call, ticket) = self.ticket(caller).await?;
        let wake = Arc::new(Notify::new());
        let keys = request.command.keys(&request.args).filter_map(|name| Key::new(caller.db, name).ok());
        let _places: Vec<_> = keys.map(|key| self.key_listeners.wait(&key, ticket, &wake)).collect();
        let (mut stop, mut turn, mut blocked) = (pin!(stop), None, None);
        loop {
            let next_look = match self.look(&call, caller, request, turn.take()).await? {
                Look::Answered(reply) => return Ok(reply),
                Look::Empty if deadline.is_some_and(|deadline| deadline <= Instant::now()) => {
                    return Ok(Reply::NullArray);
                }
                Look::Empty => deadline,
                Look::Filled(key) if self.key_listeners.first_waiter(&key) != Some(ticket) => {
                    deadline.map(|deadline| deadline.max(Instant::now() + TURN_INTERVAL))
                }
                Look::Filled(key) if self.peers.have_earlier_waiter(&key, ticket).await => {
                    Some(Instant::now() + TURN_INTERVAL)
                }
                Look::Filled(key) => {
                    turn = Some(key);
                    continue;
                }
            };
            if blocked.is_none() {
                blocked = Some(self.begin_blocking(&call)?);
            }
            tokio::select! {
                () = wake.notified() => {}
                () = until(next_look) => {}
                () = &mut stop => return Err(Reply::failure(ErrorKind::Loading, "This node is shutting down. Nothing was done.")),
            }
        }
    }

    async fn ticket(&self, caller: &RedisCaller) -> Result<(KeyCall, Ticket), Reply> {
        let call = self.admit_as(caller, Operation::RunCommands, "blpop").await?;
        if let Some(check) = self.command_check(caller, "blpop") {
            let counted = check.count_call();
            check.finish(None);
            counted.map_err(|error| reply_of(&error))?;
        }
        let now = self.service.replica.read(Consistency::Linearizable, |_, now| now);
        let now = now.await.map_err(|unanswered| reply_of(&unanswered.into()))?;
        Ok((call, Ticket { at_ms: now.0, node: self.node_id(), connection: caller.connection }))
    }

    /// Counts the client as blocked. Its caller's quota of waits holds at each node.
    fn begin_blocking(&self, call: &KeyCall) -> Result<impl Drop + use<'_>, Reply> {
        let limited = call.caller.as_ref().and_then(|caller| Some((&caller.name, caller.quota.waits?)));
        self.metrics().block(limited).map_err(|limit| {
            Reply::error(format!(
                "ERR quota_full: This caller may have {limit} waits at this node. Nothing was done."
            ))
        })
    }

    /// Pops only from the list `turn`. Each look checks the caller's rights anew.
    async fn look(
        &self,
        call: &KeyCall,
        caller: &RedisCaller,
        request: &Request,
        turn: Option<Key>,
    ) -> Result<Look, Reply> {
        let check = self.command_check(caller, "blpop");
        let run = |mut draft: Draft| {
            let look = self.try_pop(&mut draft, caller.db, request, check.clone(), turn.as_ref());
            ready((draft, look))
        };
        let look = self.service.replica.transact(call, run).await.map_err(error_of);
        check.as_ref().inspect(|check| check.finish(None));
        match check.and_then(|check| check.refusal()) {
            Some(refusal) => Err(reply_of(&refusal)),
            None => look.map_err(|error| reply_of(&error)),
        }
    }

    fn try_pop(
        &self,
        draft: &mut Draft,
        db: u8,
        request: &Request,
        check: Option<Arc<CommandCheck>>,
        turn: Option<&Key>,
    ) -> Look {
        let (mut environment, before) = (self.environment(db), draft.checkpoint());
        if let Some(check) = check {
            let mut names = request.command.keys(&request.args);
            if let Err(error) = names.try_for_each(|name| check.require(Access::Write, name)) {
                return Look::Answered(reply_of(&error));
            }
        }
        let reply = execute(draft, &request.args, &mut environment);
        let popped = draft.effects_since(before).find_map(|effect| effect.key().cloned());
        match popped {
            Some(key) if Some(&key) != turn => {
                draft.roll_back(before);
                Look::Filled(key)
            }
            None if !reply.is_error() => Look::Empty,
            _ => Look::Answered(reply),
        }
    }
}

async fn until(at: Option<Instant>) {
    match at {
        Some(at) => sleep_until(at).await,
        None => pending().await,
    }
}
