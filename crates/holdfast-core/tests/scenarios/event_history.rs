//! The event history, from which watchers resume.

use holdfast_core::{Batch, EVENTS_KEPT, Event, Fence, LockName, Op, SnapshotReader};

use crate::action::{ALICE, BOB, acquire, release};
use crate::scenario::Scenario;

fn numbers<'a>(events: impl Iterator<Item = &'a Event>) -> Vec<u64> {
    events.map(|event| event.seq).collect()
}

/// Runs rounds of grants and releases, a hundred per entry.
fn busy(scenario: &mut Scenario, rounds: usize) {
    for round in 0..rounds as u64 {
        let actions: Vec<_> =
            (0..50).map(|n| n.to_string()).flat_map(|n| [acquire(ALICE, &n), release(ALICE, &n)]).collect();
        // The token of a released attempt is spent: another one for each round.
        let actions: Vec<_> = actions.into_iter().map(|action| action.token(&round.to_string())).collect();
        scenario.do_together(round, &actions);
    }
}

#[test]
fn a_late_watcher_gets_all_missed_events() {
    let mut scenario = Scenario::default();
    scenario.grants(0, acquire(ALICE, "db"));
    let seen = scenario.table.seq();
    scenario.queues(10, acquire(BOB, "db").wait_ms(9_000));
    scenario.releases(20, release(ALICE, "db"));
    let history = scenario.table.event_history();
    assert_eq!(numbers(history.after(seen).unwrap()), [2, 3, 4]);
    assert_eq!(numbers(history.after(4).unwrap()), [0; 0]);
    // A future sequence number is not a gap.
    assert_eq!(numbers(history.after(99).unwrap()), [0; 0]);
}

#[test]
fn a_gap_in_the_events_is_reported() {
    let mut scenario = Scenario::default();
    busy(&mut scenario, EVENTS_KEPT / 100 + 2);
    let history = scenario.table.event_history();
    let first = history.seq() - EVENTS_KEPT as u64;
    assert!(first > 1);
    assert!(history.after(first - 1).is_none());
    assert_eq!(history.after(first).unwrap().count(), EVENTS_KEPT);
}

#[test]
fn an_entry_with_more_events_than_the_buffer_holds_keeps_the_latest() {
    let mut scenario = Scenario::default();
    busy(&mut scenario, 1);
    let names = (0..EVENTS_KEPT / 2 + 10).map(|n| n.to_string());
    let actions: Vec<_> = names.flat_map(|n| [acquire(BOB, &n), release(BOB, &n)]).collect();
    scenario.do_together(1, &actions);
    let history = scenario.table.event_history();
    let last = history.seq();
    let first = last - EVENTS_KEPT as u64;
    assert_eq!(last, 100 + actions.len() as u64);
    assert!(history.after(first - 1).is_none());
    assert_eq!(numbers(history.after(first).unwrap()), Vec::from_iter(first + 1..=last));
}

#[test]
fn a_restored_table_has_the_same_event_history() {
    let mut scenario = Scenario::default();
    busy(&mut scenario, 3);
    let mut reader = SnapshotReader::default();
    let mut view = scenario.table.snapshot();
    std::iter::from_fn(|| view.next_piece()).for_each(|piece| reader.push(&piece).unwrap());
    let restored = reader.finish().unwrap();
    let all = |table: &holdfast_core::LockTable| -> Vec<Event> {
        table.event_history().after(0).unwrap().cloned().collect()
    };
    assert_eq!(all(&restored), all(&scenario.table));
}

#[test]
fn the_highest_fence_of_a_lock_is_known_when_it_is_free_again() {
    let mut scenario = Scenario::default();
    scenario.grants(0, acquire(ALICE, "db"));
    scenario.releases(10, release(ALICE, "db"));
    scenario.grants(20, acquire(BOB, "web"));
    let history = scenario.table.event_history();
    assert_eq!(history.highest_fence(&LockName::new("db").unwrap()), Some(Fence(1)));
    assert_eq!(history.highest_fence(&LockName::new("other").unwrap()), None);
}

#[test]
fn a_past_cluster_time_converts_to_wall_clock_time() {
    let mut scenario = Scenario::default();
    scenario.leader_does(1_000, Op::RecordWallClock { unix_ms: 1_700_000_000_000 }).unwrap();
    scenario.tick(5_000);
    assert_eq!(scenario.table.wall_clock(holdfast_core::ClusterTime(4_000)), Some(1_700_000_003_000));
    let batch = Batch { now: scenario.table.now(), ops: Vec::new() };
    assert_eq!(scenario.table.apply(&batch).events, []);
}
