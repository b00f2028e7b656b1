//! Queues are FIFO. A waiter that a read shows is granted before the waiters behind it, and before any acquire invoked
//! after the read. So writers and large permit requests do not starve.
//!
//! The service may skip a waiter whose node is partitioned or slow to claim a grant. So two waiters are compared only
//! if they share a node, or if the cluster was healthy and every grant was claimed. On a lock with several holders,
//! every grant must have been claimed in both cases. The skipped waiter must have kept its place: it made one call,
//! which was answered. Two waiters of one node must both have kept theirs, because a retry may find the lock free
//! before the other waiter is back.

use std::collections::{BTreeMap, HashMap, HashSet};

use crate::attempt::{Attempt, own_fence};
use crate::conditions::HealthyTimes;
use crate::history::{History, Operation};
use crate::holds::{Hold, Lock, fences_known};
use crate::lease::{Clock, ms};
use crate::outcome::{Code, Outcome, Success};
use crate::request::Request;
use crate::verdict::{Check, Violation};

/// The healthy time before a read after which every node has reconnected.
const SETTLED_NS: u64 = 3_000_000_000;

/// Whether any read shows at least two waiters.
pub(super) fn can_be_seen(history: &History) -> bool {
    history.operations.iter().any(|read| queue_seen(read).len() > 1)
}

pub(super) fn check(lock: &Lock<'_>, history: &History, clock: Clock) -> Vec<Violation> {
    let times = HealthyTimes::of(history);
    let waiters = Waiters::of(lock, clock);
    let granted_attempts = GrantedAttempts::of(lock);
    let mut violations: BTreeMap<(u64, u64), Violation> = BTreeMap::new();
    for read in lock.operations.iter().filter(|read| !queue_seen(read).is_empty()) {
        let queue = queue_seen(read).iter().filter_map(|owner| waiters.by_owner.get(&**owner));
        let queue: Vec<_> = queue.collect();
        for ahead in &queue {
            let came_later = granted_attempts.overtakers(ahead, read).find(|(_, grant)| {
                were_all_reached(grant, read, &times) && were_all_claimed(grant, read, history)
            });
            if let Some((call, grant)) = came_later {
                let key = (ahead.call.id, grant.id);
                violations.entry(key).or_insert_with(|| violation(ahead, call, grant, read));
            }
        }
        for (ahead, behind, grant) in passed_over(queue, read, lock, history, &times) {
            let key = (ahead.call.id, grant.id);
            violations.entry(key).or_insert_with(|| violation(ahead, behind.call, grant, read));
        }
    }
    violations.into_values().collect()
}

pub(super) fn queue_seen(read: &Operation) -> &[std::sync::Arc<str>] {
    match &read.outcome {
        Outcome::Ok(Success::Seen { queue, .. }) => queue,
        _ => &[],
    }
}

/// An attempt that waited.
#[derive(Debug)]
struct Waiter<'a> {
    call: &'a Operation,
    /// The node that received all of the attempt's acquires, or `None` if they went to different nodes.
    node: Option<&'a str>,
    /// The first operation that showed its grant.
    grant: Option<&'a Operation>,
    fence: Option<u64>,
    /// Whether the attempt sent exactly one acquire request.
    is_one_call: bool,
    /// The grant or time until which the attempt is known to have kept its queue position.
    queued_until: Option<QueuedUntil>,
}

#[derive(Clone, Copy, Debug)]
enum QueuedUntil {
    Granted(u64),
    Moment(u64),
}

impl QueuedUntil {
    /// Whether the attempt was still queued when `fence` was granted. That grant was observed at the time `told`.
    fn is_longer_than(self, fence: u64, told: u64) -> bool {
        match self {
            Self::Granted(own) => fence < own,
            Self::Moment(until) => told < until,
        }
    }
}

struct Waiters<'a> {
    /// The owners that identify exactly one attempt.
    by_owner: HashMap<&'a str, Waiter<'a>>,
}

impl<'a> Waiters<'a> {
    fn of(lock: &Lock<'a>, clock: Clock) -> Self {
        let mut attempts_of: HashMap<&str, Vec<&Attempt<'a>>> = HashMap::new();
        for attempt in lock.attempts.values() {
            for owner in owners(attempt) {
                attempts_of.entry(owner).or_default().push(attempt);
            }
        }
        let of_one = attempts_of.into_iter().filter(|(_, attempts)| attempts.len() == 1);
        Self { by_owner: of_one.filter_map(|(owner, of)| Some((owner, waiter(of[0], clock)?))).collect() }
    }
}

