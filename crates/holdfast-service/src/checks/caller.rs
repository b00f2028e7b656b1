//! Adds the authenticated caller to commands, and filters responses by its read permissions.

use holdfast_access::{ANYBODY, Permission, Quotas, RequiredPermission};
use holdfast_api::ErrorCode;
use holdfast_core::{Caller, CallerName, Intervention, Owner, Quota, Reason};

use crate::context::RequestContext;
use crate::error::ServiceError;
use crate::service::Service;

impl RequestContext {
    /// The name and the quota under which the table counts this call's holds, waits and sessions.
    pub(crate) fn caller(&self) -> Option<Caller> {
        let rules = &self.0.admitted_under.get()?.rules;
        let principal = rules.identify(self.credentials());
        let (name, quota) = match principal.quota_section().filter(|_| rules.enforces_text()) {
            Some(section) => {
                let quotas = section.quotas;
                let [holds, waits, sessions] =
                    [quotas.holds, quotas.waits, quotas.sessions].map(|limit| limit.map(u64::from));
                (section.name.as_str(), Quota { holds, waits, sessions })
            }
            None => (principal.name()?, Quota::default()),
        };
        Some(Caller { name: CallerName::new(name).ok()?, quota })
    }

    /// The quotas that are enforced for the caller.
    pub(crate) fn quotas(&self) -> Quotas {
        let rules =
            self.0.admitted_under.get().map(|revision| &revision.rules).filter(|rules| rules.enforces_text());
        rules
            .and_then(|rules| Some(rules.identify(self.credentials()).quota_section()?.quotas))
            .unwrap_or_default()
    }

    /// Replaces `by` with the authenticated caller. What the client said about itself is appended to the reason.
    pub(crate) fn intervention(&self, claimed: Intervention) -> Intervention {
        self.audit_field("reason", claimed.reason.as_str());
        let Some(by) = self.caller().and_then(|caller| Owner::new(caller.name.as_str()).ok()) else {
            return claimed;
        };
        if claimed.by == by || claimed.by == Owner::default() {
            return Intervention { by, ..claimed };
        }
        let longer = Reason::new(&format!("{} ({})", claimed.reason.as_str(), claimed.by));
        Intervention { by, reason: longer.unwrap_or(claimed.reason) }
    }
}

impl Service {
    /// Removes the names that the caller may not read, and returns their number.
    pub(crate) fn retain_readable(&self, context: &RequestContext, names: &mut Vec<String>) -> u64 {
        let Some(revision) = self.access.active() else { return 0 };
        let (principal, len) = (revision.rules.identify(context.credentials()), names.len());
        names.retain(|name| principal.may(RequiredPermission::Lock(Permission::Read, name)));
        (len - names.len()) as u64
    }

    /// Adds the caller to a state machine rejection, and hides the lock names that it may not read.
    pub(crate) fn rejection_for(&self, context: &RequestContext, mut error: ServiceError) -> ServiceError {
        if let Some(cycle) = &mut error.0.cycle {
            error.0.hidden = Some(self.retain_readable(context, cycle)).filter(|hidden| *hidden > 0);
        }
        if error.code() == ErrorCode::QuotaFull {
            error.0.caller = Some(context.caller().map_or(ANYBODY.into(), |caller| caller.name.to_string()));
        }
        error
    }
}
