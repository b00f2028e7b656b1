//! The checks, with one module for each guarantee.
//!
//! Clients only see when a request was sent and when its response arrived, so the exact time of a grant or an expiry is
//! unknown. The checker groups the operations by lock and derives the earliest and latest possible times for each hold.
//! A check may only report a violation if no timing within those bounds explains the responses. If the processes do not
//! share a clock, the time-based checks run separately for each process.
//!
//! A call with an unknown outcome may have taken effect at any time after its invocation, or never. Equal timestamps
//! imply no order.

mod fence_order;
mod hold_options;
mod linearizable;
mod no_early_grant;
mod no_late_expiry;
mod no_revival;
mod no_stale_waiter;
mod nothing_lost;
mod one_effect;
mod one_holder;
mod queue_order;
mod redis_locks;
mod slots;
#[cfg(test)]
pub(crate) mod story;

use crate::conditions::HealthyTimes;
use crate::history::History;
use crate::holds::{View, attempts_of_several};
use crate::lease::Clock;
use crate::outages;
use crate::verdict::{Check, Counts, SkippedCheck, Verdict};

/// Checks a history.
pub fn check(history: &History) -> Verdict {
    let clock = Clock::new(history.header.clock_error_ppm);
    let views = View::all(history, clock);
    let mut violations = Vec::new();
    for view in &views {
        for lock in &view.locks {
            violations.extend(one_holder::check(lock, clock));
            violations.extend(no_early_grant::check(lock));
            violations.extend(nothing_lost::check(lock));
            violations.extend(no_revival::check(lock));
            violations.extend(no_stale_waiter::check(lock));
            violations.extend(linearizable::check(lock));
            violations.extend(no_late_expiry::check(lock, history, clock));
            violations.extend(hold_options::check(lock, history, clock));
            violations.extend(slots::check(lock));
            violations.extend(queue_order::check(lock, history, clock));
            violations.extend(one_effect::check_times(lock, clock));
            if history.has_one_clock() {
                violations.extend(redis_locks::check(lock, clock));
            }
        }
        violations.extend(fence_order::check(view));
    }
    violations.extend(one_effect::check(history));
    violations.sort_by_key(|violation| (violation.check, violation.operations[0].invoked));
    Verdict {
        counts: Counts::of(history),
        violations,
        outages: outages::find(history),
        outages_not_checked: outages::why_not_checked(history),
        not_made: not_made(history),
    }
}

/// The checks that are skipped because the history has too little information.
fn not_made(history: &History) -> Vec<SkippedCheck> {
    let mut not_made = Vec::new();
    if !history.has_one_clock() {
        not_made.extend(without_one_clock(history));
    } else if HealthyTimes::of(history).spans().is_empty() {
        let why = "the history marks no healthy periods";
        not_made.push(SkippedCheck { check: Check::NoLateExpiry, why: why.into() });
        let why = "the history marks no healthy periods: only waiters on the same node are compared";
        not_made.push(SkippedCheck { check: Check::QueueOrder, why: why.into() });
    }
    if !queue_order::can_be_seen(history) {
        let why = "no read shows two waiters whose owners each identify a single attempt";
        not_made.retain(|other| other.check != Check::QueueOrder);
        not_made.push(SkippedCheck { check: Check::QueueOrder, why: why.into() });
    }
    not_made
}

fn without_one_clock(history: &History) -> Vec<SkippedCheck> {
    let shared = attempts_of_several(history).len();
    let mut why = "the processes do not share a clock, so each process is checked separately".to_owned();
    if shared > 0 {
        why += &format!(" (attempts skipped because they involve several processes: {shared})");
    }
    let by_time = |check: &Check| !matches!(check, Check::NoLateExpiry | Check::OneEffect);
    let mut not_made: Vec<_> = Check::ALL
        .into_iter()
        .filter(by_time)
        .map(|check| SkippedCheck { check, why: why.clone() })
        .collect();
    let why = "the processes do not share a clock, so healthy periods cannot be determined";
    not_made.push(SkippedCheck { check: Check::NoLateExpiry, why: why.into() });
    not_made
}

#[cfg(test)]
mod tests {
    use super::story::Story;
    use crate::request::Request;
    use crate::verdict::Check;

    #[test]
    fn without_one_clock_each_process_is_checked_alone() {
        let mut story = Story::default().without_one_clock();
        story.acquires("a", 0..5, 1_000).granted(1);
        story.acquires("b", 500..510, 1_000).granted(2);
        story.assert_clean();
        let not_made = story.verdict().not_made;
        for check in [Check::OneHolder, Check::NoLateExpiry, Check::Linearizable] {
            assert!(not_made.iter().any(|not_made| not_made.check == check), "{}", check.name());
        }
        story.renews("a", 300..310).refused("lease_expired");
        story.assert_found(Check::NothingLost, "fence 1");
    }

    /// An operator ends the hold first, then the holder releases it.
    #[test]
    fn without_one_clock_a_forced_hold_may_have_ended_at_any_time() {
        let mut story = Story::default().without_one_clock();
        story.acquires("a", 0..5, 1_000).granted(1);
        story.forces(900..910, 1).forced(1);
        story.renews("a", 200..210).refused("lease_forced");
        story.at("db").asks("a", 300..310, Request::Force { lock: "db".into(), fence: 1 }).forced(1);
        story.assert_clean();
    }

    #[test]
    fn checks_without_time_span_all_processes() {
        let mut story = Story::default().without_one_clock();
        story.acquires("a", 0..5, 1_000).granted(1);
        story.acquires("b", 500..510, 1_000).granted(1);
        story.assert_found(Check::OneEffect, "to two attempts");
    }
}
