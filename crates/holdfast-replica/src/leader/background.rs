//! What a replica does by itself: ticks, vouches, takes back unclaimed grants, runs errands, keeps the log short.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use holdfast_core::planted::{Bug, planted};
use holdfast_core::{Fence, NodeId as CoreNodeId, Op};
use openraft::rt::WatchReceiver;
use openraft_rt::{Instant as _, Select2};
use tokio::sync::{Semaphore, mpsc};

use crate::leader::leader_health::FitnessWatch;
use crate::leader::missing_files::MissingFiles;
use crate::propose::queue::Proposals;
use crate::raft::leadership::{Leader, Leadership};
use crate::raft::types::Raft;
use crate::requests::replica::Inner;
use crate::runtime::env::Runtime;
use crate::runtime::settings::CALL_TIMEOUT;
use crate::runtime::tasks::Closing;
use crate::storage::node_store::{HighWaterMark, SnapshotEntry};
use crate::storage::space::SPACE_BYTES_MIN;

/// While anything is running, cluster time moves on at least this often, so that a new leader's clock starts near.
const TICK_EVERY_MS: u64 = 500;
/// The same while only periods of completed runs are running, which may be days: what a new leader lacks is little of
/// them, and an idle cluster hardly writes.
const TICK_SLOWLY_EVERY_MS: u64 = 10_000;
/// After so long a tick for which something is overdue is taken for lost.
const TICK_AGAIN_MS: u64 = 100;
/// How often a node speaks for the clients that wait at it: four times within what its word is worth.
const VOUCH_EVERY: Duration = Duration::from_millis(500);
const CLAIM_CHECK_EVERY: Duration = Duration::from_millis(100);
/// A grant from the queue that nobody has asked about for so long is taken back.
///
/// Each node that has died with waiters at the head of a queue costs it this and a little more, one after the other, and
/// together they may cost 2 s. A living node asks within a round trip; if it is slower, its waiter keeps its place.
const CLAIM_PATIENCE: Duration = Duration::from_millis(500);

/// A client that hangs up and asks again with the same token within this time keeps its place, or its grant: so does every
/// client that repeats a call after a time-out of its own. Whoever waits behind one that has gone for good waits so much
/// longer.
const COMES_BACK_WITHIN: Duration = Duration::from_millis(200);

/// How often a command that nobody waits for is tried again.
const ERRAND_AGAIN: Duration = Duration::from_millis(500);
/// So many are tried again at the same time. Of more, which come together only while nobody leads for long, each is tried
/// once: then the leases end by themselves.
const ERRANDS_REPEATED_MAX: usize = 10_000;

const WALL_CLOCK_EVERY: Duration = Duration::from_secs(2);
/// So far a leader's clock on the wall may be from what the others expect before it tells them, in milliseconds.
const WALL_CLOCK_DRIFT_MS: u64 = 2_000;

/// Sleeps, unless the replica closes. False if it does.
pub(crate) async fn pause<R: Runtime>(closing: &Closing, span: Duration) -> bool {
    matches!(R::select2(closing.closed(), R::sleep(span)).await, Select2::Second(()))
}

