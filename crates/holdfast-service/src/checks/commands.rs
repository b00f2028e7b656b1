//! Access checks for one Redis command. The keys that it touches are only known while it runs.

use std::sync::{Arc, OnceLock};

use holdfast_access::{Permission, RequiredPermission};
use holdfast_api::{ErrorCode, Problem};
use holdfast_core::CallerName;
use holdfast_redis::Access;

use super::authorize::{check, throttle};
use crate::access::Revision;
use crate::context::RequestContext;
use crate::error::{ServiceError, ServiceResult};

/// The checks of one command, over all its runs. It writes at most one audit line.
#[derive(Debug)]
pub(crate) struct CommandCheck {
    context: RequestContext,
    revision: Arc<Revision>,
    refusal: OnceLock<Box<Problem>>,
    /// The result of the rate limit.
    counted: OnceLock<Result<(), Box<Problem>>>,
}

impl CommandCheck {
    pub(crate) fn new(context: RequestContext, revision: Arc<Revision>) -> Self {
        context.0.admitted_under.get_or_init(|| revision.clone());
        Self { context, revision, refusal: OnceLock::new(), counted: OnceLock::new() }
    }

    /// Checks one access to a key or a channel. The permissions of a name hold in every database.
    pub(crate) fn require(&self, access: Access, name: &[u8]) -> ServiceResult<()> {
        self.require_permission(match access {
            Access::Read | Access::List => required_for(Permission::Read, name),
            Access::Write | Access::Publish => required_for(Permission::Hold, name),
            Access::ListAll => RequiredPermission::Prefix(Permission::Read, ""),
            Access::Flush => RequiredPermission::Prefix(Permission::Operate, ""),
        })
    }

    /// Like [`Self::require`], except that omitting a name from a listing does not count as a denial.
    pub(crate) fn allows(&self, access: Access, name: &[u8]) -> bool {
        match access {
            Access::List => self.may(required_for(Permission::Read, name)),
            Access::ListAll => self.may(RequiredPermission::Prefix(Permission::Read, "")),
            _ => self.require(access, name).is_ok(),
        }
    }

    /// Requires `read` for all names that begin with these bytes.
    pub(crate) fn require_prefix(&self, prefix: &[u8]) -> ServiceResult<()> {
        self.require_permission(RequiredPermission::Prefix(Permission::Read, valid_start(prefix)))
    }

    /// Checks against the current policy, which may have changed while the node caught up for this command.
    pub(crate) fn require_permission(&self, required: RequiredPermission<'_>) -> ServiceResult<()> {
        let revision = self.context.current_revision();
        let principal = revision.rules.identify(self.context.credentials());
        check(&self.context, &principal, required).inspect_err(|error| {
            self.refusal.get_or_init(|| error.0.clone());
        })
    }

    /// Counts the command against the caller's rate limit, once.
    pub(crate) fn count_call(&self) -> ServiceResult<()> {
        let counted = self.counted.get_or_init(|| {
            let principal = self.revision.rules.identify(self.context.credentials());
            throttle(&self.context, &self.revision, &principal).map_err(|error| error.0)
        });
        counted.clone().map_err(|problem| {
            self.refusal.get_or_init(|| problem.clone());
            ServiceError(problem)
        })
    }

    /// The caller's name and its quota of subscriptions, if it is known.
    pub(crate) fn subscription_quota(&self) -> Option<(CallerName, usize)> {
        let limit = self.context.quotas().subscriptions.map_or(usize::MAX, |limit| limit as usize);
        Some((self.context.caller()?.name, limit))
    }

    /// The number of the access policy under which the command began.
    pub(crate) fn revision(&self) -> u64 {
        self.revision.number
    }

    /// The first refusal.
    pub(crate) fn refusal(&self) -> Option<ServiceError> {
        self.refusal.get().cloned().map(ServiceError)
    }

    /// Audits the command. `failure` is its error code, if it failed.
    pub(crate) fn finish(&self, failure: Option<ErrorCode>) {
        match failure.or(self.refusal.get().map(|problem| problem.code)) {
            Some(code) => self.context.refuse(None, code),
            None => drop(self.context.finish(Ok(()))),
        }
    }

    fn may(&self, required: RequiredPermission<'_>) -> bool {
        self.context.current_revision().rules.identify(self.context.credentials()).may(required)
    }
}

/// Only a prefix rule can cover a name that is not valid UTF-8.
fn required_for(permission: Permission, name: &[u8]) -> RequiredPermission<'_> {
    str::from_utf8(name).map_or_else(
        |_| RequiredPermission::Prefix(permission, valid_start(name)),
        |name| RequiredPermission::Lock(permission, name),
    )
}

fn valid_start(bytes: &[u8]) -> &str {
    bytes.utf8_chunks().next().map_or("", |chunk| chunk.valid())
}
