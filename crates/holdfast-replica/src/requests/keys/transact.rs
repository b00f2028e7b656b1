//! Runs commands on a draft of the key space, and makes the result linearizable.
//!
//! A draft with effects is proposed on the condition that its reads still hold. One without is confirmed by a read
//! index. Either way the commands run again if the draft was outdated.

use std::sync::atomic::Ordering;
use std::time::Duration;

use holdfast_core::keys::{
    Author, CallId, Draft, Proposal, RESERVATION_MS, Refusal, Transaction, TransactionId, Verdict,
};
use holdfast_core::planted::{Bug, planted};
use holdfast_core::{Answer, Caller, ClusterTime, LockTable, Op, Owner};
use openraft_rt::Instant as _;

use super::clock::DraftClock;
use crate::apply::key_feed::KeyListener;
use crate::propose::error::{CallFailure, Unanswered};
use crate::requests::components::Components;
use crate::requests::keys::turns::Turn;
use crate::requests::replica::Replica;
use crate::runtime::env::{NodeId, Runtime};
use crate::runtime::settings::CALL_TIMEOUT;

/// The longest time that a call waits behind others that make progress. No step waits longer than [`CALL_TIMEOUT`].
pub const TRANSACT_TIMEOUT: Duration = Duration::from_secs(60);
/// How long a first run waits for this node to apply the transactions that it has answered.
const CATCH_UP_TIMEOUT: Duration = Duration::from_millis(100);
/// The pause before another read index, while an expiry or the wall clock is not in the log yet.
const POLL_EVERY: Duration = Duration::from_millis(2);
/// A take that loses is usually refused next, and a reservation would only delay the winner's release.
const CONFLICTS_OF_A_TAKE_BEFORE_RESERVING: u32 = 3;
/// The position of the node's id in [`Author::connection`]. The boot count takes the 8 bits below.
const NODE_SHIFT: u32 = 44;

/// Who makes a call to the key space.
#[derive(Clone, Debug)]
pub struct KeyCall {
    /// The public label of its takes.
    pub owner: Owner,
    /// The number of the client's connection at this node.
    pub connection: u64,
    /// The authenticated caller, if there is one.
    pub caller: Option<Caller>,
    /// The limit of all keys together, in bytes.
    pub bytes_max: u64,
}

