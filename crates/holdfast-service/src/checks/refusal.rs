//! Access control errors. They never include a secret.

use std::time::Duration;

use holdfast_access::{Credentials, Pattern, Permission, Principal, RequiredPermission, Section};
use holdfast_api::ErrorCode;

use super::token;
use crate::context::RequestContext;
use crate::error::ServiceError;

/// How many readable patterns the detail names. The field `readable` has all of them.
const PATTERNS_SHOWN_MAX: usize = 10;

/// Returns 401 for an unauthenticated caller, and 403 otherwise.
pub(super) fn refusal(
    context: &RequestContext,
    principal: &Principal<'_>,
    required: RequiredPermission<'_>,
) -> ServiceError {
    let mut error = match principal.name() {
        Some(caller) => forbidden(caller, required),
        None => ServiceError::new(ErrorCode::Unauthenticated, unauthenticated(context)),
    };
    if let RequiredPermission::Prefix(..) = required {
        let readable: Vec<_> = principal.patterns(Permission::Read).iter().map(Pattern::to_string).collect();
        if !readable.is_empty() {
            let shown = readable[..readable.len().min(PATTERNS_SHOWN_MAX)].join(", ");
            error.0.detail += &format!(" Or request a prefix that you can read: {shown}.");
        }
        error.0.readable = Some(readable);
    }
    error
}

fn unauthenticated(context: &RequestContext) -> String {
    if let Some((presented, verdict)) = context.0.client.token().zip(context.0.verdict.get()) {
        return token::explain(
            presented,
            *verdict,
            context.0.admitted_under.get().map(|revision| &**revision),
        );
    }
    let detail = match context.credentials() {
        Credentials::Key(_) => {
            "The access policy does not list this API key. Use another key, or ask an admin to add its hash."
        }
        Credentials::Invalid if context.0.client.has_authorization() => {
            "The Authorization header has no API key. Send one such header, with `Bearer` and the key that `holdfast \
             access key` printed, not its hash, or with an identity token of at most 8 KiB."
        }
        Credentials::Invalid => {
            "The operator's certificate has expired. Create a new one with `holdfast certs operator`, and connect again."
        }
        Credentials::None | Credentials::Certificate(_) | Credentials::Token(_) => {
            "This request needs a client certificate, or an API key as `Authorization: Bearer`."
        }
    };
    detail.into()
}

fn forbidden(caller: &str, required: RequiredPermission<'_>) -> ServiceError {
    const ASK: &str = "Ask an admin to add it to the access policy.";
    let (permission, rest) = match required {
        RequiredPermission::Lock(permission, lock) => {
            (Some(permission.as_str()), format!(" for the lock {lock:?}. {ASK}"))
        }
        RequiredPermission::Prefix(permission, prefix) => {
            (Some(permission.as_str()), format!(" for \"{prefix}*\". {ASK}"))
        }
        RequiredPermission::AnyLock(permission) => (Some(permission.as_str()), format!(". {ASK}")),
        RequiredPermission::Admin => (
            Some("admin"),
            ". Use an operator's certificate: `holdfast certs operator NAME` creates one.".into(),
        ),
        RequiredPermission::Join => (
            Some("admin"),
            ". A node joins with a node's certificate: `holdfast certs node NAME` creates one.".into(),
        ),
        RequiredPermission::Known | RequiredPermission::Metrics | RequiredPermission::Release => {
            (None, ASK.into())
        }
    };
    let detail = match permission {
        Some(permission) => {
            format!("The caller {caller:?} does not have the `{permission}` permission{rest}")
        }
        None => format!("The certificate {caller:?} does not match any caller. {rest}"),
    };
    let mut error = ServiceError::new(ErrorCode::Forbidden, detail);
    (error.0.caller, error.0.right) = (Some(caller.into()), permission.map(Into::into));
    if let RequiredPermission::Lock(_, lock) = required {
        error.0.name = Some(lock.into());
    }
    error
}

pub(super) fn rate_limited(section: &Section, wait: Duration) -> ServiceError {
    let (caller, limit) = (&section.name, section.quotas.calls_per_s.map_or(0, u32::from));
    let detail = format!(
        "The caller {caller:?} has exceeded its rate limit of {limit} per second on this node (calls_per_s). Nothing was changed; try again \
         later. Renewals and releases are not limited."
    );
    let mut error = ServiceError::new(ErrorCode::RateLimited, detail);
    (error.0.caller, error.0.limit) = (Some(caller.clone()), Some(limit));
    error.0.retry_after_ms = wait.as_nanos().div_ceil(1_000_000).try_into().ok();
    error
}
