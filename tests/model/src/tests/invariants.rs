//! Invariants that hold after every entry. They use only the table's output, not the model.

use std::collections::BTreeMap;

use holdfast_core::keys::RedisLockView;
use holdfast_core::{
    Applied, AttemptKey, Batch, Cause, ClusterTime, CommandOutput, EventKind, Fence, LockName, LockTable, Op,
    Outcome, Share,
};

use crate::tests::script::{LOCKS, lock_name};

/// A hold, reconstructed from events and answers.
struct KnownHold {
    key: AttemptKey,
    deadline: ClusterTime,
}

#[derive(Default)]
pub(crate) struct Invariants {
    seq: u64,
    fence: Fence0,
    holds: BTreeMap<Fence, (LockName, KnownHold)>,
    permits_out: BTreeMap<LockName, u64>,
    delayed_until: BTreeMap<LockName, ClusterTime>,
    /// The number of holders and waiters of each lock, derived from events.
    occupancy: BTreeMap<LockName, (i64, i64)>,
}

/// The last fence that was seen; 0 before the first.
type Fence0 = u64;

impl Invariants {
    pub(crate) fn check(
        &mut self,
        batch: &Batch,
        applied: &Applied,
        table: &LockTable,
    ) -> Result<(), String> {
        if applied.outcomes.len() != batch.ops.len() {
            return Err("not one outcome for each operation".into());
        }
        for event in &applied.events {
            self.seq += 1;
            if event.seq != self.seq {
                return Err(format!("event {} where {} is next", event.seq, self.seq));
            }
            self.follow(event, table.now())?;
            let change = event.what.change();
            let (holders, waiters) = self.occupancy.entry(event.lock.clone()).or_default();
            (*holders, *waiters) = (*holders + change.holders, *waiters + change.waiters);
        }
        self.check_occupancy(table)?;
        self.follow_outcomes(batch, applied, table);
        self.check_deadlines(table)?;
        self.check_locks(batch, table)
    }

    /// The counts of holders and waiters derived from events match the table.
    fn check_occupancy(&mut self, table: &LockTable) -> Result<(), String> {
        self.occupancy.retain(|_, counts| *counts != (0, 0));
        let signed = |n: u64| i64::try_from(n).unwrap();
        // A Redis lock and the waiters for its name are separate rows.
        let mut there = BTreeMap::<_, (i64, i64)>::new();
        for (name, holders, waiters) in table.occupancy() {
            let counts = there.entry(LockName::new(name).unwrap()).or_default();
            counts.0 += signed(holders);
            counts.1 += signed(waiters);
        }
        match there == self.occupancy {
            true => Ok(()),
            false => Err(format!("events tell of {:?}, and there are {there:?}", self.occupancy)),
        }
    }

    /// The holders of a lock are compatible, and no present waiter waits for a free lock.
    fn check_locks(&mut self, batch: &Batch, table: &LockTable) -> Result<(), String> {
        let is_free = |name: LockName| {
            let view = table.view(&name, table.now());
            view.holders.is_empty() && view.delay_ms.is_none()
        };
        let all_are_free = (0..LOCKS.len()).map(lock_name).all(is_free) && table.key_usage().keys == 0;
        let limit_changes = batch.ops.iter().any(|op| matches!(op.without_caller(), Op::SetLimit { .. }));
        for name in (0..LOCKS.len()).map(lock_name) {
            let view = table.view(&name, table.now());
            let shares: Vec<_> = view.holders.iter().map(|holder| holder.share).collect();
            let is_of_one_kind = match view.limit {
                // A Redis lock is exclusive, although its waiters may request permits.
                Some(_)
                    if table
                        .redis_locks()
                        .from(name.as_str())
                        .any(|redis_lock| redis_lock.lock() == name) =>
                {
                    shares.len() == 1
                }
                Some(_) => shares.iter().all(|share| matches!(share, Share::Permits(_))),
                None => shares.len() <= 1 || shares.iter().all(|share| *share == Share::Shared),
            };
            if !is_of_one_kind {
                return Err(format!("{name} is held by {shares:?}"));
            }
            if let Some(delay_ms) = view.delay_ms {
                self.delayed_until.insert(name.clone(), table.now().after(delay_ms));
            }
            if view.holders.iter().any(|holder| holder.max_left_ms == Some(0)) {
                return Err(format!("{name} is held for longer than it may be"));
            }
            let out = shares.iter().map(|share| u64::from(share.permits())).sum();
            let before = self.permits_out.insert(name.clone(), out).unwrap_or(0);
            // A limit may be lowered below the held permits. No more are granted then.
            if !limit_changes && out > before.max(view.limit.unwrap_or(0).into()) {
                return Err(format!("{name} has {out} permits out of {:?}", view.limit));
            }
            // A waiter may need other locks too.
            if all_are_free && view.queue_length > 0 {
                return Err(format!("{name} and all others are free and somebody waits for it"));
            }
        }
        Ok(())
    }