/// Why a call to the key space has no result.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TransactFailure {
    /// The draft as a whole is beyond a limit. Nothing was done.
    #[error(transparent)]
    Refused(#[from] Refusal),
    /// The rules rejected the whole draft, or it got no outcome.
    #[error(transparent)]
    Failed(#[from] CallFailure),
}

impl From<Unanswered> for TransactFailure {
    fn from(unanswered: Unanswered) -> Self {
        Self::Failed(unanswered.into())
    }
}

impl<R: Runtime> Replica<R> {
    /// Runs `run` on drafts until one is confirmed or committed, and returns its result.
    ///
    /// `run` may be called several times, and must do nothing but use the draft. Effects happen once or not at all. If
    /// the future is dropped, a transaction that is under way may still be committed.
    pub async fn transact<T: Send, F: Future<Output = (Draft, T)> + Send>(
        &self,
        client: &KeyCall,
        mut run: impl FnMut(Draft) -> F + Send,
    ) -> Result<T, TransactFailure> {
        self.0.check_serving()?;
        let mut transactor = Transactor::new(&self.0, client);
        loop {
            let (draft, basis) = transactor.draft().await?;
            let (draft, result) = run(draft).await;
            match transactor.settle(draft, basis).await? {
                Settled::Committed | Settled::ReadConfirmed => return Ok(result),
                Settled::RunAgain(reason) => tracing::trace!(?reason, "the draft was outdated"),
            }
        }
    }

    /// Sets the listener for changes of the key space. A replica keeps the first one.
    pub fn on_key_changes(&self, listener: KeyListener) {
        let _ = self.0.effects.keys.listener.set(listener);
    }

    /// The number by which [`Draft::taker`] names a connection of this node.
    pub fn taker_connection(&self, connection: u64) -> u64 {
        cluster_connection(self.0.node.id, self.0.node.boot, connection)
    }

    /// Whether a connection that [`Draft::taker`] has named is one of this node. Only the low bits of ids are compared.
    pub fn is_local_connection(&self, connection: u64) -> bool {
        connection >> NODE_SHIFT == cluster_connection(self.0.node.id, 0, 0) >> NODE_SHIFT
    }
}

fn cluster_connection(node: NodeId, boot: u32, connection: u64) -> u64 {
    const BOOT_SHIFT: u32 = NODE_SHIFT - 8;
    node << NODE_SHIFT | u64::from(boot & 0xff) << BOOT_SHIFT | connection & ((1 << BOOT_SHIFT) - 1)
}

/// What is known of the state that a draft starts from.
#[derive(Clone, Copy)]
struct Basis {
    /// It has every write that was answered before the call, and its time is from after the call's start.
    is_fresh: bool,
    clock: DraftClock,
}

/// What has become of a draft.
enum Settled {
    Committed,
    /// It has no effects, and its reads were true at some moment of the call.
    ReadConfirmed,
    RunAgain(Outdated),
}

/// Why commands must run again.
#[derive(Debug)]
enum Outdated {
    /// A key that they have read has changed.
    Conflict,
    /// They have read something that no condition covers, such as a TTL.
    NeededReadIndex,
    /// An earlier writer of the same key at this node went first.
    WaitedForTurn,
    /// They have read a key whose deadline has passed.
    ExpiryPending,
    /// They have read a time that must not be told yet.
    WaitedForClock,
}

/// One call, through all its tries.
struct Transactor<'a, R: Runtime> {
    inner: &'a Components<R>,
    client: &'a KeyCall,
    id: CallId,
    begun: R::Instant,
    /// When it last had a turn or a verdict.
    progressed: R::Instant,
    /// The log's time at the call's first read ahead. A copy that is read ahead does not show when its term began.
    first_read_ahead: Option<ClusterTime>,
    /// The applied term before a read index that this node has applied, and the leader's time at that index.
    confirmed: Option<(u64, ClusterTime)>,
    /// The revision of its last conflict.
    conflict: Option<u64>,
    conflicts: u32,
    turn: Option<Turn<'a>>,
    may_be_reserved: bool,
}

impl<'a, R: Runtime> Transactor<'a, R> {
    fn new(inner: &'a Components<R>, client: &'a KeyCall) -> Self {
        let (calls, begun) = (&inner.key_calls, R::Instant::now());
        Self {
            inner,
            client,
            id: CallId { node: inner.node.id, boot: inner.node.boot, number: calls.next_number() },
            begun,
            progressed: begun,
            first_read_ahead: None,
            confirmed: None,
            conflict: None,
            conflicts: 0,
            turn: None,
            may_be_reserved: false,
        }
    }

    async fn draft(&mut self) -> Result<(Draft, Basis), Unanswered> {
        if self.begun + TRANSACT_TIMEOUT <= R::Instant::now() {
            return Err(Unanswered::NoLeader("too many calls change the same keys".into()));
        }
        if self.inner.read_ahead.is_needed() {
            let (table, now) = Box::pin(self.inner.read_ahead.table()).await?;
            let first = *self.first_read_ahead.get_or_insert(table.now());
            return Ok(self.draft_of(&table, Some(now), first));
        }
        self.catch_up(self.inner.key_calls.last_revision.load(Ordering::Relaxed), CATCH_UP_TIMEOUT).await;
        Ok(self.inner.consensus.machine.read(|state| {
            let (term, term_begun) = self.inner.effects.keys.term.get();
            // An earlier leader's clock may be ahead of this one's.
            let confirmed = self.confirmed.filter(|(of, _)| *of == term).map(|(_, now)| now);
            self.draft_of(&state.table, confirmed, term_begun)
        }))
    }

