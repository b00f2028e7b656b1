//! Rankings of locks, and the summary of recent events.

use holdfast_core::{ActivityView, ClusterTime, RANKED_MAX, Ranking};

use crate::action::{ALICE, BOB, CAROL, acquire};
use crate::story::Story;

fn names(ranking: &Ranking) -> Vec<&str> {
    ranking.first.iter().map(|name| name.as_str()).collect()
}

#[test]
fn a_ranking_has_the_oldest_holds_of_its_range_and_counts_all() {
    let mut story = Story::default();
    story.grants(0, acquire(ALICE, "a"));
    story.grants(0, acquire(ALICE, "z"));
    let by_age: Vec<_> = (0..120).map(|n| format!("job/{}", n * 37 % 120)).collect();
    for (at_ms, name) in (1..).zip(&by_age) {
        story.grants(at_ms, acquire(ALICE, name));
    }
    let rankings = story.table.scan().rank("job/", |name| name.starts_with("job/"));
    assert_eq!(names(&rankings.held), by_age[..RANKED_MAX]);
    assert_eq!((rankings.held.total, rankings.waiting.total), (120, 0));
}

#[test]
fn locks_are_ranked_by_their_first_waiter_that_is_present() {
    let mut story = Story::default();
    story.grants(0, acquire(ALICE, "a"));
    story.grants(0, acquire(ALICE, "b"));
    let first = acquire(BOB, "b").wait_ms(20_000);
    story.queues(10, first.clone());
    story.queues(20, acquire(CAROL, "a").wait_ms(20_000));
    story.queues(30, acquire(CAROL, "b").wait_ms(20_000));
    assert_eq!(names(&story.table.scan().rank("", |_| true).waiting), ["b", "a"]);
    story.kill(story.last_call_of(&first).node);
    story.tick(5_000);
    assert_eq!(names(&story.table.scan().rank("", |_| true).waiting), ["a", "b"]);
}

#[test]
fn activity_counts_by_step_and_keeps_the_last_loss_of_a_lock_for_an_hour() {
    let mut story = Story::default();
    story.grants(0, acquire(ALICE, "db").ttl_ms(12_000));
    story.grants(0, acquire(ALICE, "other").ttl_ms(1_000));
    story.queues(5_000, acquire(BOB, "db").ttl_ms(1_000).wait_ms(20_000));
    story.tick(12_000);
    story.tick(13_000);
    let at = |ms| ActivityView::of(&story.table.event_history(), ClusterTime(ms), |name| name == "db");
    let soon = at(25_000);
    assert_eq!((&soon.grants[56..], &soon.waits[56..]), (&[0, 1, 1, 0][..], &[0, 1, 0, 0][..]));
    assert_eq!(soon.longest_wait_ms, 7_000);
    let later = at(3_000_000);
    assert_eq!((later.grants, later.losses_total), ([0; 60], 1));
    assert_eq!((later.losses[0].0.owner.as_str(), later.losses[0].1), ("bob", 2));
    assert_eq!(at(3_613_000).losses_total, 0);
}