pub(super) fn owners<'a>(attempt: &Attempt<'a>) -> Vec<&'a str> {
    let mut owners: Vec<&str> = attempt.acquires().filter_map(|call| owner(call)).collect();
    owners.sort_unstable();
    owners.dedup();
    owners
}

fn owner(call: &Operation) -> Option<&str> {
    match &call.request {
        Request::Acquire { owner, .. } => Some(owner),
        _ => None,
    }
}

fn waiter<'a>(attempt: &Attempt<'a>, clock: Clock) -> Option<Waiter<'a>> {
    let call = attempt.acquires().next()?;
    let grant = attempt
        .calls
        .iter()
        .copied()
        .filter(|call| call.granted().is_some())
        .min_by_key(|call| call.completed);
    let is_one_node = attempt.acquires().all(|other| other.node == call.node);
    let is_one_call = attempt.acquires().count() == 1;
    let has_left = attempt.releases().iter().any(|release| release.invoked <= call.completed);
    let queued_until = if is_one_call && !has_left { queued_until(call, clock) } else { None };
    let fence =
        Some(&attempt.fences).filter(|fences| fences.len() == 1).and_then(|fences| fences.first().copied());
    Some(Waiter { call, node: is_one_node.then_some(&*call.node), grant, fence, is_one_call, queued_until })
}

fn queued_until(call: &Operation, clock: Clock) -> Option<QueuedUntil> {
    match (&call.outcome, &call.request) {
        (Outcome::Ok(Success::Granted { fence, .. }), _) => Some(QueuedUntil::Granted(*fence)),
        (Outcome::Refused(refusal), Request::Acquire { wait_ms, .. })
            if refusal.code == Code::WaitTimeout =>
        {
            Some(QueuedUntil::Moment(call.invoked + clock.at_least(*wait_ms)))
        }
        _ => None,
    }
}

/// All granted attempts, sorted by their first acquire.
struct GrantedAttempts<'a, 'b> {
    by_asking: Vec<(&'b Hold<'a>, &'a Operation)>,
    /// The lowest fence and the earliest response of each suffix of the list.
    best_since: Vec<(u64, u64)>,
    calls: HashMap<u64, &'a Operation>,
}

impl<'a, 'b> GrantedAttempts<'a, 'b> {
    fn of(lock: &'b Lock<'a>) -> Self {
        let told = |hold: &'b Hold<'a>| {
            let calls = &lock.attempt_of(hold)?.calls;
            let told =
                calls.iter().filter(|call| call.granted().is_some_and(|(fence, _)| fence == hold.fence));
            Some((hold, *told.min_by_key(|call| call.completed)?))
        };
        let mut by_asking: Vec<_> = lock.holds.iter().filter_map(told).collect();
        by_asking.sort_by_key(|(hold, _)| hold.asked);
        let mut best_since: Vec<_> =
            by_asking.iter().map(|(hold, grant)| (hold.fence, grant.completed)).collect();
        for at in (1..best_since.len()).rev() {
            let (fence, told) = best_since[at];
            let before = &mut best_since[at - 1];
            *before = (before.0.min(fence), before.1.min(told));
        }
        let first_call = |hold: &Hold<'a>| Some((hold.fence, lock.attempt_of(hold)?.acquires().next()?));
        let calls = by_asking.iter().filter_map(|(hold, _)| first_call(hold)).collect();
        Self { by_asking, best_since, calls }
    }