    fn draft_of(
        &self,
        table: &LockTable,
        confirmed: Option<ClusterTime>,
        term_begun: ClusterTime,
    ) -> (Draft, Basis) {
        let now = confirmed.unwrap_or_default().max(table.now());
        let is_fresh = confirmed.is_some() || self.conflict.is_some_and(|at| table.key_revision() >= at);
        let basis = Basis { is_fresh, clock: DraftClock::of(table, now, term_begun) };
        (table.draft(now, self.client.bytes_max), basis)
    }

    /// Commits the draft, or confirms its reads, or prepares the next run.
    async fn settle(&mut self, draft: Draft, basis: Basis) -> Result<Settled, TransactFailure> {
        if !draft.has_effects() {
            self.step_back();
        }
        if draft.needs_read_index() && !basis.is_fresh {
            self.confirm().await?;
            return Ok(Settled::RunAgain(Outdated::NeededReadIndex));
        }
        if draft.reads_unix_time()
            && let Some(pause) = basis.clock.too_early_by()
        {
            self.confirm_after(pause.max(POLL_EVERY)).await?;
            return Ok(Settled::RunAgain(Outdated::WaitedForClock));
        }
        if draft.has_effects() { self.write(draft).await } else { self.read(draft, basis).await }
    }

    async fn read(&mut self, draft: Draft, basis: Basis) -> Result<Settled, TransactFailure> {
        let commits_time = draft.reads_unix_time() && basis.clock.needs_entry;
        let first_deadline = draft.first_deadline();
        let proposal = draft.into_proposal()?;
        let mut now = basis.clock.now;
        if !basis.is_fresh && !planted(Bug::KeyReadNotConfirmed) {
            now = self.confirm().await?;
            if !self.is_current(&proposal) {
                return Ok(Settled::RunAgain(Outdated::Conflict));
            }
        }
        // A key whose deadline has passed is neither shown nor gone until the leader has committed its expiry.
        if first_deadline.is_some_and(|deadline| deadline <= now) {
            self.confirm_after(POLL_EVERY).await?;
            return Ok(Settled::RunAgain(Outdated::ExpiryPending));
        }
        if commits_time {
            return self.commit(proposal.only_clock(), false).await;
        }
        Ok(Settled::ReadConfirmed)
    }

    async fn write(&mut self, draft: Draft) -> Result<Settled, TransactFailure> {
        if draft.adds_state() {
            self.inner.check_may_add_state()?;
        }
        let reserves =
            self.conflicts >= CONFLICTS_OF_A_TAKE_BEFORE_RESERVING || draft.taken().next().is_none();
        let proposal = draft.into_proposal()?;
        if self.turn.is_none() && !proposal.is_blind() {
            let (turn, ready) = self.inner.key_calls.turns.join(proposal.written().cloned().collect());
            self.turn = Some(turn);
            if let Some(ready) = ready {
                self.wait_for_turn(ready).await?;
                return Ok(Settled::RunAgain(Outdated::WaitedForTurn));
            }
            if !self.is_current(&proposal) {
                return Ok(Settled::RunAgain(Outdated::Conflict));
            }
        }
        self.commit(proposal, reserves).await
    }

    async fn commit(&mut self, proposal: Proposal, reserves: bool) -> Result<Settled, TransactFailure> {
        let (verdict, op) = self.propose(proposal, reserves).await?;
        let (Verdict::Committed { revision } | Verdict::Conflict { revision, .. }) = verdict;
        self.inner.key_calls.last_revision.fetch_max(revision, Ordering::Relaxed);
        self.may_be_reserved = matches!(verdict, Verdict::Conflict { is_reserved: true, .. });
        if matches!(verdict, Verdict::Committed { .. }) {
            return Ok(Settled::Committed);
        }
        // The conflicting entry is younger than this call, so it serves as its read index.
        self.confirmed = None;
        self.conflict = Some(revision);
        self.conflicts += 1;
        if !self.inner.read_ahead.is_needed() && !self.catch_up(revision, CALL_TIMEOUT).await {
            return Err(Unanswered::NoLeader("this node has fallen behind the leader".into()).into());
        }
        if self.may_be_reserved
            && let Op::Transact(transaction) = op.without_caller()
        {
            self.wait_for_older_calls(&transaction.proposal).await;
        }
        self.progressed = R::Instant::now();
        Ok(Settled::RunAgain(Outdated::Conflict))
    }

