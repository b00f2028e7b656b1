//! Runs the simulation with a set of seeds.

use holdfast_simulation::{Plan, Profile, Trace, simulate};

#[test]
fn the_same_seed_gives_the_same_trace_byte_for_byte() {
    let [first, second] = [simulate(&Plan::of(1, Profile::Mixed)), simulate(&Plan::of(1, Profile::Mixed))];
    assert!(first.trace.lines.len() > 1_000);
    assert_eq!(first.trace, second.trace);
}

#[test]
fn a_trace_can_be_cut_at_the_time_of_a_violation() {
    let lines = "     9.000000 two\nlines\n    10.000007 violation\n    10.000008 later\n";
    let trace = Trace { lines: lines.into(), ..Trace::default() };
    assert_eq!(trace.lines_until(10_000_007).last(), Some("    10.000007 violation"));
}

#[test]
fn seeds_of_the_mixed_profile_show_no_violation() {
    no_violation_in(Profile::Mixed);
}

#[test]
fn the_storage_profile_makes_fsyncs_fail() {
    let mut reports = (1..=20).map(|seed| simulate(&Plan::of(seed, Profile::Storage)));
    let report = reports.find(|report| report.coverage.contains_key("an fsync failed")).unwrap();
    assert_eq!(report.violations, []);
}

#[test]
fn seeds_of_the_operator_profile_show_no_violation() {
    no_violation_in(Profile::Operator);
}

#[test]
fn a_message_in_flight_while_all_disks_are_wiped_does_not_reach_the_new_cluster() {
    assert_eq!(simulate(&Plan::of(117_910_917_874_601, Profile::Operator)).violations, []);
}

#[test]
fn seeds_of_the_recovery_profile_show_no_violation() {
    no_violation_in(Profile::Recovery);
}

#[test]
fn seeds_of_the_keys_profile_show_no_violation() {
    no_violation_in(Profile::Keys);
}

#[test]
fn the_upstream_profile_covers_a_take_over_and_a_hand_back() {
    let mut reports = (1..=20).map(|seed| simulate(&Plan::of(seed, Profile::Upstream)));
    let switches = ["a take-over", "a hand-back"];
    let report =
        reports.find(|report| switches.iter().all(|what| report.coverage.contains_key(what))).unwrap();
    assert_eq!(report.violations, []);
}

#[test]
fn a_campaign_without_any_seed_does_not_pass() {
    for flag in ["--count", "--minutes", "--jobs"] {
        let output = std::process::Command::new(env!("CARGO_BIN_EXE_simulate")).args([flag, "0"]).output();
        assert_eq!(output.unwrap().status.code(), Some(64), "{flag}");
    }
}

fn no_violation_in(profile: Profile) {
    let (from, count) = (number("HOLDFAST_SEED", 1), number("HOLDFAST_SEEDS", 4));
    for seed in from..from + count {
        let report = simulate(&Plan::of(seed, profile));
        let (totals, violations) = (&report.totals, &report.violations);
        assert!(violations.is_empty(), "seed {seed}, {totals:?}: {violations:#?}");
    }
}

fn number(variable: &str, default: u64) -> u64 {
    std::env::var(variable).map_or(default, |text| text.parse().expect("a number"))
}
