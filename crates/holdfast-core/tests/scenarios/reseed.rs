//! Reseeding: creating a new cluster from the state of an old one.

use std::collections::BTreeMap;

use holdfast_core::{
    Batch, ClusterId, ClusterTime, CommandOutput, FENCES_PER_MS, Fence, FencesUsedUp, Holds, Intervention,
    JUMP, LockName, LockTable, Op, Origin, Outcome, Owner, Reason, Rejection, Reseed, StorageId,
};

use crate::action::{ALICE, Action, BOB, CAROL, acquire, open_session, release, renew, renew_session};
use crate::scenario::Scenario;

/// A reseeded cluster before its first log entry.
struct Reseeded {
    table: LockTable,
    calls: u32,
}

impl Reseeded {
    fn of(scenario: &Scenario, holds: Holds, last_known_fence: Option<Fence>) -> Self {
        let mut table = scenario.table.clone();
        let reseed = Reseed { cluster: ClusterId(2), since_unix_ms: 1_000, last_known_fence, holds };
        table.reseed(&reseed).unwrap();
        Self { table, calls: 0 }
    }

    /// Applies an action `after_ms` after the last entry.
    fn does(&mut self, after_ms: u64, action: &Action) -> Outcome {
        self.calls += 1;
        let op = action.op(Origin { node: action.node(), boot: 9, call: self.calls }, &BTreeMap::new());
        self.apply(after_ms, vec![op]).remove(0)
    }

    fn apply(&mut self, after_ms: u64, ops: Vec<Op>) -> Vec<Outcome> {
        let now = ClusterTime(self.table.now().0 + after_ms);
        self.table.apply(&Batch { now, ops }).outcomes
    }

    fn fence_of(&mut self, after_ms: u64, action: &Action) -> u64 {
        match self.does(after_ms, action) {
            Ok(CommandOutput::Granted(grant)) => grant.fence.0,
            other => panic!("not granted: {other:?}"),
        }
    }
}

#[test]
fn fences_jump_at_the_restore_and_again_for_the_elapsed_time() {
    let mut scenario = Scenario::default();
    let before = scenario.grants(0, acquire(ALICE, "db")).fence.0;
    let first_after = |unix_ms: u64| {
        let mut reseeded = Reseeded::of(&scenario, Holds::Kept, None);
        assert_eq!(reseeded.table.fence_advance_since_ms(), Some(1_000));
        // The position of `AdvanceFences` in the batch does not matter.
        let origin = Origin { node: 1, boot: 1, call: 1 };
        let outcomes = reseeded
            .apply(0, vec![acquire(BOB, "new").op(origin, &BTreeMap::new()), Op::AdvanceFences { unix_ms }]);
        let Ok(CommandOutput::Granted(grant)) = &outcomes[0] else { panic!("not granted: {outcomes:?}") };
        assert_eq!(reseeded.table.fence_advance_since_ms(), None);
        // A second `AdvanceFences` has no effect.
        reseeded.apply(0, vec![Op::AdvanceFences { unix_ms: unix_ms.saturating_add(10_000) }]);
        assert_eq!(reseeded.table.last_fence(), grant.fence.0);
        grant.fence.0
    };
    let (early, late) = (first_after(2_000), first_after(3_000));
    assert!(early > before + JUMP, "{before} {early}");
    assert!(late - early >= 1_000 * 200, "{early} {late}");
    // An implausible clock neither breaks safety nor exhausts the fences.
    assert!(first_after(0) > before + JUMP);
    assert!(first_after(u64::MAX) < Fence::MAX.0 / 8);
}

/// 2026-12-24.
const TODAY_MS: u64 = 1_798_070_400_000;

