//! All sessions, with their holds and waits.

use std::collections::BTreeMap;

use imbl::OrdMap;

use crate::comparison::{Difference, compare_fields};
use crate::locks::lock::Lock;
use crate::locks::tombstone::TombstoneMap;
use crate::sessions::session::{EndedSession, ForcedHold, Session};
use crate::time::units::ClusterTime;
use crate::values::ids::{Fence, SessionId, SessionKey, Ticket};
use crate::values::text::LockName;

/// The maximum number of revoked holds that a session reports, keeping the latest. With the longest names,
/// the response is about 512 KiB.
pub const FORCED_REPORTED_MAX: usize = 1_000;

/// The holds and waits of one session. Derived: not part of a snapshot.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Contents {
    pub(crate) holds: BTreeMap<Ticket, LockName>,
    pub(crate) waits: BTreeMap<Ticket, LockName>,
}

/// The live sessions and the tombstones of ended ones.
#[derive(Clone, Debug, Default)]
pub(crate) struct Sessions {
    live: OrdMap<SessionId, Session>,
    ended: TombstoneMap<SessionId, EndedSession>,
    /// The recently revoked holds of each live session, oldest first.
    pub(crate) forced: OrdMap<SessionId, Vec<ForcedHold>>,
    /// The last session that each token has opened. Derived.
    by_key: BTreeMap<SessionKey, SessionId>,
    /// Derived.
    contents: BTreeMap<SessionId, Contents>,
}

impl Sessions {
    pub(crate) fn open(&mut self, id: SessionId, session: Session) {
        self.by_key.insert(session.key, id);
        self.contents.insert(id, Contents::default());
        self.live.insert(id, session);
    }

    /// The session opened with this token, if it is live or still has a tombstone.
    pub(crate) fn id_of(&self, key: &SessionKey, now: ClusterTime) -> Option<SessionId> {
        let is_known = |id: &SessionId| self.live.contains_key(id) || self.ended.get(id, now).is_some();
        self.by_key.get(key).copied().filter(is_known)
    }

    pub(crate) fn get(&self, id: SessionId) -> Option<&Session> {
        self.live.get(&id)
    }

    pub(crate) fn get_mut(&mut self, id: SessionId) -> Option<&mut Session> {
        self.live.get_mut(&id)
    }

    pub(crate) fn ended(&self, id: SessionId, now: ClusterTime) -> Option<&EndedSession> {
        self.ended.get(&id, now)
    }

    pub(crate) fn take(&mut self, id: SessionId) -> Option<(Session, Contents)> {
        let session = self.live.remove(&id)?;
        self.forced.remove(&id);
        Some((session, self.contents.remove(&id).unwrap_or_default()))
    }

    pub(crate) fn insert_ended(&mut self, id: SessionId, ended: EndedSession) {
        self.ended.insert(id, ended);
    }

    pub(crate) fn first_tombstone_expiry(&self) -> Option<ClusterTime> {
        self.ended.first_expiry()
    }

    pub(crate) fn prune(&mut self, now: ClusterTime) {
        let by_key = &mut self.by_key;
        self.ended.prune(now, |id, ended| {
            // The same token may have opened a newer session in the meantime.
            if by_key.get(&ended.key) == Some(&id) {
                by_key.remove(&ended.key);
            }
        });
    }

    pub(crate) fn add_hold(&mut self, session: Option<SessionId>, ticket: Ticket, lock: &LockName) {
        if let Some(contents) = self.contents_of(session) {
            contents.holds.insert(ticket, lock.clone());
        }
    }

    pub(crate) fn add_forced(&mut self, id: SessionId, hold: ForcedHold) {
        let forced = self.forced.entry(id).or_default();
        if forced.len() >= FORCED_REPORTED_MAX {
            forced.remove(0);
        }
        forced.push(hold);
    }

    /// Returns the session's holds that were revoked in the last `within_ms`, and forgets older ones.
    pub(crate) fn recently_forced(
        &mut self,
        id: SessionId,
        within_ms: u64,
        now: ClusterTime,
    ) -> Vec<(LockName, Fence)> {
        let Some(forced) = self.forced.get_mut(&id) else { return Vec::new() };
        forced.retain(|hold| now.since(hold.at) <= within_ms);
        forced.iter().map(|hold| (hold.lock.clone(), hold.fence)).collect()
    }

    pub(crate) fn add_wait(&mut self, session: Option<SessionId>, ticket: Ticket, lock: &LockName) {
        if let Some(contents) = self.contents_of(session) {
            contents.waits.insert(ticket, lock.clone());
        }
    }

    /// Removes a hold or a wait from its session.
    pub(crate) fn remove(&mut self, session: Option<SessionId>, ticket: Ticket) {
        if let Some(contents) = self.contents_of(session) {
            contents.holds.remove(&ticket);
            contents.waits.remove(&ticket);
        }
    }

    fn contents_of(&mut self, session: Option<SessionId>) -> Option<&mut Contents> {
        self.contents.get_mut(&session?)
    }

    /// The holds and waits of a live session.
    pub(crate) fn contents(&self, id: SessionId) -> &Contents {
        self.contents.get(&id).expect("every live session has an entry")
    }

    /// The number of holds and waits in a session.
    pub(crate) fn len_of(&self, id: SessionId) -> usize {
        self.contents.get(&id).map_or(0, |contents| contents.holds.len() + contents.waits.len())
    }

    pub(crate) fn live(&self) -> &OrdMap<SessionId, Session> {
        &self.live
    }

    pub(crate) fn ended_map(&self) -> &OrdMap<SessionId, EndedSession> {
        self.ended.map()
    }

    /// Rebuilds the sessions from a snapshot. [`Self::restore_contents`] adds their holds and waits.
    pub(crate) fn restore(live: OrdMap<SessionId, Session>, ended: OrdMap<SessionId, EndedSession>) -> Self {
        let ended_keys = ended.iter().map(|(id, ended)| (ended.key, *id));
        let live_keys = live.iter().map(|(id, session)| (session.key, *id));
        let by_key = ended_keys.chain(live_keys).collect();
        let contents = live.keys().map(|id| (*id, Contents::default())).collect();
        Self { live, ended: TombstoneMap::restore(ended), forced: OrdMap::new(), by_key, contents }
    }

    /// Indexes a lock's holds and waits. Returns false for an unknown session or a repeated ticket.
    pub(crate) fn restore_contents(&mut self, name: &LockName, lock: &Lock) -> bool {
        let holds = lock.holders.iter().map(|hold| (hold.lease.session(), hold.ticket, true));
        let waits = lock.waiters().map(|waiter| (waiter.requested.session(), waiter.ticket, false));
        holds.chain(waits).all(|(session, ticket, is_hold)| {
            let Some(session) = session else { return true };
            let Some(contents) = self.contents.get_mut(&session) else { return false };
            let is_known = contents.holds.contains_key(&ticket) || contents.waits.contains_key(&ticket);
            let list = if is_hold { &mut contents.holds } else { &mut contents.waits };
            list.insert(ticket, name.clone());
            !is_known
        })
    }

    pub(crate) fn compare_with(&self, rebuilt: &Self) -> Result<(), Difference> {
        compare_fields! { self, rebuilt;
            equal: live, forced, by_key, contents;
            nested: ended;
        }
    }
}
