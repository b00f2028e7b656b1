//! A run dismisses its standbys, even if it completes after its period has ended.

use std::collections::BTreeMap;

use holdfast_core::{
    Cause, ClusterTime, ClusterVersion, Fence, Growth, LockName, Op, Origin, Owner, PeriodStart, Rejection,
    TOMBSTONE_TTL_MS,
};

use crate::action::{ALICE, Action, BOB, CAROL, DAVE, Person, acquire, hand_over, release, renew, unclaim};
use crate::scenario::Scenario;

const PERIOD_MS: u64 = 45_000;
const SLOW_MS: u64 = 50_000;

fn job() -> LockName {
    LockName::new("job").unwrap()
}

fn run(who: Person) -> Action {
    acquire(who, "job").ttl_ms(600_000).wait_ms(600_000).once_ms(PERIOD_MS)
}

fn done_by_alice(fence: Fence, next_in_ms: u64, done_ms_ago: u64) -> Rejection {
    Rejection::AlreadyDone { owner: Owner::new("alice").unwrap(), fence, next_in_ms, done_ms_ago }
}

/// Alice completes a run at `done_ms`, while Bob stands by.
fn completed_at(version: ClusterVersion, done_ms: u64) -> (Scenario, Fence) {
    let mut scenario = Scenario::at_version(version);
    let fence = scenario.grants(0, run(ALICE)).fence;
    scenario.queues(0, run(BOB));
    scenario.does(done_ms, &release(ALICE, "job").done()).unwrap();
    (scenario, fence)
}

#[test]
fn a_slow_run_dismisses_only_the_standbys_that_joined_within_its_period() {
    let mut scenario = Scenario::at_version(ClusterVersion::DISMISSALS);
    let fence = scenario.grants(0, run(ALICE)).fence;
    scenario.queues(0, acquire(DAVE, "job").wait_ms(600_000));
    scenario.queues(PERIOD_MS - 1, run(BOB));
    scenario.queues(PERIOD_MS, run(CAROL));
    // A resend keeps the time at which the waiter joined.
    scenario.queues(PERIOD_MS + 1, run(BOB).through(3));
    scenario.does(SLOW_MS, &release(ALICE, "job").done()).unwrap();
    assert_eq!(scenario.so_far().wait_ends_of(BOB), [(SLOW_MS, Cause::AlreadyDone)]);
    assert_eq!(
        scenario.table.dismissal(&job(), &run(BOB).key(), PeriodStart::Grant),
        Some(done_by_alice(fence, 0, 0))
    );
    assert_eq!((scenario.holders("job"), scenario.queue("job")), (vec!["dave".into()], vec!["carol".into()]));
}

#[test]
fn below_version_8_a_standby_repeats_a_slow_run() {
    let (scenario, _) = completed_at(ClusterVersion::SEVENTH, SLOW_MS);
    assert_eq!(scenario.holder("job").as_deref(), Some("bob"));
    let (mut scenario, _) = completed_at(ClusterVersion::SEVENTH, PERIOD_MS - 1);
    scenario.grants(PERIOD_MS, run(BOB));
}

#[test]
fn a_slow_run_that_fails_passes_the_lock_to_a_standby() {
    let mut scenario = Scenario::at_version(ClusterVersion::DISMISSALS);
    scenario.grants(0, run(ALICE));
    scenario.queues(0, run(BOB));
    scenario.releases(SLOW_MS, release(ALICE, "job"));
    assert_eq!(scenario.holder("job").as_deref(), Some("bob"));
}

#[test]
fn a_dismissed_token_is_rejected_for_as_long_as_a_tombstone_lasts() {
    for done_ms in [PERIOD_MS - 1, SLOW_MS] {
        let (mut scenario, fence) = completed_at(ClusterVersion::DISMISSALS, done_ms);
        scenario.reload();
        let last_ms = TOMBSTONE_TTL_MS - 1;
        assert_eq!(
            scenario.refuses(done_ms + last_ms, run(BOB).through(3)),
            done_by_alice(fence, 0, last_ms)
        );
        scenario.tick(done_ms + TOMBSTONE_TTL_MS);
        assert_eq!(scenario.table.memory().total(), 0);
        scenario.grants(done_ms + TOMBSTONE_TTL_MS, run(BOB));
    }
}

#[test]
fn a_new_token_gets_the_lock_after_a_slow_run() {
    let (mut scenario, _) = completed_at(ClusterVersion::DISMISSALS, SLOW_MS);
    scenario.grants(SLOW_MS, run(BOB).token("next tick"));
}

