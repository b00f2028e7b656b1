//! The prefixes of the lock names that the cluster owns.

use holdfast_access::RequiredPermission;
use holdfast_api::{ClusterPrefixes, ErrorCode, LIST_LIMIT_DEFAULT, PrefixChange};
use holdfast_core::command::SetPrefixes;
use holdfast_core::{Ownership, Prefixes};
use holdfast_replica::requests::Consistency;

use crate::context::RequestContext;
use crate::error::{ServiceError, ServiceResult};
use crate::operation::{Operation, Scope};
use crate::service::Service;

impl Service {
    /// Shows the prefixes, and the foreign locks that start with `within` and are still in use.
    pub async fn get_prefixes(
        &self,
        context: &RequestContext,
        within: &str,
    ) -> ServiceResult<ClusterPrefixes> {
        self.run(context, Operation::GetPrefixes, Scope::Any, || async move {
            let mut prefixes = self.read_prefixes(within).await?;
            if !self.may(context, RequiredPermission::Admin) {
                prefixes.hidden = self.retain_readable(context, &mut prefixes.foreign_locks);
            }
            Ok(prefixes)
        })
        .await
    }

    /// Replaces the prefixes. The response is read after the change, so its fence is at least the last one of every
    /// name that the cluster has given up.
    pub async fn set_prefixes(
        &self,
        context: &RequestContext,
        change: PrefixChange,
    ) -> ServiceResult<ClusterPrefixes> {
        self.run(context, Operation::SetPrefixes, Scope::Any, || async move {
            let PrefixChange { replaces, prefixes, fences_above } = change;
            context.audit_field("replaces", replaces);
            context.audit_field("own", written(&prefixes, Ownership::Own));
            context.audit_field("except", written(&prefixes, Ownership::Foreign));
            context.audit_field("fences_above", fences_above.0);
            self.replica.propose(SetPrefixes { replaces, prefixes, fences_above }).await?;
            self.read_prefixes("").await.map_err(|_| {
                let detail = "The prefixes were changed, but this node lost its leader before it could respond. \
                              Retry the request.";
                ServiceError::new(ErrorCode::UnknownOutcome, detail)
            })
        })
        .await
    }

    async fn read_prefixes(&self, within: &str) -> ServiceResult<ClusterPrefixes> {
        let read = self.replica.read(Consistency::Linearizable, |table, _| ClusterPrefixes {
            revision: table.prefixes().revision,
            own: written(&table.prefixes().prefixes, Ownership::Own),
            except: written(&table.prefixes().prefixes, Ownership::Foreign),
            last_fence: table.last_fence(),
            foreign_locks: table
                .foreign_locks(within)
                .take(LIST_LIMIT_DEFAULT)
                .map(|name| name.to_string())
                .collect(),
            hidden: 0,
        });
        Ok(read.await?)
    }
}

fn written(prefixes: &Prefixes, ownership: Ownership) -> Vec<String> {
    prefixes.listed(ownership).map(ToString::to_string).collect()
}
