//! Reading one lock: its holders and queue, its fences, and what blocks it.

use holdfast_api::latest::{FenceCheck, Lock, Why};
use holdfast_core::keys::{Found, Key, TakeView, TimeLeft};
use holdfast_core::{ClusterTime, Fence, LockName, LockTable, LockView, Share, Wait};
use holdfast_replica::requests::Consistency;

use super::answers;
use crate::context::RequestContext;
use crate::error::ServiceResult;
use crate::operation::{Operation, Scope};
use crate::service::Service;

const NO_TTL: &str = "no TTL";

impl Service {
    /// Shows the holders and the queue of a lock.
    pub async fn get_lock(
        &self,
        context: &RequestContext,
        lock: &LockName,
        consistency: Consistency,
    ) -> ServiceResult<Lock> {
        self.run(context, Operation::GetLock, Scope::Lock(lock), || async move {
            self.read_lock(lock, consistency).await
        })
        .await
    }

    /// Like [`Service::get_lock`], once the lock has an event after `since` or the wait is over.
    pub async fn poll_lock(
        &self,
        context: &RequestContext,
        lock: &LockName,
        consistency: Consistency,
        since: Option<u64>,
        wait: Wait,
    ) -> ServiceResult<Lock> {
        self.run(context, Operation::GetLock, Scope::Lock(lock), || async move {
            let polled = Box::pin(async move {
                self.replica.wait_for_event(lock, since, wait).await?;
                self.read_lock(lock, consistency).await
            });
            self.until_revoked(context, Operation::GetLock, &Scope::Lock(lock), polled).await
        })
        .await
    }

    async fn read_lock(&self, lock: &LockName, consistency: Consistency) -> ServiceResult<Lock> {
        let view = self.replica.read(consistency, |table, now| table.view(lock, now)).await?;
        Ok(answers::lock(&view, consistency))
    }

    /// Checks whether a fence belongs to a current hold.
    pub async fn check_fence(
        &self,
        context: &RequestContext,
        lock: &LockName,
        fence: Fence,
    ) -> ServiceResult<FenceCheck> {
        self.run(context, Operation::CheckFence, Scope::Lock(lock), || async move {
            let read = |table: &LockTable, _| {
                // An exclusive holder has the highest fence. Without one, the events or the history have it.
                let sole = table.sole_holder(lock);
                let events = sole.is_none().then(|| table.event_history());
                (table.is_held_by(lock, fence), sole, table.highest_of_holders(lock), events)
            };
            let (current, sole, held, events) = self.replica.read(Consistency::Linearizable, read).await?;
            let mut highest = sole.or_else(|| events?.highest_fence(lock));
            if highest.is_none() {
                let history = self.replica.history(lock.clone()).await?;
                highest = self.read_disk(move || history.highest_fence()).await?.max(held);
            }
            let highest = highest.map_or(0, |fence| fence.0);
            Ok(FenceCheck { name: lock.to_string(), fence: fence.0, current, highest })
        })
        .await
    }

    /// Explains what would block an acquire now.
    pub async fn explain_lock(
        &self,
        context: &RequestContext,
        lock: &LockName,
        consistency: Consistency,
    ) -> ServiceResult<Why> {
        self.run(context, Operation::ExplainLock, Scope::Lock(lock), || self.read_why(lock, consistency))
            .await
    }

    async fn read_why(&self, lock: &LockName, consistency: Consistency) -> ServiceResult<Why> {
        let read = |table: &LockTable, now| {
            let is_owned = table.prefixes().prefixes.owns(lock.as_str());
            (table.view(lock, now), plain_key(table, lock, now), table.done_run(lock, now), is_owned)
        };
        let (view, plain_key, done, is_owned) = self.replica.read(consistency, read).await?;
        let mut why = sentence(&view, plain_key);
        if !is_owned {
            why.insert_str(0, "This cluster does not own the name, so ask the one that does. Here: ");
        }
        if let Some(done) = &done {
            let (owner, fence, ago) = (&done.owner, done.fence, seconds(done.done_ms_ago));
            let next = seconds(done.next_in_ms);
            why.push_str(&format!(
                " It is done for this period: by {owner} (fence {fence}), {ago} s ago; \
                 the next run may be in {next} s."
            ));
        }
        let done = done.map(answers::done_run);
        let Lock {
            name,
            state,
            holders,
            limit,
            permits_out,
            queue: ahead,
            queue_length,
            seq,
            stale,
            delay_ms,
        } = answers::lock(&view, consistency);
        Ok(Why {
            name,
            state,
            why,
            holders,
            ahead,
            queue_length,
            delay_ms,
            done,
            limit,
            permits_out,
            seq,
            stale,
        })
    }
}

/// How long a Redis key that was never taken, such as a counter, blocks the lock of its name.
fn plain_key(table: &LockTable, lock: &LockName, now: ClusterTime) -> TimeLeft {
    let (mut draft, key) = (table.draft(now, 0), Key::of_lock(lock));
    let is_plain = matches!(draft.peek(&key), Found::Value(_)) && draft.taker(&key).is_none();
    if is_plain { draft.time_left(&key) } else { TimeLeft::Absent }
}

/// Describes the holders and the queue.
fn sentence(view: &LockView, plain_key: TimeLeft) -> String {
    if let (Some(delay_ms), []) = (view.delay_ms, &view.holders[..]) {
        let (left, waiting) = (seconds(delay_ms), view.queue_length);
        return format!(
            "Nobody is granted the lock for another {left} s, as its last holder was lost and had asked for a delay; \
             {waiting} wait."
        );
    }
    let waiting = match view.queue_length {
        0 => "nobody waits".to_owned(),
        1 => "1 waits and goes before you".to_owned(),
        many => format!("{many} wait and go before you"),
    };
    let left = |ms| format!("{} s left", seconds(ms));
    let blocked_by_key = |left: &str| {
        format!(
            "A Redis key of this name blocks the lock ({left}); {waiting}. DEL at the Redis port removes the key."
        )
    };
    match plain_key {
        TimeLeft::Absent => {}
        TimeLeft::Forever => return blocked_by_key(NO_TTL),
        TimeLeft::Ms(ms) => return blocked_by_key(&left(ms)),
    }
    let holder = |holder: &holdfast_core::HolderView| {
        let left = if holder.metadata.as_json() == TakeView::METADATA_WITHOUT_TTL {
            NO_TTL.into()
        } else {
            left(holder.expires_in_ms)
        };
        format!("{} (fence {}, {left})", holder.owner, holder.fence)
    };
    let mut holders: Vec<_> = view.holders.iter().take(3).map(holder).collect();
    if view.holders.len() > holders.len() {
        holders.push(format!("{} more", view.holders.len() - holders.len()));
    }
    let holders = holders.join(", ");
    match (view.limit, &view.holders[..]) {
        (_, []) if view.queue_length == 0 => "The lock is free.".to_owned(),
        (_, []) => format!("The lock is free, but {waiting}."),
        (Some(limit), _) => {
            format!("{} of {limit} permits are out, held by {holders}; {waiting}.", view.permits_out())
        }
        (None, [first, ..]) if first.share == Share::Shared => {
            format!("The lock is shared by {holders}; {waiting}.")
        }
        (None, _) => format!("The lock is held by {holders}; {waiting}."),
    }
}

/// In seconds, with one digit behind the point.
fn seconds(ms: u64) -> String {
    format!("{}.{}", ms / 1_000, ms % 1_000 / 100)
}
