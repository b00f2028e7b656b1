//! Reads, watches and replaces the replicated access policy, and attaches callers to commands.

use std::time::Duration;

use futures_util::future::join_all;
use holdfast_core::{AccessPolicy, AccessText, Caller, ClusterVersion, Op};

use crate::propose::error::{CallFailure, RequestError};
use crate::requests::calls::Consistency;
use crate::requests::components::Components;
use crate::requests::replica::Replica;
use crate::runtime::env::{NodeId, PeerAddress, Runtime};

/// How long a change waits for the members to apply it.
const CONFIRM_TIMEOUT: Duration = Duration::from_secs(2);
const CONFIRM_EVERY: Duration = Duration::from_millis(20);
/// How long a change waits for its cluster version. The leader raises a cluster within a second of its upgrade or restore.
const UPGRADE_TIMEOUT: Duration = Duration::from_millis(1_500);

/// A committed change of the access policy.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AccessApplied {
    /// The new revision.
    pub revision: u64,
    /// The members that did not confirm it in time. They use the previous policy until they catch up.
    pub lagging: Vec<NodeId>,
}

impl<R: Runtime> Replica<R> {
    /// The policy that this node has applied. Until [`Self::has_recovered`], it may be older than before the restart.
    pub fn access(&self) -> AccessPolicy {
        self.0.effects.access.get()
    }

    /// Resolves once this node has applied a revision other than `seen`.
    pub async fn access_changed(&self, seen: u64) -> AccessPolicy {
        self.0.effects.access.wait_for(|access| access.revision != seen).await
    }

    /// Whether this node has applied at least as much of the log as before its restart. That needs a leader.
    pub fn has_recovered(&self) -> bool {
        self.0.node.has_recovered.get()
    }

    /// Resolves once [`Self::has_recovered`] is true.
    pub async fn recovered(&self) {
        self.0.node.has_recovered.wait_for(|recovered| *recovered).await;
    }

    /// Fails if the cluster is still below this version after a short wait.
    pub async fn require_version(&self, needs: ClusterVersion) -> Result<(), RequestError> {
        let version = &self.0.effects.version;
        if version.get() < needs {
            Box::pin(self.read(Consistency::Linearizable, |_, _| ())).await?;
            let upgraded = Box::pin(R::timeout(UPGRADE_TIMEOUT, version.wait_for(|at| *at >= needs))).await;
            upgraded.map_err(|_| RequestError::UpgradePending { at: version.get(), needs })?;
        }
        Ok(())
    }

    /// Replaces the access policy if it is still at revision `replaces`, and waits for the members to apply it. Safe to
    /// retry.
    pub async fn set_access(&self, replaces: u64, text: AccessText) -> Result<AccessApplied, CallFailure> {
        let op = Op::SetAccess { replaces, text };
        self.reach_version(op.since()).await?;
        self.0.commit(&op, None).await?;
        let revision = replaces + 1;
        let members: Vec<_> = self.0.consensus.membership().peers().collect();
        let confirmed = join_all(
            members.iter().map(|member| R::timeout(CONFIRM_TIMEOUT, self.applied_by(member, revision))),
        )
        .await;
        let lagging = members.iter().zip(confirmed).filter(|(_, confirmed)| confirmed.is_err());
        Ok(AccessApplied { revision, lagging: lagging.map(|(member, _)| member.node).collect() })
    }

    /// Waits a moment for the cluster to be at this version or a later one.
    pub async fn reach_version(&self, needs: ClusterVersion) -> Result<(), RequestError> {
        let version = &self.0.effects.version;
        let reached = R::timeout(UPGRADE_TIMEOUT, version.wait_for(|version| *version >= needs)).await;
        reached.map(drop).map_err(|_| RequestError::UpgradePending { at: version.get(), needs })
    }

    /// Resolves once a member reports a log index that includes this revision.
    async fn applied_by(&self, member: &PeerAddress, revision: u64) {
        self.0.effects.access.wait_for(|access| access.revision >= revision).await;
        let index = self.0.consensus.machine.read(|state| state.position().index);
        while self.0.reports.of(member).await.is_none_or(|report| report.applied_index < index) {
            R::sleep(CONFIRM_EVERY).await;
        }
    }
}

impl<R: Runtime> Components<R> {
    /// Attaches the caller to a command. Version 1 cannot store callers and has no quotas, so there the caller is left out.
    pub(crate) fn as_caller(&self, caller: Option<Caller>, op: Op) -> Op {
        match caller {
            Some(caller) if self.effects.version.get() >= ClusterVersion::ACCESS_CONTROL => {
                Op::AsCaller { caller, op: Box::new(op) }
            }
            _ => op,
        }
    }
}
