//! One lock: who holds it and who waits for it.

use std::collections::VecDeque;

use serde::{Deserialize, Serialize};

use crate::commands::outcome::Rejection;
use crate::locks::boxed_extras::{BoxedExtras, Extras};
use crate::locks::cooldown::{Cooldown, Done};
use crate::locks::hold::Hold;
use crate::locks::holders::Holders;
use crate::locks::waiter::{WaitKind, Waiter};
use crate::time::units::ClusterTime;
use crate::values::ids::{AttemptKey, Ticket};
use crate::values::share::Share;

/// The maximum number of waiters for one lock.
pub const QUEUE_LEN_MAX: usize = 100_000;

/// A lock with holders, waiters or a cooldown. Other locks have no record.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Lock {
    pub(crate) holders: Holders,
    pub(crate) extras: BoxedExtras<LockExtras>,
}

/// The rarely used fields of a lock.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct LockExtras {
    /// The waiters in ticket order (FIFO). `None` if there are none.
    pub(crate) queue: Option<VecDeque<Waiter>>,
    /// The number of permits, while the lock is used as a semaphore.
    pub(crate) limit: Option<u32>,
    pub(crate) cooldown: Option<Box<Cooldown>>,
}

impl Extras for LockExtras {
    const NONE: &'static Self = &Self { queue: None, limit: None, cooldown: None };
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
        self.extras.queue.as_ref()?.get(self.position_of(ticket)?)
    }

    pub(crate) fn waiter_mut(&mut self, ticket: Ticket) -> Option<&mut Waiter> {
        let at = self.position_of(ticket)?;
        self.extras.get_mut()?.queue.as_mut()?.get_mut(at)
    }

    /// The tickets of the campaigns that are queued, or return to the queue if their grant is taken back.
    pub(crate) fn campaigns(&self) -> Vec<Ticket> {
        let unclaimed = self
            .holders
            .iter()
            .filter_map(|hold| Some((hold.ticket, hold.extras.unclaimed.as_ref()?.waiting)));
        let waits = unclaimed.chain(self.waiters().map(|waiter| (waiter.ticket, waiter.waiting)));
        waits.filter(|(_, waiting)| waiting.kind == WaitKind::Campaign).map(|(ticket, _)| ticket).collect()
    }

    /// Restores one of the [campaigns](Self::campaigns). Returns `None` if the lock has no wait with this ticket.
    pub(crate) fn restore_campaign(&mut self, ticket: Ticket) -> Option<()> {
        let waiting = match self.position_of(ticket) {
            Some(_) => &mut self.waiter_mut(ticket)?.waiting,
            None => &mut self.holders.iter_mut().find(|hold| hold.ticket == ticket)?.unclaimed_mut()?.waiting,
        };
        waiting.kind = WaitKind::Campaign;
        Some(())
    }

    pub(crate) fn queue_len(&self) -> usize {
        self.extras.queue.as_ref().map_or(0, |queue| queue.len())
    }

    /// The waiter's zero-based queue position.
    pub(crate) fn position_of(&self, ticket: Ticket) -> Option<usize> {
        self.extras.queue.as_ref()?.binary_search_by_key(&ticket, |waiter| waiter.ticket).ok()
    }

    /// Takes a waiter out of the queue; an empty queue takes no memory.
    pub(crate) fn remove_waiter(&mut self, ticket: Ticket) -> Option<Waiter> {
        let at = self.position_of(ticket)?;
        self.extras.change(|extras| {
            let queue = extras.queue.as_mut()?;
            let waiter = queue.remove(at);
            if queue.len() < queue.capacity() / 4 {
                queue.shrink_to_fit();
            }
            extras.queue.take_if(|queue| queue.is_empty());
            waiter
        })
    }

    /// Inserts a waiter in ticket order.
    pub(crate) fn enqueue(&mut self, waiter: Waiter) {
        self.extras.change(|extras| {
            let queue = extras.queue.get_or_insert_with(|| VecDeque::with_capacity(1));
            let at = queue.partition_point(|other| other.ticket < waiter.ticket);
            queue.insert(at, waiter);
        });
    }

    /// Adopts the share's semaphore limit if the lock has no limit yet.
    pub(crate) fn adopt_limit(&mut self, share: Share) {
        if let (None, Some(limit)) = (self.extras.limit, share.limit()) {
            self.extras.change(|extras| extras.limit = Some(limit));
        }
    }

    /// Whether the queue is sorted by ticket, as the binary search requires.
    pub(crate) fn is_in_order(&self) -> bool {
        self.waiters().map(|waiter| waiter.ticket).is_sorted_by(|one, next| one < next)
    }

    /// Whether this share fits beside the current holders.
    pub(crate) fn has_room_for(&self, share: Share) -> bool {
        !self.is_delayed() && self.fits(share)
    }

    fn fits(&self, share: Share) -> bool {
        match share {
            Share::Exclusive => self.holders.is_empty(),
            Share::Shared => self.holders.iter().all(|hold| hold.share == Share::Shared),
            Share::Permits(permits) => {
                // An unused lock takes the limit of the next attempt.
                let limit = self.extras.limit.unwrap_or(permits.limit());
                self.permits_out() + u64::from(permits.taken()) <= u64::from(limit)
            }
        }
    }

    /// Whether no share of any size fits.
    pub(crate) fn is_full(&self) -> bool {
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

    /// Rejects a share whose limit differs from that of the lock's current users.
    pub(crate) fn check_limit(&self, share: Share) -> Result<(), Rejection> {
        match self.extras.limit != share.limit() && !self.is_unused() {
            true => Err(Rejection::LimitConflict { limit: self.extras.limit }),
            false => Ok(()),
        }
    }

    /// The only hold, if neither it nor the lock has extras.
    pub(crate) fn sole_hold(&self) -> Option<&Hold> {
        match &self.holders {
            Holders::One(hold) if self.extras.is_none() && hold.extras.is_none() => Some(hold),
            _ => None,
        }
    }

    /// Whether the lock has no holder and no waiter.
    pub(crate) fn is_unused(&self) -> bool {
        self.holders.is_empty() && self.extras.queue.is_none()
    }

    /// The end of the running delay.
    pub(crate) fn delayed_until(&self) -> Option<ClusterTime> {
        self.extras.cooldown.as_ref()?.delayed_until
    }

    pub(crate) fn is_delayed(&self) -> bool {
        self.delayed_until().is_some()
    }

    pub(crate) fn done(&self) -> Option<&Done> {
        self.extras.cooldown.as_ref()?.done.as_ref()
    }

    /// Changes the cooldown, and drops it if it has become empty.
    pub(crate) fn change_cooldown(&mut self, change: impl FnOnce(&mut Cooldown)) {
        self.extras.change(|extras| {
            change(extras.cooldown.get_or_insert_default());
            extras.cooldown.take_if(|cooldown| **cooldown == Cooldown::default());
        });
    }
}
