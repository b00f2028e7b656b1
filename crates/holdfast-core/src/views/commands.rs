//! Finds the locks and the session that a command refers to, and estimates its work.

use crate::commands::op::Op;
use crate::table::LockTable;
use crate::values::ids::SessionId;
use crate::values::text::LockName;
use crate::values::work;

impl LockTable {
    /// Estimates the [work](crate::work) of a lock or session command. Transactions are measured by their
    /// drafts.
    pub fn work_of(&self, op: &Op) -> u64 {
        let op = op.without_caller();
        // A rejection counts the waiters, and some other commands scan the whole queue.
        let visits_queue = match op {
            Op::AcquireMany(attempt) => attempt.wait.ms() == 0,
            Op::SetLimit { .. } | Op::HandOver { .. } | Op::ForceLeave { .. } => true,
            _ => op.acquire().is_some_and(|attempt| attempt.wait.ms() == 0),
        };
        let mut total = op.acquire().map_or(0, |attempt| work::of_bytes(attempt.metadata.as_json().len()));
        for name in self.locks_named_by(op) {
            total += work::WRITE + work::of_bytes(name.as_str().len());
            if let Some(lock) = self.locks.get(name) {
                let waiters = if visits_queue { lock.queue_len() } else { 0 };
                total += work::VISIT * (lock.holders.len() + waiters) as u64;
            }
        }
        let ended = self.session_named_by(op).filter(|id| self.sessions.get(*id).is_some());
        if let (Op::EndSession(_) | Op::ForceEndSession { .. }, Some(id)) = (op, ended) {
            total += work::WRITE * self.sessions.len_of(id) as u64;
        }
        if let Op::Abandon { key, .. } = op
            && let Some(many) = self.many.of(key)
        {
            // The command specifies only the first lock, but the attempt leaves all its queues.
            total += many.parts[1..].iter().map(|part| self.work_of_leaving(&part.lock)).sum::<u64>();
        }
        total.max(work::WRITE)
    }

    /// The cost of removing a waiter, which shifts a quarter of the queue on average.
    fn work_of_leaving(&self, name: &LockName) -> u64 {
        let moved = self.locks.get(name).map_or(0, |lock| lock.queue_len() / 4);
        work::WRITE + work::of_bytes(name.as_str().len()) + moved as u64
    }

    pub(crate) fn locks_named_by<'a>(&'a self, op: &'a Op) -> impl Iterator<Item = &'a LockName> {
        let op = op.without_caller();
        let mut single = op.acquire().map(|attempt| &attempt.lock);
        let mut many = Vec::new();
        match op {
            Op::Renew { lock, .. }
            | Op::Release { lock, .. }
            | Op::ReleaseDone { lock, .. }
            | Op::Abandon { lock, .. }
            | Op::Unclaim { lock, .. }
            | Op::SetLimit { lock, .. }
            | Op::Proclaim { lock, .. }
            | Op::HandOver { lock, .. }
            | Op::ForceRelease { lock, .. }
            | Op::ClearRun { lock, .. }
            | Op::ForceLeave { lock, .. } => single = Some(lock),
            Op::AcquireMany(attempt) => many.extend(attempt.items.iter().map(|item| &item.part)),
            Op::RenewMany { key, named, .. } | Op::ReleaseMany { key, named } => match named {
                Some(named) => many.extend(named.iter()),
                None => many.extend(self.parts_of_many(key).unwrap_or_default()),
            },
            _ => {}
        }
        single.into_iter().chain(many.into_iter().map(|part| &part.lock))
    }

    pub(crate) fn session_named_by(&self, op: &Op) -> Option<SessionId> {
        match op.without_caller() {
            Op::AcquireInSession(.., session) | Op::RenewSession(session) | Op::EndSession(session) => {
                Some(session.id)
            }
            Op::AcquireWithOptions(attempt) | Op::Campaign(attempt) | Op::AcquireRun(attempt, _) => {
                attempt.session.map(|session| session.id)
            }
            Op::OpenSession { key, .. } => self.sessions.id_of(key, self.now),
            Op::ForceEndSession { id, .. } => Some(*id),
            _ => None,
        }
    }
}
