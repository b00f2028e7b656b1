//! What the holders and the waiters of a lock have asked for.

use crate::table::LockTable;
use crate::time::hold_options::HoldOptions;
use crate::values::ids::{AttemptKey, SessionId};
use crate::values::share::Share;
use crate::values::text::LockName;
use crate::views::locks::WAITERS_LISTED_MAX;

/// The options of one holder or waiter.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OptionsView {
    /// The time of the grant, or the start of the wait, by the leader's wall clock.
    pub since_unix_ms: Option<u64>,
    /// The lock mode: exclusive, shared, or a number of permits.
    pub share: Share,
    /// The session that provides the lease, if any.
    pub session: Option<SessionId>,
    /// Delay, minimum and maximum hold, period.
    pub options: HoldOptions,
    /// The other locks of the same multi-lock attempt.
    pub together_with: Vec<LockName>,
    /// Whether it has proclaimed another value since the grant.
    pub has_proclaimed: bool,
}

impl LockTable {
    /// One entry for each holder in [`LockTable::view`], in the same order.
    pub fn holder_options(&self, name: &LockName) -> Vec<OptionsView> {
        let redis_locks = self.keys.redis_locks_named(name).map(|redis_lock| OptionsView {
            since_unix_ms: self.wall_clock(redis_lock.granted_at),
            share: Share::Exclusive,
            session: None,
            options: HoldOptions::default(),
            together_with: Vec::new(),
            has_proclaimed: false,
        });
        let views = self.locks.get(name).into_iter().flat_map(|lock| lock.holders.iter()).map(|hold| {
            let [requested, current] = hold.known_metadata();
            OptionsView {
                since_unix_ms: self.wall_clock(hold.granted_at),
                share: hold.share,
                session: hold.lease.session(),
                options: hold.options().unwrap_or_default(),
                together_with: self.other_locks_of(&hold.key),
                has_proclaimed: requested != current,
            }
        });
        views.chain(redis_locks).collect()
    }

    /// One entry for each waiter in [`LockTable::view`], in the same order.
    pub fn waiter_options(&self, name: &LockName) -> Vec<OptionsView> {
        let Some(lock) = self.locks.get(name) else { return Vec::new() };
        let views = self.present_waiters(lock).take(WAITERS_LISTED_MAX).map(|waiter| OptionsView {
            since_unix_ms: self.wall_clock(waiter.waiting.since),
            share: waiter.share,
            session: waiter.requested.session(),
            options: waiter.options.as_deref().copied().unwrap_or_default(),
            together_with: self.other_locks_of(&waiter.key),
            has_proclaimed: false,
        });
        views.collect()
    }

    fn other_locks_of(&self, key: &AttemptKey) -> Vec<LockName> {
        let parts = self.many.of(key).into_iter().flat_map(|many| &many.parts);
        parts.filter(|part| part.key != *key).map(|part| part.lock.clone()).collect()
    }
}
