//! Corrections of the Unix time of the key space.

use holdfast_core::Op;
use holdfast_core::keys::{TIME_LEAD_MAX_MS, TimeLeft};

use crate::key_client::{key, restored, set, take, write};
use crate::scenario::Scenario;

fn at_epoch(unix_ms: u64) -> Scenario {
    let mut scenario = Scenario::at_version_4();
    scenario.leader_does(0, Op::SetEpoch { unix_ms }).unwrap();
    scenario
}

#[test]
fn a_lagging_unix_time_steps_forward_and_shortens_no_ttl() {
    let mut scenario = at_epoch(50_000);
    scenario.commits(0, 1, take(key("db"), "a", 1_000));
    scenario.leader_does(100, Op::SetEpoch { unix_ms: 58_000 }).unwrap();
    assert_eq!(scenario.draft().now_unix_ms(), 58_100);
    assert_eq!(scenario.draft().time_left(&key("db")), TimeLeft::Ms(900));
}

#[test]
fn a_unix_time_that_is_ahead_runs_at_half_speed_until_it_is_correct() {
    let mut scenario = at_epoch(51_000);
    scenario.leader_does(0, Op::SetEpoch { unix_ms: 50_000 }).unwrap();
    scenario.table = restored(&scenario.table);
    let ahead_ms = [0, 1_000, 2_000, 3_000].map(|ms| {
        scenario.tick(TIME_LEAD_MAX_MS + ms);
        scenario.draft().now_unix_ms() - (50_000 + TIME_LEAD_MAX_MS + ms)
    });
    assert_eq!(ahead_ms, [1_000, 500, 0, 0]);
}

#[test]
fn a_transaction_that_has_read_the_time_before_a_step_runs_again() {
    let mut scenario = at_epoch(50_000);
    let transaction = scenario.drafts(1, |draft| {
        let now = draft.now_unix_ms().to_string();
        write(draft, "k", set(&now)).unwrap();
    });
    scenario.leader_does(0, Op::SetEpoch { unix_ms: 58_000 }).unwrap();
    assert!(!scenario.proposes(0, &transaction));
}
