//! Scenarios where random runs seldom get.

use std::time::Duration;

use holdfast_core::{Cause, EventKind, Rejection};
use holdfast_replica::requests::{Acquired, CallFailure, Consistency, Unanswered};

use super::executor::{self, MS};
use super::faults::{DiskTrouble, Fault, Who};
use super::lines::name;
use super::stage::{AMPLE, Stage, TIGHT, key};

fn cut_off(node: u64) -> Fault {
    Fault::Isolate { who: Who::Node(node), outgoing: true, incoming: true, ms: None }
}

#[test]
fn an_old_fence_that_is_released_late_touches_nobody() {
    let mut stage = Stage::new(3, AMPLE);
    let (leader, follower) = (stage.leader(), stage.followers()[0]);
    let old = stage.hold(leader, 1, 500);
    stage.run_ms(700);
    let new = stage.hold(follower, 2, 60_000);
    let late = stage.ask(follower, |replica| async move { replica.release(name(0), key(1)).await });
    assert_eq!(late, Err(CallFailure::Rejected(Rejection::LeaseExpired)));
    assert!(new > old);
    assert_eq!(stage.holder(), Some(new));
    assert_eq!(stage.end(), []);
}

#[test]
fn a_slow_snapshot_build_that_an_installed_one_overtakes_leaves_the_newer() {
    let mut stage = Stage::new(3, TIGHT);
    let slow = stage.followers()[0];
    stage.strike(Fault::Disk { who: Who::Node(slow), how: DiskTrouble::BulkStalled, ms: 60_000 });
    stage.write_entries(40); // Enough for a build to begin, which then stands still.
    stage.run_ms(300);
    stage.strike(cut_off(slow));
    stage.write_entries(80); // The leader purges what the follower lacks.
    stage.run_ms(1_000);
    stage.strike(Fault::Mend);
    stage.run_ms(1_500); // The leader's snapshot comes in behind the build.
    let before = stage.replica(slow).status().applied_index;
    stage.strike(Fault::DiskWell { who: Who::Node(slow), how: DiskTrouble::BulkStalled });
    let leader = stage.leader();
    stage.run_until("the follower has caught up", |stage| {
        stage.replica(slow).status().applied_index == stage.replica(leader).status().applied_index
    });
    let status = stage.replica(slow).status();
    assert!(status.snapshot_index > before, "the snapshot of {} came after {before}", status.snapshot_index);
    stage.strike(Fault::Crash { who: Who::Node(slow), power: true, back_ms: 0 });
    stage.run_ms(100);
    stage.write_entries(3);
    stage.run_until("it has started again from what it had", |stage| {
        stage.world.replica(slow).is_some_and(|replica| {
            replica.status().applied_index == stage.replica(leader).status().applied_index
        })
    });
    assert_eq!(stage.end(), []);
}

#[test]
fn a_discarded_entry_is_never_told_as_not_done_and_has_one_effect() {
    let mut stage = Stage::new(3, AMPLE);
    let old = stage.leader();
    let before = executor::now();
    stage.strike(cut_off(old));
    let told = stage.acquire(old, 1, 30_000, 0); // In the old leader's log only.
    stage.run_ms(10);
    stage.run_until("another leads", |stage| stage.world.leader().is_some_and(|leader| leader != old));
    stage.write_entries(2); // Takes the place of the entry.
    stage.strike(Fault::Mend);
    stage.run_until("an answer", |_| told.at().is_some());
    assert!(told.at().unwrap() < before + 4_600 * MS, "the caller is answered within its time");
    let grants = |stage: &Stage| {
        let journal = stage.world.journal.lock();
        let acquired = |(_, event): &(_, &holdfast_core::Event)| {
            event.key == key(1) && matches!(event.what, EventKind::Acquired { .. })
        };
        journal.events().filter(acquired).count()
    };
    match told.now().unwrap() {
        Ok(Acquired::Granted(_)) => assert_eq!(grants(&stage), 1),
        Err(CallFailure::Unanswered(Unanswered::UnknownOutcome(_))) => assert!(grants(&stage) <= 1),
        other => panic!("nobody may say so: {other:?}"),
    }
    assert_eq!(stage.end(), []);
}

