//! Listing and force-releasing an owner's locks, and force-ending sessions.

use std::time::Duration;

use futures_util::future::try_join_all;
use holdfast_access::{Permission, RequiredPermission};
use holdfast_api::{
    ErrorCode, OwnerHold, OwnerHolds, OwnerReleased, OwnerWait, SessionEnded, parse_session_id,
};
use holdfast_core::command::{ForceEndSession, ForceLeave, ForceRelease};
use holdfast_core::{
    Attempts, Criteria, Fence, Filter, Intervention, LockName, LockTable, OwnedHold, Owner, Rejection,
    SessionDetail,
};
use holdfast_replica::requests::{CallFailure, Consistency};
use tokio::time::Instant;

use crate::context::RequestContext;
use crate::error::{ServiceError, ServiceResult};
use crate::operation::{Operation, Scope};
use crate::overview::Selection;
use crate::service::Service;

/// The maximum number of holds, and of queues, that one request processes.
const ENDED_MAX: usize = 10_000;
/// How many commands are proposed together. Other calls get their turn in between.
const STEP_LEN: usize = 250;
/// A call starts no further step after this time, and reports the rest.
const ENDING_TIME_MAX: Duration = Duration::from_secs(1);
/// How many times to check permissions if the session keeps acquiring locks.
const SESSION_CHECKS_MAX: usize = 5;

impl Service {
    /// Lists what an owner holds and waits for, among the selected locks that the caller may read.
    pub async fn list_holds(
        &self,
        context: &RequestContext,
        selection: &Selection,
        owner: Owner,
        limit: usize,
        consistency: Consistency,
    ) -> ServiceResult<OwnerHolds> {
        self.run(context, Operation::ListHolds, Scope::Selection(selection), || async move {
            let attempt_filter = AttemptFilter { selection, owner: &owner, max_fence: Fence::MAX, limit };
            let found = self.attempts(context, Permission::Read, attempt_filter, consistency).await?;
            let redis_connections = match found.takers.is_empty() {
                true => None,
                false => Some(self.redis_clients.connections_of(&self.replica, owner.as_str()).await),
            };
            let wait = |(lock, owner): &(LockName, Owner)| OwnerWait {
                name: lock.to_string(),
                owner: owner.to_string(),
            };
            Ok(OwnerHolds {
                holds: found.holds.iter().map(OwnerHold::from).collect(),
                holds_total: found.holds_total,
                renewed_total: found.renewed_total,
                overdue_total: found.overdue_total,
                waits: found.waits.iter().map(wait).collect(),
                waits_total: found.waits_total,
                redis_takers: found.takers.len() as u64,
                redis_connections,
                max_fence: found.highest_fence.map(|fence| fence.0),
            })
        })
        .await
    }

    /// Ends the waits of an owner, and then each of its holds by its fence, where the caller may operate.
    pub async fn force_release_all(
        &self,
        context: &RequestContext,
        selection: &Selection,
        owner: Owner,
        max_fence: Option<Fence>,
        by: Intervention,
    ) -> ServiceResult<OwnerReleased> {
        self.run(context, Operation::ForceReleaseAll, Scope::Selection(selection), || async move {
            context.audit_field("owner", owner.as_str());
            context.audit_field("prefix", selection.start());
            context.audit_field("fence", max_fence.map(|fence| fence.0));
            let by = context.intervention(by);
            let max_fence = max_fence.unwrap_or(Fence::MAX);
            let attempt_filter = AttemptFilter { selection, owner: &owner, max_fence, limit: ENDED_MAX };
            let found = self
                .attempts(context, Permission::Operate, attempt_filter, Consistency::Linearizable)
                .await?;
            let ended = self.end_attempts(context, &found, &by).await.map_err(interrupted)?;
            let (of, who, why) = (owner.as_str(), by.by.as_str(), by.reason.as_str());
            let OwnerReleased { released, left, .. } = ended;
            tracing::warn!(
                owner = of,
                released,
                left,
                by = who,
                reason = why,
                "an owner's locks were force-released"
            );
            Ok(ended)
        })
        .await
    }

    /// Finds an owner's attempts at readable locks. Those for which the caller does not have `permission` are only
    /// counted.
    async fn attempts(
        &self,
        context: &RequestContext,
        permission: Permission,
        AttemptFilter { selection, owner, max_fence, limit }: AttemptFilter<'_>,
        consistency: Consistency,
    ) -> ServiceResult<Attempts> {
        let scan = self.scan(consistency).await?;
        let criteria = Criteria { owner: Some(owner.clone()), ..Criteria::default() };
        let filter = Filter::new(self.ranges_with(context, Permission::Read, selection), criteria);
        let allowed = self.ranges_with(context, permission, selection);
        Ok(self.overview.scans.fresh(move || scan.attempts(&filter, max_fence, &allowed, limit)).await?)
    }

