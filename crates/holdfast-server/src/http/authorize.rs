//! Checks requests against the access rules: before the handler, inside it, and again while a call waits.

use std::sync::Arc;

use axum::http::Uri;
use axum::http::request::Parts;
use futures_util::{Stream, StreamExt};
use holdfast_access::{Decision, Need, Principal, Right};
use holdfast_api::latest::{ErrorCode, parse_lock_name};
use holdfast_core::LockName;
use holdfast_replica::requests::Consistency;

use super::app::App;
use super::call::Call;
use super::call_access::Scope;
use super::error::{ApiError, ApiResult};
use super::refusal::{rate_limited, refusal};
use super::requires::Requires;
use crate::access::Revision;

impl App {
    /// Checks what the route requires, and the caller's rate limit.
    pub(super) async fn authorize(&self, call: &Call, head: &Parts) -> ApiResult<()> {
        let requires = call.route.requires;
        if requires == Requires::ReadPrefix {
            let scope = scope_of_query(&head.uri)?;
            call.access.scope.get_or_init(|| scope);
        }
        if !self.replica.has_recovered() && self.needs_latest_text(call, head) {
            Box::pin(self.replica.read(Consistency::Linearizable, |_, _| ())).await?;
        }
        let Some(revision) = self.rules_for(call) else { return Ok(()) };
        let revision = call.access.admitted_under.get_or_init(|| revision);
        let principal = revision.rules.identify(call.credentials());
        check_route(call, &principal)?;
        if requires.is_throttled() { throttle(call, revision, &principal) } else { Ok(()) }
    }

    /// None if the call is not checked. The health port has only probes and metrics, and serves them to all.
    fn rules_for(&self, call: &Call) -> Option<Arc<Revision>> {
        self.access.active().filter(|_| !call.connection.is_health_port)
    }

    /// A node that has just started may have an old text, or none. It must neither change nor refuse anything by that
    /// text. A read can go ahead, because it is checked again before it is answered.
    fn needs_latest_text(&self, call: &Call, head: &Parts) -> bool {
        match call.route.requires.is_local() {
            true => call.access.has_authorization() && self.reauthorize(call).is_err(),
            false => !head.method.is_safe() || self.reauthorize(call).is_err(),
        }
    }

    /// Checks what the route requires against the current text.
    pub(super) fn reauthorize(&self, call: &Call) -> ApiResult<()> {
        let Some(revision) = self.rules_for(call) else { return Ok(()) };
        check_route(call, &revision.rules.identify(call.credentials()))
    }

    /// Requires the route's right for each of these locks, now and while the call waits. A handler calls it once.
    pub(crate) fn authorize_locks(
        &self,
        call: &Call,
        locks: impl Iterator<Item = LockName>,
    ) -> ApiResult<()> {
        call.access.scope.set(Scope::Locks(locks.collect())).map_err(|_| ApiError::bug())?;
        self.reauthorize(call)
    }

    /// Requires something that depends on the request's query or body.
    pub(crate) fn require(&self, call: &Call, need: Need<'_>) -> ApiResult<()> {
        if matches!(need, Need::Lock(Right::Operate, _)) {
            call.access.note(|notes| notes.is_privileged = true);
        }
        let Some(revision) = self.rules_for(call) else { return Ok(()) };
        check(call, &revision.rules.identify(call.credentials()), need)
    }

