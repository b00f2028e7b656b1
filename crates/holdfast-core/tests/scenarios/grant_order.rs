//! The order of grants when a node's failure unblocks several queues. It decides which hold gets which fencing token, so
//! it must not depend on whether a replica has restored a snapshot.

use holdfast_core::{ClusterVersion, Op};

use crate::action::{ALICE, BOB, CAROL, DAVE, acquire};
use crate::many_action::acquire_many;
use crate::scenario::Scenario;
use crate::snapshot::{pieces, read};

const LONG_MS: u64 = 60_000;
const RETRY_AT_MS: u64 = 3_000;

/// Carol waits ahead of Dave at `b`, and ahead of Bob at `c`. Bob also needs `a`, and has retried after his node died.
fn after_a_retry(version: ClusterVersion) -> Scenario {
    let mut scenario = Scenario::default();
    scenario.leader_does(0, Op::RaiseVersion { to: version }).unwrap();
    scenario.grants(0, acquire(ALICE, "held").ttl_ms(LONG_MS));
    scenario.does_many(0, &acquire_many(CAROL, &["b", "c", "held"]).wait_ms(LONG_MS)).unwrap();
    scenario.queues(0, acquire(DAVE, "b").ttl_ms(LONG_MS).wait_ms(LONG_MS));
    let bob = acquire_many(BOB, &["c", "a"]).ttl_ms(LONG_MS).wait_ms(LONG_MS);
    scenario.does_many(0, &bob).unwrap();
    scenario.kill(BOB.node);
    scenario.does_many(RETRY_AT_MS, &bob.through(ALICE.node)).unwrap();
    scenario
}

fn restored(mut scenario: Scenario) -> Scenario {
    scenario.table = read(pieces(&scenario.table).iter().map(Vec::as_slice)).unwrap();
    scenario
}

/// Kills Carol's node, and returns the fences of `a`, `b` and `c`.
fn fences_without_carol(scenario: &mut Scenario) -> [u64; 3] {
    scenario.kill(CAROL.node);
    scenario.tick(2 * RETRY_AT_MS);
    ["a", "b", "c"].map(|lock| scenario.lock(lock).holders[0].fence.0)
}

#[test]
fn a_restored_replica_assigns_the_same_fences_after_a_multi_lock_waiter_has_retried() {
    let scenario = || after_a_retry(ClusterVersion::SIXTH);
    for mut scenario in [scenario(), restored(scenario())] {
        assert_eq!(fences_without_carol(&mut scenario), [3, 4, 2]);
        assert_eq!(pieces(&scenario.table).concat(), include_bytes!("../fixtures/format-6.snapshot"));
    }
}

#[test]
fn raising_the_version_to_6_makes_replicas_agree_about_an_earlier_retry() {
    let scenario = || after_a_retry(ClusterVersion::FIFTH);
    for mut scenario in [scenario(), restored(scenario())] {
        scenario.leader_does(RETRY_AT_MS, Op::RaiseVersion { to: ClusterVersion::SIXTH }).unwrap();
        assert_eq!(fences_without_carol(&mut scenario), [3, 4, 2]);
    }
}

#[test]
fn version_5_assigns_the_same_fences_as_its_releases() {
    assert_eq!(fences_without_carol(&mut after_a_retry(ClusterVersion::FIFTH)), [4, 2, 3]);
}

#[test]
fn the_check_of_derived_state_finds_the_stale_index_of_version_5() {
    let check = |version| after_a_retry(version).table.check_derived_state().map_err(|found| found.field);
    assert_eq!(check(ClusterVersion::FIFTH), Err("head_blocked"));
    assert_eq!(check(ClusterVersion::SIXTH), Ok(()));
}
