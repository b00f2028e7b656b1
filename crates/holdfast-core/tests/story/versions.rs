//! The version that the cluster is at.

use holdfast_core::{Answer, ClusterVersion, Op};

use crate::action::{ALICE, BOB, acquire, release};
use crate::story::Story;

fn raise(to: u16) -> Op {
    Op::RaiseVersion { to: ClusterVersion(to) }
}

#[test]
fn a_cluster_is_born_at_the_first_version() {
    assert_eq!(Story::default().table.version(), ClusterVersion::FIRST);
}

#[test]
fn the_version_rises_and_never_goes_back() {
    let mut story = Story::default();
    for (to, version) in [(1, 1), (2, 2), (2, 2), (1, 2), (0, 2), (4, 4), (3, 4)] {
        assert_eq!(story.leader_does(0, raise(to)), Ok(Answer::Done));
        assert_eq!(story.table.version(), ClusterVersion(version), "after {to}");
    }
}

#[test]
fn nobody_who_holds_or_waits_notices_that_the_version_rises() {
    let mut story = Story::default();
    let fence = story.grants(0, acquire(ALICE, "db")).fence;
    story.queues(0, acquire(BOB, "db").wait_ms(60_000));
    let seq = story.table.seq();
    story.leader_does(5, raise(2)).unwrap();
    assert_eq!((story.table.seq(), story.table.last_fence()), (seq, fence.0));
    story.releases(10, release(ALICE, "db"));
    assert_eq!(story.holder("db"), Some("bob".to_owned()));
}
