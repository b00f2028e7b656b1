//! The locks of a token are found without their names.

use crate::action::{ALICE, BOB, acquire, key_of, release};
use crate::scenario::Scenario;

/// The names of Alice's holds, waits and last ends.
fn found(scenario: &Scenario) -> [String; 3] {
    let found = scenario.table.token_search().run(|lock| key_of(lock.as_str(), ALICE.name));
    [found.holds, found.waits, found.ended]
        .map(|attempts| attempts.iter().map(|attempt| attempt.lock.as_str()).collect())
}

#[test]
fn a_token_search_finds_holds_and_waits_or_else_the_latest_ended_attempts() {
    let mut scenario = Scenario::default();
    scenario.grants(0, acquire(BOB, "c"));
    assert_eq!(found(&scenario), ["", "", ""]);
    scenario.do_together(0, &["a", "b", "c"].map(|lock| acquire(ALICE, lock).wait_ms(9_000)));
    assert_eq!(found(&scenario), ["ab", "c", ""]);
    scenario.releases(10, release(ALICE, "a"));
    assert_eq!(found(&scenario), ["b", "c", ""]);
    scenario.do_together(20, &["b", "c"].map(|lock| release(ALICE, lock)));
    assert_eq!(found(&scenario), ["", "", "bc"]);
    scenario.tick(80_000);
    assert_eq!(found(&scenario), ["", "", ""]);
}
