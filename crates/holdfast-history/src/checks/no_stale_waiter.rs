//! An attempt whose wait has ended must not be queued. A stale waiter would get a grant that is never used.

use std::collections::{BTreeMap, HashMap};

use super::queue_order::{owners, queue_seen};
use crate::attempt::Attempt;
use crate::history::Operation;
use crate::holds::Lock;
use crate::lease::{TOMBSTONE_TTL_NS, ms};
use crate::outcome::{Code, Outcome};
use crate::verdict::{Check, Violation};

pub(super) fn check(lock: &Lock<'_>) -> Vec<Violation> {
    let by_owner = of_one_attempt(lock);
    let mut violations: BTreeMap<u64, Violation> = BTreeMap::new();
    for read in &lock.operations {
        for owner in queue_seen(read) {
            let Some(end) = by_owner.get(&**owner).and_then(|attempt| end_of_wait(attempt, read)) else {
                continue;
            };
            violations.entry(end.id).or_insert_with(|| violation(owner, end, read));
        }
    }
    violations.into_values().collect()
}

/// The owners that identify exactly one attempt.
fn of_one_attempt<'a, 'b>(lock: &'b Lock<'a>) -> HashMap<&'a str, &'b Attempt<'a>> {
    let mut attempts: HashMap<&str, Vec<&Attempt<'a>>> = HashMap::new();
    for attempt in lock.attempts.values() {
        for owner in owners(attempt) {
            attempts.entry(owner).or_default().push(attempt);
        }
    }
    attempts
        .into_iter()
        .filter_map(|(owner, of)| Some((owner, *of.first().filter(|_| of.len() == 1)?)))
        .collect()
}

/// Finds a response before the read that proves the attempt had left the queue.
fn end_of_wait<'a>(attempt: &Attempt<'a>, read: &Operation) -> Option<&'a Operation> {
    let told = |call: &&Operation| call.completed < read.invoked;
    // While the tombstone lasts, the service rejects retries of the attempt, so they cannot queue it again.
    let is_remembered = |call: &&Operation| {
        let is_final = matches!(&call.outcome, Outcome::Refused(refusal) if ends_for_good(refusal.code));
        is_final && read.completed < call.completed.saturating_add(TOMBSTONE_TTL_NS)
    };
    if let Some(end) = attempt.acquires().filter(told).find(is_remembered) {
        return Some(end);
    }
    let is_refused = |call: &Operation| matches!(&call.outcome, Outcome::Refused(refusal) if proves_dequeued(refusal.code));
    let is_over =
        attempt.acquires().all(|call| call.invoked > read.completed || told(&call) && is_refused(call));
    attempt.acquires().filter(told).filter(|_| is_over).max_by_key(|call| call.completed)
}

fn ends_for_good(code: Code) -> bool {
    matches!(code, Code::LeaseExpired | Code::LeaseReleased | Code::LeaseForced)
}

/// Whether this error code proves that the attempt is not queued, unless another request queues it again.
fn proves_dequeued(code: Code) -> bool {
    !matches!(code, Code::TokenConflict | Code::InvalidArgument)
}

fn violation(owner: &str, end: &Operation, read: &Operation) -> Violation {
    let what = format!(
        "{owner} was told by {} that its wait had ended, but is still in the queue at {}",
        ms(end.completed),
        ms(read.invoked)
    );
    Violation::new(Check::NoStaleWaiter, what, &[end, read])
}

#[cfg(test)]
mod tests {
    use crate::checks::story::Story;
    use crate::verdict::Check::NoStaleWaiter;

    #[test]
    fn a_refused_retry_that_is_still_queued_is_found() {
        let mut story = Story::default();
        story.acquires("a", 0..5, 5_000).granted(1);
        story.waits("b", 10..100, 1_000, 4_000).unknown();
        story.waits("b", 105..110, 1_000, 4_000).refused("lease_released");
        story.reads(120..130).sees(&[("a", 1)], &["b"]);
        story.assert_found(NoStaleWaiter, "b was told by 110.000 ms");
    }

    #[test]
    fn a_waiter_still_queued_after_its_wait_timed_out_is_found() {
        let mut story = Story::default();
        story.acquires("a", 0..5, 5_000).granted(1);
        story.waits("b", 10..110, 1_000, 100).refused("wait_timeout");
        story.reads(105..130).sees(&[("a", 1)], &["b"]);
        story.assert_clean();
        story.reads(120..130).sees(&[("a", 1)], &["b"]);
        story.assert_found(NoStaleWaiter, "b was told by 110.000 ms");
    }

    #[test]
    fn a_waiter_with_a_retry_or_a_pending_call_may_stay_queued() {
        let mut story = Story::default();
        story.acquires("a", 0..5, 5_000).granted(1);
        story.waits("b", 10..110, 1_000, 100).refused("wait_timeout");
        story.waits("b", 115..3_000, 1_000, 4_000).unknown();
        story.waits("c", 10..20, 1_000, 4_000).unknown();
        story.waits("c", 30..40, 1_000, 0).held_by("a", 1);
        story.reads(120..130).sees(&[("a", 1)], &["c", "b"]);
        story.assert_clean();
    }
}
