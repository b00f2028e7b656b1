//! The order of the queue.

use holdfast_core::{Cause, CommandOutput, Fence, Outcome, QUEUE_LEN_MAX, Rejection};

use crate::action::{ALICE, Action, BOB, CAROL, DAVE, abandon, acquire, release, renew};
use crate::scenario::Scenario;

/// The acquire of the n-th waiter, sent through one of three nodes.
fn waiter(n: u64) -> Action {
    let who = [ALICE, BOB, CAROL][(n % 3) as usize];
    acquire(who, "db").owner(&format!("w{n}")).token(&format!("waiter {n}")).wait_ms(600_000)
}

fn release_of_waiter(n: u64) -> Action {
    release(ALICE, "db").token(&format!("waiter {n}"))
}

#[test]
fn waiters_are_granted_one_at_a_time_with_their_whole_ttl() {
    let mut scenario = Scenario::default();
    let outcomes = scenario.do_together(0, &[0, 1, 2, 3].map(|n| waiter(n).ttl_ms(5_000)));
    assert!(matches!(outcomes[0], Ok(CommandOutput::Granted(_))));
    let then = scenario.tick(20_000);
    let times: Vec<_> = then.0.iter().map(|(at_ms, event)| (*at_ms, event.owner.to_string())).collect();
    let hand_overs = [(5_000, "w0", "w1"), (10_000, "w1", "w2"), (15_000, "w2", "w3")];
    let mut expected: Vec<_> = hand_overs
        .iter()
        .flat_map(|(at_ms, old, new)| [(*at_ms, (*old).to_owned()), (*at_ms, (*new).to_owned())])
        .collect();
    expected.push((20_000, "w3".to_owned()));
    assert_eq!(times, expected);
    assert_eq!(scenario.table.last_fence(), 4);
}

#[test]
fn one_release_wakes_one_waiter() {
    let mut scenario = Scenario::default();
    scenario.grants(0, acquire(ALICE, "db"));
    for n in 0..500 {
        scenario.queues(0, waiter(n));
    }
    let before = scenario.table.seq();
    scenario.releases(100, release(ALICE, "db"));
    assert_eq!(scenario.table.seq() - before, 2); // One hold has ended, one has begun.
    assert_eq!(scenario.holder("db").as_deref(), Some("w0"));
    assert_eq!(scenario.lock("db").queue_length, 499);
}

/// Locks exclude attempts, not owners: tasks that share a label share nothing else.
#[test]
fn a_thousand_attempts_of_one_owner_exclude_each_other() {
    let mut scenario = Scenario::default();
    let attempt = |n: u64| acquire(ALICE, "db").token(&format!("task {n}")).wait_ms(600_000);
    let all: Vec<_> = (0..1_000).map(attempt).collect();
    scenario.do_together(0, &all);
    for n in 0..1_000 {
        assert_eq!(scenario.lock("db").holders[0].fence, Fence(n + 1));
        scenario.releases(0, release(ALICE, "db").token(&format!("task {n}")));
    }
    assert_eq!(scenario.holder("db"), None);
}

#[test]
fn grants_follow_the_log_order_despite_retries() {
    let mut scenario = Scenario::default();
    scenario.grants(0, acquire(DAVE, "db"));
    for n in 0..25 {
        assert_eq!(scenario.queues(n * 50, waiter(n)), n + 1);
        // Simulates a leader failure halfway: all waiters so far retry in reverse order, through node 1 or 2.
        if n == 12 {
            for again in (0..=12).rev() {
                assert_eq!(scenario.queues(n * 50, waiter(again).through(again % 2 + 1)), again + 1);
            }
        }
    }
    let listed = scenario.queue("db");
    scenario.releases(2_000, release(DAVE, "db"));
    for n in 0..25 {
        assert_eq!(scenario.holder("db"), Some(listed[n as usize].clone()));
        scenario.releases(2_000 + n * 100, release_of_waiter(n));
    }
    let granted: Vec<_> = (0..25).map(|n| format!("w{n}")).collect();
    assert_eq!(scenario.so_far().grants()[1..].iter().map(|(who, _)| *who).collect::<Vec<_>>(), granted);
}

#[test]
fn a_waiter_is_granted_immediately_however_the_previous_hold_ends() {
    type End = fn(&mut Scenario);
    let ends: [End; 4] = [
        |scenario| assert!(scenario.releases(1_000, release(ALICE, "db")).is_some()),
        |scenario| assert!(scenario.releases(1_000, release(ALICE, "db").through(3)).is_some()),
        |scenario| scenario.abandons(1_000, abandon(ALICE, "db")),
        |scenario| {
            scenario.renews(500, renew(ALICE, "db").ttl_ms(500));
            scenario.tick(1_000);
        },
    ];
    for end in ends {
        let mut scenario = Scenario::default();
        scenario.grants(0, acquire(ALICE, "db"));
        scenario.queues(0, acquire(BOB, "db").wait_ms(60_000));
        end(&mut scenario);
        assert_eq!(scenario.so_far().grant_to(BOB).at_ms, 1_000);
    }
}