    async fn wait_for_turn(
        &mut self,
        mut ready: tokio::sync::oneshot::Receiver<()>,
    ) -> Result<(), Unanswered> {
        loop {
            let revision = self.inner.effects.keys.revision.get();
            if R::timeout(CALL_TIMEOUT, &mut ready).await.is_ok() {
                self.progressed = R::Instant::now();
                return Ok(());
            }
            let is_stuck = revision == self.inner.effects.keys.revision.get();
            if is_stuck || self.begun + TRANSACT_TIMEOUT <= R::Instant::now() {
                return Err(Unanswered::NoLeader("earlier writes of the same key got no answer".into()));
            }
        }
    }

    async fn propose(&mut self, proposal: Proposal, reserves: bool) -> Result<(Verdict, Op), CallFailure> {
        let (awaited, oldest_awaited) = self.inner.key_calls.await_next();
        let id = TransactionId { call: self.id, number: awaited.number, oldest_awaited };
        let connection = cluster_connection(self.id.node, self.id.boot, self.client.connection);
        let author = Author { owner: self.client.owner.clone(), connection };
        let op = Op::Transact(Box::new(Transaction { id, reserves, author, proposal }));
        let op = self.inner.as_caller(self.client.caller.clone(), op);
        // A call that is dropped meanwhile does not learn whether it has got a reservation.
        let was_reserved = std::mem::replace(&mut self.may_be_reserved, true);
        let answer = self.inner.commit(&op, None).await;
        self.may_be_reserved = was_reserved;
        match answer? {
            Answer::Transacted(verdict) => Ok((verdict, op)),
            other => unreachable!("the rules answer a transaction with a verdict, not with {other:?}"),
        }
    }

    /// Waits until no older reservation is in the way, or until the call's own needs another try to last.
    async fn wait_for_older_calls(&self, proposal: &Proposal) {
        let mut revision = self.inner.effects.keys.revision.watch();
        let unblocked = async {
            while self.inner.consensus.machine.read(|state| state.table.is_blocked(self.id, proposal)) {
                revision.changed().await;
                revision.take();
            }
        };
        let _ = R::timeout(Duration::from_millis(RESERVATION_MS / 2), unblocked).await;
    }

    /// Returns whether this node has applied the revision in time.
    async fn catch_up(&self, revision: u64, timeout: Duration) -> bool {
        let applied = &self.inner.effects.keys.revision;
        applied.get() >= revision || R::timeout(timeout, applied.wait_for(|at| *at >= revision)).await.is_ok()
    }

    fn is_current(&self, proposal: &Proposal) -> bool {
        self.inner.consensus.machine.read(|state| state.table.is_current(proposal))
    }

    /// Waits for a read index, after which drafts are fresh.
    async fn confirm(&mut self) -> Result<ClusterTime, Unanswered> {
        let (term, _) = self.inner.effects.keys.term.get();
        Ok(self.confirmed.insert((term, self.inner.read_now().await?)).1)
    }

    async fn confirm_after(&mut self, pause: Duration) -> Result<(), Unanswered> {
        if self.progressed + CALL_TIMEOUT <= R::Instant::now() {
            return Err(Unanswered::NoLeader("the leader does not advance the time".into()));
        }
        R::sleep(pause).await;
        if !self.inner.read_ahead.is_needed() {
            self.confirm().await?;
        }
        Ok(())
    }

    /// Lets other writers pass.
    fn step_back(&mut self) {
        self.turn = None;
        if std::mem::take(&mut self.may_be_reserved) {
            self.inner.proposals.defer(Op::Unreserve(self.id));
        }
    }
}

impl<R: Runtime> Drop for Transactor<'_, R> {
    fn drop(&mut self) {
        self.step_back();
    }
}
