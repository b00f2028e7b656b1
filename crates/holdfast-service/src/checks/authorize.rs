//! Checks requests against the access policy: before an operation, inside it, and again while it waits.

use std::sync::Arc;
use std::time::Duration;

use holdfast_access::{Decision, Permission, Principal, RequiredPermission};
use holdfast_api::ErrorCode;
use holdfast_core::{LockName, NameRange};
use holdfast_replica::requests::Consistency;

use super::refusal::{rate_limited, refusal};
use super::token;
use crate::access::Revision;
use crate::context::{Protocol, RequestContext};
use crate::error::{ServiceError, ServiceResult};
use crate::operation::{Effect, Operation, Requires, Scope};
use crate::overview::Selection;
use crate::service::Service;

/// How long a call waits at a node that has restarted and is not up to date.
const CATCH_UP_TIMEOUT: Duration = Duration::from_millis(250);

impl Service {
    /// Checks the operation's permission, and counts the request against the caller's rate limit, once.
    ///
    /// Every operation begins with this. A protocol may call it earlier too, to refuse a request before it reads the rest.
    ///
    /// # Errors
    /// The refusal, or that this node has no leader from which to learn the access policy.
    pub async fn admit(
        &self,
        context: &RequestContext,
        operation: Operation,
        scope: &Scope<'_>,
    ) -> ServiceResult<()> {
        context.note_operation(operation);
        if let Scope::Lock(lock) = *scope {
            context.0.lock.get_or_init(|| lock.clone());
        }
        if !self.replica.has_recovered() && self.needs_latest_policy(context, operation, scope) {
            Box::pin(self.catch_up()).await?;
        }
        let Some(revision) = self.rules_for(context, operation.requires()) else { return Ok(()) };
        if context.unjudged_token().is_some() {
            Box::pin(token::authenticate(context, &revision)).await?;
        }
        let is_first = context.0.admitted_under.set(revision.clone()).is_ok();
        let principal = revision.rules.identify(context.credentials());
        if let (true, Some(caller)) = (is_first, principal.name()) {
            context.audit_token(caller);
        }
        check_operation(context, &principal, operation, scope)?;
        if is_first && operation.requires().is_throttled() {
            throttle(context, &revision, &principal)
        } else {
            Ok(())
        }
    }

    /// Waits for this node to catch up. After a restart the wait is short, so that clients can renew at another node.
    async fn catch_up(&self) -> ServiceResult<()> {
        let caught_up = self.replica.read(Consistency::Linearizable, |_, _| ());
        if self.replica.cluster_at_start().is_none() {
            return Ok(caught_up.await?);
        }
        let detail = "This node has restarted, and has not caught up with a leader yet. Nothing was changed. Try another node.";
        let in_time = tokio::time::timeout(CATCH_UP_TIMEOUT, caught_up).await;
        Ok(in_time.map_err(|_| ServiceError::new(ErrorCode::NoLeader, detail))??)
    }

    /// Returns the rules for a request, or `None` if it is not checked. Probes and metrics on the health port are public.
    fn rules_for(&self, context: &RequestContext, requires: Requires) -> Option<Arc<Revision>> {
        let is_open = context.0.client.protocol == Protocol::HealthPort
            && matches!(requires, Requires::Nothing | Requires::Metrics);
        self.access.active().filter(|_| !is_open)
    }

    /// Whether the node must catch up first. After a start its access policy may be stale, and must not be used to
    /// allow a write or to deny a request. Reads can proceed, because they are checked again before the response.
    fn needs_latest_policy(&self, context: &RequestContext, operation: Operation, scope: &Scope<'_>) -> bool {
        let is_refused = || self.authorize(context, operation, scope).is_err();
        match operation.requires().is_local() {
            true => context.0.client.has_authorization() && is_refused(),
            false => operation.effect() == Effect::Writes || is_refused(),
        }
    }

    /// Checks the operation's permission against the current access policy.
    pub(super) fn authorize(
        &self,
        context: &RequestContext,
        operation: Operation,
        scope: &Scope<'_>,
    ) -> ServiceResult<()> {
        let Some(revision) = self.rules_for(context, operation.requires()) else { return Ok(()) };
        check_operation(context, &revision.rules.identify(context.credentials()), operation, scope)
    }

    /// Requires an additional permission that depends on the request or the state.
    pub(crate) fn require(
        &self,
        context: &RequestContext,
        required: RequiredPermission<'_>,
    ) -> ServiceResult<()> {
        if matches!(required, RequiredPermission::Lock(Permission::Operate, _)) {
            context.note(|notes| notes.is_privileged = true);
        }
        let Some(revision) = self.access.active() else { return Ok(()) };
        check(context, &revision.rules.identify(context.credentials()), required)
    }

