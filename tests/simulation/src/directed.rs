//! Scripted scenarios that random runs seldom reach.

use holdfast_core::{Cause, EventKind, Rejection, command};
use holdfast_replica::requests::{CallFailure, Consistency, RequestError, WaitOutcome};

use super::executor::{self, MS};
use super::faults::{DiskFault, Fault, Target};
use super::history::name;
use super::scenario::{FREQUENT_SNAPSHOTS, NO_SNAPSHOTS, Scenario, attempt_of, key};

fn cut_off(node: u64) -> Fault {
    Fault::Isolate { who: Target::Node(node), outgoing: true, incoming: true, ms: None }
}

#[test]
fn a_late_release_of_an_old_fence_changes_nothing() {
    let mut scenario = Scenario::new(3, NO_SNAPSHOTS);
    let (leader, follower) = (scenario.leader(), scenario.followers()[0]);
    let old = scenario.hold(leader, 1, 500);
    scenario.run_ms(700);
    let new = scenario.hold(follower, 2, 60_000);
    let late = scenario.ask(follower, |replica| async move {
        replica.propose(command::Release::new(name(0), key(1))).await
    });
    assert_eq!(late, Err(CallFailure::Rejected(Rejection::LeaseExpired)));
    assert!(new > old);
    assert_eq!(scenario.holder(), Some(new));
    assert_eq!(scenario.end(), []);
}

#[test]
fn a_slow_snapshot_build_does_not_replace_a_newer_installed_snapshot() {
    let mut scenario = Scenario::new(3, FREQUENT_SNAPSHOTS);
    let slow = scenario.followers()[0];
    scenario.inject(Fault::Disk { who: Target::Node(slow), how: DiskFault::BulkStalled, ms: 60_000 });
    scenario.write_entries(40); // Enough to start a snapshot build, which then stalls.
    scenario.run_ms(300);
    scenario.inject(cut_off(slow));
    scenario.write_entries(80); // The leader purges what the follower lacks.
    scenario.run_ms(1_000);
    scenario.inject(Fault::HealLinks);
    scenario.run_ms(1_500); // The leader's snapshot is queued behind the stalled build.
    let before = scenario.replica(slow).status().applied_index;
    scenario.inject(Fault::HealDisk { who: Target::Node(slow), how: DiskFault::BulkStalled });
    let leader = scenario.leader();
    scenario.run_until("the follower has caught up", |scenario| {
        scenario.replica(slow).status().applied_index == scenario.replica(leader).status().applied_index
    });
    let status = scenario.replica(slow).status();
    assert!(status.snapshot_index > before, "the snapshot of {} came after {before}", status.snapshot_index);
    scenario.inject(Fault::Crash { who: Target::Node(slow), power: true, back_ms: 0 });
    scenario.run_ms(100);
    scenario.write_entries(3);
    scenario.run_until("it has started again from what it had", |scenario| {
        scenario.world.replica(slow).is_some_and(|replica| {
            replica.status().applied_index == scenario.replica(leader).status().applied_index
        })
    });
    assert_eq!(scenario.end(), []);
}

#[test]
fn a_discarded_entry_is_never_reported_as_not_applied_and_takes_effect_at_most_once() {
    let mut scenario = Scenario::new(3, NO_SNAPSHOTS);
    let old = scenario.leader();
    let before = executor::now();
    scenario.inject(cut_off(old));
    let told = scenario.acquire(old, 1, 30_000, 0); // In the old leader's log only.
    scenario.run_ms(10);
    scenario
        .run_until("another leads", |scenario| scenario.world.leader().is_some_and(|leader| leader != old));
    scenario.write_entries(2); // Overwrites the old leader's uncommitted entry.
    scenario.inject(Fault::HealLinks);
    scenario.run_until("an answer", |_| told.at().is_some());
    assert!(told.at().unwrap() < before + 4_600 * MS, "the caller is answered within its time");
    let grants = |scenario: &Scenario| {
        let journal = scenario.world.journal.lock();
        let acquired = |(_, event): &(_, &holdfast_core::Event)| {
            event.key == key(1) && matches!(event.what, EventKind::Acquired { .. })
        };
        journal.events().filter(acquired).count()
    };
    match told.now().unwrap() {
        Ok(WaitOutcome::Granted(_)) => assert_eq!(grants(&scenario), 1),
        Err(CallFailure::RequestError(RequestError::UnknownOutcome(_))) => assert!(grants(&scenario) <= 1),
        other => panic!("nobody may say so: {other:?}"),
    }
    assert_eq!(scenario.end(), []);
}

