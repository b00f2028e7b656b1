//! Decides which store receives a command, and whether the upstream's reply is still valid.

use std::time::Duration;

use holdfast_core::upstream::{Phase, Server};
use holdfast_redis::{ErrorKind, Reply};
use holdfast_replica::requests::{COMMIT_TIME_MIN, Consistency};
use tokio::time::{Instant, timeout, timeout_at};

use crate::redis::connection::caller::RedisCaller;
use crate::redis::errors::{reply_of, within};
use crate::redis::upstream::node::{CounterGuard, Upstream};

/// How long a command waits for a new cluster to agree on its upstream.
const DECISION_PATIENCE: Duration = Duration::from_secs(2);

/// The permission to forward one batch.
pub(super) struct ForwardPermit<'a> {
    pub(super) migration_epoch: u64,
    pub(super) server: Server,
    pub(super) deadline: Instant,
    _under_way: CounterGuard<'a>,
}

impl Upstream {
    /// Waits for any pause to end. Returns `None` if the cluster serves the keys itself.
    pub(super) async fn permit(&self, caller: &mut RedisCaller) -> Result<Option<ForwardPermit<'_>>, Reply> {
        if self.serves_own_keys(&self.stage()) {
            return Ok(None);
        }
        let begun = Instant::now();
        let deadline = caller.deadline();
        let permit = Box::pin(within(deadline - COMMIT_TIME_MIN, self.wait_for_permit(deadline))).await??;
        caller.time_lost += begun.elapsed();
        Ok(permit)
    }

    async fn wait_for_permit(&self, deadline: Instant) -> Result<Option<ForwardPermit<'_>>, Reply> {
        self.wait_until_decided().await?;
        while !self.replica().wait_for_stage(|stage| !stage.phase.is_paused()).await.phase.is_local() {
            // Count the command before reading, so either a take-over waits for it or the read sees the take-over.
            let under_way = CounterGuard::new(&self.under_way);
            // The read is linearizable, so that a partitioned node does not forward a lock attempt that it could not confirm.
            let read = self.replica().read(Consistency::Linearizable, |table, _| {
                self.follow_table(table);
                (table.upstream_stage(), table.upstream().server.clone())
            });
            let (stage, server) = read.await.map_err(|request_error| reply_of(&request_error.into()))?;
            if stage.phase == Phase::Forwarding {
                return Ok(Some(ForwardPermit {
                    migration_epoch: stage.migration_epoch,
                    server,
                    deadline,
                    _under_way: under_way,
                }));
            }
        }
        Ok(None)
    }

    pub(super) async fn wait_until_decided(&self) -> Result<(), Reply> {
        let _ = timeout(DECISION_PATIENCE, self.replica().wait_for_stage(|stage| !self.is_undecided(stage)))
            .await;
        if !self.is_undecided(&self.stage()) {
            return Ok(());
        }
        let problem = self.local().problem.clone();
        Err(not_done(problem.as_deref().unwrap_or("the nodes have not agreed on the old Redis yet")))
    }

    /// Confirms that a reply from the upstream may be returned to the client.
    pub(super) async fn confirm(&self, migration_epoch: u64, deadline: Instant) -> Result<(), Reply> {
        match timeout_at(deadline, self.replica().confirm_forwarded(migration_epoch)).await {
            Ok(Ok(true)) => Ok(()),
            Ok(Ok(false)) => Err(unknown_outcome("the keys were migrated while the command was running")),
            Ok(Err(_)) | Err(_) => Err(unknown_outcome("the cluster did not respond in time")),
        }
    }
}

pub(super) fn not_done(why: &str) -> Reply {
    Reply::failure(ErrorKind::Loading, format_args!("Nothing was changed: {why}"))
}

pub(super) fn unknown_outcome(why: &str) -> Reply {
    let detail = format_args!("the outcome is unknown: {why}. The command may or may not have run");
    Reply::failure(ErrorKind::UnknownOutcome, detail)
}