    /// Requires `hold` for each lock that a renewal would extend.
    pub(crate) fn require_hold<'a>(
        &self,
        context: &RequestContext,
        locks: impl IntoIterator<Item = &'a LockName>,
    ) -> ServiceResult<()> {
        let Some(revision) = self.access.active() else { return Ok(()) };
        let principal = revision.rules.identify(context.credentials());
        locks.into_iter().try_for_each(|lock| {
            check(context, &principal, RequiredPermission::Lock(Permission::Hold, lock.as_str()))
        })
    }

    /// Whether the caller would be allowed this access. Nothing is audited.
    pub(crate) fn may(&self, context: &RequestContext, required: RequiredPermission<'_>) -> bool {
        self.access
            .active()
            .is_none_or(|revision| revision.rules.identify(context.credentials()).may(required))
    }

    /// The parts of a selection for which the caller has a permission.
    pub(crate) fn ranges_with(
        &self,
        context: &RequestContext,
        permission: Permission,
        selection: &Selection,
    ) -> Vec<NameRange> {
        match self.access.active() {
            Some(revision) => {
                selection.within(revision.rules.identify(context.credentials()).patterns(permission))
            }
            None => vec![selection.range()],
        }
    }

    /// Resolves when a new access policy no longer allows the call, or its identity token ends.
    pub(super) async fn revoked(
        &self,
        context: &RequestContext,
        operation: Operation,
        scope: &Scope<'_>,
    ) -> ServiceError {
        let mut revisions = self.access.subscribe();
        loop {
            match self.authorize(context, operation, scope).and(token::time_left(context, operation)) {
                Err(error) => return error,
                // Boxed, to keep the future of a waiting call small.
                Ok(Some(left)) => drop(Box::pin(tokio::time::timeout(left, revisions.changed())).await),
                Ok(None) => revisions.changed().await.expect("`self` owns the sender"),
            }
        }
    }
}

fn check_operation(
    context: &RequestContext,
    principal: &Principal<'_>,
    operation: Operation,
    scope: &Scope<'_>,
) -> ServiceResult<()> {
    let check = |required| check(context, principal, required);
    let in_scope = |permission| match scope {
        Scope::Any => check(RequiredPermission::AnyLock(permission)),
        Scope::Lock(lock) => check(RequiredPermission::Lock(permission, lock.as_str())),
        Scope::Locks(locks) => {
            locks.iter().try_for_each(|lock| check(RequiredPermission::Lock(permission, lock.as_str())))
        }
        Scope::Selection(selection)
            if operation.narrows_selection()
                && !selection.within(principal.patterns(permission)).is_empty() =>
        {
            check(RequiredPermission::AnyLock(permission))
        }
        Scope::Selection(Selection::Name(name)) => check(RequiredPermission::Lock(permission, name)),
        Scope::Selection(Selection::Prefix(prefix)) => check(RequiredPermission::Prefix(permission, prefix)),
    };
    match operation.requires() {
        Requires::Nothing => Ok(()),
        Requires::ValidKey if !context.0.client.has_authorization() => Ok(()),
        Requires::ValidKey | Requires::Known | Requires::ByName => check(RequiredPermission::Known),
        Requires::Metrics => check(RequiredPermission::Metrics),
        Requires::Read => in_scope(Permission::Read),
        Requires::Hold | Requires::Renew => in_scope(Permission::Hold),
        Requires::Release => check(RequiredPermission::Release),
        Requires::Operate => in_scope(Permission::Operate),
        Requires::Admin => check(RequiredPermission::Admin),
        Requires::Join => check(RequiredPermission::Join),
    }
}

pub(super) fn check(
    context: &RequestContext,
    principal: &Principal<'_>,
    required: RequiredPermission<'_>,
) -> ServiceResult<()> {
    let decision = principal.decide(required);
    if let Decision::Allowed(_) = decision {
        return Ok(());
    }
    let error = refusal(context, principal, required);
    match required {
        RequiredPermission::Lock(_, lock) => context.audit_field("lock", lock),
        RequiredPermission::Prefix(_, prefix) => context.audit_field("prefix", prefix),
        _ => {}
    }
    if decision == Decision::Refused {
        return Err(error);
    }
    context.note(|notes| notes.would_refuse = Some(error.code()));
    Ok(())
}

pub(super) fn throttle(
    context: &RequestContext,
    revision: &Revision,
    principal: &Principal<'_>,
) -> ServiceResult<()> {
    let Some(section) = principal.quota_section() else { return Ok(()) };
    let Err(wait) = revision.count_call(section) else { return Ok(()) };
    if revision.rules.enforces_text() {
        return Err(rate_limited(section, wait));
    }
    context.note(|notes| notes.would_refuse = notes.would_refuse.or(Some(ErrorCode::RateLimited)));
    Ok(())
}