#[test]
fn a_partitioned_leader_fails_renewals_in_bounded_time() {
    let mut scenario = Scenario::new(3, NO_SNAPSHOTS);
    let leader = scenario.leader();
    scenario.hold(leader, 1, 60_000);
    scenario.inject(cut_off(leader));
    scenario.run_ms(1_500); // The leader appends ticks, but cannot replicate them.
    for _ in 0..5 {
        let asked_at = executor::now();
        let told = scenario.call(leader, |replica| async move {
            replica.propose(command::Renew { lock: name(0), key: key(1), ttl: None }).await
        });
        scenario.run_until("an answer", |_| told.at().is_some());
        let took = told.at().unwrap() - asked_at;
        assert!(took <= 4_600 * MS, "it was answered after {} ms", took / MS);
        assert!(matches!(told.now(), Some(Err(CallFailure::RequestError(_)))), "{:?}", told.now());
    }
    assert_eq!(scenario.end(), []);
}

#[test]
fn waiters_of_a_dead_node_are_skipped_together_within_two_seconds() {
    let mut scenario = Scenario::new(3, NO_SNAPSHOTS);
    let (leader, dying) = (scenario.leader(), scenario.followers()[0]);
    scenario.hold(leader, 1, 60_000);
    let gone: Vec<_> = (10..40).map(|attempt| scenario.acquire(dying, attempt, 60_000, 50_000)).collect();
    scenario.run_ms(200);
    let live = scenario.acquire(leader, 2, 60_000, 50_000);
    scenario.run_ms(900);
    scenario.inject(Fault::Crash { who: Target::Node(dying), power: true, back_ms: 100_000 });
    let released_at = executor::now();
    let released = scenario
        .ask(leader, |replica| async move { replica.propose(command::Release::new(name(0), key(1))).await });
    assert!(released.is_ok());
    scenario.run_until("the live one is served", |_| live.at().is_some());
    let cost = live.at().unwrap() - released_at;
    assert!(matches!(live.now(), Some(Ok(WaitOutcome::Granted(_)))), "{:?}", live.now());
    assert!(cost <= 2_000 * MS, "the gone ones cost {} ms", cost / MS);
    assert!(gone.iter().all(|told| told.now().is_none()));
    assert_eq!(scenario.end(), []);
}

#[test]
fn a_grant_to_a_dead_node_is_taken_back_after_a_loss_of_quorum() {
    let mut scenario = Scenario::new(3, NO_SNAPSHOTS);
    let (leader, dying, other) = (scenario.leader(), scenario.followers()[0], scenario.followers()[1]);
    scenario.hold(leader, 1, 60_000);
    let _gone = scenario.acquire(dying, 2, 60_000, 50_000);
    scenario.run_ms(200);
    let live = scenario.acquire(leader, 3, 60_000, 50_000);
    scenario.run_ms(200);
    scenario.inject(Fault::Crash { who: Target::Node(dying), power: true, back_ms: 100_000 });
    let released = scenario
        .ask(leader, |replica| async move { replica.propose(command::Release::new(name(0), key(1))).await });
    assert!(released.is_ok() && scenario.holder().is_some());
    scenario.inject(cut_off(other));
    scenario.run_ms(4_000);
    assert!(live.now().is_none());
    scenario.inject(Fault::HealLinks);
    let healed_at = executor::now();
    scenario.run_until("the live one is served", |_| live.at().is_some());
    let cost = live.at().unwrap() - healed_at;
    assert!(cost <= 2_000 * MS, "the gone one costs {} ms", cost / MS);
    assert_eq!(scenario.end(), []);
}

#[test]
fn sixteen_leadership_transfers_delay_an_expiry_only_within_the_bound() {
    let mut scenario = Scenario::new(3, NO_SNAPSHOTS);
    let ttl_ms = 12_000;
    let leader = scenario.leader();
    scenario.hold(leader, 1, ttl_ms);
    let granted_at = executor::now();
    let mut leaderless = 0;
    for _ in 0..16 {
        let leader = scenario.leader();
        scenario.world.stop(leader); // The crash below kills the node as soon as it has transferred leadership.
        let begun = executor::now();
        scenario.run_until("another leads", |scenario| {
            scenario.world.leader().is_some_and(|other| other != leader)
        });
        leaderless += executor::now() - begun;
        scenario.inject(Fault::Crash { who: Target::Node(leader), power: false, back_ms: 0 });
        scenario.run_until("all are back", |scenario| {
            (1..=3).all(|node| {
                scenario.world.replica(node).is_some_and(|replica| replica.status().not_ready.is_none())
            })
        });
    }
    let expired_at = |scenario: &Scenario| {
        let journal = scenario.world.journal.lock();
        let mut events = journal.events();
        let is_over = |event: &holdfast_core::Event| {
            matches!(event.what, EventKind::Ended { cause: Cause::Expired, .. })
        };
        events.find(|(_, event)| is_over(event)).map(|(entry, _)| entry.first_at)
    };
    scenario.run_until("the lease is over", |scenario| expired_at(scenario).is_some());
    let held = expired_at(&scenario).unwrap() - granted_at;
    let late = held.saturating_sub(ttl_ms * MS);
    assert!(held >= (ttl_ms - 10) * MS, "it ended after {} ms", held / MS);
    println!("late by {} ms after {} ms without a leader", late / MS, leaderless / MS);
    assert!(late <= leaderless + 1_000 * MS, "late by {} ms, leaderless {} ms", late / MS, leaderless / MS);
    assert_eq!(scenario.end(), []);
}