    /// The acquire and the grant of each attempt that started after the read and overtook this waiter.
    fn overtakers(
        &self,
        ahead: &Waiter<'_>,
        read: &Operation,
    ) -> impl Iterator<Item = (&'a Operation, &'a Operation)> {
        let later = self.by_asking.partition_point(|(hold, _)| hold.asked <= read.completed);
        let is_any = |kept: &QueuedUntil| {
            self.best_since.get(later).is_some_and(|(fence, told)| kept.is_longer_than(*fence, *told))
        };
        let kept = ahead.queued_until.filter(is_any);
        let later = self.by_asking[later..].iter().filter(move |(hold, grant)| {
            kept.is_some_and(|kept| kept.is_longer_than(hold.fence, grant.completed))
        });
        later.filter(move |_| kept.is_some()).map(|(hold, grant)| (self.calls[&hold.fence], *grant))
    }
}

/// For each waiter of a queue, the first later waiter that overtook it, with its grant.
fn passed_over<'a, 'b>(
    queue: Vec<&'b Waiter<'a>>,
    read: &Operation,
    lock: &Lock<'_>,
    history: &History,
    times: &HealthyTimes,
) -> Vec<(&'b Waiter<'a>, &'b Waiter<'a>, &'a Operation)> {
    let mut pairs = Vec::new();
    for (at, ahead) in queue.iter().enumerate() {
        let Some(kept) = ahead.queued_until else { continue };
        let went_first = |behind: &&'b Waiter<'a>| {
            let (fence, grant) = (behind.fence?, behind.grant?);
            kept.is_longer_than(fence, grant.completed).then_some((*ahead, *behind, grant))
        };
        let is_rightly_ahead = |(_, behind, grant): &(&Waiter<'_>, &Waiter<'_>, &Operation)| {
            let are_together = are_together(ahead, behind) && behind.is_one_call;
            are_together && lock.is_plain
                || (are_together || were_all_reached(grant, read, times))
                    && were_all_claimed(grant, read, history)
        };
        pairs.extend(queue[at + 1..].iter().filter_map(went_first).find(is_rightly_ahead));
    }
    pairs
}

fn are_together(one: &Waiter<'_>, other: &Waiter<'_>) -> bool {
    one.node.is_some() && one.node == other.node
}

fn were_all_reached(grant: &Operation, read: &Operation, times: &HealthyTimes) -> bool {
    let settled = read.invoked.checked_sub(SETTLED_NS);
    settled.is_some_and(|settled| times.throughout(settled, grant.completed))
}

/// Whether every grant from shortly before the read up to this one reached its client. An unclaimed grant may explain
/// why a waiter was skipped.
fn were_all_claimed(grant: &Operation, read: &Operation, history: &History) -> bool {
    let (Some((until, _)), Some(settled)) = (grant.granted(), read.invoked.checked_sub(SETTLED_NS)) else {
        return false;
    };
    let before = history.operations.iter().filter(|operation| operation.completed < settled);
    let after = before.flat_map(fences_known).max().unwrap_or(0);
    let told = history.operations.iter().filter_map(own_fence);
    let told: HashSet<u64> = told.filter(|fence| after < *fence && *fence < until).collect();
    told.len() as u64 == until.saturating_sub(after + 1)
}

fn violation(ahead: &Waiter<'_>, behind: &Operation, grant: &Operation, read: &Operation) -> Violation {
    let what = format!(
        "{} waited ahead of {}, which overtook it and got the lock at {}",
        ahead.call.request.attempt().expect("an acquire has an attempt"),
        behind.request.attempt().expect("an acquire has an attempt"),
        ms(grant.completed)
    );
    Violation::new(Check::QueueOrder, what, &[ahead.call, behind, read, grant])
}

#[cfg(test)]
mod tests {
    use crate::checks::story::Story;
    use crate::share::Share;
    use crate::verdict::Check::QueueOrder;

    fn queue_of_two(story: &mut Story) {
        story.acquires("a", 1..5, 1_000).granted(1);
        story.reads(4_000..4_010).sees(&[], &["b", "c"]);
    }

    #[test]
    fn a_waiter_overtaken_by_another_on_the_same_node_is_found() {
        let mut story = Story::default();
        queue_of_two(&mut story);
        story.waits("b", 100..6_000, 200, 9_000).granted(3);
        story.waits("c", 90..5_000, 200, 9_000).granted(2);
        story.assert_found(QueueOrder, "b waited ahead of c");
    }

    #[test]
    fn overtaking_across_nodes_is_found_in_healthy_times_only() {
        for (is_healthy, found) in [(true, 1), (false, 0)] {
            let mut story = Story::default();
            if is_healthy {
                story.healthy(0);
            }
            queue_of_two(&mut story);
            story.waits("b", 100..6_000, 200, 9_000).granted(3);
            story.through("n2").waits("c", 90..5_000, 200, 9_000).granted(2);
            assert_eq!(story.verdict().of(QueueOrder).count(), found);
        }
    }

    #[test]
    fn a_waiter_that_missed_its_grant_may_be_overtaken_across_nodes() {
        let mut story = Story::default();
        story.healthy(0);
        queue_of_two(&mut story);
        // Nobody was told of fence 2: it may have been b's.
        story.waits("b", 100..6_000, 200, 9_000).granted(4);
        story.through("n2").waits("c", 90..5_000, 200, 9_000).granted(3);
        story.assert_clean();
    }

