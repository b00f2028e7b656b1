//! The calls of one attempt, and the lower bound of its lease.

use std::collections::{BTreeMap, BTreeSet};

use crate::history::Operation;
use crate::lease::Clock;
use crate::outcome::{Outcome, Success};
use crate::request::Request;
use crate::share::Share;

/// All calls of one attempt at one lock.
#[derive(Debug)]
pub(crate) struct Attempt<'a> {
    /// The operations, sorted by invocation time.
    pub(crate) calls: Vec<&'a Operation>,
    /// The fences in the attempt's own responses, or the fence inferred for its Redis lock.
    pub(crate) fences: BTreeSet<u64>,
    /// For each call, the latest completion among the calls up to it that have a known outcome.
    reach: Vec<u64>,
    /// The calls with an unknown outcome, each with the shortest TTL that it or an earlier one may set.
    unknown: Vec<(&'a Operation, Option<u64>)>,
    /// The requests that may have released the attempt.
    releases: Vec<&'a Operation>,
    /// The fences that an operator may have revoked, each with the invocation time of that request.
    forced: Vec<(u64, u64)>,
    /// The shortest TTL that any of its calls asked for.
    pub(crate) ttl_min_ms: u64,
}

/// Groups the operations of one lock by attempt. They must be sorted by invocation.
pub(crate) fn attempts<'a>(operations: &[&'a Operation]) -> BTreeMap<&'a str, Attempt<'a>> {
    let mut calls: BTreeMap<&str, Vec<&'a Operation>> = BTreeMap::new();
    for operation in operations {
        if let Some(name) = operation.request.attempt() {
            calls.entry(name).or_default().push(operation);
        }
    }
    let forced: Vec<_> = operations.iter().filter_map(|operation| may_force(operation)).collect();
    calls.into_iter().map(|(name, calls)| (name, Attempt::new(calls, &forced))).collect()
}

impl<'a> Attempt<'a> {
    fn new(calls: Vec<&'a Operation>, forced: &[(u64, u64)]) -> Self {
        let fences: BTreeSet<u64> = calls.iter().filter_map(|call| own_fence(call)).collect();
        let forced = forced.iter().copied().filter(|(fence, _)| fences.contains(fence)).collect();
        let reach = calls.iter().scan(0, |reach: &mut u64, call| {
            *reach = (*reach).max(if call.is_unknown() { 0 } else { call.completed });
            Some(*reach)
        });
        let reach = reach.collect();
        let releases = calls.iter().copied().filter(|call| may_release(call)).collect();
        let ttl_min_ms = calls.iter().filter_map(|call| asked_ttl_ms(call)).min().unwrap_or(0);
        let unknown = unknown(&calls, ttl_min_ms);
        Self { calls, fences, reach, unknown, releases, forced, ttl_min_ms }
    }

    pub(crate) fn may_be_forced(&self) -> bool {
        !self.forced.is_empty()
    }