#[test]
fn waiters_that_gave_up_get_no_grant_and_block_none() {
    let mut scenario = Scenario::default();
    scenario.grants(0, acquire(ALICE, "db").ttl_ms(60_000));
    scenario.queues(0, acquire(BOB, "db").wait_ms(1_000));
    scenario.queues(0, acquire(CAROL, "db").wait_ms(50_000));
    scenario.refuses(0, acquire(DAVE, "db"));
    scenario.queues(0, acquire(DAVE, "db").token("patient").owner("erin").wait_ms(50_000));
    scenario.abandons(500, abandon(CAROL, "db"));
    assert_eq!(scenario.tick(1_000).wait_ends_of(BOB), [(1_000, Cause::WaitTimeout)]);
    assert_eq!(scenario.queue("db"), ["erin"]);
    scenario.releases(5_000, release(ALICE, "db"));
    assert_eq!(scenario.holder("db").as_deref(), Some("erin"));
    assert_eq!(scenario.table.last_fence(), 2);
}

#[test]
fn a_try_names_the_holder_and_does_not_queue() {
    let mut scenario = Scenario::default();
    let fence = scenario.grants(0, acquire(ALICE, "db").ttl_ms(10_000)).fence;
    scenario.queues(0, acquire(BOB, "db").wait_ms(60_000));
    match scenario.refuses(4_000, acquire(CAROL, "db")) {
        Rejection::Held { holder: Some(holder), queue_length } => {
            assert_eq!((holder.owner.as_str(), holder.fence, holder.expires_in_ms), ("alice", fence, 6_000));
            assert_eq!(queue_length, 1);
        }
        other => panic!("{other:?}"),
    }
    assert_eq!(scenario.queue("db"), ["bob"]);
}

#[test]
fn a_wait_lasts_its_full_time_across_grants_to_others() {
    let mut scenario = Scenario::default();
    scenario.grants(0, waiter(0));
    for n in 1..200 {
        scenario.queues(0, waiter(n));
    }
    scenario.queues(0, acquire(DAVE, "db").wait_ms(30_000));
    for n in 0..149 {
        scenario.releases((n + 1) * 200, release_of_waiter(n));
    }
    assert_eq!(scenario.queue("db").last().map(String::as_str), Some("dave"));
    assert!(scenario.tick(29_999).wait_ends_of(DAVE).is_empty());
    assert_eq!(scenario.tick(30_000).wait_ends_of(DAVE), [(30_000, Cause::WaitTimeout)]);
}

#[test]
fn a_waiter_keeps_its_place_for_ten_minutes() {
    let mut scenario = Scenario::default();
    scenario.grants(0, acquire(ALICE, "db").ttl_ms(600_000));
    scenario.queues(0, acquire(BOB, "db").wait_ms(600_000));
    scenario.queues(1, acquire(CAROL, "db").wait_ms(600_000));
    scenario.queues(400_000, acquire(DAVE, "db").wait_ms(600_000));
    scenario.releases(500_000, release(ALICE, "db"));
    for (at_ms, who) in [(500_000, BOB), (501_000, CAROL), (502_000, DAVE)] {
        assert_eq!(scenario.holder("db").as_deref(), Some(who.name));
        assert_eq!(scenario.so_far().grant_to(who).at_ms, at_ms);
        scenario.releases(at_ms + 1_000, release(who, "db"));
    }
}

#[test]
fn a_retry_resets_the_wait_deadline_and_keeps_the_queue_position() {
    let mut scenario = Scenario::default();
    scenario.grants(0, acquire(ALICE, "db").ttl_ms(600_000));
    scenario.queues(0, acquire(BOB, "db").wait_ms(10_000));
    scenario.queues(0, acquire(CAROL, "db").wait_ms(60_000));
    assert_eq!(scenario.queues(5_000, acquire(BOB, "db").wait_ms(10_000)), 1);
    assert_eq!(scenario.queues(6_000, acquire(CAROL, "db").wait_ms(1_000)), 2);
    let then = scenario.tick(20_000);
    assert_eq!(then.wait_ends_of(BOB), [(15_000, Cause::WaitTimeout)]);
    assert_eq!(then.wait_ends_of(CAROL), [(7_000, Cause::WaitTimeout)]);
}