#[test]
fn a_leader_that_is_cut_off_answers_renewals_in_time() {
    let mut stage = Stage::new(3, AMPLE);
    let leader = stage.leader();
    stage.hold(leader, 1, 60_000);
    stage.strike(cut_off(leader));
    stage.run_ms(1_500); // Its ticks come no further than its own log.
    for _ in 0..5 {
        let asked_at = executor::now();
        let told = stage.call(leader, |replica| async move { replica.renew(name(0), key(1), None).await });
        stage.run_until("an answer", |_| told.at().is_some());
        let took = told.at().unwrap() - asked_at;
        assert!(took <= 4_600 * MS, "it was answered after {} ms", took / MS);
        assert!(matches!(told.now(), Some(Err(CallFailure::Unanswered(_)))), "{:?}", told.now());
    }
    assert_eq!(stage.end(), []);
}

#[test]
fn waiters_of_a_dead_node_are_skipped_together_within_two_seconds() {
    let mut stage = Stage::new(3, AMPLE);
    let (leader, dying) = (stage.leader(), stage.followers()[0]);
    stage.hold(leader, 1, 60_000);
    let gone: Vec<_> = (10..40).map(|attempt| stage.acquire(dying, attempt, 60_000, 50_000)).collect();
    stage.run_ms(200);
    let live = stage.acquire(leader, 2, 60_000, 50_000);
    stage.run_ms(900);
    stage.strike(Fault::Crash { who: Who::Node(dying), power: true, back_ms: 100_000 });
    let released_at = executor::now();
    let released = stage.ask(leader, |replica| async move { replica.release(name(0), key(1)).await });
    assert!(released.is_ok());
    stage.run_until("the live one is served", |_| live.at().is_some());
    let cost = live.at().unwrap() - released_at;
    assert!(matches!(live.now(), Some(Ok(Acquired::Granted(_)))), "{:?}", live.now());
    assert!(cost <= 2_000 * MS, "the gone ones cost {} ms", cost / MS);
    assert!(gone.iter().all(|told| told.now().is_none()));
    assert_eq!(stage.end(), []);
}

#[test]
fn a_grant_to_a_dead_node_is_taken_back_also_if_its_leader_has_no_majority_for_a_while() {
    let mut stage = Stage::new(3, AMPLE);
    let (leader, dying, other) = (stage.leader(), stage.followers()[0], stage.followers()[1]);
    stage.hold(leader, 1, 60_000);
    let _gone = stage.acquire(dying, 2, 60_000, 50_000);
    stage.run_ms(200);
    let live = stage.acquire(leader, 3, 60_000, 50_000);
    stage.run_ms(200);
    stage.strike(Fault::Crash { who: Who::Node(dying), power: true, back_ms: 100_000 });
    let released = stage.ask(leader, |replica| async move { replica.release(name(0), key(1)).await });
    assert!(released.is_ok() && stage.holder().is_some());
    stage.strike(cut_off(other));
    stage.run_ms(4_000);
    assert!(live.now().is_none());
    stage.strike(Fault::Mend);
    let mended_at = executor::now();
    stage.run_until("the live one is served", |_| live.at().is_some());
    let cost = live.at().unwrap() - mended_at;
    assert!(cost <= 2_000 * MS, "the gone one costs {} ms", cost / MS);
    assert_eq!(stage.end(), []);
}

#[test]
fn sixteen_planned_hand_overs_delay_an_expiry_by_less_than_they_may() {
    let mut stage = Stage::new(3, AMPLE);
    let ttl_ms = 12_000;
    let leader = stage.leader();
    stage.hold(leader, 1, ttl_ms);
    let granted_at = executor::now();
    let mut leaderless = 0;
    for _ in 0..16 {
        let leader = stage.leader();
        stage.world.stop(leader); // The crash below takes it away once it has handed over, and no later.
        let begun = executor::now();
        stage.run_until("another leads", |stage| stage.world.leader().is_some_and(|other| other != leader));
        leaderless += executor::now() - begun;
        stage.strike(Fault::Crash { who: Who::Node(leader), power: false, back_ms: 0 });
        stage.run_until("all are back", |stage| {
            (1..=3).all(|node| {
                stage.world.replica(node).is_some_and(|replica| replica.status().not_ready.is_none())
            })
        });
    }
    let expired_at = |stage: &Stage| {
        let journal = stage.world.journal.lock();
        let mut events = journal.events();
        let is_over = |event: &holdfast_core::Event| {
            matches!(event.what, EventKind::Ended { cause: Cause::Expired, .. })
        };
        events.find(|(_, event)| is_over(event)).map(|(entry, _)| entry.first_at)
    };
    stage.run_until("the lease is over", |stage| expired_at(stage).is_some());
    let held = expired_at(&stage).unwrap() - granted_at;
    let late = held.saturating_sub(ttl_ms * MS);
    assert!(held >= (ttl_ms - 10) * MS, "it ended after {} ms", held / MS);
    println!("late by {} ms after {} ms without a leader", late / MS, leaderless / MS);
    assert!(late <= leaderless + 1_000 * MS, "late by {} ms, leaderless {} ms", late / MS, leaderless / MS);
    assert_eq!(stage.end(), []);
}