    #[test]
    fn a_waiter_that_times_out_after_being_overtaken_is_found() {
        let mut story = Story::default();
        queue_of_two(&mut story);
        story.waits("b", 100..8_200, 200, 8_000).refused("wait_timeout");
        story.waits("c", 90..5_000, 200, 9_000).granted(2);
        story.assert_found(QueueOrder, "b waited ahead of c");
    }

    #[test]
    fn waiters_granted_in_queue_order_are_valid() {
        let mut story = Story::default();
        story.healthy(0);
        queue_of_two(&mut story);
        story.waits("b", 100..5_000, 200, 9_000).granted(2);
        story.waits("c", 90..6_000, 200, 9_000).granted(3);
        story.assert_clean();
    }

    #[test]
    fn a_waiter_that_reconnected_may_have_lost_its_place() {
        let mut story = Story::default();
        queue_of_two(&mut story);
        story.waits("b", 100..4_500, 200, 9_000).unknown();
        story.waits("c", 90..5_000, 200, 9_000).granted(2);
        story.waits("b", 4_600..6_000, 200, 9_000).granted(3);
        story.assert_clean();
    }

    #[test]
    fn a_new_attempt_at_the_same_node_may_find_the_lock_free() {
        let mut story = Story::default();
        queue_of_two(&mut story);
        story.waits("b", 100..6_000, 200, 9_000).granted(3);
        story.waits("c", 90..4_500, 200, 4_000).unknown();
        story.waits("c", 4_600..5_000, 200, 4_000).granted(2);
        story.assert_clean();
    }

    #[test]
    fn an_unobserved_fence_can_explain_an_apparent_overtake_on_one_node() {
        let tell = |other_fence| {
            let mut story = Story::default();
            queue_of_two(&mut story);
            story.at("db").takes_waiting((1, 2), "b", 100..6_000, 200, 9_000).granted(4);
            story.at("db").takes_waiting((1, 2), "c", 90..5_000, 200, 9_000).granted(3);
            story.at("another").acquires("d", 4_500..4_600, 1_000).granted(other_fence);
            story
        };
        // Nobody was told of fence 2: it may have been b's.
        tell(5).assert_clean();
        tell(2).assert_found(QueueOrder, "b waited ahead of c");
    }

    #[test]
    fn a_waiter_whose_wait_was_over_may_be_passed_over() {
        let mut story = Story::default();
        queue_of_two(&mut story);
        story.waits("b", 100..8_200, 200, 4_000).refused("wait_timeout");
        story.waits("c", 90..5_000, 200, 9_000).granted(2);
        story.assert_clean();
    }

    #[test]
    fn a_reader_that_overtakes_a_writer_is_found_in_healthy_times_only() {
        for (is_healthy, found) in [(true, 1), (false, 0)] {
            let mut story = Story::default();
            if is_healthy {
                story.healthy(0);
            }
            story.reader("a", 1..5, 6_000).granted(1);
            story.reads(4_000..4_010).sees(&[("a", 1)], &["writer"]);
            story.waits("writer", 100..7_000, 200, 9_000).granted(3);
            story.reader("b", 4_020..4_030, 2_000).granted(2);
            assert_eq!(story.verdict().of(QueueOrder).count(), found);
        }
    }

    #[test]
    fn a_large_request_starved_by_small_ones_until_it_times_out_is_found() {
        let mut story = Story::default();
        story.healthy(0);
        story.takes((2, 5), "a", 1..5, 9_000).granted(1);
        story.reads(4_000..4_010).sees_shares_and_queue(&[("a", 1, Share::Permits(2))], &["large"]);
        story.through("n2").takes_waiting((4, 5), "large", 100..8_200, 200, 8_000).refused("wait_timeout");
        story.takes((1, 5), "b", 4_020..4_030, 2_000).granted(2);
        story.assert_found(QueueOrder, "large waited ahead of b");
    }

    #[test]
    fn an_acquire_concurrent_with_a_read_may_have_come_first() {
        let mut story = Story::default();
        story.healthy(0);
        story.reader("a", 1..5, 6_000).granted(1);
        story.reads(4_000..4_010).sees(&[("a", 1)], &["writer"]);
        story.waits("writer", 100..7_000, 200, 9_000).granted(3);
        story.reader("b", 4_005..4_030, 2_000).granted(2);
        assert_eq!(story.verdict().of(QueueOrder).count(), 0);
    }
}
