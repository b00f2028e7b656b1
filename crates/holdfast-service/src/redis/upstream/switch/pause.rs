//! Code shared by take-over and hand-back: preparation, pausing commands, and errors.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use holdfast_api::{ErrorCode, RedisStore, RedisSwitched};
use holdfast_core::upstream::{Server, Transition, UpstreamState};
use holdfast_redis::Protocol;
use holdfast_replica::requests::PAUSE_TIMEOUT;
use tokio::sync::Mutex;
use tokio::time::{Instant, sleep, timeout};

use super::groups::Groups;
use crate::error::{ServiceError, ServiceResult};
use crate::redis::upstream::node::{IS_READY, Reports, Upstream};
use crate::redis::upstream::server::{Fault, Link};

/// How long a switch waits for in-flight commands and subscribers. To slower clients it looks like a failover.
const READY_TIMEOUT: Duration = Duration::from_secs(1);
const READY_INTERVAL: Duration = Duration::from_millis(5);

/// A pause started by this node. A transition fails if another node has changed the migration state in the meantime.
pub(super) struct Pause<'a> {
    upstream: &'a Upstream,
    revision: Mutex<u64>,
}

impl<'a> Pause<'a> {
    pub(super) async fn begin(
        upstream: &'a Upstream,
        revision: u64,
        first: Transition,
    ) -> ServiceResult<Self> {
        Ok(Self { upstream, revision: step(upstream, revision, first).await?.into() })
    }

    pub(super) async fn step(&self, transition: Transition) -> ServiceResult<()> {
        let mut revision = self.revision.lock().await;
        *revision = step(self.upstream, *revision, transition).await?;
        Ok(())
    }

    /// Prolongs the pause while `work` runs, and aborts it if that fails.
    pub(super) async fn keep_during<T>(
        &self,
        work: impl Future<Output = ServiceResult<T>>,
    ) -> ServiceResult<T> {
        let finish = async {
            let result = work.await;
            if result.is_err() {
                let _ = self.step(Transition::Abort).await; // Otherwise the members abort it.
            }
            result
        };
        let prolong = async {
            loop {
                sleep(PAUSE_TIMEOUT / 4).await;
                let _ = self.step(Transition::Prolong).await; // The work fails at its next step, too.
            }
        };
        tokio::select! {
            result = finish => result,
            never = prolong => never,
        }
    }

    /// Waits, up to a timeout, until all members report ready twice in a row. One member's last command may have
    /// woken a blocked client on another member.
    pub(super) async fn wait_for_members(&self, silent: &mut BTreeSet<u64>) {
        let revision = *self.revision.lock().await;
        let begun = Instant::now();
        let mut was_ready = false;
        while begun.elapsed() < READY_TIMEOUT {
            let is_ready =
                self.upstream.ask(IS_READY, revision, silent).await.into_values().all(|is_ready| is_ready);
            if is_ready && was_ready {
                return;
            }
            was_ready = is_ready;
            sleep(READY_INTERVAL).await;
        }
    }
}

/// Makes a transition, and returns the new revision.
pub(super) async fn step(upstream: &Upstream, revision: u64, transition: Transition) -> ServiceResult<u64> {
    upstream.replica().change_upstream(revision, transition).await?.ok_or_else(interrupted)
}

/// Publishes a switch's current step in the migration status, and clears it on drop.
pub(super) struct Progress(pub(super) Arc<Upstream>);

impl Progress {
    pub(super) fn show(&self, text: impl Into<String>) {
        self.0.local().progress = Some(text.into());
    }
}

impl Drop for Progress {
    fn drop(&mut self) {
        self.0.local().progress = None;
    }
}

impl Upstream {
    /// Reads the migration state, after waiting for an earlier switch and its cleanup to finish.
    pub(super) async fn settled_state(&self) -> ServiceResult<UpstreamState> {
        self.replica().read_stage().await?;
        let settled = self.replica().wait_for_stage(|stage| !stage.phase.is_paused() && !stage.has_leftovers);
        let _ = timeout(2 * PAUSE_TIMEOUT, settled).await;
        Some(self.read_state().await?).filter(|state| !state.phase.is_paused()).ok_or_else(interrupted)
    }

    /// Opens a link for a switch. If only other members reach the server, the error tells the client to use another node.
    pub(super) async fn link_for_switch(&self, server: &Server, reports: &Reports) -> ServiceResult<Link> {
        let own = reports.by_node.get(&self.service.node_id()).and_then(|report| report.reached.as_ref());
        if own.is_none_or(|identity| identity.id != server.id) && reports.has_one_reached(server) {
            return Err(ServiceError::new(
                ErrorCode::NoLeader,
                "This node cannot reach the old Redis. Use another node.",
            ));
        }
        self.connect(server, Protocol::Resp3).await.map_err(|why| refusal([why]))
    }

    pub(super) fn failed(&self, fault: &Fault) -> ServiceError {
        refusal([self.describe(fault)])
    }
}

/// Runs a switch to completion, even if the operator disconnects.
pub(super) async fn detached(
    switch: impl Future<Output = ServiceResult<RedisSwitched>> + Send + 'static,
) -> ServiceResult<RedisSwitched> {
    let task = tokio::spawn(async move {
        let result @ RedisSwitched { store, keys, pause_ms, .. } = switch.await?;
        tracing::info!(?store, keys, pause_ms, "the Redis port switched stores");
        Ok(result)
    });
    task.await?
}

pub(super) fn switched(store: RedisStore, keys: u64, groups: Groups, pause: Duration) -> RedisSwitched {
    let mut result = RedisSwitched::new(store);
    result.keys = keys;
    result.groups = groups.into_list();
    result.pause_ms = pause.as_millis() as u64;
    result
}

pub(super) fn already(store: RedisStore) -> RedisSwitched {
    let mut result = RedisSwitched::new(store);
    result.was_done = true;
    result
}

/// Refuses a switch if there are obstacles.
pub(super) fn refuse_any(obstacles: impl IntoIterator<Item = String>) -> ServiceResult<()> {
    let obstacles = Vec::from_iter(obstacles);
    if obstacles.is_empty() { Ok(()) } else { Err(refusal(obstacles)) }
}

pub(super) fn refusal(obstacles: impl IntoIterator<Item = String>) -> ServiceError {
    let causes = Vec::from_iter(obstacles).join(". Also, ");
    ServiceError::new(ErrorCode::Unsafe, format!("The active store was not changed, because {causes}."))
}

pub(super) fn interrupted() -> ServiceError {
    let detail = "The operation was interrupted by another command, an election, or a lock request over HTTP. Run `holdfast \
     redis status` to see which store is active, then retry the command.";
    ServiceError::new(ErrorCode::ChangeInProgress, detail)
}
