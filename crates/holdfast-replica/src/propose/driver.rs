//! The batcher: a single task that groups all of a node's commands into batches.
//!
//! Each log entry costs an fsync and a replication round trip, so throughput depends on putting many commands into one
//! entry. The driver collects commands in a backlog, and the [`BatchPolicy`] decides when to send them. The leader
//! stamps a batch with cluster time and appends it to the log (`submit`). A follower sends it to the leader
//! (`forward`), where its commands join the leader's own backlog. A separate task awaits the outcomes, so several
//! batches can be in flight.
//!
//! If a batch fails, for example because the leader changed, its commands return to the backlog. Retrying them is safe
//! because every command is idempotent. The driver maintains these invariants:
//!
//! - Each command gets a result by its own deadline, regardless of the other commands in its batch.
//! - If any proposal of a command may have reached the log, a failure is reported as an unknown outcome.
//! - A batch is appended only in the term whose clock stamped it.
//! - A command received from a follower is never forwarded again, so it cannot loop between nodes.
//! - Such a command is appended only in the term in which it was sent, so it cannot follow its own retry in the log.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use openraft_rt::Instant as _;
use tokio::sync::mpsc;

use crate::apply::effects::Effects;
use crate::propose::batch_policy::{BATCH_LEN_MAX, BatchPolicy, Destination, SlowDisk};
use crate::propose::dispatcher::Dispatcher;
use crate::propose::queue::{
    Mode, NO_LEADER_TIMEOUT, NOT_IN_TIME, Pending, ProposalStats, Proposals, QUEUE_LEN_MAX, Request,
};
use crate::raft::leader_state::LeaderState;
use crate::raft::leadership::{Leader, Leadership};
use crate::raft::state_machine::Raft;
use crate::runtime::env::{PeerAddress, Runtime, Transport};
use crate::runtime::metrics::Metrics;
use crate::runtime::tasks::Closing;
use crate::runtime::watch::Watched;

/// How often a waiting driver rechecks the leader and the deadlines.
const POLL_EVERY: Duration = Duration::from_millis(10);

const OTHER_TERM: &str = "this node is no longer the leader of that term";

/// Batches commands, and submits or forwards them.
pub(crate) struct Driver<R: Runtime> {
    queue: mpsc::Receiver<Request<R>>,
    /// Commands that were returned for a retry.
    returned: mpsc::UnboundedReceiver<Vec<Pending<R>>>,
    /// Commands that are queued and not yet in flight.
    backlog: VecDeque<Pending<R>>,
    wants_tick: bool,
    pub(super) dispatcher: Dispatcher<R>,
    policy: BatchPolicy<R>,
    /// The error message, once this node knows that it was removed from the cluster.
    removed: Watched<Option<String>>,
}

impl<R: Runtime> Driver<R> {
    pub(crate) fn new(
        raft: Raft<R>,
        transport: Arc<dyn Transport>,
        leadership: Arc<Leadership<R>>,
        effects: Arc<Effects>,
        metrics: Arc<Metrics>,
        removed: Watched<Option<String>>,
    ) -> (Proposals<R>, Self) {
        let (sender, queue) = mpsc::channel(QUEUE_LEN_MAX);
        let (retries, returned) = mpsc::unbounded_channel();
        let stats = Arc::new(ProposalStats::default());
        let proposals = Proposals {
            queue: sender,
            effects,
            stats: stats.clone(),
            admission: Arc::default(),
            metrics: metrics.clone(),
        };
        let slow_disk = Arc::<SlowDisk>::default();
        let driver = Self {
            queue,
            returned,
            backlog: VecDeque::new(),
            wants_tick: false,
            policy: BatchPolicy::new(slow_disk.clone()),
            removed,
            dispatcher: Dispatcher { raft, transport, leadership, retries, stats, metrics, slow_disk },
        };
        (proposals, driver)
    }

    /// Runs until the replica closes, then fails the queued commands.
    pub(crate) async fn run(mut self, closing: Closing) {
        while !closing.is_closed() {
            let step = self.step();
            if let openraft_rt::Select2::First(()) = R::select2(closing.closed(), step).await {
                break;
            }
        }
        self.queue.close();
        for pending in self.backlog.drain(..) {
            pending.fail("this node is shutting down");
        }
    }

    async fn step(&mut self) {
        if self.backlog.is_empty() && !self.wants_tick {
            self.wait_for_work().await;
        }
        self.gather();
        self.linger().await;
        self.give_up_overdue();
        self.give_up_if_removed();
        match self.dispatcher.leadership.leader() {
            Leader::Me(leading) => self.propose_batch(leading).await,
            Leader::Other(leader) => self.forward_batch(leader).await,
            Leader::Nobody(why) => self.wait_for_leader(why).await,
        }
        self.dispatcher.stats.waiting.store(self.backlog.len() as u64, Ordering::Relaxed);
    }