    /// Removes the waiters first, so that they are not granted the locks that are being released.
    async fn end_attempts(
        &self,
        context: &RequestContext,
        found: &Attempts,
        by: &Intervention,
    ) -> ServiceResult<OwnerReleased> {
        let deadline = Instant::now() + ENDING_TIME_MAX;
        let mut ended =
            OwnerReleased { released: 0, left: 0, remaining: found.holds_total, skipped: found.skipped };
        for step in found.waits.chunks(STEP_LEN) {
            let leave = |(lock, owner): &(LockName, Owner)| {
                let command = ForceLeave { lock: lock.clone(), owner: owner.clone(), by: by.clone() };
                unless_over(self.replica.propose(command))
            };
            ended.left += try_join_all(step.iter().map(leave)).await?.into_iter().flatten().sum::<u64>();
            context.audit_field("left", ended.left);
            if Instant::now() > deadline {
                break;
            }
        }
        if !found.waits.is_empty() && (Instant::now() > deadline || found.waits.len() == ENDED_MAX) {
            ended.remaining += found.waits_total.saturating_sub(ended.left);
            return Ok(ended);
        }
        for step in found.holds.chunks(STEP_LEN) {
            // Skip holds that have already ended, because force-releasing one causes a slow search of the events.
            let still_held = |table: &LockTable, _| {
                step.iter().filter(|hold| table.is_held_by(&hold.lock, hold.fence)).collect::<Vec<_>>()
            };
            let held = self.replica.read(Consistency::Stale, still_held).await?;
            let mut calls = Vec::new();
            for OwnedHold { lock, fence, .. } in held {
                let command = ForceRelease { lock: lock.clone(), fence: *fence, by: by.clone() };
                calls.push(unless_over(self.replica.propose(command)));
            }
            ended.released += try_join_all(calls).await?.into_iter().flatten().count() as u64;
            ended.remaining -= step.len() as u64;
            context.audit_field("released", ended.released);
            if Instant::now() > deadline {
                break;
            }
        }
        Ok(ended)
    }

    /// Ends a session with all its holds and waits, without its token. The caller must be allowed to operate them all.
    pub async fn force_end_session(
        &self,
        context: &RequestContext,
        id: String,
        by: Intervention,
    ) -> ServiceResult<SessionEnded> {
        self.run(context, Operation::ForceEndSession, Scope::Any, || async move {
            let number = parse_session_id(&id).ok_or_else(no_such_session)?;
            context.audit_field("session", id.as_str());
            let by = context.intervention(by);
            for _ in 0..SESSION_CHECKS_MAX {
                let read = |table: &LockTable, now| (table.session(number, now), table.last_ticket());
                let (detail, seen) = self.replica.read(Consistency::Linearizable, read).await?;
                let detail = detail.filter(|detail| self.may_see(context, detail)).ok_or_else(no_such_session)?;
                context.audit_field("owner", detail.session.owner.as_str());
                self.require_operate(context, &detail)?;
                let last_ticket = (!self.may(context, RequiredPermission::Prefix(Permission::Operate, ""))).then_some(seen);
                let command = ForceEndSession { id: number, last_ticket, by: by.clone() };
                if unless_over(self.replica.propose(command)).await?.ok_or_else(no_such_session)? {
                    let (released, who, why) = (detail.session.held, by.by.as_str(), by.reason.as_str());
                    context.audit_field("released", released);
                    tracing::warn!(session = id, released, by = who, reason = why, "a session was ended by force");
                    return Ok(SessionEnded { id, ended: true, released });
                }
            }
            let detail = "The session keeps acquiring locks, so your permissions for them cannot be checked. Nothing was changed. \
                          Try again, or ask someone with the `operate` permission on all locks.";
            Err(ServiceError::new(ErrorCode::ChangeInProgress, detail))
        })
        .await
    }

    /// Requires `operate` on all of the session's locks, without revealing names that the caller may not read.
    fn require_operate(&self, context: &RequestContext, detail: &SessionDetail) -> ServiceResult<()> {
        let mut locks = detail.holds.iter().chain(&detail.waits).map(LockName::as_str).peekable();
        let all_locks = RequiredPermission::Prefix(Permission::Operate, "");
        if locks.peek().is_none() {
            return self.require(context, all_locks);
        }
        locks.try_for_each(|lock| match self.may(context, RequiredPermission::Lock(Permission::Read, lock)) {
            true => self.require(context, RequiredPermission::Lock(Permission::Operate, lock)),
            false => self.require(context, all_locks),
        })
    }
}

/// Which attempts to find.
struct AttemptFilter<'a> {
    selection: &'a Selection,
    owner: &'a Owner,
    max_fence: Fence,
    limit: usize,
}

/// Returns `None` if the hold, wait, session or completed run has already ended.
pub(super) async fn unless_over<T>(
    call: impl Future<Output = Result<T, CallFailure>>,
) -> ServiceResult<Option<T>> {
    match call.await {
        Ok(reply) => Ok(Some(reply)),
        Err(CallFailure::Rejected(
            Rejection::NotHolder | Rejection::NoSuchWaiter | Rejection::SessionNotFound,
        )) => Ok(None),
        Err(failure) => Err(failure.into()),
    }
}

/// A command that fails had no effect itself, but the other commands of its request may have had one.
fn interrupted(error: ServiceError) -> ServiceError {
    if !error.0.code.had_no_effect() {
        return error;
    }
    let detail = format!(
        "The request was interrupted by the error {}, and may have ended some holds and waits. Retry it to end the rest.",
        error.0.code.as_str()
    );
    ServiceError::new(ErrorCode::UnknownOutcome, detail)
}

fn no_such_session() -> ServiceError {
    let detail = "No open session has this id: it has ended or never existed. \
                  See `holdfast session list` or GET /v1/sessions for the open sessions.";
    ServiceError::new(ErrorCode::SessionNotFound, detail)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_interrupted_release_of_all_holds_never_claims_that_nothing_was_changed() {
        let error = interrupted(ServiceError::new(ErrorCode::NoLeader, "Nothing was changed.")).0;
        assert_eq!(error.code, ErrorCode::UnknownOutcome);
        assert!(error.detail.contains("no_leader") && !error.detail.contains("Nothing"), "{}", error.detail);
    }
}
