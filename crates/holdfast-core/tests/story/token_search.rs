//! The locks of a token are found without their names.

use crate::action::{ALICE, BOB, acquire, key_of, release};
use crate::story::Story;

/// The names of Alice's holds, waits and last ends.
fn found(story: &Story) -> [String; 3] {
    let found = story.table.token_search().run(|lock| key_of(lock.as_str(), ALICE.name));
    [found.holds, found.waits, found.ended]
        .map(|attempts| attempts.iter().map(|attempt| attempt.lock.as_str()).collect())
}

#[test]
fn a_token_search_finds_holds_and_waits_or_else_the_latest_ended_attempts() {
    let mut story = Story::default();
    story.grants(0, acquire(BOB, "c"));
    assert_eq!(found(&story), ["", "", ""]);
    story.do_together(0, &["a", "b", "c"].map(|lock| acquire(ALICE, lock).wait_ms(9_000)));
    assert_eq!(found(&story), ["ab", "c", ""]);
    story.releases(10, release(ALICE, "a"));
    assert_eq!(found(&story), ["b", "c", ""]);
    story.do_together(20, &["b", "c"].map(|lock| release(ALICE, lock)));
    assert_eq!(found(&story), ["", "", "bc"]);
    story.tick(80_000);
    assert_eq!(found(&story), ["", "", ""]);
}