#[test]
fn a_successors_clock_goes_on_from_its_leaders_time() {
    let mut stage = Stage::new(3, AMPLE);
    let leader = stage.leader();
    stage.hold(leader, 1, 60_000);
    let cluster_ms = |stage: &Stage| {
        let journal = stage.world.journal.lock();
        let last = journal.entries.values().next_back().expect("entries were applied");
        (last.cluster_ms, last.first_at)
    };
    let (before_ms, before_at) = cluster_ms(&stage);
    stage.run_ms(450); // Nothing is written for a while: only heartbeats tell the time.
    stage.strike(Fault::Stop { who: Who::Node(leader), back_ms: 60_000 });
    stage.run_until("another leads", |stage| stage.world.leader().is_some_and(|other| other != leader));
    stage.write_entries(1);
    let (after_ms, after_at) = cluster_ms(&stage);
    let lost_ms = ((after_at - before_at) / MS).saturating_sub(after_ms - before_ms);
    println!("a planned hand-over cost {lost_ms} ms of cluster time");
    assert!(lost_ms < 150, "{lost_ms} ms of cluster time are lost");
    assert!(after_ms - before_ms <= (after_at - before_at) / MS + 1, "and none is gained");
    assert_eq!(stage.end(), []);
}

#[test]
fn a_waiter_that_comes_back_through_another_node_and_is_told_at_once_keeps_its_grant() {
    let mut stage = Stage::new(3, AMPLE);
    let (leader, first) = (stage.leader(), stage.followers()[0]);
    let second = stage.followers()[1];
    stage.hold(leader, 1, 1_000);
    drop(stage.acquire(first, 2, 30_000, 50_000));
    stage.run_ms(100);
    // Its node dies. Once that node's word has run out the lock is free and has a waiter who is not there.
    stage.strike(Fault::Crash { who: Who::Node(first), power: true, back_ms: 100_000 });
    stage.run_ms(4_000);
    assert_eq!(stage.holder(), None);
    // The second node applies late what the leader tells it at once.
    stage.strike(Fault::Disk { who: Who::Node(second), how: DiskTrouble::Slow, ms: 5_000 });
    let back = stage.acquire(second, 2, 30_000, 50_000);
    stage.run_until("it is told", |_| back.at().is_some());
    let Some(Ok(Acquired::Granted(grant))) = back.now() else { panic!("{:?}", back.now()) };
    stage.run_ms(2_000);
    assert_eq!(stage.holder(), Some(grant.fence.0));
    assert_eq!(stage.end(), []);
}

#[test]
fn who_comes_back_for_a_lock_that_is_handed_over_costs_no_entry_of_its_own() {
    const ROUNDS: u64 = 20;
    let mut stage = Stage::new(3, AMPLE);
    let leader = stage.leader();
    stage.hold(leader, 0, 60_000);
    let mut waiting = std::collections::VecDeque::new();
    for attempt in 1..4 {
        waiting.push_back((attempt, stage.acquire(leader, attempt, 60_000, 50_000)));
        stage.run_ms(50); // One after the other, so that their order is known.
    }
    let before = stage.replica(leader).status().last_log_index;
    let mut holder = 0;
    for round in 0..ROUNDS {
        // The one who gave it back before comes again at the moment at which this one gives it back.
        let again = 10 + u8::try_from(round).unwrap();
        waiting.push_back((again, stage.acquire(leader, again, 60_000, 50_000)));
        let released =
            stage.call(leader, move |replica| async move { replica.release(name(0), key(holder)).await });
        let (next, told) = waiting.pop_front().unwrap();
        stage.run_until("the next one has it", |_| told.at().is_some() && released.at().is_some());
        holder = next;
    }
    let entries = stage.replica(leader).status().last_log_index - before;
    assert!(entries <= ROUNDS + 10, "{entries} entries for {ROUNDS} hand-overs"); // Time and heartbeats take a few.
    assert_eq!(stage.end(), []);
}