    /// Requires `hold` for each lock that a renewal would extend.
    pub(crate) fn require_hold<'a>(
        &self,
        call: &Call,
        locks: impl IntoIterator<Item = &'a LockName>,
    ) -> ApiResult<()> {
        let Some(revision) = self.rules_for(call) else { return Ok(()) };
        let principal = revision.rules.identify(call.credentials());
        locks.into_iter().try_for_each(|lock| check(call, &principal, Need::Lock(Right::Hold, lock.as_str())))
    }

    /// Whether a call with this need would be served. Nothing is audited.
    pub(crate) fn may(&self, call: &Call, need: Need<'_>) -> bool {
        self.rules_for(call).is_none_or(|revision| revision.rules.identify(call.credentials()).may(need))
    }

    /// Resolves when a new access text no longer allows the call.
    pub(super) async fn revoked(&self, call: &Call) -> ApiError {
        let mut revisions = self.access.subscribe();
        loop {
            if let Err(error) = self.reauthorize(call) {
                return error;
            }
            revisions.changed().await.expect("`self` owns the sender");
        }
    }

    /// Ends a stream when its call is no longer allowed. Each item is checked too, because it can be ready before the
    /// notification of the new text.
    pub(crate) fn while_allowed<S: Stream>(
        self: Arc<Self>,
        call: Call,
        stream: S,
    ) -> impl Stream<Item = S::Item> {
        let (app, watched) = (self.clone(), call.clone());
        let revoked = async move { app.audit_call(&watched, Some(Err(app.revoked(&watched).await.code()))) };
        stream.take_until(revoked).take_while(move |_| {
            let checked =
                self.reauthorize(&call).inspect_err(|error| self.audit_call(&call, Some(Err(error.code()))));
            std::future::ready(checked.is_ok())
        })
    }
}

/// The query is decoded as the handler's extractor decodes it. Repeated and undeclared parameters were refused before.
fn scope_of_query(uri: &Uri) -> ApiResult<Scope> {
    let value = |wanted: &str| {
        let mut pairs = form_urlencoded::parse(uri.query().unwrap_or_default().as_bytes());
        pairs.find(|(key, _)| key == wanted).map(|(_, value)| value)
    };
    Ok(match (value("name"), value("prefix").filter(|prefix| !prefix.is_empty())) {
        (Some(name), _) => Scope::Locks([parse_lock_name("name", &name)?].into()),
        (None, Some(prefix)) => Scope::Prefix(parse_lock_name("prefix", &prefix)?.as_str().into()),
        (None, None) => Scope::Prefix("".into()),
    })
}

fn check_route(call: &Call, principal: &Principal<'_>) -> ApiResult<()> {
    let check = |need| check(call, principal, need);
    let in_path = |right| check(Need::Lock(right, call.name.get().ok_or_else(ApiError::bug)?.as_str()));
    let in_scope = |right| match call.access.scope.get() {
        Some(Scope::Prefix(prefix)) => check(Need::Prefix(right, prefix)),
        Some(Scope::Locks(locks)) => {
            locks.iter().try_for_each(|lock| check(Need::Lock(right, lock.as_str())))
        }
        None => check(Need::AnyLock(right)),
    };
    match call.route.requires {
        Requires::Nothing => Ok(()),
        Requires::ValidKey if !call.access.has_authorization() => Ok(()),
        Requires::ValidKey | Requires::Known => check(Need::Known),
        Requires::Metrics => check(Need::Metrics),
        Requires::Read => in_path(Right::Read),
        Requires::ReadPrefix | Requires::ReadAny => in_scope(Right::Read),
        Requires::Hold | Requires::Renew => in_path(Right::Hold),
        Requires::HoldAny | Requires::RenewAny => in_scope(Right::Hold),
        Requires::Release => check(Need::Release),
        Requires::Operate => in_path(Right::Operate),
        Requires::Admin => check(Need::Admin),
        Requires::Join => check(Need::Join),
    }
}

fn check(call: &Call, principal: &Principal<'_>, need: Need<'_>) -> ApiResult<()> {
    let decision = principal.decide(need);
    if let Decision::Allowed(_) = decision {
        return Ok(());
    }
    let error = refusal(call, principal, need);
    match need {
        Need::Lock(_, lock) => call.audit_field("lock", lock),
        Need::Prefix(_, prefix) => call.audit_field("prefix", prefix),
        _ => {}
    }
    if decision == Decision::Refused {
        return Err(error);
    }
    call.access.note(|notes| notes.would_refuse = Some(error.code()));
    Ok(())
}

fn throttle(call: &Call, revision: &Revision, principal: &Principal<'_>) -> ApiResult<()> {
    let Some(section) = principal.quota_section() else { return Ok(()) };
    let Err(wait) = revision.count_call(section) else { return Ok(()) };
    if revision.rules.enforces_text() {
        return Err(rate_limited(section, wait));
    }
    call.access.note(|notes| notes.would_refuse = notes.would_refuse.or(Some(ErrorCode::RateLimited)));
    Ok(())
}