#[test]
fn a_retry_without_a_wait_leaves_the_queue() {
    let mut scenario = Scenario::default();
    scenario.grants(0, acquire(ALICE, "db"));
    scenario.queues(0, acquire(BOB, "db").wait_ms(10_000));
    scenario.queues(0, acquire(CAROL, "db").wait_ms(10_000));
    let rejection = scenario.refuses(1, acquire(BOB, "db"));
    assert!(matches!(rejection, Rejection::Held { queue_length: 1, .. }), "{rejection:?}");
    assert_eq!(scenario.queue("db"), ["carol"]);
    assert_eq!(scenario.so_far().wait_ends_of(BOB), [(1, Cause::WaitTimeout)]);
}

#[test]
fn a_release_takes_an_attempt_out_of_the_queue_and_the_others_move_up() {
    let mut scenario = Scenario::default();
    scenario.grants(0, acquire(ALICE, "db"));
    for who in [BOB, CAROL, DAVE] {
        scenario.queues(0, acquire(who, "db").wait_ms(10_000));
    }
    assert_eq!(scenario.releases(1, release(CAROL, "db")), None);
    assert_eq!(scenario.so_far().wait_ends_of(CAROL), [(1, Cause::Released)]);
    assert_eq!(scenario.queue("db"), ["bob", "dave"]);
    assert_eq!(scenario.queues(2, acquire(DAVE, "db").wait_ms(10_000)), 2);
}

#[test]
fn an_acquire_in_the_entry_of_a_release_does_not_overtake_waiters() {
    let mut scenario = Scenario::default();
    scenario.grants(0, acquire(ALICE, "db"));
    scenario.queues(0, acquire(BOB, "db").wait_ms(10_000));
    let outcomes: Vec<Outcome> = scenario
        .do_together(1, &[release(ALICE, "db"), acquire(CAROL, "db"), acquire(DAVE, "db").wait_ms(500)]);
    assert_eq!(outcomes[0], Ok(CommandOutput::Released { fence: Some(Fence(1)) }));
    assert!(
        matches!(&outcomes[1], Err(Rejection::Held { holder: Some(holder), .. }) if holder.owner.as_str() == "bob")
    );
    assert_eq!(outcomes[2], Ok(CommandOutput::Queued { place: 1 }));
}

#[test]
fn a_waiter_whose_wait_expires_at_the_instant_of_the_release_is_not_granted() {
    let mut scenario = Scenario::default();
    scenario.grants(0, acquire(ALICE, "db"));
    scenario.queues(0, acquire(BOB, "db").wait_ms(1_000));
    scenario.queues(0, acquire(CAROL, "db").wait_ms(1_001));
    scenario.releases(1_000, release(ALICE, "db"));
    assert_eq!(scenario.holder("db").as_deref(), Some("carol"));
}

/// A wait and the lease before it can be over in the same entry: the earlier deadline comes first.
#[test]
fn a_late_entry_grants_a_waiter_whose_wait_outlasted_the_lease() {
    let mut scenario = Scenario::default();
    scenario.grants(0, acquire(ALICE, "db").ttl_ms(500));
    scenario.queues(0, acquire(BOB, "db").wait_ms(499));
    scenario.queues(0, acquire(CAROL, "db").wait_ms(501));
    let then = scenario.leap(1_000);
    assert_eq!(then.wait_ends_of(BOB), [(1_000, Cause::WaitTimeout)]);
    assert_eq!(then.grants(), [("carol", "db")]);
}

#[test]
fn a_waiter_cannot_renew() {
    let mut scenario = Scenario::default();
    scenario.grants(0, acquire(ALICE, "db"));
    scenario.queues(0, acquire(BOB, "db").wait_ms(10_000));
    assert_eq!(scenario.refuses(1, renew(BOB, "db")), Rejection::NotHolder);
    assert_eq!(scenario.queue("db"), ["bob"]);
}

#[test]
fn a_full_queue_rejects_new_attempts_and_accepts_retries() {
    let mut scenario = Scenario::default();
    scenario.grants(0, acquire(DAVE, "db"));
    let all: Vec<_> = (0..QUEUE_LEN_MAX as u64).map(waiter).collect();
    assert!(
        scenario
            .do_together(1, &all)
            .iter()
            .all(|outcome| matches!(outcome, Ok(CommandOutput::Queued { .. })))
    );
    assert_eq!(scenario.refuses(2, acquire(DAVE, "db").token("late").wait_ms(1)), Rejection::QueueFull);
    assert_eq!(scenario.queues(2, waiter(77)), 78);
    assert_eq!(scenario.lock("db").queue.len(), 100);
    scenario.releases(3, release_of_waiter(50_000));
    assert_eq!(scenario.queues(4, acquire(DAVE, "db").token("late").wait_ms(1)), QUEUE_LEN_MAX as u64);
}