#[test]
fn other_requests_with_a_dismissed_token_get_the_same_results_as_below_version_8() {
    let results = |version| {
        let (mut scenario, _) = completed_at(version, 1_000);
        let lookup = scenario.table.look_up(&job(), &run(BOB).key(), ClusterTime(1_000));
        let requests = [
            renew(BOB, "job"),
            hand_over(BOB, "job", "alice"),
            release(BOB, "job").done(),
            release(BOB, "job"),
            acquire(BOB, "job"),
        ];
        (lookup, requests.map(|request| scenario.does(PERIOD_MS, &request)))
    };
    assert_eq!(results(ClusterVersion::DISMISSALS), results(ClusterVersion::SEVENTH));
}

#[test]
fn clearing_a_run_lets_its_dismissed_tokens_run_even_after_its_period() {
    for at_ms in [2_000, PERIOD_MS] {
        let (mut scenario, fence) = completed_at(ClusterVersion::DISMISSALS, 1_000);
        scenario.leader_does(2_000, Op::ClearRun { lock: job(), fence }).unwrap();
        scenario.reload();
        scenario.grants(at_ms, run(BOB));
    }
}

#[test]
fn the_retry_of_a_dismissed_request_needs_no_room_in_the_memory_budget() {
    let (scenario, _) = completed_at(ClusterVersion::DISMISSALS, SLOW_MS);
    let growth = |action: Action| {
        scenario.table.growth_of(&action.op(Origin { node: 1, boot: 1, call: 9 }, &BTreeMap::new()))
    };
    assert_eq!([run(BOB), acquire(BOB, "job")].map(growth), [Growth::None, Growth::NewState]);
}

/// Carol joins at `joined_ms`, and has an unclaimed permit when Alice completes a slow run. Her wait ends a
/// second later. Returns both their fences.
fn with_unclaimed_permit(joined_ms: u64) -> (Scenario, Fence, Fence) {
    let mut scenario = Scenario::at_version(ClusterVersion::DISMISSALS);
    let fence = scenario.grants(0, run(ALICE).permits(1, 2)).fence;
    scenario.grants(0, run(BOB).permits(1, 2));
    scenario.queues(joined_ms, run(CAROL).permits(1, 2).wait_ms(SLOW_MS + 1_000 - joined_ms));
    scenario.releases(SLOW_MS, release(BOB, "job"));
    let unclaimed = scenario.so_far().grant_to(CAROL).fence;
    scenario.does(SLOW_MS, &release(ALICE, "job").done()).unwrap();
    scenario.reload();
    (scenario, fence, unclaimed)
}

#[test]
fn a_grant_taken_back_after_a_slow_run_is_dismissed_if_it_joined_within_the_period() {
    let (mut scenario, fence, unclaimed) = with_unclaimed_permit(0);
    scenario.leader_does(SLOW_MS + 500, unclaim("job", unclaimed)).unwrap();
    assert_eq!(scenario.so_far().wait_ends_of(CAROL), [(SLOW_MS + 500, Cause::AlreadyDone)]);
    let retry = scenario.refuses(SLOW_MS + TOMBSTONE_TTL_MS, run(CAROL).permits(1, 2));
    assert_eq!(retry, done_by_alice(fence, 0, TOMBSTONE_TTL_MS));

    let (mut scenario, _, unclaimed) = with_unclaimed_permit(PERIOD_MS);
    scenario.leader_does(SLOW_MS + 500, unclaim("job", unclaimed)).unwrap();
    assert_eq!(scenario.so_far().wait_ends_of(CAROL), []);
}

#[test]
fn a_dismissed_grant_that_is_taken_back_after_its_wait_does_not_time_out() {
    let (mut scenario, _, unclaimed) = with_unclaimed_permit(0);
    scenario.leader_does(SLOW_MS + 1_000, unclaim("job", unclaimed)).unwrap();
    assert_eq!(scenario.so_far().wait_ends_of(CAROL), [(SLOW_MS + 1_000, Cause::AlreadyDone)]);
}

#[test]
fn a_grant_that_is_claimed_after_a_slow_run_is_not_dismissed() {
    let (mut scenario, _, unclaimed) = with_unclaimed_permit(0);
    assert_eq!(scenario.grants(SLOW_MS, run(CAROL).permits(1, 2)).fence, unclaimed);
    scenario.releases(SLOW_MS, release(CAROL, "job"));
    assert_eq!(scenario.refuses(SLOW_MS, run(CAROL).permits(1, 2)), Rejection::LeaseReleased);
}