/// The first fence of a cluster that is reseeded from this state and starts a second later.
fn first_fence_of_a_successor(table: &LockTable, unix_ms: u64) -> (LockTable, u64) {
    let mut table = table.clone();
    let holds = Holds::Kept;
    let reseed = Reseed { cluster: ClusterId(2), since_unix_ms: unix_ms, last_known_fence: None, holds };
    table.reseed(&reseed).unwrap();
    table.apply(&Batch { now: table.now(), ops: vec![Op::AdvanceFences { unix_ms: unix_ms + 1_000 }] });
    let fence = table.last_fence() + 1;
    (table, fence)
}

#[test]
fn the_cluster_that_starts_later_has_the_higher_fences() {
    let born = LockTable::bootstrap(ClusterId(1), [(1, StorageId(1))], TODAY_MS);
    // The same state is reseeded twice by one node, then by another.
    let (once, first) = first_fence_of_a_successor(&born, TODAY_MS + 10_000);
    let (_, second) = first_fence_of_a_successor(&once, TODAY_MS + 20_000);
    let (_, third) = first_fence_of_a_successor(&born, TODAY_MS + 30_000);
    // A cluster that is bootstrapped without any state.
    let fresh = LockTable::bootstrap(ClusterId(3), [(1, StorageId(2))], TODAY_MS + 40_000);
    let fences = [born.last_fence(), first, second, third, fresh.last_fence()];
    assert!(fences.is_sorted_by(|a, b| a < b), "{fences:?}");
    assert!(fresh.last_fence() >= FENCES_PER_MS * (TODAY_MS + 40_000));
    assert!(fresh.last_fence() < Fence::MAX.0 / 8);
}

#[test]
fn a_clock_that_was_set_back_does_not_set_fences_back() {
    let born = LockTable::bootstrap(ClusterId(1), [(1, StorageId(1))], TODAY_MS);
    for unix_ms in [0, TODAY_MS - 3_600_000, u64::MAX - 1_000] {
        let (_, fence) = first_fence_of_a_successor(&born, unix_ms);
        assert!(fence > born.last_fence() + JUMP, "{unix_ms}: {fence}");
    }
}

#[test]
fn a_reseed_fails_if_the_fence_counter_has_no_room_for_the_jump() {
    let mut scenario = Scenario::default();
    scenario.grants(0, acquire(ALICE, "db"));
    let mut table = scenario.table.clone();
    let reseed =
        Reseed { cluster: ClusterId(2), since_unix_ms: 0, last_known_fence: None, holds: Holds::Kept };
    let mut times = 0;
    while table.last_fence() < Fence::MAX.0 - 2 * JUMP {
        table.reseed(&reseed).unwrap();
        table.apply(&Batch { now: ClusterTime(0), ops: vec![Op::AdvanceFences { unix_ms: u64::MAX }] });
        times += 1;
    }
    let digest = table.digest();
    assert_eq!(table.reseed(&reseed), Err(FencesUsedUp(Fence(table.last_fence()))));
    assert_eq!(table.digest(), digest);
    assert!(times >= 30, "{times}");
}

#[test]
fn restored_holds_and_sessions_keep_tokens_and_restart_their_ttl() {
    let mut scenario = Scenario::default();
    let fence = scenario.grants(0, acquire(ALICE, "db").ttl_ms(5_000)).fence;
    let session = scenario.keeps(0, open_session(BOB, 5_000)).id;
    scenario.grants(0, acquire(BOB, "in session").session(session));
    scenario.tick(4_900);
    let mut reseeded = Reseeded::of(&scenario, Holds::Kept, None);
    reseeded.apply(0, vec![Op::AdvanceFences { unix_ms: 2_000 }]);
    reseeded.apply(4_900, Vec::new());
    assert_eq!(reseeded.fence_of(0, &renew(ALICE, "db")), fence.0);
    reseeded.apply(0, vec![renew_session(BOB, session)]).remove(0).unwrap();
    reseeded.apply(5_000, Vec::new());
    assert!(matches!(reseeded.does(0, &renew(ALICE, "db")), Err(Rejection::LeaseExpired)));
    assert!(reseeded.table.session(session, reseeded.table.now()).is_none());
}

