//! Tests of Redis locks mixed with HTTP holds, with and without a known fence.

use crate::checks::story::Story;
use crate::verdict::Check;

/// A history in which `r` acquires a Redis lock for one second. If `is_seen`, a read reveals its fence, 5.
fn taken(is_seen: bool) -> Story {
    let mut story = Story::default();
    story.takes_key("r", 100..105, 1_000).done();
    if is_seen {
        story.reads(106..108).sees(&[("r", 5)], &[]);
    }
    story
}

fn stories() -> [Story; 2] {
    [false, true].map(taken)
}

#[test]
fn redis_locks_and_native_locks_may_alternate() {
    for mut story in stories() {
        story.acquires("a", 1..5, 1_000).granted(1);
        story.takes_key("early", 10..15, 1_000).refused("held");
        story.releases("a", 90..110).released(1);
        story.extends("r", 500..505, 1_000).done();
        story.waits("b", 600..1_305, 100, 5_000).granted(6);
        story.deletes("r", 1_300..1_310).done();
        story.deletes("r", 1_320..1_325).refused("not_holder");
        story.takes_key("late", 1_400..1_405, 100).done();
        story.assert_clean();
        assert_eq!(story.verdict().counts.takes, 2);
    }
}

#[test]
fn a_native_grant_during_a_redis_lock_is_found() {
    for mut story in stories() {
        story.acquires("a", 500..505, 1_000).granted(6);
        story.assert_found(Check::OneHolder, "both");
    }
}

#[test]
fn a_redis_lock_during_any_native_hold_is_found() {
    for (mut exclusive, (mut shared, mut permit)) in
        stories().into_iter().zip(stories().into_iter().zip(stories()))
    {
        exclusive.acquires("a", 1..5, 1_000).granted(1);
        shared.reader("a", 1..5, 1_000).granted(1);
        permit.takes((1, 5), "a", 1..5, 1_000).granted(1);
        for story in [exclusive, shared, permit] {
            story.assert_found(Check::OneHolder, "both");
        }
    }
}

#[test]
fn two_concurrent_holders_of_a_redis_lock_are_found() {
    for mut story in stories() {
        story.extends("r", 900..905, 1_000).done();
        story.takes_key("other", 1_500..1_505, 1_000).done();
        story.assert_found(Check::OneHolder, "r and other");
    }
}

#[test]
fn a_delete_or_shorter_ttl_without_a_reply_may_have_ended_a_redis_lock() {
    for (mut deleted, mut shortened) in stories().into_iter().zip(stories()) {
        deleted.deletes("r", 200..210).unknown();
        shortened.extends("r", 200..210, 100).unknown();
        for mut story in [deleted, shortened] {
            story.acquires("a", 500..505, 1_000).granted(6);
            story.assert_clean();
        }
    }
}

#[test]
fn a_force_release_may_have_ended_a_redis_lock_unless_it_targets_another_fence() {
    for mut story in stories() {
        story.forces(200..210, 5).forced(5);
        story.acquires("a", 500..505, 1_000).granted(6);
        story.assert_clean();
    }
    for mut story in stories() {
        story.reads(1..5).sees(&[("old", 1)], &[]);
        story.forces(10..20, 1).unknown();
        story.acquires("a", 500..505, 1_000).granted(6);
        story.assert_found(Check::OneHolder, "both");
    }
}

#[test]
fn a_lost_redis_lock_is_found() {
    for (mut read, mut extended) in stories().into_iter().zip(stories()) {
        read.reads(500..505).sees(&[], &[]);
        read.assert_found(Check::NothingLost, "was told otherwise");
        extended.extends("r", 400..405, 1_000).refused("no_leader");
        extended.assert_clean();
        extended.extends("r", 500..505, 1_000).refused("not_holder");
        extended.assert_found(Check::NothingLost, "was told otherwise");
    }
}

#[test]
fn a_revived_redis_lock_is_found() {
    for (mut deleted, mut expired) in stories().into_iter().zip(stories()) {
        deleted.deletes("r", 200..205).done();
        expired.extends("r", 1_200..1_205, 1_000).refused("not_holder");
        for mut story in [deleted, expired] {
            story.extends("r", 1_300..1_305, 1_000).done();
            story.assert_found(Check::NoRevival, "is held again");
        }
    }
}

#[test]
fn a_redis_acquire_without_a_reply_may_take_effect_after_its_delete() {
    let mut story = Story::default();
    story.takes_key("r", 1..5, 1_000).unknown();
    story.deletes("r", 10..15).refused("not_holder");
    story.extends("r", 20..25, 1_000).done();
    story.assert_clean();
    story.reads(30..35).sees(&[("r", 1)], &[]);
    story.assert_clean();
}

#[test]
fn a_redis_lock_acquired_twice_may_have_two_fences() {
    let mut story = taken(true);
    story.deletes("r", 200..205).done();
    story.takes_key("r", 300..305, 1_000).done();
    story.reads(310..315).sees(&[("r", 6)], &[]);
    story.assert_clean();
}

#[test]
fn a_redis_acquire_with_an_extra_effect_is_found() {
    let mut story = taken(true);
    story.reads(1_200..1_205).sees(&[("r", 6)], &[]);
    story.assert_found(Check::OneEffect, "has fences 5 and 6");

    let mut story = Story::default();
    story.takes_key("r", 1..5, 1_000).refused("no_leader");
    story.acquires("a", 10..15, 1_000).held_by("r", 1);
    story.assert_found(Check::OneEffect, "a rejected Redis lock");
}

#[test]
fn the_json_verdict_reports_the_fence_of_a_redis_lock_as_take_fence() {
    let mut story = taken(true);
    story.reads(1_200..1_205).sees(&[("r", 6)], &[]);
    let json = serde_json::to_string(&story.verdict()).unwrap();
    assert!(json.contains(r#""take_fence":5"#), "{json}");
}

#[test]
fn a_redis_lock_with_a_known_fence_is_checked_for_fence_order_and_expiry() {
    let mut story = taken(true);
    story.healthy(0);
    story.at("other").acquires("a", 1..5, 1_000).granted(9);
    story.assert_found(Check::FenceOrder, "fence 5 was requested");
    story.extends("r", 2_500..2_505, 1_000).refused("not_holder");
    story.reads(2_200..2_205).sees(&[("r", 5)], &[]);
    story.assert_found(Check::NoLateExpiry, "fence 5");
}

#[test]
fn a_redis_lock_that_overtakes_a_waiter_is_found() {
    let mut story = Story::default();
    story.healthy(0);
    story.acquires("a", 5_000..5_005, 1_000).granted(1);
    story.waits("b", 5_010..5_305, 1_000, 5_000).granted(3);
    story.reads(5_020..5_025).sees(&[("a", 1)], &["b"]);
    story.releases("a", 5_100..5_105).released(1);
    story.takes_key("r", 5_200..5_205, 1_000).done();
    story.reads(5_210..5_215).sees(&[("r", 2)], &["b"]);
    story.deletes("r", 5_300..5_305).done();
    story.assert_found(Check::QueueOrder, "b waited ahead of r");
}
