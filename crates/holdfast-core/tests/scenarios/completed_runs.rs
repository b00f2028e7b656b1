//! An operator lists and clears completed runs.

use holdfast_core::{
    Batch, ClusterTime, ClusterVersion, CommandOutput, Fence, LockName, Op, Outcome, RUN_PAGE_VISITS_MAX,
    Rejection,
};

use crate::action::{ALICE, BOB, CAROL, Person, acquire, release};
use crate::scenario::Scenario;

const HOUR: u64 = 3_600_000;
const CLEARED: Outcome = Ok(CommandOutput::Done);
const NO_SUCH_RUN: Outcome = Ok(CommandOutput::Left { count: 0 });

fn at_version_7() -> Scenario {
    let mut scenario = Scenario::default();
    scenario.leader_does(0, Op::RaiseVersion { to: ClusterVersion::SEVENTH }).unwrap();
    scenario
}

fn complete(scenario: &mut Scenario, at_ms: u64, who: Person, lock: &str) -> Fence {
    let fence = scenario.grants(at_ms, acquire(who, lock).once_ms(HOUR)).fence;
    scenario.does(at_ms, &release(who, lock).done()).unwrap();
    fence
}

fn clear(lock: &str, fence: Fence) -> Op {
    Op::ClearRun { lock: LockName::new(lock).unwrap(), fence }
}

/// The names on each page of a listing, joined with spaces.
fn pages(scenario: &Scenario, prefix: &str, limit: usize) -> Vec<String> {
    let page_after =
        |after: Option<&str>| scenario.table.completed_runs(prefix, after, limit, scenario.table.now());
    std::iter::successors(Some(page_after(None)), |page| Some(page_after(Some(page.next.as_ref()?.as_str()))))
        .map(|page| Vec::from_iter(page.runs.iter().map(|(name, _)| name.as_str())).join(" "))
        .collect()
}

#[test]
fn clearing_a_run_needs_version_7() {
    assert_eq!(clear("nightly", Fence(1)).since(), ClusterVersion(7));
}

#[test]
fn a_cleared_run_leaves_the_same_state_as_a_run_that_was_never_completed() {
    let (mut cleared, mut incomplete) = (at_version_7(), at_version_7());
    let fence = complete(&mut cleared, 0, ALICE, "nightly");
    assert_eq!(cleared.leader_does(0, clear("nightly", fence)), CLEARED);
    incomplete.grants(0, acquire(ALICE, "nightly").once_ms(HOUR));
    incomplete.releases(0, release(ALICE, "nightly"));
    assert_eq!(cleared.table.digest(), incomplete.table.digest());
    assert!(!cleared.table.is_busy());
}

#[test]
fn a_retry_does_not_clear_a_newer_run() {
    let mut scenario = at_version_7();
    let first = complete(&mut scenario, 0, ALICE, "nightly");
    assert_eq!(scenario.leader_does(10, clear("nightly", first)), CLEARED);
    assert_eq!(scenario.leader_does(10, clear("nightly", first)), NO_SUCH_RUN);
    let second = complete(&mut scenario, 20, BOB, "nightly");
    assert_eq!(scenario.leader_does(30, clear("nightly", first)), NO_SUCH_RUN);
    let rejection = scenario.refuses(HOUR, acquire(CAROL, "nightly").once_ms(HOUR));
    assert!(matches!(rejection, Rejection::AlreadyDone { fence, .. } if fence == second));
}

#[test]
fn clearing_a_run_keeps_the_lock_delay() {
    let mut scenario = at_version_7();
    let fence = complete(&mut scenario, 0, ALICE, "nightly");
    scenario.grants(0, acquire(BOB, "nightly").ttl_ms(100).delay_ms(5_000));
    assert_eq!(scenario.leader_does(200, clear("nightly", fence)), CLEARED);
    scenario.queues(200, acquire(CAROL, "nightly").once_ms(HOUR).wait_ms(60_000));
    assert_eq!(scenario.tick(6_000).grant_to(CAROL).at_ms, 5_100);
}

#[test]
fn a_cleared_run_keeps_its_minimum_hold_and_is_not_completed_again_by_a_retried_release() {
    let mut scenario = at_version_7();
    let fence = scenario.grants(0, acquire(ALICE, "nightly").once_ms(HOUR).min_hold_ms(5_000)).fence;
    scenario.does(10, &release(ALICE, "nightly").done()).unwrap();
    assert_eq!(scenario.leader_does(20, clear("nightly", fence)), CLEARED);
    scenario.does(30, &release(ALICE, "nightly").done()).unwrap();
    scenario.queues(40, acquire(BOB, "nightly").once_ms(HOUR).wait_ms(60_000));
    assert_eq!(scenario.tick(6_000).grant_to(BOB).at_ms, 5_000);
}

#[test]
fn a_run_whose_period_is_overdue_is_neither_listed_nor_reported_as_cleared() {
    let mut scenario = at_version_7();
    let [fence, _] = ["a", "b"].map(|lock| complete(&mut scenario, 0, ALICE, lock));
    let batch = Batch { now: ClusterTime(HOUR), ops: vec![clear("a", fence)] };
    assert_eq!(scenario.table.apply_with_bound(&batch, 0).outcomes, [NO_SUCH_RUN]);
    assert_eq!(pages(&scenario, "", 10), [""]);
}

#[test]
fn completed_runs_are_listed_by_prefix_in_pages() {
    let mut scenario = Scenario::default();
    for lock in ["job/d", "job", "job/a", "job/c", "other"] {
        complete(&mut scenario, 0, ALICE, lock);
    }
    scenario.grants(0, acquire(BOB, "job/b"));
    scenario.grants(0, acquire(BOB, "job/c"));
    assert_eq!(scenario.table.completed_runs_len(), 5);
    assert_eq!(pages(&scenario, "job/", 3), ["job/a job/c job/d"]);
    assert_eq!(pages(&scenario, "job/", 2), ["job/a job/c", "job/d"]);
    assert_eq!(pages(&scenario, "job/", 0), ["job/a", "job/c", "job/d"]);
}

#[test]
fn a_page_of_completed_runs_searches_a_bounded_number_of_locks() {
    let mut scenario = Scenario::default();
    let held: Vec<_> = (0..RUN_PAGE_VISITS_MAX).map(|n| acquire(BOB, &format!("held/{n}"))).collect();
    for actions in held.chunks(500) {
        scenario.do_together(0, actions);
    }
    complete(&mut scenario, 0, ALICE, "nightly");
    assert_eq!(pages(&scenario, "", 10), ["", "nightly"]);
}