#[test]
fn a_new_leaders_clock_continues_from_the_old_leaders_time() {
    let mut scenario = Scenario::new(3, NO_SNAPSHOTS);
    let leader = scenario.leader();
    scenario.hold(leader, 1, 60_000);
    let cluster_ms = |scenario: &Scenario| {
        let journal = scenario.world.journal.lock();
        let last = journal.entries.values().next_back().expect("entries were applied");
        (last.cluster_ms, last.first_at)
    };
    let (before_ms, before_at) = cluster_ms(&scenario);
    scenario.run_ms(450); // No entries are written for a while, so only heartbeats carry the cluster time.
    scenario.inject(Fault::Stop { who: Target::Node(leader), back_ms: 60_000 });
    scenario
        .run_until("another leads", |scenario| scenario.world.leader().is_some_and(|other| other != leader));
    scenario.write_entries(1);
    let (after_ms, after_at) = cluster_ms(&scenario);
    let lost_ms = ((after_at - before_at) / MS).saturating_sub(after_ms - before_ms);
    println!("a planned hand-over cost {lost_ms} ms of cluster time");
    assert!(lost_ms < 150, "{lost_ms} ms of cluster time are lost");
    assert!(after_ms - before_ms <= (after_at - before_at) / MS + 1, "and none is gained");
    assert_eq!(scenario.end(), []);
}

#[test]
fn a_waiter_that_resumes_at_another_node_keeps_its_grant() {
    let mut scenario = Scenario::new(3, NO_SNAPSHOTS);
    let (leader, first) = (scenario.leader(), scenario.followers()[0]);
    let second = scenario.followers()[1];
    scenario.hold(leader, 1, 1_000);
    drop(scenario.acquire(first, 2, 30_000, 50_000));
    scenario.run_ms(100);
    // The waiter's node dies. Once the node's heartbeat has expired, the lock is free and the waiter is absent.
    scenario.inject(Fault::Crash { who: Target::Node(first), power: true, back_ms: 100_000 });
    scenario.run_ms(4_000);
    assert_eq!(scenario.holder(), None);
    // The second node hears from the leader immediately, but applies entries late.
    scenario.inject(Fault::Disk { who: Target::Node(second), how: DiskFault::Slow, ms: 5_000 });
    let back = scenario.acquire(second, 2, 30_000, 50_000);
    scenario.run_until("it is told", |_| back.at().is_some());
    let Some(Ok(WaitOutcome::Granted(grant))) = back.now() else { panic!("{:?}", back.now()) };
    scenario.run_ms(2_000);
    assert_eq!(scenario.holder(), Some(grant.fence.0));
    assert_eq!(scenario.end(), []);
}

#[test]
fn a_client_that_queues_again_shares_the_log_entry_of_the_next_release() {
    const ROUNDS: u64 = 20;
    let mut scenario = Scenario::new(3, NO_SNAPSHOTS);
    let leader = scenario.leader();
    scenario.hold(leader, 0, 60_000);
    let mut waiting = std::collections::VecDeque::new();
    for attempt in 1..4 {
        waiting.push_back((attempt, scenario.acquire(leader, attempt, 60_000, 50_000)));
        scenario.run_ms(50); // One after the other, so that their order is known.
    }
    let before = scenario.replica(leader).status().last_log_index;
    let mut holder = 0;
    for round in 0..ROUNDS {
        // The previous holder queues again just as the current one releases.
        let again = 10 + u8::try_from(round).unwrap();
        waiting.push_back((again, scenario.acquire(leader, again, 60_000, 50_000)));
        let released = scenario.call(leader, move |replica| async move {
            replica.propose(command::Release::new(name(0), key(holder))).await
        });
        let (next, told) = waiting.pop_front().unwrap();
        scenario.run_until("the next one has it", |_| told.at().is_some() && released.at().is_some());
        holder = next;
    }
    let entries = scenario.replica(leader).status().last_log_index - before;
    assert!(entries <= ROUNDS + 10, "{entries} entries for {ROUNDS} hand-overs"); // Ticks and heartbeats add a few.
    assert_eq!(scenario.end(), []);
}

