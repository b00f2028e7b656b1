//! Reading one lock: its holders and queue, its fences, and what blocks it.

use holdfast_access::{Permission, RequiredPermission};
use holdfast_api::{FenceCheck, Lock, Why};
use holdfast_core::keys::{DATABASES, Key, RedisLockView};
use holdfast_core::{
    ContentionStats, Fence, LockName, LockTable, LockView, PlainKey, Share, Wait, format_ms,
};
use holdfast_replica::requests::{Consistency, RecentEvents};

use super::responses;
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
        self.wait_to_read(|table| table.view_rows(lock)).await?;
        let read = |table: &LockTable, now| (table.view(lock, now), table.plain_key(lock, now));
        let (view, plain_key) = self.replica.read(consistency, read).await?;
        Ok(responses::lock(&view, plain_key, &self.redis_clients.waiters(Some(lock)), consistency))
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
                // An exclusive holder has the highest fence. Without one, an ended hold may have it.
                let sole = table.sole_holder(lock);
                let recent = sole.is_none().then(|| RecentEvents::of(table));
                (table.is_held_by(lock, fence), sole, table.highest_of_holders(lock), recent)
            };
            let (current, sole, held, recent) = self.replica.read(Consistency::Linearizable, read).await?;
            let mut highest = sole;
            if let Some(recent) = recent {
                let history = self.replica.history(lock.clone(), recent);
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
        self.run(context, Operation::ExplainLock, Scope::Lock(lock), || {
            self.read_why(context, lock, consistency)
        })
        .await
    }

    async fn read_why(
        &self,
        context: &RequestContext,
        lock: &LockName,
        consistency: Consistency,
    ) -> ServiceResult<Why> {
        self.wait_to_read(|table| table.view_rows(lock)).await?;
        let read = |table: &LockTable, now| {
            let is_owned = table.prefixes().prefixes.owns(lock.as_str());
            let stats = table.scan(now).contention_stats_of(lock);
            (table.view(lock, now), table.plain_key(lock, now), table.done_run(lock, now), is_owned, stats)
        };
        let (view, plain_key, done, is_owned, stats) = self.replica.read(consistency, read).await?;
        let redis_waiters = Box::pin(self.redis_clients.current_waiters(&self.replica, lock)).await;
        let shown = responses::lock(&view, plain_key, &redis_waiters, consistency);
        let mut why = sentence(&view, plain_key, shown.redis_waiting);
        if view.holders.is_empty()
            && let Some(similar) = self.similar_held_lock(context, lock).await
        {
            why.push_str(&format!(" A lock with a similar name is held: {:?}.", similar.as_str()));
        }
        why.extend(stats.as_ref().and_then(refusals_sentence));
        why.extend(stats.as_ref().and_then(overdue_sentence));
        if !is_owned {
            why.insert_str(
                0,
                "This cluster does not own the name, so use the cluster that does. In this cluster: ",
            );
        }
        if let Some(done) = &done {
            let (owner, fence, ago) = (&done.owner, done.fence, format_ms(done.done_ms_ago));
            why.push_str(&match done.next_in_ms {
                0 => format!(" The job was last done by {owner} (fence {fence}), {ago} ago."),
                next_in_ms => format!(
                    " The job was done for this period by {owner} (fence {fence}), {ago} ago; the next run is \
                     due in {}.",
                    format_ms(next_in_ms)
                ),
            });
        }
        let done = done.map(responses::done_run);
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
            redis_waiters,
            redis_waiting,
            plain_key,
        } = shown;
        Ok(Why {
            name,
            state,
            why,
            holders,
            ahead,
            queue_length,
            redis_waiters,
            redis_waiting,
            plain_key,
            delay_ms,
            done,
            limit,
            permits_out,
            seq,
            stale,
        })
    }

    /// A held lock that a Redis user may mean by this name: it has the usual prefix, or is in another database.
    async fn similar_held_lock(&self, context: &RequestContext, lock: &LockName) -> Option<LockName> {
        let names = [lock.to_string(), format!("lock:{lock}")];
        let find = |table: &LockTable, _| {
            let keys =
                names.iter().flat_map(|name| (0..DATABASES).flat_map(|db| Key::new(db, name.as_bytes())));
            keys.map(|key| key.display_name()).find(|name| name != lock && table.sole_holder(name).is_some())
        };
        let found = self.replica.read(Consistency::Stale, find).await.ok()?;
        found.filter(|name| self.may(context, RequiredPermission::Lock(Permission::Read, name.as_str())))
    }
}

