//! One lock: who holds it and who waits for it.

use std::collections::VecDeque;

use serde::{Deserialize, Serialize};

use crate::hold::Hold;
use crate::holders::Holders;
use crate::ids::AttemptKey;
use crate::kept::Kept;
use crate::lease::Asked;
use crate::name::{Metadata, Owner};
use crate::origins::Origins;
use crate::outcome::Rejection;
use crate::planted::{Bug, planted};
use crate::seldom::{Extras, Seldom};
use crate::share::Share;
use crate::terms::HoldOptions;
use crate::time::ClusterTime;

/// Most attempts that can wait for one lock.
pub const QUEUE_LEN_MAX: usize = 100_000;

/// The number of an attempt: the order in which attempts came into the table.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(transparent)]
pub(crate) struct Ticket(pub(crate) u64);

/// From when until when an attempt waits.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Waiting {
    pub(crate) since: ClusterTime,
    pub(crate) until: ClusterTime,
}

/// An attempt that waits for a lock.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Waiter {
    pub(crate) ticket: Ticket,
    pub(crate) key: AttemptKey,
    pub(crate) owner: Owner,
    pub(crate) asked: Asked,
    pub(crate) waiting: Waiting,
    pub(crate) share: Share,
    pub(crate) origins: Origins,
    pub(crate) metadata: Metadata,
    pub(crate) terms: Option<Box<HoldOptions>>,
}

/// A lock that somebody holds or waits for, or that keeps something. A lock that nobody wants has no record.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Lock {
    pub(crate) holders: Holders,
    pub(crate) extras: Seldom<LockExtras>,
}

/// What few locks have.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct LockExtras {
    /// First come, first served: in the order of the tickets. None if nobody waits.
    pub(crate) queue: Option<VecDeque<Waiter>>,
    /// How many permits there are, as long as somebody uses the lock so.
    pub(crate) limit: Option<u32>,
    pub(crate) kept: Option<Box<Kept>>,
}

impl Extras for LockExtras {
    const NONE: &'static Self = &Self { queue: None, limit: None, kept: None };
}

impl Lock {
    pub(crate) fn hold(&self, key: &AttemptKey) -> Option<&Hold> {
        self.holders.iter().find(|hold| hold.key == *key)
    }

    pub(crate) fn hold_mut(&mut self, key: &AttemptKey) -> Option<&mut Hold> {
        self.holders.iter_mut().find(|hold| hold.key == *key)
    }

    pub(crate) fn waiters(&self) -> impl Iterator<Item = &Waiter> {
        self.extras.queue.as_ref().map(VecDeque::iter).unwrap_or_default()
    }

    pub(crate) fn waiters_mut(&mut self) -> impl Iterator<Item = &mut Waiter> {
        self.extras.get_mut().into_iter().flat_map(|extras| extras.queue.iter_mut()).flatten()
    }

    pub(crate) fn waiter(&self, ticket: Ticket) -> Option<&Waiter> {
        self.extras.queue.as_ref()?.get(self.place_of(ticket)?)
    }

    pub(crate) fn waiter_mut(&mut self, ticket: Ticket) -> Option<&mut Waiter> {
        let at = self.place_of(ticket)?;
        self.extras.get_mut()?.queue.as_mut()?.get_mut(at)
    }

    pub(crate) fn queue_len(&self) -> usize {
        self.extras.queue.as_ref().map_or(0, |queue| queue.len())
    }

    /// Where a waiter stands in the queue, from 0.
    pub(crate) fn place_of(&self, ticket: Ticket) -> Option<usize> {
        self.extras.queue.as_ref()?.binary_search_by_key(&ticket, |waiter| waiter.ticket).ok()
    }

    /// Takes a waiter out of the queue; an empty queue takes no memory.
    pub(crate) fn remove_waiter(&mut self, ticket: Ticket) -> Option<Waiter> {
        let at = self.place_of(ticket)?;
        self.extras.change(|extras| {
            let waiter = extras.queue.as_mut()?.remove(at);
            extras.queue.take_if(|queue| queue.is_empty());
            waiter
        })
    }

    /// Puts a waiter at the place that its ticket gives it.
    pub(crate) fn enqueue(&mut self, waiter: Waiter) {
        self.extras.change(|extras| {
            let queue = extras.queue.get_or_insert_default();
            let at = queue.partition_point(|other| other.ticket < waiter.ticket);
            queue.insert(at, waiter);
        });
    }

    /// Somebody begins to use it: where nobody else does, his limit is in force.
    pub(crate) fn note_limit_of(&mut self, share: Share) {
        if let (None, Some(limit)) = (self.extras.limit, share.limit()) {
            self.extras.change(|extras| extras.limit = Some(limit));
        }
    }

    /// Whether the queue is what it has to be for looking tickets up in it.
    pub(crate) fn is_in_order(&self) -> bool {
        self.waiters().map(|waiter| waiter.ticket).is_sorted_by(|one, next| one < next)
    }

    /// Whether one more attempt can hold so much of the lock beside those that hold it.
    pub(crate) fn has_room_for(&self, share: Share) -> bool {
        self.is_let_in_wrongly(share) || !self.is_delayed() && self.fits(share)
    }

    fn fits(&self, share: Share) -> bool {
        match share {
            Share::Exclusive => self.holders.is_empty(),
            Share::Shared => self.holders.iter().all(|hold| hold.share == Share::Shared),
            Share::Permits(permits) => {
                // A lock that is not used has as many as the next one names.
                let limit = self.extras.limit.unwrap_or(permits.limit());
                self.permits_out() + u64::from(permits.taken()) <= u64::from(limit)
            }
        }
    }

    /// Whether nobody at all can hold the lock beside those that hold it.
    pub(crate) fn is_full(&self) -> bool {
        if planted(Bug::WritersShare) || planted(Bug::PermitsCountedByHolders) {
            return false;
        }
        if self.is_delayed() {
            return true;
        }
        match self.extras.limit {
            Some(limit) => self.permits_out() >= u64::from(limit),
            None => self.holders.iter().any(|hold| hold.share == Share::Exclusive),
        }
    }

    /// How many permits are held.
    pub(crate) fn permits_out(&self) -> u64 {
        self.holders.iter().map(|hold| u64::from(hold.share.permits())).sum()
    }

    /// Whether an attempt that takes so much cannot be made beside those that use the lock.
    pub(crate) fn check_limit(&self, share: Share) -> Result<(), Rejection> {
        match self.extras.limit != share.limit() && !self.is_unused() {
            true => Err(Rejection::LimitConflict { limit: self.extras.limit }),
            false => Ok(()),
        }
    }

    /// Whether nobody holds it and nobody waits for it.
    /// The hold that is all there is of the lock, if it has nothing that is seldom there itself.
    pub(crate) fn sole_hold(&self) -> Option<&Hold> {
        match &self.holders {
            Holders::One(hold) if self.extras.is_none() && hold.extras.is_none() => Some(hold),
            _ => None,
        }
    }

    pub(crate) fn is_unused(&self) -> bool {
        self.holders.is_empty() && self.extras.queue.is_none()
    }
}
