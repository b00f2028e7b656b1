//! The access policy, and what a caller may do.

use holdfast_access::{Baseline, Pattern, Permission, Policy, RequiredPermission, Rules};
use holdfast_api::{AccessApplied, AccessText, ErrorCode, InvalidArgument, WhoAmI};
use holdfast_core::{ClusterVersion, Rejection};
use holdfast_replica::requests::Consistency;

use crate::context::RequestContext;
use crate::error::{ServiceError, ServiceResult};
use crate::operation::{Operation, Scope};
use crate::service::Service;

impl Service {
    /// Shows the caller's name and permissions.
    pub async fn whoami(&self, context: &RequestContext) -> ServiceResult<WhoAmI> {
        self.run(context, Operation::WhoAmI, Scope::Any, || async move {
            let revision = self.access.current();
            let (rules, principal) = (&revision.rules, revision.rules.identify(context.credentials()));
            let patterns =
                |permission| principal.patterns(permission).iter().map(Pattern::to_string).collect();
            Ok(WhoAmI {
                caller: principal.name().map(Into::into),
                proof: principal.name().map_or("none", |_| context.0.proof()).into(),
                enforced: rules.enforces_text() || rules.baseline != Baseline::Open,
                revision: revision.number,
                known: principal.may(RequiredPermission::Known),
                read: patterns(Permission::Read),
                hold: patterns(Permission::Hold),
                operate: patterns(Permission::Operate),
                admin: principal.may(RequiredPermission::Admin),
                metrics: principal.may(RequiredPermission::Metrics),
            })
        })
        .await
    }

    /// Shows the access policy and its revision.
    pub async fn get_access(&self, context: &RequestContext) -> ServiceResult<AccessText> {
        self.run(context, Operation::GetAccess, Scope::Any, || async move {
            let access =
                self.replica.read(Consistency::Linearizable, |table, _| table.access().clone()).await?;
            Ok(AccessText { revision: access.revision, text: access.text.as_str().into() })
        })
        .await
    }

    /// Replaces the access policy, and waits until the members use it.
    pub async fn apply_access(
        &self,
        context: &RequestContext,
        text: &str,
        replaces: u64,
    ) -> ServiceResult<AccessApplied> {
        self.run(context, Operation::ApplyAccess, Scope::Any, || async move {
            context.audit_field("replaces", replaces);
            let policy = holdfast_access::parse(text)
                .map_err(|error| InvalidArgument::new("text", format_args!("has an error in {error}")))?;
            let needs = if policy.has_redis_quotas() {
                ClusterVersion::FOURTH
            } else if policy.has_tokens() {
                ClusterVersion::THIRD
            } else {
                ClusterVersion::FIRST
            };
            if !self.access.has_certificates() {
                refuse_lock_out(context, policy)?;
            }
            let text =
                holdfast_core::AccessText::new(text).map_err(|error| InvalidArgument::new("text", error))?;
            // Authorize against the policy being replaced. Otherwise a removed admin could restore its access with a
            // request that was already in flight.
            let current =
                self.replica.read(Consistency::Linearizable, |table, _| table.access().revision).await?;
            self.require(context, RequiredPermission::Admin)?;
            if replaces > current {
                return Err(Rejection::RevisionConflict { current }.into());
            }
            self.replica.reach_version(needs).await?;
            let applied = self.replica.set_access(replaces, text).await?;
            context.audit_field("revision", applied.revision);
            Ok(AccessApplied {
                revision: applied.revision,
                replaced: replaces,
                not_confirmed: applied.lagging,
            })
        })
        .await
    }
}

/// Rejects a policy that would not make its sender an admin. Without certificates, no operator could repair it.
fn refuse_lock_out(context: &RequestContext, policy: Policy) -> ServiceResult<()> {
    let rules = Rules { baseline: Baseline::Open, policy: Some(policy) };
    if rules.identify(context.credentials()).may(RequiredPermission::Admin) {
        return Ok(());
    }
    let detail = "This policy would lock you out: the node has no certificates, so no operator could change it again. Nothing \
                  was changed. Apply it with a key whose section has `admin = true` in the new policy.";
    Err(ServiceError::new(ErrorCode::Unsafe, detail))
}
