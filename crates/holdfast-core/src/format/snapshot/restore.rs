//! Builds a table from the records of a snapshot, and rebuilds its indexes.

use super::{Body, Header};
use crate::activity::recent::Activity;
use crate::callers::Callers;
use crate::events::history::EventHistory;
use crate::keys::space::KeySpace;
use crate::locks::dismissals::Dismissals;
use crate::locks::lock::Lock;
use crate::locks::many::MultiLockIndex;
use crate::locks::memory::{hold_bytes, session_bytes, waiter_bytes};
use crate::locks::periods::{Periods, RunRecords};
use crate::locks::tombstone::{TombstoneMap, Tombstones};
use crate::planted::if_planted;
use crate::rules::planted_bugs::lose_lock_state;
use crate::sessions::registry::Sessions;
use crate::table::{ClusterState, Counters, LockTable};
use crate::values::text::LockName;
use crate::values::version::ClusterVersion;

/// None if the records contradict each other.
pub(super) fn restore(header: Header, body: Body, keys: KeySpace) -> Option<LockTable> {
    let many = MultiLockIndex::restore(body.many);
    let mut sessions = Sessions::restore(body.sessions, body.ended_sessions);
    sessions.forced = body.forced;
    let are_known = body.locks.iter().all(|(name, lock)| sessions.restore_contents(name, lock));
    if !are_known || !many.is_consistent_with(&body.locks) {
        return None;
    }
    let activity = if header.version < ClusterVersion::REPLICATED_ACTIVITY {
        Activity::after(header.seq, header.now)
    } else {
        *body.activity.unwrap_or_default()
    };
    let mut table = LockTable {
        now: header.now,
        cluster: ClusterState {
            id: header.cluster,
            version: header.version,
            nodes: header.nodes,
            access: body.access.unwrap_or_default(),
            prefixes: body.prefixes,
            upstream: body.upstream,
            originals: body.originals,
            wall_clock: header.wall_clock,
            fence_advance_since_ms: body.fence_advance_since_ms,
        },
        counters: Counters { fence: header.fence, ticket: header.ticket, seq: header.seq },
        locks: body.locks,
        many,
        tombstones: Tombstones::restore(body.tombstones),
        dismissals: Dismissals::restore(
            TombstoneMap::restore(body.dismissed_attempts),
            TombstoneMap::restore(body.dismissing_runs),
        ),
        periods: Periods {
            attempts: body.timed_attempts,
            completed: body.completed_holds,
            incomplete: RunRecords::restore(body.incomplete_runs),
            slow: RunRecords::restore(body.slow_runs),
        },
        sessions,
        keys,
        callers: Callers { hold_limits: body.hold_limits, ..Callers::default() },
        history: EventHistory::restore(body.events, header.seq)?,
        activity,
        ..LockTable::default()
    };
    if_planted!(FenceResetBySnapshot, table.counters.fence = 0);
    lose_lock_state(&mut table.locks);
    table.rebuild_indexes();
    table.restore_pools().then_some(table)
}

impl LockTable {
    fn rebuild_indexes(&mut self) {
        for (name, lock) in &self.locks.clone() {
            self.index_lock(name, lock);
        }
        for (id, session) in self.sessions.live() {
            self.callers.count(&session.owner, |usage| usage.sessions += 1);
            self.indexes.bytes.sessions += session_bytes(&session.owner);
            self.indexes.timers.set_session(session.span.deadline, *id);
        }
        for (key, entry) in &self.keys.entries {
            self.callers.count_by_name(entry.caller(), |usage| usage.key_bytes += entry.cost(key));
        }
        for redis_lock in self.keys.redis_locks_from("") {
            self.callers.count(redis_lock.owner, |usage| usage.holds += 1);
        }
    }

    fn index_lock(&mut self, name: &LockName, lock: &Lock) {
        for hold in lock.holders.iter() {
            self.callers.count(&hold.owner, |usage| usage.holds += 1);
            self.indexes.bytes.holds += hold_bytes(name, hold);
            self.set_deadline(hold.own_deadline(), hold.ticket, name);
        }
        for waiter in lock.waiters() {
            self.callers.count(&waiter.owner, |usage| usage.waits += 1);
            self.indexes.bytes.waiters += waiter_bytes(name, waiter);
            if self.many.has_timer_at(&waiter.key) {
                self.indexes.timers.set(waiter.waiting.until, waiter.ticket, name);
            }
            self.indexes.waits.insert(name, waiter, &self.many);
        }
        if let Some(cooldown) = &lock.extras.cooldown {
            self.indexes.cooldown.restore(name, cooldown);
            self.indexes.bytes.add_cooldown(name, cooldown);
        }
        if lock.extras.queue.is_some() || lock.extras.cooldown.is_some() {
            self.reindex(name);
        }
    }
}