impl<R: Runtime> Inner<R> {
    /// Moves cluster time on while this node leads: at the next deadline, and every half second while one is set.
    pub(crate) async fn tick(&self, closing: Closing) {
        let (mut leadership, mut schedule) = (self.leadership.watch_leading(), self.effects.schedule.watch());
        while !closing.is_closed() {
            let (leading, seen) = (leadership.take(), schedule.take());
            let Some(leading) = leading else {
                R::select2(closing.closed(), leadership.changed()).await;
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
                        self.machine.expire_alone(now);
                    }
                    self.proposals.tick();
                    if is_overdue { TICK_AGAIN_MS } else { every_ms }
                }
                Some(next) => next.since(now),
                None => every_ms,
            };
            self.effects.look_again(now.after(wait_ms), seen.next_due);
            let changed = R::select2(leadership.changed(), schedule.changed());
            R::select3(closing.closed(), changed, R::sleep(Duration::from_millis(wait_ms))).await;
        }
    }

    /// Speaks for the clients that wait here, all of them at once.
    pub(crate) async fn vouch(&self, closing: Closing) {
        let vouch = Op::NodeHeartbeat { node: CoreNodeId(self.node_id), boot: self.boot };
        while pause::<R>(&closing, VOUCH_EVERY).await {
            if self.effects.waiters.len() > 0 {
                let _ = self.proposals.propose(&vouch, VOUCH_EVERY * 2).await; // The next one follows anyway.
            }
        }
    }

    /// Tells the others what this node's clock on the wall shows, as soon as it leads, and then where they expect something
    /// else. On the others it notes when the leader has had the time for that.
    pub(crate) async fn tell_wall_clock(&self, closing: Closing) {
        let mut leadership = self.leadership.watch_leading();
        let mut followed = (0, R::Instant::now());
        while !closing.is_closed() {
            match leadership.take() {
                Some(leading) => {
                    let (now, shows) = (leading.now(), (self.wall_clock)());
                    let expected = self.machine.look(|state| state.table.wall_clock(now));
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
                        self.wall_clock_told_in.store(term, Ordering::Relaxed);
                    }
                }
            }
            R::select3(closing.closed(), leadership.changed(), R::sleep(WALL_CLOCK_EVERY)).await;
        }
    }

    /// Takes back grants from the queue that no node has asked about.
    pub(crate) async fn check_claims(&self, closing: Closing) {
        let mut first_seen: BTreeMap<Fence, R::Instant> = BTreeMap::new();
        while pause::<R>(&closing, CLAIM_CHECK_EVERY).await {
            let term = self.effects.progress.get().position.term;
            if planted(Bug::UnclaimedNeverTakenBack) {
                continue;
            }
            if self.never_leads_in(term) {
                self.effects.claims.forget_upto(term);
                continue;
            }
            let open = self.effects.claims.open_in(term);
            let now = R::Instant::now();
            first_seen.retain(|fence, _| open.contains(fence));
            let Some(leading) = self.leadership.leading().filter(|leading| leading.term == term) else {
                continue;
            };
            for fence in open {
                let since = *first_seen.entry(fence).or_insert(now);
                if since + CLAIM_PATIENCE > now {
                    continue;
                }
                if let Some((lock, fence)) = self.effects.claims.revoke(fence, leading.term) {
                    tracing::info!(
                        fence = fence.0,
                        "nobody claimed a grant from the queue: it is taken back"
                    );
                    let op = Op::Unclaim { lock, fence };
                    drop(R::spawn(take_back(
                        self.proposals.clone(),
                        self.leadership.clone(),
                        leading.term,
                        op,
                        closing.clone(),
                    )));
                }
            }
        }
    }

    /// Whether this node has voted for another one in this term, or in a later one for anybody.
    fn never_leads_in(&self, term: u64) -> bool {
        let metrics = self.raft.metrics();
        let metrics = metrics.borrow_watched();
        let voted = openraft::vote::RaftVote::leader_id(&metrics.vote);
        voted.term > term || (voted.term == term && voted.voted_for != self.node_id)
    }

    /// Proposes commands that nobody waits for.
    pub(crate) async fn run_errands(&self, mut errands: mpsc::UnboundedReceiver<Op>, closing: Closing) {
        let repeated = Arc::new(Semaphore::new(ERRANDS_REPEATED_MAX));
        loop {
            let op = match R::select2(closing.closed(), errands.recv()).await {
                Select2::Second(Some(op)) => op,
                _ => return,
            };
            let (proposals, leadership) = (self.proposals.clone(), self.leadership.clone());
            // Each on its own: they go into one group.
            drop(R::spawn(run_errand(proposals, leadership, op, repeated.clone(), closing.clone())));
        }
    }

    /// Keeps the log short: a snapshot when it outgrows the last one, then a purge behind it.
    pub(crate) async fn keep_house(&self, closing: Closing) {
        let (mut fitness, mut missing) = (FitnessWatch::default(), MissingFiles::default());
        while pause::<R>(&closing, self.housekeeping.every).await {
            self.look_for_files(&mut missing).await;
            self.lead_only_if_fit(&mut fitness).await;
            let (index, bytes) = self.snapshots.newest();
            if self.log.bytes_since(index) > bytes.max(self.housekeeping.snapshot_log_bytes_min) {
                let _ = self.raft.trigger().snapshot().await; // Fails only when openraft has stopped.
            }
            if let Some(upto) = self.log.removable_upto(index, self.housekeeping.log_kept_bytes) {
                let _ = self.raft.trigger().purge_log(upto).await;
            }
            self.watch_space().await;
            self.watch_followers();
            self.finish_change().await;
            self.high_water_mark(index, bytes);
        }
    }

    /// Notes off the safety path what is durable here: a log that has lost it must not start.
    pub(crate) fn high_water_mark(&self, snapshot_index: u64, snapshot_bytes: u64) {
        let progress = self.effects.progress.get();
        let is_only_voter = self.machine.look(|state| state.membership.membership().voter_ids().count() == 1);
        match self.log.high_water_point(progress.position.index) {
            Ok(Some(point)) => {
                self.node_store
                    .set_high_water_mark(HighWaterMark { point, is_only_voter: Some(is_only_voter) });
            }
            Ok(None) => {}
            Err(error) => tracing::warn!(%error, "the log's witness is not told"),
        }
        let known = self.node_store.snapshots();
        let Some(file) = self.snapshots.newest_file() else { return };
        if known.first().is_some_and(|entry| entry.file == file) {
            return;
        }
        for stale in known.iter().skip(1) {
            self.node_store.remove_snapshot(&stale.file);
        }
        self.node_store.add_snapshot(SnapshotEntry {
            file,
            index: snapshot_index,
            bytes: snapshot_bytes,
            created_ms: progress.now.0,
        });
    }

    /// Below the mark nothing new is taken, and a leader lets another node lead.
    async fn watch_space(&self) {
        let Ok(free) = self.disk.free_bytes() else { return };
        let was_short = self.space.is_short();
        self.space.set_free(free);
        let is_short = self.space.is_short();
        if is_short && !was_short {
            tracing::error!(free, needed = SPACE_BYTES_MIN, "short of disk space: no new acquires are taken");
            // Once: the others may be no better off, and leadership must not go round.
            self.hand_over().await;
        } else if was_short && !is_short {
            tracing::info!(free, "there is disk space again");
        }
    }
}

