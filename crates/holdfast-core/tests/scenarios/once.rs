//! Once per period: a completed run is not repeated until its period ends.

use holdfast_core::{Cause, CommandOutput, Rejection};

use crate::action::{ALICE, Action, BOB, CAROL, DAVE, Person, acquire, release, unclaim};
use crate::scenario::Scenario;

const HOUR: u64 = 3_600_000;

fn run(who: Person) -> Action {
    acquire(who, "nightly").ttl_ms(600_000).once_ms(HOUR)
}

fn done_by(scenario: &mut Scenario, at_ms: u64, rejection: Rejection) -> (String, u64, u64) {
    let Rejection::AlreadyDone { owner, fence, next_in_ms, done_ms_ago } = rejection else {
        panic!("{rejection:?} at {at_ms}")
    };
    assert!(fence.0 <= scenario.table.last_fence());
    (owner.to_string(), next_in_ms, done_ms_ago)
}

#[test]
fn a_completed_run_is_reported_only_within_its_period() {
    let mut scenario = Scenario::default();
    let fence = scenario.grants(1_000, run(ALICE)).fence;
    let done = CommandOutput::ReleasedWithOptions { fence, effective_in_ms: 0, is_done: true };
    assert_eq!(scenario.does(61_000, &release(ALICE, "nightly").done()), Ok(done.clone()));
    assert_eq!(scenario.holder("nightly"), None);
    let told = scenario.refuses(121_000, run(BOB));
    let told = done_by(&mut scenario, 121_000, told);
    // The period began with the grant.
    assert_eq!(told, ("alice".into(), HOUR - 120_000, 60_000));
    assert_eq!(scenario.does(62_000, &release(ALICE, "nightly").done()), Ok(done));
    scenario.refuses(HOUR + 999, run(BOB));
    scenario.grants(HOUR + 1_000, run(BOB));
}

#[test]
fn only_a_release_with_done_and_a_period_completes_a_run() {
    let mut scenario = Scenario::default();
    scenario.grants(0, run(ALICE));
    scenario.releases(10, release(ALICE, "nightly"));
    scenario.grants(20, run(BOB).ttl_ms(1_000));
    scenario.tick(1_020);
    // `done` has no effect on an attempt without a period.
    let plain = scenario.grants(2_000, acquire(CAROL, "nightly")).fence;
    assert_eq!(scenario.releases(2_010, release(CAROL, "nightly").done()), Some(plain));
    scenario.grants(3_000, run(DAVE));
}

#[test]
fn waiters_with_once_get_already_done_at_the_release() {
    let mut scenario = Scenario::default();
    scenario.grants(0, run(ALICE));
    scenario.queues(0, run(BOB).wait_ms(600_000));
    scenario.queues(0, acquire(CAROL, "nightly").wait_ms(600_000));
    scenario.queues(0, run(DAVE).wait_ms(600_000));
    scenario.does(5_000, &release(ALICE, "nightly").done()).unwrap();
    let left = [(5_000, Cause::AlreadyDone)];
    assert_eq!(
        (scenario.so_far().wait_ends_of(BOB), scenario.so_far().wait_ends_of(DAVE)),
        (left.into(), left.into())
    );
    // An attempt without a period is not affected.
    assert_eq!(scenario.holder("nightly").as_deref(), Some("carol"));
    let told = scenario.refuses(5_000, run(BOB).wait_ms(600_000));
    assert_eq!(done_by(&mut scenario, 5_000, told).0, "alice");
}

#[test]
fn a_failed_run_passes_the_lock_to_the_next_waiter() {
    let mut scenario = Scenario::default();
    scenario.grants(0, run(ALICE));
    scenario.queues(0, run(BOB).wait_ms(600_000));
    scenario.releases(5_000, release(ALICE, "nightly"));
    assert_eq!(scenario.holder("nightly").as_deref(), Some("bob"));
}

#[test]
fn a_run_longer_than_its_period_does_not_block_the_next() {
    let mut scenario = Scenario::default();
    scenario.grants(0, acquire(ALICE, "nightly").once_ms(1_000));
    let output = scenario.does(1_000, &release(ALICE, "nightly").done());
    assert!(matches!(output, Ok(CommandOutput::Released { fence: Some(_) })), "{output:?}");
    scenario.grants(1_000, acquire(BOB, "nightly").once_ms(1_000));
}

#[test]
fn with_a_minimum_hold_a_run_is_done_at_the_release() {
    let mut scenario = Scenario::default();
    let fence = scenario.grants(0, run(ALICE).min_hold_ms(60_000)).fence;
    scenario.queues(0, run(BOB).wait_ms(600_000));
    scenario.queues(0, acquire(CAROL, "nightly").wait_ms(600_000));
    let done = CommandOutput::ReleasedWithOptions { fence, effective_in_ms: 55_000, is_done: true };
    assert_eq!(scenario.does(5_000, &release(ALICE, "nightly").done()), Ok(done));
    assert_eq!(scenario.so_far().wait_ends_of(BOB), [(5_000, Cause::AlreadyDone)]);
    let told = scenario.refuses(6_000, run(DAVE));
    assert_eq!(done_by(&mut scenario, 6_000, told), ("alice".into(), HOUR - 6_000, 1_000));
    assert_eq!(scenario.tick(60_000).grant_to(CAROL).at_ms, 60_000);
}

/// The first release decides. A duplicate may arrive later without `done`.
#[test]
fn a_second_release_does_not_change_whether_the_run_is_done() {
    let mut scenario = Scenario::default();
    scenario.grants(0, run(ALICE).min_hold_ms(60_000));
    scenario.does(5_000, &release(ALICE, "nightly")).unwrap();
    let again = scenario.does(6_000, &release(ALICE, "nightly").done());
    assert!(matches!(again, Ok(CommandOutput::ReleasedWithOptions { is_done: false, .. })), "{again:?}");
}

/// An unclaimed grant returns to the queue, and its run may have been completed in the meantime.
#[test]
fn a_grant_taken_back_after_the_run_completed_ends_with_already_done() {
    let mut scenario = Scenario::default();
    let permits = |who| run(who).permits(1, 2);
    scenario.grants(0, permits(ALICE));
    scenario.grants(0, permits(BOB));
    scenario.queues(0, permits(CAROL).wait_ms(600_000));
    scenario.kill(3);
    scenario.releases(10, release(BOB, "nightly"));
    let granted = scenario.so_far().grant_to(CAROL).fence;
    scenario.does(20, &release(ALICE, "nightly").done()).unwrap();
    scenario.leader_does(600, unclaim("nightly", granted)).unwrap();
    assert_eq!(scenario.so_far().wait_ends_of(CAROL), [(600, Cause::AlreadyDone)]);
    assert_eq!(scenario.names(), [""; 0]);
}

#[test]
fn a_completed_once_run_frees_the_lock_and_is_forgotten_after_its_period() {
    let mut scenario = Scenario::default();
    scenario.grants(0, run(ALICE).permits(1, 3));
    scenario.does(10, &release(ALICE, "nightly").done()).unwrap();
    assert_eq!((scenario.names(), scenario.table.counts()), (vec![], (0, 0)));
    assert_eq!((scenario.lock("nightly").limit, scenario.lock("nightly").seq), (None, scenario.table.seq()));
    // The next attempt may set a new limit.
    scenario.grants(20, acquire(BOB, "nightly").permits(2, 2));
    scenario.releases(30, release(BOB, "nightly"));
    assert!(scenario.table.is_busy() && scenario.table.has_only_period_timers());
    scenario.tick(HOUR);
    assert!(!scenario.table.is_busy());
}
