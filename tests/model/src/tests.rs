//! Compares the lock table with the model on random scripts.
//!
//! A failure prints the shrunk script and the results of table and model. `PROPTEST_CASES=100000` runs more cases.

mod coverage;
mod differential;
mod drafts;
mod edge_cases;
mod invariants;
mod queries;
mod replay;
mod script;

use proptest::test_runner::Config;

/// At least this many scripts, and more if the environment asks for them.
fn config(cases: u32) -> Config {
    let default = Config::default();
    Config {
        cases: default.cases.max(cases),
        failure_persistence: None,
        max_shrink_iters: 100_000,
        ..default
    }
}

proptest::proptest! {
    #![proptest_config(config(3_000))]

    /// Outcomes, events and views are those of the model, and no invariant is ever broken.
    #[test]
    fn the_table_matches_the_naive_model(script in script::strategies::scripts()) {
        differential::run(&script)?;
    }

    /// The same log gives the same digest on every replica, with or without a snapshot in between.
    #[test]
    fn a_replica_restored_from_a_snapshot_stays_identical_to_the_others(script in script::strategies::scripts()) {
        replay::run(&script, u64::MAX)?;
    }

    #[test]
    fn replicas_agree_while_deadlines_are_overdue(script in script::strategies::scripts(), expiries_max in 0..3_u64) {
        replay::run(&script, expiries_max)?;
    }
}
