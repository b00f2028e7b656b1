//! The model's deadlock detection: an exhaustive search of the wait-for graph.

use holdfast_core::{LockName, Owner, SessionId, Share};

use crate::rules::{Attempt, Model, State};

/// A request for a lock, queued behind those with smaller numbers.
struct LockRequest<'a> {
    lock: &'a LockName,
    share: Share,
    number: u64,
}

/// The unit of deadlock detection: a session, or else an owner label.
#[derive(Clone, PartialEq)]
pub(crate) enum Party {
    Session(SessionId),
    Label(Owner),
    Nobody,
}

impl Party {
    pub(crate) fn of(owner: &Owner, session: Option<SessionId>) -> Self {
        match session {
            Some(session) => Self::Session(session),
            None if owner.as_str() == Owner::ANONYMOUS => Self::Nobody,
            None => Self::Label(owner.clone()),
        }
    }
}

impl Model {
    /// Whether this wait depends, transitively, on another hold of the requester.
    pub(crate) fn closes_a_cycle(&self, asks: &Party, wanted: &[(&LockName, Share)]) -> bool {
        if *asks == Party::Nobody {
            return false;
        }
        let mut reached: Vec<usize> = Vec::new();
        let mut wishes: Vec<_> = wanted
            .iter()
            .map(|(lock, share)| LockRequest { lock, share: *share, number: u64::MAX })
            .collect();
        while let Some(request) = wishes.pop() {
            let ahead = self.ahead(&request);
            let holders = self.blockers(asks, &request, &ahead);
            let is_wanted = wanted.iter().any(|(lock, _)| *lock == request.lock);
            if holders.contains(asks) && !is_wanted {
                return true;
            }
            let of_holders = (0..self.attempts.len()).filter(|at| {
                let attempt = &self.attempts[*at];
                let is_one_of_them = holders.contains(&attempt.party()) && attempt.party() != *asks;
                attempt.blocks_party() && self.is_present(attempt) && is_one_of_them
            });
            let next = of_holders.chain(ahead).flat_map(|at| self.parts_of(at));
            for at in next.collect::<Vec<_>>() {
                if !reached.contains(&at) {
                    reached.push(at);
                    let Attempt { asked, share, number, .. } = &self.attempts[at];
                    wishes.push(LockRequest { lock: &asked.lock, share: *share, number: *number });
                }
            }
        }
        false
    }

    fn ahead(&self, request: &LockRequest<'_>) -> Vec<usize> {
        let waiters = self.waiters(request.lock);
        let ahead = waiters.filter(|(_, waiter)| waiter.number < request.number && self.is_present(waiter));
        ahead.map(|(at, _)| at).collect()
    }

    /// The holders that block this request or one ahead of it.
    fn blockers(&self, asks: &Party, request: &LockRequest<'_>, ahead: &[usize]) -> Vec<Party> {
        let stays = |party: &Party| {
            let is_known = *party != Party::Nobody;
            is_known
                && (party == asks || self.attempts.iter().any(|a| a.blocks_party() && a.party() == *party))
        };
        let holders = self.holders(request.lock);
        let staying: Vec<_> =
            holders.iter().map(|(holder, _)| *holder).filter(|holder| stays(&holder.party())).collect();
        // A released hold ends by itself when its minimum has passed.
        let staying: Vec<_> = staying.into_iter().filter(|holder| !holder.is_releasing()).collect();
        let kept: u32 = staying.iter().map(|holder| holder.share.permits()).sum();
        let needs = |share: Share, holder: &Attempt| match share {
            Share::Exclusive => true,
            Share::Shared => holder.share != Share::Shared,
            Share::Permits(_) => kept + share.permits() > self.limit(request.lock).unwrap(),
        };
        let shares: Vec<_> = ahead.iter().map(|at| self.attempts[*at].share).chain([request.share]).collect();
        let held = staying.iter().filter(|holder| shares.iter().any(|share| needs(*share, holder)));
        held.map(|holder| holder.party()).collect()
    }
}

impl Attempt {
    fn party(&self) -> Party {
        Party::of(&self.asked.owner, self.session)
    }

    fn blocks_party(&self) -> bool {
        matches!(self.state, State::Waits { .. }) && !self.is_campaign
    }
}
