//! Checks Redis locks (`Request::Take`) without relying on their fences.
//!
//! A Redis client does not receive its fence. If an HTTP response reveals the fence, the other checks cover that lock
//! like any hold. The remaining Redis locks can only be checked by their timing.

use std::collections::{BTreeMap, HashMap};

use crate::attempt::{Attempt, may_force};
use crate::history::Operation;
use crate::holds::Lock;
use crate::lease::{Clock, ms};
use crate::outcome::{Outcome, Success};
use crate::request::Request;
use crate::verdict::{Check, Violation};

/// A span of time in which an attempt certainly holds the lock.
#[derive(Clone, Copy)]
struct Lease<'a> {
    from: u64,
    until: u64,
    attempt: &'a str,
    /// The owner, if this is a Redis lock whose fence is unknown.
    redis_owner: Option<&'a str>,
    by: &'a Operation,
}

/// Requires a shared clock, because any process may force-release a Redis lock.
pub(super) fn check(lock: &Lock<'_>, clock: Clock) -> Vec<Violation> {
    if !lock.operations.iter().any(|call| matches!(call.request, Request::Take { .. })) {
        return Vec::new();
    }
    let leases = leases(lock, clock);
    let mut violations = overlaps(&leases);
    violations.extend(losses(lock, &leases));
    violations.extend(lock.attempts.values().filter_map(revival));
    violations.extend(extra_effects(lock));
    violations
}

/// The leases of HTTP and Redis locks, sorted by start time.
fn leases<'a>(lock: &Lock<'a>, clock: Clock) -> Vec<Lease<'a>> {
    let forces = Forces::of(lock);
    let mut leases = Vec::new();
    for (name, attempt) in &lock.attempts {
        let redis_owner = attempt.acquires().find_map(redis_owner).filter(|_| attempt.fences.is_empty());
        for call in &attempt.calls {
            let Some(ttl_ms) = call.leased_ms() else { continue };
            let forced = redis_owner.and_then(|owner| forces.first_against(owner, call));
            let until = attempt.lease_end_min(call, ttl_ms, clock).min(forced.unwrap_or(u64::MAX));
            if call.completed < until {
                leases.push(Lease { from: call.completed, until, attempt: name, redis_owner, by: call });
            }
        }
    }
    leases.sort_by_key(|lease| lease.from);
    leases
}

fn redis_owner(call: &Operation) -> Option<&str> {
    match &call.request {
        Request::Take { owner, .. } => Some(owner),
        _ => None,
    }
}

/// A lock's forced releases, grouped by the owner of the revoked fence. The key is `None` if no response reveals the owner.
struct Forces<'a>(HashMap<Option<&'a str>, Vec<&'a Operation>>);

impl<'a> Forces<'a> {
    fn of(lock: &Lock<'a>) -> Self {
        let holders = lock.operations.iter().flat_map(|call| call.holders_shown());
        let owners: HashMap<u64, &str> = holders.map(|holder| (holder.fence, &*holder.owner)).collect();
        let mut forces: HashMap<_, Vec<_>> = HashMap::new();
        for call in &lock.operations {
            if let Some((fence, _)) = may_force(call) {
                forces.entry(owners.get(&fence).copied()).or_default().push(*call);
            }
        }
        Self(forces)
    }

    /// The invocation time of the first forced release that may revoke this owner's Redis lock after `grant`.
    fn first_against(&self, owner: &'a str, grant: &Operation) -> Option<u64> {
        let forces = [None, Some(owner)].into_iter().filter_map(|owner| self.0.get(&owner)).flatten();
        forces.filter(|force| force.until() >= grant.invoked).map(|force| force.invoked).min()
    }
}