    async fn wait_for_work(&mut self) {
        tokio::select! {
            biased;
            Some(returned) = self.returned.recv() => self.backlog.extend(returned),
            request = self.queue.recv() => match request {
                Some(request) => self.take(request),
                // All senders are gone. `run` sees the shutdown.
                None => std::future::pending().await,
            },
        }
    }

    fn take(&mut self, request: Request<R>) {
        match request {
            Request::Command(pending) => self.backlog.push_back(pending),
            Request::Tick => self.wants_tick = true,
        }
    }

    /// Moves retries and new commands into the backlog, up to a bound.
    fn gather(&mut self) {
        while let Ok(returned) = self.returned.try_recv() {
            for pending in returned.into_iter().rev() {
                self.backlog.push_front(pending);
            }
        }
        while self.backlog.len() < 2 * BATCH_LEN_MAX {
            match self.queue.try_recv() {
                Ok(request) => self.take(request),
                Err(_) => break,
            }
        }
    }

    /// Gathers commands, and yields to other tasks for as long as that brings more.
    async fn gather_yielding(&mut self, to: Destination) {
        self.gather();
        for _ in 0..self.policy.yields_max(to) {
            let len = self.backlog.len();
            tokio::task::yield_now().await;
            self.gather();
            if self.backlog.len() == len {
                return;
            }
        }
    }

    /// Waits for more commands while every queued command may linger.
    async fn linger(&mut self) {
        let mut seen = 0;
        while !self.wants_tick
            && let Some(until) = BatchPolicy::lingers_until(&self.backlog, seen)
        {
            seen = self.backlog.len();
            if R::timeout_at(until, self.wait_for_work()).await.is_err() {
                return;
            }
            self.gather();
        }
    }

    fn give_up_overdue(&mut self) {
        let now = R::Instant::now();
        self.fail_where(|pending| pending.deadline <= now || pending.is_withdrawn(), NOT_IN_TIME);
    }

    /// Fails all commands on a removed node, so that clients switch to another node before their leases expire.
    fn give_up_if_removed(&mut self) {
        if let Some(why) = self.removed.get() {
            self.fail_where(|_| true, &why);
        }
    }

    fn fail_where(&mut self, must_fail: impl Fn(&Pending<R>) -> bool, why: &str) {
        if !self.backlog.iter().any(&must_fail) {
            return;
        }
        for pending in std::mem::take(&mut self.backlog) {
            if must_fail(&pending) {
                pending.fail(why);
            } else {
                self.backlog.push_back(pending);
            }
        }
    }

    async fn propose_batch(&mut self, leading: LeaderState<R>) {
        // A partitioned leader's batches stay in flight until it hears of a new leader.
        if !self.policy.wait_for_turn(Destination::Log, self.backlog.len(), POLL_EVERY).await {
            return;
        }
        self.gather_yielding(Destination::Log).await;
        self.fail_where(|pending| !pending.may_be_appended_in(leading.term), OTHER_TERM);
        let batch = self.policy.take_batch(&mut self.backlog);
        let wants_tick = std::mem::take(&mut self.wants_tick);
        if !batch.is_empty() || wants_tick {
            self.dispatcher.clone().submit(leading, batch, self.policy.take_slot(Destination::Log)).await;
        }
    }

    async fn forward_batch(&mut self, leader: PeerAddress) {
        self.wants_tick = false;
        self.fail_where(|pending| pending.is_forwarded(), "this node is not the leader");
        let len = self.backlog.len();
        if len == 0 || !self.policy.wait_for_turn(Destination::Leader, len, POLL_EVERY).await {
            return;
        }
        self.gather_yielding(Destination::Leader).await;
        self.fail_where(|pending| matches!(pending.mode, Mode::OnlyIn(_)), OTHER_TERM);
        self.fail_where(|pending| pending.is_forwarded(), "this node is not the leader");
        let batch = self.policy.take_batch(&mut self.backlog);
        if !batch.is_empty() {
            let dispatcher = self.dispatcher.clone();
            drop(R::spawn(dispatcher.forward(leader, batch, self.policy.take_slot(Destination::Leader))));
        }
    }

    /// Without a leader, forwarded commands fail immediately and local ones after a timeout.
    async fn wait_for_leader(&mut self, why: &'static str) {
        self.wants_tick = false;
        let now = R::Instant::now();
        // Commands that were already retrying keep their own deadlines, because the link may be about to return.
        let marked = self.dispatcher.leadership.faults.unreachable_since();
        let must_fail = |pending: &Pending<R>| {
            let was_retrying = marked.is_some_and(|marked| pending.since < marked);
            pending.is_forwarded() || (!was_retrying && pending.since + NO_LEADER_TIMEOUT <= now)
        };
        self.fail_where(must_fail, why);
        if !self.backlog.is_empty() {
            R::sleep(POLL_EVERY).await;
        }
    }
}