    /// The attempt's HTTP acquires and Redis lock requests.
    pub(crate) fn acquires(&self) -> impl Iterator<Item = &'a Operation> {
        self.calls
            .iter()
            .copied()
            .filter(|call| matches!(call.request, Request::Acquire { .. } | Request::Take { .. }))
    }

    /// The requests that may have released the attempt.
    pub(crate) fn releases(&self) -> &[&'a Operation] {
        &self.releases
    }

    /// The invocation time of the attempt's first acquire.
    pub(crate) fn asked(&self) -> Option<u64> {
        self.acquires().map(|call| call.invoked).min()
    }

    /// The requested share and limit, or `None` if the attempt's requests disagree.
    pub(crate) fn requested_share(&self) -> Option<(Share, Option<u32>)> {
        let requested_share = |call: &Operation| Some((call.request.share()?, call.request.limit_named()));
        if let Some(granted) = self.acquires().find(|call| call.granted().is_some()) {
            return requested_share(granted);
        }
        let mut shares = self.acquires().filter_map(requested_share);
        let first = shares.next()?;
        shares.all(|other| other == first).then_some(first)
    }

    /// The earliest end of a granted hold: the end of its lease, or an earlier release, shorter renewal or forced end.
    pub(crate) fn lease_end_min(&self, grant: &Operation, ttl_ms: u64, clock: Clock) -> u64 {
        let mut end = clock.lease_end_min(grant.invoked, ttl_ms);
        for release in &self.releases {
            if release.until() > grant.invoked {
                end = end.min(release.invoked);
            }
        }
        let fence = grant.granted().map(|(fence, _)| fence);
        let forced = self.forced.iter().filter(|(forced, _)| Some(*forced) == fence);
        end = forced.map(|(_, at)| *at).fold(end, u64::min);
        for call in self.known_between(grant.invoked, end).chain(self.unknown_between(grant.invoked, end)) {
            if let Some(other) = sets_ttl_ms(call, self.ttl_min_ms).filter(|other| *other < ttl_ms) {
                end = end.min(clock.lease_end_min(call.invoked.max(grant.invoked), other));
            }
        }
        if let Some(other) = self.ttl_of_earlier_unknown(grant.invoked).filter(|other| *other < ttl_ms) {
            end = end.min(clock.lease_end_min(grant.invoked, other));
        }
        end.max(grant.invoked)
    }

    /// The requests with a known outcome that overlap the interval from `after` to `before`.
    fn known_between(&self, after: u64, before: u64) -> impl Iterator<Item = &'a Operation> {
        let sent = self.calls.partition_point(|call| call.invoked < before);
        let calls = (0..sent).rev().take_while(move |at| self.reach[*at] > after).map(|at| self.calls[at]);
        calls.filter(move |call| !call.is_unknown() && call.completed > after)
    }

    /// The requests with an unknown outcome that were sent between `after` and `before`.
    fn unknown_between(&self, after: u64, before: u64) -> impl Iterator<Item = &'a Operation> {
        let first = self.unknown.partition_point(|(call, _)| call.invoked <= after);
        let calls = self.unknown[first..].iter().map(|(call, _)| *call);
        calls.take_while(move |call| call.invoked < before)
    }

    /// The shortest TTL among the calls with an unknown outcome that were sent by then.
    fn ttl_of_earlier_unknown(&self, by: u64) -> Option<u64> {
        let later = self.unknown.partition_point(|(call, _)| call.invoked <= by);
        self.unknown[..later].last().and_then(|(_, ttl_ms)| *ttl_ms)
    }
}

fn unknown<'a>(calls: &[&'a Operation], ttl_min_ms: u64) -> Vec<(&'a Operation, Option<u64>)> {
    let unknown = calls.iter().copied().filter(|call| call.is_unknown());
    let with_shortest = unknown.scan(None, |shortest: &mut Option<u64>, call| {
        *shortest = [*shortest, sets_ttl_ms(call, ttl_min_ms)].into_iter().flatten().min();
        Some((call, *shortest))
    });
    with_shortest.collect()
}

/// The TTL that a request sets if it takes effect. `ttl_min_ms` is the shortest TTL that the attempt may have.
fn sets_ttl_ms(call: &Operation, ttl_min_ms: u64) -> Option<u64> {
    match (&call.outcome, &call.request) {
        (Outcome::Ok(_), _) => call.leased_ms(),
        (
            Outcome::Unknown { .. },
            Request::Renew { ttl_ms: Some(ttl_ms), .. }
            | Request::Take { ttl_ms, .. }
            | Request::Extend { ttl_ms, .. },
        ) => Some(*ttl_ms),
        (Outcome::Unknown { .. }, Request::Acquire { .. } | Request::Renew { .. }) => Some(ttl_min_ms),
        _ => None,
    }
}

/// The fence in the attempt's own response, or the fence inferred for its Redis lock.
pub(crate) fn own_fence(call: &Operation) -> Option<u64> {
    match call.outcome {
        Outcome::Ok(Success::Released { fence }) => fence,
        _ => call.granted().map(|(fence, _)| fence).or(call.redis_lock_fence),
    }
}

fn may_release(call: &Operation) -> bool {
    matches!(call.request, Request::Release { .. } | Request::Delete { .. })
        && !matches!(call.outcome, Outcome::Refused(_))
}

fn asked_ttl_ms(call: &Operation) -> Option<u64> {
    match call.request {
        Request::Acquire { ttl_ms, .. } | Request::Take { ttl_ms, .. } | Request::Extend { ttl_ms, .. } => {
            Some(ttl_ms)
        }
        Request::Renew { ttl_ms, .. } => ttl_ms,
        Request::Release { .. }
        | Request::Delete { .. }
        | Request::Read { .. }
        | Request::Limit { .. }
        | Request::Force { .. } => None,
    }
}

/// The fence that this request may have revoked, and the request's invocation time.
pub(crate) fn may_force(call: &Operation) -> Option<(u64, u64)> {
    match (&call.request, &call.outcome) {
        (_, Outcome::Refused(_)) => None,
        (Request::Force { fence, .. }, _) => Some((*fence, call.invoked)),
        _ => None,
    }
}