/// A Redis lock is exclusive, so it must not overlap another lease. Reports each pair of attempts once.
fn overlaps(leases: &[Lease<'_>]) -> Vec<Violation> {
    let mut violations = BTreeMap::new();
    // For each attempt, the lease that lasts longest so far.
    let mut current: BTreeMap<&str, Lease<'_>> = BTreeMap::new();
    for lease in leases {
        current.retain(|_, other| other.until > lease.from);
        let others = current.values().filter(|other| other.attempt != lease.attempt);
        for other in others.filter(|other| other.redis_owner.or(lease.redis_owner).is_some()) {
            let pair = (other.attempt.min(lease.attempt), other.attempt.max(lease.attempt));
            violations.entry(pair).or_insert_with(|| overlap(other, lease));
        }
        let longest = current.entry(lease.attempt).or_insert(*lease);
        if longest.until < lease.until {
            *longest = *lease;
        }
    }
    violations.into_values().collect()
}

fn overlap(first: &Lease<'_>, second: &Lease<'_>) -> Violation {
    let what = format!(
        "{} and {} both believe that they hold the lock for {}, starting at {}",
        first.attempt,
        second.attempt,
        ms(first.until.min(second.until) - second.from),
        ms(second.from)
    );
    Violation::new(Check::OneHolder, what, &[first.by, second.by])
}

/// Finds responses that show a Redis lock as not held during its lease. Reports each attempt once.
fn losses(lock: &Lock<'_>, leases: &[Lease<'_>]) -> Vec<Violation> {
    let mut violations = BTreeMap::new();
    for lease in leases {
        let Some(owner) = lease.redis_owner else { continue };
        let later = &lock.operations[lock.operations.partition_point(|call| call.invoked <= lease.from)..];
        let begun = later.iter().take_while(|call| call.invoked < lease.until);
        let mut during = begun.filter(|call| call.completed < lease.until);
        if let Some(told) = during.find(|call| denies(call, lease.attempt, owner)) {
            violations.entry(lease.attempt).or_insert_with(|| loss(lease, told));
        }
    }
    violations.into_values().collect()
}

/// Whether a response shows that this attempt does not hold its Redis lock.
fn denies(call: &Operation, attempt: &str, owner: &str) -> bool {
    match (&call.request, &call.outcome) {
        (_, Outcome::Ok(Success::Seen { holders, .. })) => {
            holders.iter().all(|holder| *holder.owner != *owner)
        }
        (
            Request::Extend { attempt: of, .. } | Request::Delete { attempt: of, .. },
            Outcome::Refused(refusal),
        ) => **of == *attempt && refusal.code.denies_hold(),
        _ => false,
    }
}

fn loss(lease: &Lease<'_>, told: &Operation) -> Violation {
    let what = format!(
        "{} holds the lock from {} until at least {}, but {} was told otherwise during that time",
        lease.attempt,
        ms(lease.from),
        ms(lease.until),
        told.process
    );
    Violation::new(Check::NothingLost, what, &[lease.by, told])
}

/// Finds a request that saw the key again after it was gone, although the attempt set it only once.
fn revival(attempt: &Attempt<'_>) -> Option<Violation> {
    let acquire = attempt.acquires().next().filter(|call| redis_owner(call).is_some())?;
    if attempt.acquires().count() > 1 || !attempt.fences.is_empty() {
        return None;
    }
    let found = attempt.calls.iter().copied().filter(|call| call.is_done());
    let known_at = found.clone().map(|call| call.completed).min()?;
    let is_end = |call: &&Operation| match &call.outcome {
        Outcome::Refused(refusal) => refusal.code.denies_hold() && call.invoked > known_at,
        _ => call.is_done() && matches!(call.request, Request::Delete { .. }),
    };
    let end = attempt.calls.iter().copied().filter(is_end).min_by_key(|call| call.completed)?;
    let back = found.into_iter().find(|call| call.invoked > end.completed)?;
    let what = format!(
        "the Redis lock had ended by {}, but is held again at {}",
        ms(end.completed),
        ms(back.invoked)
    );
    Some(Violation::new(Check::NoRevival, what, &[acquire, end, back]))
}

/// Finds Redis locks that are held despite a rejection, or that have two fences. Reports each once.
fn extra_effects(lock: &Lock<'_>) -> Vec<Violation> {
    let acquires = lock
        .operations
        .iter()
        .filter_map(|acquire| Some((redis_owner(acquire)?, (acquire.redis_lock_fence?, *acquire))));
    let mut acquires: HashMap<&str, (u64, &Operation)> = acquires.collect();
    let mut violations = Vec::new();
    for call in &lock.operations {
        for holder in call.holders_shown() {
            let Some(&(fence, acquire)) = acquires.get(&*holder.owner) else { continue };
            let what = match acquire.outcome {
                Outcome::Refused(_) => format!("a rejected Redis lock has fence {}", holder.fence),
                _ if fence != holder.fence => {
                    format!("one Redis lock has fences {fence} and {}", holder.fence)
                }
                _ => continue,
            };
            violations.push(Violation::new(Check::OneEffect, what, &[acquire, call]));
            acquires.remove(&*holder.owner);
        }
    }
    violations
}

#[cfg(test)]
mod tests;