#[test]
fn a_wait_that_is_proposed_again_after_it_ended_leaves_no_waiter_behind() {
    let mut scenario = Scenario::new(3, NO_SNAPSHOTS);
    let (leader, follower) = (scenario.leader(), scenario.followers()[0]);
    scenario.hold(leader, 1, 60_000);
    // The leader gets the acquire, and its response is lost.
    scenario.inject(Fault::Isolate {
        who: Target::Node(follower),
        outgoing: false,
        incoming: true,
        ms: Some(200),
    });
    let told = scenario.acquire(follower, 2, 30_000, 500);
    scenario.run_ms(1_000);
    assert!(told.now().is_none());
    scenario.inject(Fault::Crash { who: Target::Node(leader), power: false, back_ms: 0 });
    scenario.run_until("an answer", |_| told.at().is_some());
    assert!(matches!(told.now(), Some(Ok(WaitOutcome::WaitTimeout))), "{:?}", told.now());
    let waiters = scenario.ask(follower, |replica| async move {
        replica.read(Consistency::Linearizable, |table, _| table.counts().1).await.unwrap()
    });
    assert_eq!(waiters, 0);
    assert_eq!(scenario.end(), []);
}

#[test]
fn an_entry_whose_fsync_failed_survives_a_restart_and_a_later_power_cut() {
    let mut scenario = Scenario::new(1, NO_SNAPSHOTS);
    let restart = |scenario: &mut Scenario| {
        scenario.world.start(1);
        scenario.run_until("it serves", |scenario| {
            scenario.world.replica(1).is_some_and(|replica| replica.status().not_ready.is_none())
        });
    };
    scenario.run_ms(3_000);
    scenario.world.directory(1).memory.fail_next_sync();
    drop(scenario.acquire(1, 1, 60_000, 0));
    scenario.run_until("the node stops", |scenario| scenario.world.replica(1).is_none());
    // The page cache still has the entry, and the disk does not.
    scenario.world.crash(1, false);
    restart(&mut scenario);
    let fence = scenario.hold(1, 1, 60_000);
    scenario.world.crash(1, true);
    restart(&mut scenario);
    assert_eq!(scenario.holder(), Some(fence));
    assert_eq!(scenario.end(), []);
}

#[test]
fn a_lost_abandon_is_proposed_again_long_before_the_lease_ends() {
    let mut scenario = Scenario::new(3, NO_SNAPSHOTS);
    let follower = scenario.followers()[0];
    let replica = scenario.replica(follower);
    let acquire = async move { replica.acquire(attempt_of(1, 60_000, 0)).await };
    let (_, delivery) = scenario.world.complete(follower, acquire).unwrap().unwrap();
    scenario.inject(cut_off(follower));
    drop(delivery); // The client has gone before it got the response.
    scenario.run_ms(12_000); // Longer than the timeout of two proposals.
    assert!(scenario.holder().is_some());
    scenario.inject(Fault::HealLinks);
    scenario.run_ms(5_000);
    assert_eq!(scenario.holder(), None);
    assert_eq!(scenario.end(), []);
}

#[test]
fn a_follower_that_stores_nothing_is_reported_until_it_catches_up() {
    let mut scenario = Scenario::new(3, NO_SNAPSHOTS);
    let (leader, stalled, other) = (scenario.leader(), scenario.followers()[0], scenario.followers()[1]);
    let is_reported = |scenario: &mut Scenario| {
        let names_it =
            |text: &String| text.starts_with(&format!("node {stalled} ")) && text.contains("has stored no");
        let warnings = scenario.replica(leader).status().warnings;
        let health = scenario.ask(other, |replica| async move { replica.cluster().await.health });
        (warnings.iter().any(|warning| names_it(&warning.detail)), health.reasons.iter().any(names_it))
    };
    scenario.inject(Fault::Disk { who: Target::Node(stalled), how: DiskFault::Stalled, ms: 15_000 });
    scenario.write_entries(3);
    scenario.run_ms(5_000);
    assert_eq!(is_reported(&mut scenario), (false, false));
    scenario.run_ms(7_000);
    assert_eq!(is_reported(&mut scenario), (true, true));
    scenario.run_ms(7_000);
    assert_eq!(is_reported(&mut scenario), (false, false));
    assert_eq!(scenario.end(), []);
}
