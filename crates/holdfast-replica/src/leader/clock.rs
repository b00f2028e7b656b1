//! Advances cluster time, the clock that leases and waits are measured against.
//!
//! All replicas must expire a lease at the same position in the log, so the state machine never reads a clock. Instead,
//! the leader stamps each batch with the current cluster time. If a deadline is due and no command arrives, the leader
//! proposes a *tick*, which is an entry without commands.
//!
//! A new leader starts its clock once it has applied an entry of its own term. It continues from the last time that it
//! knows of, and adds the time elapsed on its monotonic clock (`raft::leader_state`). The clock stops while there is no
//! leader with a quorum, because clients cannot renew then. A failover can therefore delay an expiry, but must never
//! make it happen early. Periodic ticks limit how much elapsed time a failover loses.
//!
//! The leader also records its wall clock in the log, so that events can be shown with a date. Leases do not depend on
//! it.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use holdfast_core::Op;
use holdfast_core::planted::if_planted;
use openraft::rt::WatchReceiver;
use openraft_rt::Instant as _;

use crate::apply::effects::Effects;
use crate::propose::queue::Proposals;
use crate::raft::consensus::Consensus;
use crate::raft::leadership::{Leader, elected};
use crate::runtime::env::Runtime;
use crate::runtime::local_node::LocalNode;
use crate::runtime::settings::CALL_TIMEOUT;

/// The tick interval while a deadline is pending. It bounds the time that a leader change loses.
const TICK_EVERY_MS: u64 = 500;
/// The tick interval while only periods of completed runs are pending. These can last days.
const TICK_SLOWLY_EVERY_MS: u64 = 10_000;
/// The retry delay of a tick while a deadline is overdue.
const TICK_AGAIN_MS: u64 = 100;
const WALL_CLOCK_EVERY: Duration = Duration::from_secs(2);
/// The leader publishes its wall clock again when it has drifted this far.
const WALL_CLOCK_DRIFT_MS: u64 = 2_000;

/// Advances cluster time while this node leads.
pub(crate) struct LeaderClock<R: Runtime> {
    pub(crate) node: Arc<LocalNode>,
    pub(crate) consensus: Arc<Consensus<R>>,
    pub(crate) effects: Arc<Effects>,
    pub(crate) proposals: Proposals<R>,
    /// The last term whose leader has had time to publish its wall clock.
    pub(crate) wall_clock_term: AtomicU64,
    pub(crate) leader_changes: AtomicU64,
}

impl<R: Runtime> LeaderClock<R> {
    /// Starts and stops the clock as this node gains and loses leadership.
    pub(crate) async fn follow_elections(self: Arc<Self>) {
        let metrics = self.consensus.raft.server_metrics();
        let mut role_changes = self.consensus.role_changes.watch();
        let mut term_and_fence_advance = self.effects.term_and_fence_advance.watch();
        let mut last = None;
        loop {
            role_changes.take();
            let (state, leader, term) = {
                let now = metrics.borrow_watched();
                self.effects.pacing.set_voters(&now.membership_config.voter_ids().collect());
                (now.state, elected(now.current_leader), now.vote.leader_id().term)
            };
            if leader.is_some() && leader != last {
                last = leader;
                self.leader_changes.fetch_add(1, Ordering::Relaxed);
                tracing::info!(leader, term, "leader elected");
            }
            term_and_fence_advance.take();
            self.consensus.leadership.update(state.is_leader().then_some(term), &self.effects.progress.get());
            R::select2(role_changes.changed(), term_and_fence_advance.changed()).await;
        }
    }

    /// Proposes a tick at the next deadline, and periodically while one is pending.
    pub(crate) async fn tick(self: Arc<Self>) {
        let mut leadership = self.consensus.leadership.watch_leading();
        let mut schedule = self.effects.schedule.watch();
        loop {
            let leading = leadership.take();
            let seen = schedule.take();
            let Some(leading) = leading else {
                leadership.changed().await;
                continue;
            };
            let now = leading.now();
            let every_ms = if seen.has_only_period_timers { TICK_SLOWLY_EVERY_MS } else { TICK_EVERY_MS };
            // Every entry advances cluster time.
            let last = self.effects.progress.get().now;
            let wait_ms = match seen.next_due.map(|due| due.min(last.after(every_ms))) {
                Some(next) if next <= now => {
                    let is_overdue = seen.next_due.is_some_and(|due| due <= now);
                    if_planted!(DeposedLeaderExpires if is_overdue, self.consensus.machine.expire_alone(now));
                    self.proposals.tick();
                    if is_overdue { TICK_AGAIN_MS } else { every_ms }
                }
                Some(next) => next.since(now),
                None => every_ms,
            };
            self.effects.set_wakeup(now.after(wait_ms), seen.next_due);
            let changed = R::select2(leadership.changed(), schedule.changed());
            R::select2(changed, R::sleep(Duration::from_millis(wait_ms))).await;
        }
    }

    /// The leader writes its wall clock to the log when the replicated one differs. Followers update `wall_clock_term`.
    pub(crate) async fn publish_wall_clock(self: Arc<Self>) {
        let mut leadership = self.consensus.leadership.watch_leading();
        let mut followed_term = 0;
        let mut followed_since = R::Instant::now();
        loop {
            match leadership.take() {
                Some(leading) => {
                    let now = leading.now();
                    let local_ms = (self.node.wall_clock)();
                    let expected = self.consensus.machine.read(|state| state.table.wall_clock(now));
                    if expected.is_none_or(|expected| expected.abs_diff(local_ms) > WALL_CLOCK_DRIFT_MS) {
                        let op = Op::RecordWallClock { unix_ms: local_ms };
                        let _ = self.proposals.propose(&op, CALL_TIMEOUT).await; // The next pass retries.
                    }
                }
                None => {
                    let term = self.effects.progress.get().position.term;
                    let now = R::Instant::now();
                    if followed_term != term {
                        followed_term = term;
                        followed_since = now;
                    } else if followed_since + WALL_CLOCK_EVERY <= now {
                        self.wall_clock_term.store(term, Ordering::Relaxed);
                    }
                }
            }
            R::select2(leadership.changed(), R::sleep(WALL_CLOCK_EVERY)).await;
        }
    }

    /// The offset of this node's wall clock from the leader's. `None` until the current leader has had time to publish
    /// it.
    pub(crate) fn wall_clock_ahead_ms(&self) -> Option<i64> {
        if self.consensus.leadership.leading().is_some() {
            return Some(0); // The replicated value may be stale after a pause.
        }
        if matches!(self.consensus.leadership.leader(), Leader::Nobody(_))
            || !self.node.is_registered.load(Ordering::Relaxed)
        {
            return None;
        }
        let progress = self.effects.progress.get();
        // After a full restart the replicated wall clock is behind by the length of the outage.
        if self.wall_clock_term.load(Ordering::Relaxed) != progress.position.term {
            return None;
        }
        let now = self.consensus.leadership.estimated_now(&progress);
        let cluster_ms = self.consensus.machine.read(|state| state.table.wall_clock(now))?;
        i64::try_from((self.node.wall_clock)()).ok()?.checked_sub(i64::try_from(cluster_ms).ok()?)
    }
}
