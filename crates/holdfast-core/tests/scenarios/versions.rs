//! The cluster version.

use holdfast_core::{ClusterVersion, CommandOutput, FORCED_REPORTED_MAX, LockName, Op};

use crate::action::{ALICE, BOB, acquire, force_release, open_session, release, renew_session};
use crate::scenario::Scenario;

fn raise(to: u16) -> Op {
    Op::RaiseVersion { to: ClusterVersion(to) }
}

#[test]
fn a_new_cluster_starts_at_version_1() {
    assert_eq!(Scenario::default().table.version(), ClusterVersion::FIRST);
}

#[test]
fn the_cluster_version_never_goes_back() {
    let mut scenario = Scenario::default();
    for (to, version) in [(1, 1), (2, 2), (2, 2), (1, 2), (0, 2), (4, 4), (3, 4)] {
        assert_eq!(scenario.leader_does(0, raise(to)), Ok(CommandOutput::Done));
        assert_eq!(scenario.table.version(), ClusterVersion(version), "after {to}");
    }
}

#[test]
fn an_upgrade_keeps_holds_and_waits() {
    let mut scenario = Scenario::default();
    let fence = scenario.grants(0, acquire(ALICE, "db")).fence;
    scenario.queues(0, acquire(BOB, "db").wait_ms(60_000));
    let seq = scenario.table.seq();
    scenario.leader_does(5, raise(2)).unwrap();
    assert_eq!((scenario.table.seq(), scenario.table.last_fence()), (seq, fence.0));
    scenario.releases(10, release(ALICE, "db"));
    assert_eq!(scenario.holder("db"), Some("bob".to_owned()));
}

#[test]
fn a_session_renewal_reports_recent_forced_holds_from_version_2_on() {
    let mut scenario = Scenario::default();
    let session = scenario.keeps(0, open_session(ALICE, 60_000));
    let [a, b, _] =
        ["a", "b", "c"].map(|lock| scenario.grants(0, acquire(ALICE, lock).session(session.id)).fence);
    for op in [force_release("a", a), raise(2), force_release("b", b)] {
        scenario.leader_does(0, op).unwrap();
    }
    let report =
        Ok(CommandOutput::SessionWithForced(session.clone(), vec![(LockName::new("b").unwrap(), b)]));
    for at_ms in [50_000, 75_000] {
        assert_eq!(scenario.leader_does(at_ms, renew_session(ALICE, session.id)), report);
    }
    scenario.keeps(75_001, renew_session(ALICE, session.id));
}

#[test]
fn a_session_reports_a_bounded_number_of_forced_holds() {
    let mut scenario = Scenario::at_version_2();
    let id = scenario.keeps(0, open_session(ALICE, 60_000)).id;
    for lock in (0..=FORCED_REPORTED_MAX).map(|number| number.to_string()) {
        let fence = scenario.grants(0, acquire(ALICE, &lock).session(id)).fence;
        scenario.leader_does(0, force_release(&lock, fence)).unwrap();
    }
    let Ok(CommandOutput::SessionWithForced(_, forced)) = scenario.leader_does(0, renew_session(ALICE, id))
    else {
        panic!("nothing is reported")
    };
    assert_eq!((forced.len(), forced[0].0.as_str()), (FORCED_REPORTED_MAX, "1"));
}