/// Describes the holders and the waiters.
fn sentence(view: &LockView, plain_key: Option<PlainKey>, redis_waiting: u64) -> String {
    let waiting = waiting_words(view.queue_length, redis_waiting);
    if let (Some(delay_ms), []) = (view.delay_ms, &view.holders[..]) {
        let left = format_ms(delay_ms);
        return format!(
            "The lock cannot be granted for another {left}, because its last holder was lost and had \
             requested a delay; {waiting}."
        );
    }
    let left = |ms| format!("{} left", format_ms(ms));
    if let Some(key) = plain_key {
        let left = key.expires_in_ms.map_or_else(|| NO_TTL.into(), left);
        return format!(
            "A Redis key of this name blocks the lock ({left}); {waiting}. DEL at the Redis port removes the key."
        );
    }
    let holder = |holder: &holdfast_core::HolderView| {
        let left = if holder.metadata.as_json() == RedisLockView::METADATA_WITHOUT_TTL {
            NO_TTL.into()
        } else if holder.is_releasing {
            format!("released, {} of its minimum hold", left(holder.expires_in_ms))
        } else {
            left(holder.expires_in_ms)
        };
        format!("{} (fence {}, held for {}, {left})", holder.owner, holder.fence, format_ms(holder.held_ms))
    };
    let mut holders: Vec<_> = view.holders.iter().take(3).map(holder).collect();
    if view.holders.len() > holders.len() {
        holders.push(format!("{} more", view.holders.len() - holders.len()));
    }
    let holders = holders.join(", ");
    match (view.limit, &view.holders[..]) {
        (_, []) if view.queue_length + redis_waiting == 0 => "The lock is free.".to_owned(),
        (_, []) if view.queue_length == 0 => format!(
            "The lock is free, but {waiting}. If this persists, acquire and release it once with the same \
             library to wake the waiters."
        ),
        (_, []) => format!("The lock is free, but {waiting}."),
        (Some(limit), _) => {
            format!("{} of {limit} permits are in use, held by {holders}; {waiting}.", view.permits_out())
        }
        (None, [first, ..]) if first.share == Share::Shared => {
            format!("The lock is shared by {holders}; {waiting}.")
        }
        (None, _) => format!("The lock is held by {holders}; {waiting}."),
    }
}

/// Explains a lock that is stuck without a queue.
fn refusals_sentence(stats: &ContentionStats) -> Option<String> {
    let ContentionStats { refused_during_hold, no_progress_ms, .. } = stats;
    (stats.blocked() == 0 && stats.is_stuck()).then(|| {
        format!(
            " {refused_during_hold} attempts were rejected in {} without a new grant.",
            format_ms(*no_progress_ms)
        )
    })
}

fn overdue_sentence(stats: &ContentionStats) -> Option<String> {
    match stats.overdue {
        0 => None,
        1 => Some(" A renewal is overdue.".into()),
        many => Some(format!(" {many} renewals are overdue.")),
    }
}

fn waiting_words(queued: u64, at_redis_ports: u64) -> String {
    let in_queue = match queued {
        1 => "1 waiter is ahead of you".to_owned(),
        many => format!("{many} waiters are ahead of you"),
    };
    let verb = if at_redis_ports == 1 { "is waiting" } else { "are waiting" };
    match (queued, at_redis_ports) {
        (0, 0) => "there are no waiters".into(),
        (_, 0) => in_queue,
        (0, _) => format!("{at_redis_ports} {verb} at the Redis port"),
        _ => format!("{in_queue}, and {at_redis_ports} more {verb} at the Redis port"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn why_reports_refusals_only_when_they_make_the_lock_stuck() {
        let after = |no_progress_ms| {
            refusals_sentence(&ContentionStats {
                refused_during_hold: 10,
                no_progress_ms,
                ..ContentionStats::default()
            })
        };
        assert_eq!(after(5_000), None);
        assert_eq!(after(70_000).unwrap(), " 10 attempts were rejected in 1m10s without a new grant.");
    }
}
