//! The spans of hours and days that the manual promises, in an idle cluster and in a busy one.

use holdfast_core::{
    ClusterVersion, CommandOutput, Criteria, EVENTS_KEPT, Filter, HOUR_MS, MINUTE_MS, NameRange, Op,
    Rejection,
};

use crate::action::{ALICE, BOB, CAROL, acquire, force_release, open_session, release, renew, renew_session};
use crate::scenario::Scenario;

const DAY_MS: u64 = 24 * HOUR_MS;
const YEAR_MS: u64 = 366 * DAY_MS;
/// How many other holds come and go during a span. The higher number pushes all earlier events out of the table.
const OTHER_HOLDS: [u64; 2] = [2, EVENTS_KEPT as u64 / 2 + 400];

fn scenario() -> Scenario {
    let mut scenario = Scenario::at_version_4();
    scenario.leader_does(0, Op::RaiseVersion { to: ClusterVersion::FIFTH }).unwrap();
    scenario
}

/// Advances time to `until_ms`, with `holds` evenly spaced holds of new locks on the way.
fn pass(scenario: &mut Scenario, until_ms: u64, holds: u64) {
    let from_ms = scenario.table.now().0;
    for number in 0..holds {
        let at_ms = from_ms + (until_ms - from_ms) * number / holds;
        let name = format!("others/{at_ms}");
        let outcomes = scenario.do_together(at_ms, &[acquire(CAROL, &name), release(CAROL, &name)]);
        assert!(outcomes.iter().all(Result::is_ok), "{outcomes:?}");
    }
    scenario.tick(until_ms);
}

#[test]
fn a_lease_a_session_and_a_minimum_hold_last_a_day() {
    for holds in OTHER_HOLDS {
        let mut scenario = scenario();
        scenario.grants(0, acquire(ALICE, "lease").ttl_ms(DAY_MS));
        scenario.grants(0, acquire(ALICE, "minimum").min_hold_ms(DAY_MS));
        scenario.does(0, &release(ALICE, "minimum")).unwrap();
        let session = scenario.keeps(0, open_session(ALICE, DAY_MS)).id;
        scenario.grants(0, acquire(ALICE, "session").session(session));
        pass(&mut scenario, DAY_MS - 1, holds);
        assert_eq!(scenario.names(), ["lease", "minimum", "session"]);
        scenario.tick(DAY_MS);
        assert!(scenario.names().is_empty());
    }
}

#[test]
fn a_maximum_hold_and_a_period_last_366_days() {
    for holds in OTHER_HOLDS {
        let mut scenario = scenario();
        scenario.grants(0, acquire(ALICE, "maximum").ttl_ms(DAY_MS).max_hold_ms(YEAR_MS));
        scenario.grants(0, acquire(ALICE, "yearly").once_ms(YEAR_MS));
        scenario.does(0, &release(ALICE, "yearly").done()).unwrap();
        let renewals = 2 * 366;
        for renewal in 1..=renewals {
            let at_ms = YEAR_MS * renewal / renewals - 1;
            pass(&mut scenario, at_ms, holds.div_ceil(renewals));
            scenario.renews(at_ms, renew(ALICE, "maximum"));
        }
        let early = scenario.refuses(YEAR_MS - 1, acquire(BOB, "yearly").once_ms(YEAR_MS));
        assert!(matches!(early, Rejection::AlreadyDone { next_in_ms: 1, .. }), "{early:?}");
        scenario.grants(YEAR_MS, acquire(BOB, "yearly").once_ms(YEAR_MS));
        assert_eq!(scenario.holder("maximum"), None);
    }
}

#[test]
fn a_session_with_a_ttl_of_a_day_is_told_of_a_forced_hold_for_a_day() {
    for holds in OTHER_HOLDS {
        let mut scenario = scenario();
        let session = scenario.keeps(0, open_session(ALICE, DAY_MS)).id;
        let fence = scenario.grants(0, acquire(ALICE, "job").session(session)).fence;
        scenario.leader_does(0, force_release("job", fence)).unwrap();
        pass(&mut scenario, DAY_MS - 1, holds);
        let mut renewal = |at_ms| scenario.leader_does(at_ms, renew_session(ALICE, session)).unwrap();
        assert!(matches!(renewal(DAY_MS - 1), CommandOutput::SessionWithForced(..)));
        assert!(!matches!(renewal(DAY_MS + 1), CommandOutput::SessionWithForced(..)));
    }
}

#[test]
fn grants_refusals_and_losses_are_counted_for_an_hour() {
    for holds in OTHER_HOLDS {
        let mut scenario = scenario();
        scenario.grants(0, acquire(ALICE, "jobs/lost").ttl_ms(1_000));
        scenario.refuses(0, acquire(BOB, "jobs/lost"));
        let counts = |scenario: &Scenario, prefix: &str| {
            let filter = Filter::new(vec![NameRange::Prefix(prefix.into())], Criteria::default());
            let scan = scenario.table.scan(scenario.table.now());
            let total = scan.timeline(&filter, MINUTE_MS).total();
            [total.grants, total.refusals, total.losses, scan.losses(&filter).locks]
        };
        pass(&mut scenario, HOUR_MS - 1, holds);
        assert_eq!(counts(&scenario, ""), [1 + holds, 1, 1, 1]);
        assert_eq!(counts(&scenario, "jobs/"), [1; 4]);
        scenario.tick(HOUR_MS + 1_000);
        assert_eq!(counts(&scenario, "jobs/"), [0; 4]);
    }
}