#[test]
fn a_wait_that_is_proposed_again_after_it_ended_leaves_no_waiter_behind() {
    let mut stage = Stage::new(3, AMPLE);
    let (leader, follower) = (stage.leader(), stage.followers()[0]);
    stage.hold(leader, 1, 60_000);
    // The leader gets the acquire, and its answer is lost.
    stage.strike(Fault::Isolate { who: Who::Node(follower), outgoing: false, incoming: true, ms: Some(200) });
    let told = stage.acquire(follower, 2, 30_000, 500);
    stage.run_ms(1_000);
    assert!(told.now().is_none());
    stage.strike(Fault::Crash { who: Who::Node(leader), power: false, back_ms: 0 });
    stage.run_until("an answer", |_| told.at().is_some());
    assert!(matches!(told.now(), Some(Ok(Acquired::WaitTimeout))), "{:?}", told.now());
    let waiters = stage.ask(follower, |replica| async move {
        replica.read(Consistency::Linearizable, |table, _| table.counts().1).await.unwrap()
    });
    assert_eq!(waiters, 0);
    assert_eq!(stage.end(), []);
}

#[test]
fn an_entry_whose_fsync_failed_survives_a_restart_and_a_later_power_cut() {
    let mut stage = Stage::new(1, AMPLE);
    let restart = |stage: &mut Stage| {
        stage.world.start(1);
        stage.run_until("it serves", |stage| {
            stage.world.replica(1).is_some_and(|replica| replica.status().not_ready.is_none())
        });
    };
    stage.run_ms(3_000);
    let disk = stage.world.folder(1).memory;
    disk.fail_next_sync();
    drop(stage.acquire(1, 1, 60_000, 0));
    stage.run_until("the node stops", |stage| stage.world.replica(1).is_none());
    stage.world.failures.lock().unwrap().clear();
    // The page cache still has the entry, and the disk does not.
    stage.world.crash(1, false);
    disk.reopen();
    restart(&mut stage);
    let fence = stage.hold(1, 1, 60_000);
    stage.world.crash(1, true);
    restart(&mut stage);
    assert_eq!(stage.holder(), Some(fence));
    assert_eq!(stage.end(), []);
}

/// Sites that are so many milliseconds apart, each way.
fn sites(distances: [((u64, u64), u64); 3]) -> Stage {
    let mut stage = Stage::new(3, AMPLE);
    stage.world.network.with(|links| {
        links.distances = distances.map(|(pair, ms)| (pair, Duration::from_millis(ms))).into();
    });
    stage.run_ms(3_000); // An election may be due.
    stage
}

/// Every node gets locks, and the leader stays.
fn serves(mut stage: Stage) {
    let leader = stage.leader();
    let changes = |stage: &Stage| stage.replica(leader).status().leader_changes;
    let before = changes(&stage);
    for round in 0..5 {
        for node in 1..=3 {
            let attempt = u8::try_from(10 * (round + 1) + node).unwrap();
            stage.hold(node, attempt, 30_000);
            let released =
                stage.ask(node, move |replica| async move { replica.release(name(0), key(attempt)).await });
            assert!(released.is_ok(), "{released:?}");
        }
        stage.run_ms(1_000);
    }
    assert_eq!((stage.leader(), changes(&stage)), (leader, before));
    assert_eq!(stage.end(), []);
}

#[test]
fn nodes_that_are_thirty_milliseconds_apart_serve_with_the_usual_timeouts() {
    serves(sites([((1, 2), 30), ((1, 3), 30), ((2, 3), 30)]));
}

#[test]
fn sites_on_two_continents_serve_with_the_usual_timeouts() {
    serves(sites([((1, 2), 3), ((1, 3), 75), ((2, 3), 75)]));
}
