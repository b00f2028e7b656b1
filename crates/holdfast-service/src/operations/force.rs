//! What operators do with locks: change a limit, and end holds and waits by force.

use holdfast_api::{ErrorCode, ForceLeft, ForceReleased, LimitSet};
use holdfast_core::command::{ForceLeave, ForceRelease, SetLimit};
use holdfast_core::{Fence, Intervention, Limit, LockName, Owner, Rejection};
use holdfast_replica::requests::CallFailure;

use crate::context::RequestContext;
use crate::error::{ServiceError, ServiceResult};
use crate::operation::{Operation, Scope};
use crate::service::Service;

impl Service {
    /// Changes the number of permits of a lock that is in use.
    pub async fn set_limit(
        &self,
        context: &RequestContext,
        lock: &LockName,
        limit: Limit,
    ) -> ServiceResult<LimitSet> {
        self.run(context, Operation::SetLimit, Scope::Lock(lock), || async move {
            context.audit_field("limit", limit.get());
            self.replica.propose(SetLimit { lock: lock.clone(), limit }).await?;
            Ok(LimitSet { name: lock.to_string(), limit: limit.get() })
        })
        .await
    }

    /// Ends a hold by its fence, without its token.
    pub async fn force_release(
        &self,
        context: &RequestContext,
        lock: &LockName,
        fence: Fence,
        by: Intervention,
    ) -> ServiceResult<ForceReleased> {
        self.run(context, Operation::ForceRelease, Scope::Lock(lock), || async move {
            context.audit_field("fence", fence.0);
            let by = context.intervention(by);
            let forced =
                self.replica.propose(ForceRelease { lock: lock.clone(), fence, by: by.clone() }).await;
            forced.map_err(|failure| {
                let detail = format!(
                    "The lock is not held with fence {}: that hold has ended or never existed. \
                     See `holdfast get NAME` or GET /v1/locks/NAME for the current holder.",
                    fence.0
                );
                with_operator_detail(failure, detail)
            })?;
            let (who, why) = (by.by.as_str(), by.reason.as_str());
            tracing::warn!(
                lock = lock.as_str(),
                fence = fence.0,
                by = who,
                reason = why,
                "a lock was force-released"
            );
            Ok(ForceReleased { name: lock.to_string(), fence: fence.0, forced: true })
        })
        .await
    }

    /// Removes all attempts of an owner from a lock's queue.
    pub async fn force_leave(
        &self,
        context: &RequestContext,
        lock: &LockName,
        owner: Owner,
        by: Intervention,
    ) -> ServiceResult<ForceLeft> {
        self.run(context, Operation::ForceLeave, Scope::Lock(lock), || async move {
            context.audit_field("owner", owner.as_str());
            let by = context.intervention(by);
            let left = self
                .replica
                .propose(ForceLeave { lock: lock.clone(), owner: owner.clone(), by: by.clone() })
                .await;
            let left = left.map_err(|failure| {
                let detail = format!(
                    "The owner {owner} is not waiting for the lock. \
                     See `holdfast get NAME` or GET /v1/locks/NAME for the current waiters."
                );
                with_operator_detail(failure, detail)
            })?;
            let (who, why) = (by.by.as_str(), by.reason.as_str());
            let (name, of) = (lock.as_str(), owner.as_str());
            tracing::warn!(
                lock = name,
                owner = of,
                left,
                by = who,
                reason = why,
                "waiters were removed by force"
            );
            Ok(ForceLeft { name: lock.to_string(), owner: owner.to_string(), left })
        })
        .await
    }
}

/// Replaces the usual detail of `not_holder`, which speaks of a token.
pub(super) fn with_operator_detail(failure: CallFailure, detail: String) -> ServiceError {
    match failure {
        CallFailure::Rejected(Rejection::NotHolder | Rejection::NoSuchWaiter) => {
            ServiceError::new(ErrorCode::NotHolder, detail)
        }
        other => other.into(),
    }
}
