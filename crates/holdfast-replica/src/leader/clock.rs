//! The leader's clock: started after an election, and written to the log when a deadline is due.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use holdfast_core::Op;
use holdfast_core::planted::{Bug, planted};
use openraft::rt::WatchReceiver;
use openraft_rt::{Instant as _, Select2};

use crate::apply::effects::Effects;
use crate::propose::queue::Proposals;
use crate::raft::consensus::Consensus;
use crate::raft::leadership::{Leader, elected};
use crate::runtime::env::Runtime;
use crate::runtime::local_node::LocalNode;
use crate::runtime::settings::CALL_TIMEOUT;

/// While anything is running, cluster time moves on at least this often, so that a new leader's clock starts near.
const TICK_EVERY_MS: u64 = 500;
/// The same while only periods of completed runs are running, which may be days: what a new leader lacks is little of
/// them, and an idle cluster hardly writes.
const TICK_SLOWLY_EVERY_MS: u64 = 10_000;
/// After so long a tick for which something is overdue is taken for lost.
const TICK_AGAIN_MS: u64 = 100;
const WALL_CLOCK_EVERY: Duration = Duration::from_secs(2);
/// So far a leader's clock on the wall may be from what the others expect before it tells them, in milliseconds.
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
        let mut metrics = self.consensus.raft.server_metrics();
        let mut era = self.effects.era.watch();
        let mut last = None;
        loop {
            let (state, leader, term) = {
                let now = metrics.borrow_watched();
                self.effects.pacing.set_voters(&now.membership_config.voter_ids().collect());
                (now.state, elected(now.current_leader), now.vote.leader_id().term)
            };
            if leader.is_some() && leader != last {
                last = leader;
                self.leader_changes.fetch_add(1, Ordering::Relaxed);
                tracing::info!(leader, term, "a leader is known");
            }
            era.take();
            self.consensus.leadership.update(state.is_leader().then_some(term), &self.effects.progress.get());
            if let Select2::First(Err(_)) = R::select2(metrics.changed(), era.changed()).await {
                return;
            }
        }
    }

    /// Moves cluster time on while this node leads: at the next deadline, and every half second while one is set.
    pub(crate) async fn tick(self: Arc<Self>) {
        let (mut leadership, mut schedule) =
            (self.consensus.leadership.watch_leading(), self.effects.schedule.watch());
        loop {
            let (leading, seen) = (leadership.take(), schedule.take());
            let Some(leading) = leading else {
                leadership.changed().await;
                continue;
            };
            let now = leading.now();
            let every_ms = if seen.is_in_no_hurry { TICK_SLOWLY_EVERY_MS } else { TICK_EVERY_MS };
            // Any other entry moves time on as well.
            let last = self.effects.progress.get().now;
            let wait_ms = match seen.next_due.map(|due| due.min(last.after(every_ms))) {
                Some(next) if next <= now => {
                    let is_overdue = seen.next_due.is_some_and(|due| due <= now);
                    if planted(Bug::DeposedLeaderExpires) && is_overdue {
                        self.consensus.machine.expire_alone(now);
                    }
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

    /// Tells the others what this node's clock on the wall shows, as soon as it leads, and then where they expect something
    /// else. On the others it notes when the leader has had the time for that.
    pub(crate) async fn publish_wall_clock(self: Arc<Self>) {
        let mut leadership = self.consensus.leadership.watch_leading();
        let mut followed = (0, R::Instant::now());
        loop {
            match leadership.take() {
                Some(leading) => {
                    let (now, shows) = (leading.now(), (self.node.wall_clock)());
                    let expected = self.consensus.machine.read(|state| state.table.wall_clock(now));
                    if expected.is_none_or(|expected| expected.abs_diff(shows) > WALL_CLOCK_DRIFT_MS) {
                        let tell = Op::TellWallClock { unix_ms: shows };
                        let _ = self.proposals.propose(&tell, CALL_TIMEOUT).await; // Or later.
                    }
                }
                None => {
                    let (term, now) = (self.effects.progress.get().position.term, R::Instant::now());
                    if followed.0 != term {
                        followed = (term, now);
                    } else if followed.1 + WALL_CLOCK_EVERY <= now {
                        self.wall_clock_term.store(term, Ordering::Relaxed);
                    }
                }
            }
            R::select2(leadership.changed(), R::sleep(WALL_CLOCK_EVERY)).await;
        }
    }

    /// How much this node's clock on the wall is ahead of what the leader has told. Not known without one, whose time stands
    /// still then, nor before a new leader has had the time to tell.
    pub(crate) fn wall_clock_ahead_ms(&self) -> Option<i64> {
        if self.consensus.leadership.leading().is_some() {
            return Some(0); // It is the leader's. What it told before a pause of all does not count.
        }
        if matches!(self.consensus.leadership.leader(), Leader::Nobody(_))
            || !self.node.is_registered.load(Ordering::Relaxed)
        {
            return None;
        }
        let progress = self.effects.progress.get();
        // After a restart of all nodes the last leader's clock is behind by as long as that took.
        if self.wall_clock_term.load(Ordering::Relaxed) != progress.position.term {
            return None;
        }
        let now = self.consensus.leadership.estimated_now(&progress);
        let told = self.consensus.machine.read(|state| state.table.wall_clock(now))?;
        i64::try_from((self.node.wall_clock)()).ok()?.checked_sub(i64::try_from(told).ok()?)
    }
}