    /// Checks mutual exclusion, rising fences and that no lease expires early.
    fn follow(&mut self, event: &holdfast_core::Event, now: ClusterTime) -> Result<(), String> {
        match &event.what {
            EventKind::Acquired { fence, expires_in_ms, .. } => {
                if fence.0 <= self.fence {
                    return Err(format!("fence {fence} after {}", self.fence));
                }
                self.fence = fence.0;
                if self.delayed_until.get(&event.lock).is_some_and(|until| *until > now) {
                    return Err(format!("fence {fence} in the delay of {}", event.lock));
                }
                let reported = KnownHold { key: event.key, deadline: now.after(*expires_in_ms) };
                self.holds.insert(*fence, (event.lock.clone(), reported));
                Ok(())
            }
            EventKind::Ended { cause, .. } if !cause.ends_holds() => {
                Err(format!("a hold ended by {cause:?}"))
            }
            EventKind::Left(cause) if !cause.ends_waits() => Err(format!("a wait ended by {cause:?}")),
            EventKind::Ended { fence, cause, .. } => match self.holds.remove(fence) {
                Some((lock, reported)) if lock == event.lock => match cause {
                    Cause::Expired if reported.deadline > now => {
                        Err(format!("{fence} was over before its deadline"))
                    }
                    _ => Ok(()),
                },
                _ => Err(format!("{fence} has ended and did not hold {}", event.lock)),
            },
            EventKind::Queued | EventKind::Left(_) | EventKind::Changed { .. } => Ok(()),
        }
    }

    /// Renewals emit no events, so the new deadline comes from their responses.
    fn follow_outcomes(&mut self, batch: &Batch, applied: &Applied, table: &LockTable) {
        let now = table.now();
        for (op, outcome) in batch.ops.iter().map(Op::without_caller).zip(&applied.outcomes) {
            if let Op::AcquireWithOptions(attempt) | Op::Campaign(attempt) | Op::AcquireRun(attempt, _) = op {
                self.follow_grant(&attempt.acquire.key, outcome, now);
            }
            let (Op::Acquire(holdfast_core::Acquire { key, .. })
            | Op::AcquireShare(holdfast_core::Acquire { key, .. }, _)
            | Op::AcquireInSession(holdfast_core::Acquire { key, .. }, ..)
            | Op::Renew { key, .. }) = op
            else {
                continue;
            };
            self.follow_grant(key, outcome, now);
        }
        // A hold that was released early stays until its minimum, regardless of its lease. A transaction may have changed
        // the TTL of a Redis lock.
        for (fence, (lock, reported)) in &mut self.holds {
            let holders = table.view(lock, now).holders;
            let is_redis_lock = reported.key == AttemptKey::of_redis_lock(*fence);
            if let Some(holder) =
                holders.iter().find(|holder| holder.fence == *fence && (holder.is_releasing || is_redis_lock))
            {
                reported.deadline = now.after(holder.expires_in_ms);
            }
        }
        for outcome in &applied.outcomes {
            let Ok(CommandOutput::GrantedMany(grant)) = outcome else { continue };
            for (lock, fence) in &grant.fences {
                // Each hold has its own deadline, but the response only reports the earliest.
                let holders = table.view(lock, now).holders;
                let Some(holder) = holders.iter().find(|holder| holder.fence == *fence) else { continue };
                if let Some((_, reported)) = self.holds.get_mut(fence) {
                    reported.deadline = now.after(holder.expires_in_ms);
                }
            }
        }
    }

    fn follow_grant(&mut self, key: &AttemptKey, outcome: &Outcome, now: ClusterTime) {
        let Ok(CommandOutput::Granted(grant)) = outcome else { return };
        if let Some((_, reported)) =
            self.holds.get_mut(&grant.fence).filter(|(_, reported)| reported.key == *key)
        {
            reported.deadline = now.after(grant.expires_in_ms);
        }
    }

    /// No lease survives an entry at or after its deadline, and `next_due` covers the next deadline.
    fn check_deadlines(&self, table: &LockTable) -> Result<(), String> {
        for (fence, (lock, reported)) in &self.holds {
            let view = table.view(lock, table.now());
            let holder = view.holders.iter().find(|holder| holder.fence == *fence);
            if let Some(session) = holder.and_then(|holder| holder.session) {
                match table.session(session, table.now()) {
                    Some(detail) if detail.session.expires_in_ms > 0 && detail.holds.contains(lock) => {
                        continue;
                    }
                    _ => return Err(format!("{lock} is held by session {session}, which has it no more")),
                }
            }
            if reported.deadline <= table.now() {
                return Err(format!("the lease of {lock} should be over since {:?}", reported.deadline));
            }
            let expires =
                holder.is_none_or(|holder| holder.metadata.as_json() != RedisLockView::METADATA_WITHOUT_TTL);
            if expires && table.next_due().is_none_or(|due| due > reported.deadline) {
                return Err(format!("the leader would sleep through the deadline of {lock}"));
            }
            if !table.is_held_by(lock, *fence) {
                return Err(format!("{lock} is not held by {fence} any more, and nobody was told"));
            }
        }
        match table.next_due() {
            Some(due) if due <= table.now() => Err("something is due and was not done".into()),
            due if due.is_some() != table.is_busy() => {
                Err("busy without a deadline, or the other way round".into())
            }
            _ => Ok(()),
        }
    }
}