#[test]
fn restored_waiters_keep_their_places_and_are_absent() {
    let mut scenario = Scenario::default();
    scenario.grants(0, acquire(ALICE, "db").ttl_ms(60_000));
    scenario.queues(0, acquire(BOB, "db").wait_ms(60_000));
    scenario.queues(0, acquire(CAROL, "db").wait_ms(60_000));
    let mut reseeded = Reseeded::of(&scenario, Holds::Kept, None);
    // Node ids and call numbers may repeat in the new cluster, but they identify other calls.
    let heartbeats = (1..=3).map(|node| Op::NodeHeartbeat { node, boot: 1 }).collect();
    reseeded.apply(0, heartbeats);
    reseeded.does(0, &release(ALICE, "db")).unwrap();
    let name = LockName::new("db").unwrap();
    assert!(reseeded.table.view(&name, reseeded.table.now()).holders.is_empty());
    let heartbeats = (1..=3).map(|node| Op::NodeHeartbeat { node, boot: 9 }).collect();
    reseeded.apply(0, heartbeats);
    let carols = reseeded.fence_of(0, &acquire(CAROL, "db").wait_ms(60_000));
    assert!(carols > JUMP);
    assert_eq!(reseeded.does(0, &acquire(BOB, "db").wait_ms(60_000)), Ok(CommandOutput::Queued { place: 1 }));
}

#[test]
fn a_reseed_force_releases_all_holds_on_request() {
    let mut scenario = Scenario::default();
    scenario.grants(0, acquire(ALICE, "db").delay_ms(2_000));
    scenario.queues(0, acquire(BOB, "db").wait_ms(60_000));
    let by = Intervention { by: Owner::new("op").unwrap(), reason: Reason::new("a new start").unwrap() };
    let mut reseeded = Reseeded::of(&scenario, Holds::Ended(by), None);
    assert_eq!(reseeded.does(0, &renew(ALICE, "db")), Err(Rejection::LeaseForced));
    let history = reseeded.table.event_history();
    let last = history.after(reseeded.table.seq() - 1).unwrap().last().unwrap();
    assert_eq!(last.by.as_ref().map(|by| by.reason.as_str()), Some("a new start"));
    // A hold that the reseed ends starts its delay too.
    assert!(matches!(reseeded.does(0, &acquire(CAROL, "db")), Err(Rejection::Delayed { .. })));
}

#[test]
fn a_hold_with_an_uncommitted_fence_gets_a_new_one() {
    let mut scenario = Scenario::default();
    let known = scenario.grants(0, acquire(ALICE, "known")).fence;
    let unknown = scenario.grants(0, acquire(BOB, "unknown")).fence;
    let mut reseeded = Reseeded::of(&scenario, Holds::Kept, Some(known));
    assert_eq!(reseeded.fence_of(0, &renew(ALICE, "known")), known.0);
    let now = reseeded.fence_of(0, &renew(BOB, "unknown"));
    assert!(now > unknown.0 + JUMP);
    assert!(reseeded.fence_of(0, &acquire(CAROL, "new")) > now);
}

#[test]
fn watchers_see_a_gap_and_no_event_number_is_reused() {
    let mut scenario = Scenario::default();
    scenario.grants(0, acquire(ALICE, "db"));
    let (seq, kept) = (scenario.table.seq(), scenario.table.event_history());
    let mut reseeded = Reseeded::of(&scenario, Holds::Kept, None);
    reseeded.apply(0, vec![Op::AdvanceFences { unix_ms: 2_000 }]);
    reseeded.fence_of(0, &acquire(BOB, "new"));
    let history = reseeded.table.event_history();
    for since in [0, seq, seq + 1, seq + 1_000_000] {
        assert!(history.after(since).is_none(), "{since}");
    }
    let events: Vec<_> = history.after(reseeded.table.seq() - 1).unwrap().collect();
    assert_eq!(events.len(), 1);
    // The event history survives.
    let name = LockName::new("db").unwrap();
    assert_eq!(history.highest_fence(&name), kept.highest_fence(&name));
}
