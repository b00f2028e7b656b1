//! Leader elections. An election is the lock of the same name, and the leader's value is the hold's metadata.

use holdfast_api::{Election, HandedOver, Leader, Leadership, Token};
use holdfast_core::command::{HandOver, Proclaim};
use holdfast_core::{LockName, Metadata, Owner, Share};
use holdfast_replica::requests::Consistency;

use super::responses;
use crate::context::RequestContext;
use crate::error::ServiceResult;
use crate::operation::{Operation, Scope};
use crate::service::Service;
use crate::token_hashes::attempt_key;

impl Service {
    /// Changes the leader's value without renewing the lease.
    pub async fn proclaim(
        &self,
        context: &RequestContext,
        election: &LockName,
        token: Token,
        value: Metadata,
    ) -> ServiceResult<Leadership> {
        self.run(context, Operation::Proclaim, Scope::Lock(election), || async move {
            let proclaim =
                Proclaim { lock: election.clone(), key: attempt_key(election, &token), metadata: value };
            Ok(responses::grant(election, token, &self.replica.propose(proclaim).await?).into())
        })
        .await
    }

    /// Passes the leadership to a chosen candidate in one step.
    pub async fn hand_over(
        &self,
        context: &RequestContext,
        election: &LockName,
        token: &Token,
        to: Owner,
    ) -> ServiceResult<HandedOver> {
        self.run(context, Operation::HandOver, Scope::Lock(election), || async move {
            let hand_over =
                HandOver { lock: election.clone(), key: attempt_key(election, token), to: to.clone() };
            let fence = self.replica.propose(hand_over).await?;
            Ok(HandedOver {
                name: election.to_string(),
                fence: fence.0,
                to: to.to_string(),
                handed_over: true,
            })
        })
        .await
    }

    /// Shows the leader and the candidates of an election.
    pub async fn get_election(
        &self,
        context: &RequestContext,
        election: &LockName,
        consistency: Consistency,
    ) -> ServiceResult<Election> {
        self.run(context, Operation::GetElection, Scope::Lock(election), || async move {
            self.wait_to_read(|table| table.view_rows(election)).await?;
            let view = self.replica.read(consistency, |table, now| table.view(election, now)).await?;
            let leader =
                view.holders.iter().find(|holder| holder.share == Share::Exclusive).map(|holder| Leader {
                    owner: holder.owner.to_string(),
                    caller: holder.owner.caller().map(Into::into),
                    fence: holder.fence.0,
                    value: responses::metadata(&holder.metadata),
                    expires_in_ms: holder.expires_in_ms,
                });
            Ok(Election {
                name: election.to_string(),
                leader,
                candidates: view.queue.iter().map(responses::waiter).collect(),
                candidate_count: view.queue_length,
                seq: view.seq,
                stale: consistency == Consistency::Stale,
            })
        })
        .await
    }
}