/// Proposes a command until it is answered: a lock whose client has gone would stay taken until its lease is over.
async fn run_errand<R: Runtime>(
    proposals: Proposals<R>,
    leadership: Arc<Leadership<R>>,
    op: Op,
    repeated: Arc<Semaphore>,
    closing: Closing,
) {
    if matches!(op, Op::Abandon { .. }) {
        R::sleep(COMES_BACK_WITHIN).await;
    }
    if proposals.propose(&op, CALL_TIMEOUT).await.is_ok() {
        return;
    }
    let Ok(_place) = repeated.try_acquire() else { return };
    while pause::<R>(&closing, ERRAND_AGAIN).await {
        let has_leader = !matches!(leadership.leader(), Leader::Nobody(_));
        if has_leader && proposals.propose(&op, CALL_TIMEOUT).await.is_ok() {
            return;
        }
    }
}

/// Takes a grant back in this term or never: a later leader knows nothing of it, and may confirm the grant. A leader that
/// has no majority for a while tries again, since here the grant stays revoked, and whoever waits behind it waits on.
async fn take_back<R: Runtime>(
    proposals: Proposals<R>,
    leadership: Arc<Leadership<R>>,
    term: u64,
    unclaim: Op,
    closing: Closing,
) {
    while leadership.leading().is_some_and(|leading| leading.term == term) {
        let is_done = proposals.propose_in(term, &unclaim, CALL_TIMEOUT).await;
        if is_done || !pause::<R>(&closing, CLAIM_CHECK_EVERY).await {
            return;
        }
    }
}

/// Whether openraft still runs; its last words if not.
pub(crate) fn core_failure<R: Runtime>(raft: &Raft<R>) -> Option<String> {
    raft.metrics().borrow_watched().running_state.as_ref().err().map(ToString::to_string)
}
