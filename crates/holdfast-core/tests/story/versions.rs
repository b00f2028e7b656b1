//! The cluster version.

use holdfast_core::{ClusterVersion, CommandOutput, FORCED_REPORTED_MAX, LockName, Op};

use crate::action::{ALICE, BOB, acquire, force_release, open_session, release, renew_session};
use crate::story::Story;

fn raise(to: u16) -> Op {
    Op::RaiseVersion { to: ClusterVersion(to) }
}

#[test]
fn a_new_cluster_starts_at_version_1() {
    assert_eq!(Story::default().table.version(), ClusterVersion::FIRST);
}

#[test]
fn the_cluster_version_never_goes_back() {
    let mut story = Story::default();
    for (to, version) in [(1, 1), (2, 2), (2, 2), (1, 2), (0, 2), (4, 4), (3, 4)] {
        assert_eq!(story.leader_does(0, raise(to)), Ok(CommandOutput::Done));
        assert_eq!(story.table.version(), ClusterVersion(version), "after {to}");
    }
}

#[test]
fn an_upgrade_keeps_holds_and_waits() {
    let mut story = Story::default();
    let fence = story.grants(0, acquire(ALICE, "db")).fence;
    story.queues(0, acquire(BOB, "db").wait_ms(60_000));
    let seq = story.table.seq();
    story.leader_does(5, raise(2)).unwrap();
    assert_eq!((story.table.seq(), story.table.last_fence()), (seq, fence.0));
    story.releases(10, release(ALICE, "db"));
    assert_eq!(story.holder("db"), Some("bob".to_owned()));
}

#[test]
fn a_session_renewal_reports_recent_forced_holds_from_version_2_on() {
    let mut story = Story::default();
    let session = story.keeps(0, open_session(ALICE, 60_000));
    let [a, b, _] =
        ["a", "b", "c"].map(|lock| story.grants(0, acquire(ALICE, lock).session(session.id)).fence);
    for op in [force_release("a", a), raise(2), force_release("b", b)] {
        story.leader_does(0, op).unwrap();
    }
    let report =
        Ok(CommandOutput::SessionWithForced(session.clone(), vec![(LockName::new("b").unwrap(), b)]));
    for at_ms in [50_000, 75_000] {
        assert_eq!(story.leader_does(at_ms, renew_session(ALICE, session.id)), report);
    }
    story.keeps(75_001, renew_session(ALICE, session.id));
}

#[test]
fn a_session_reports_a_bounded_number_of_forced_holds() {
    let mut story = Story::at_version_2();
    let id = story.keeps(0, open_session(ALICE, 60_000)).id;
    for lock in (0..=FORCED_REPORTED_MAX).map(|number| number.to_string()) {
        let fence = story.grants(0, acquire(ALICE, &lock).session(id)).fence;
        story.leader_does(0, force_release(&lock, fence)).unwrap();
    }
    let Ok(CommandOutput::SessionWithForced(_, forced)) = story.leader_does(0, renew_session(ALICE, id))
    else {
        panic!("nothing is reported")
    };
    assert_eq!((forced.len(), forced[0].0.as_str()), (FORCED_REPORTED_MAX, "1"));
}
