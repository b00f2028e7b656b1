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
use holdfast_core::{Answer, Caller, ClusterTime, ClusterVersion, LockTable, Op, Owner};
use openraft_rt::Instant as _;

use crate::apply::key_feed::KeyListener;
use crate::propose::error::{CallFailure, Unanswered};
use crate::requests::components::Components;
use crate::requests::replica::Replica;
use crate::requests::turns::Turn;
use crate::runtime::env::{NodeId, Runtime};
use crate::runtime::settings::CALL_TIMEOUT;

/// The longest time that a call waits behind others that make progress. No step waits longer than [`CALL_TIMEOUT`].
pub const TRANSACT_TIMEOUT: Duration = Duration::from_secs(60);
/// How long a first run waits for this node to apply the transactions that it has answered.
const CATCH_UP_TIMEOUT: Duration = Duration::from_millis(100);
/// The pause before another read index, while an expiry or the wall clock is not in the log yet.
const POLL_EVERY: Duration = Duration::from_millis(2);
/// No answered Unix time is further ahead of the log. A new leader's clock starts at the log's time, so readers of the
/// time wait until it has run for this long. It exceeds the tick interval, so that ticks usually suffice.
const TIME_LEAD_MAX_MS: u64 = 600;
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
        let mut call = Transactor::new(&self.0, client);
        loop {
            let (draft, basis) = call.draft().await?;
            let (draft, result) = run(draft).await;
            let is_final = call.check_basis(&draft, basis).await?
                && match draft.has_effects() {
                    true => call.write(draft).await?,
                    false => call.read(draft, basis).await?,
                };
            if is_final {
                return Ok(result);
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
    has_epoch: bool,
    now: ClusterTime,
    /// No earlier leader's clock has given a reader a later time.
    time_floor: ClusterTime,
    /// Whether a reader of the Unix time needs an entry: to bring the log's time close to `now`, or to fix the epoch.
    is_time_uncommitted: bool,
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
    /// The revision of its last conflict. That entry is younger than the call, so it does what a read index does.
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
        let basis = Basis {
            is_fresh,
            has_epoch: table.key_epoch().is_some(),
            now,
            time_floor: term_begun.after(TIME_LEAD_MAX_MS),
            is_time_uncommitted: table.version() >= ClusterVersion::THIRD
                && (now.since(table.now()) > TIME_LEAD_MAX_MS || table.key_revision() == 0),
        };
        (table.draft(now, self.client.bytes_max), basis)
    }

    /// Whether the draft's basis suffices for what it has read. If not, this prepares a better one.
    async fn check_basis(&mut self, draft: &Draft, basis: Basis) -> Result<bool, Unanswered> {
        let behind = Duration::from_millis(basis.time_floor.since(basis.now));
        let is_early = draft.reads_unix_time() && (!basis.has_epoch || !behind.is_zero());
        if draft.needs_read_index() && !basis.is_fresh {
            if !draft.has_effects() {
                self.step_back();
            }
            self.confirm().await?;
        } else if is_early {
            self.confirm_after(behind.max(POLL_EVERY)).await?;
        } else {
            return Ok(true);
        }
        Ok(false)
    }

    /// Whether the reads of a draft without effects were true at some moment of the call.
    async fn read(&mut self, draft: Draft, basis: Basis) -> Result<bool, TransactFailure> {
        self.step_back();
        let commits_time = draft.reads_unix_time() && basis.is_time_uncommitted;
        let (deadline, proposal) = (draft.first_deadline(), draft.into_proposal()?);
        let mut now = basis.now;
        if !basis.is_fresh && !planted(Bug::KeyReadNotConfirmed) {
            now = self.confirm().await?;
            if !self.is_current(&proposal) {
                return Ok(false);
            }
        }
        // A key whose deadline has passed is neither shown nor gone until the leader has committed its expiry.
        if deadline.is_some_and(|deadline| deadline <= now) {
            self.confirm_after(POLL_EVERY).await?;
            return Ok(false);
        }
        Ok(!commits_time || self.commit(proposal.only_clock(), false).await?)
    }

    /// Whether the draft was committed.
    async fn write(&mut self, draft: Draft) -> Result<bool, TransactFailure> {
        if draft.adds_state() {
            self.inner.check_may_add_state()?;
        }
        let reserves =
            self.conflicts >= CONFLICTS_OF_A_TAKE_BEFORE_RESERVING || draft.taken().next().is_none();
        let proposal = draft.into_proposal()?;
        if self.turn.is_none() && !proposal.is_blind() && !self.take_turn(&proposal).await? {
            return Ok(false);
        }
        self.commit(proposal, reserves).await
    }

    /// Whether the proposal was committed. After a conflict, this prepares the next try.
    async fn commit(&mut self, proposal: Proposal, reserves: bool) -> Result<bool, TransactFailure> {
        let (verdict, op) = self.propose(proposal, reserves).await?;
        let (Verdict::Committed { revision } | Verdict::Conflict { revision, .. }) = verdict;
        self.inner.key_calls.last_revision.fetch_max(revision, Ordering::Relaxed);
        self.may_be_reserved = matches!(verdict, Verdict::Conflict { is_reserved: true, .. });
        if matches!(verdict, Verdict::Committed { .. }) {
            return Ok(true);
        }
        (self.confirmed, self.conflict, self.conflicts) = (None, Some(revision), self.conflicts + 1);
        if !self.inner.read_ahead.is_needed() && !self.catch_up(revision, CALL_TIMEOUT).await {
            return Err(Unanswered::NoLeader("this node has fallen behind the leader".into()).into());
        }
        if let (true, Op::Transact(transaction)) = (self.may_be_reserved, op.without_caller()) {
            self.wait_for_older_calls(&transaction.proposal).await;
        }
        self.progressed = R::Instant::now();
        Ok(false)
    }

    /// Waits for the call's turn. Returns whether the proposal is still worth proposing.
    async fn take_turn(&mut self, proposal: &Proposal) -> Result<bool, Unanswered> {
        let (turn, ready) = self.inner.key_calls.turns.join(proposal.written().cloned().collect());
        self.turn = Some(turn);
        let Some(mut ready) = ready else { return Ok(self.is_current(proposal)) };
        loop {
            let revision = self.inner.effects.keys.revision.get();
            if R::timeout(CALL_TIMEOUT, &mut ready).await.is_ok() {
                self.progressed = R::Instant::now();
                return Ok(false);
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
