//! Checks that the random scripts reach the cases that they are meant to test.
//!
//! Run with `--nocapture` to see how often each combination of command and outcome occurs.

use std::collections::BTreeMap;
use std::fmt::Debug;

use holdfast_core::{Batch, ClusterVersion, CommandOutput, LockTable, Op, Outcome, Rejection, VersionRange};

use crate::rules::Model;
use crate::tests::script::Script;
use crate::tests::script::strategies::seeded_scripts;

const SCRIPTS: usize = 500;
const OCCURRENCES_MIN: u64 = 10;
/// Combinations that independent random commands almost never produce.
const HARD_TO_REACH: &[&str] = &[
    "AcquireMany while waiting: Queued",
    "Acquire: AlreadyDone",
    "Acquire: Deadlock",
    "AcquireMany: Deadlock",
    "ClearRun: Done",
    "HandOver: Released",
    "RenewSession: SessionWithForced",
    "Unclaim: Done",
];

#[test]
#[allow(clippy::print_stdout, reason = "the counts show where the scripts have gaps")]
fn the_scripts_reach_rare_outcomes_and_mostly_run_at_the_newest_version() {
    let mut counts = BTreeMap::<String, u64>::new();
    let (mut entries, mut at_newest) = (0, 0);
    for script in seeded_scripts().take(SCRIPTS) {
        let (_, mut model) = script.start();
        for step in &script.steps {
            entries += 1;
            at_newest += u64::from(model.version == VersionRange::SUPPORTED.newest);
            let Batch { now, ops } = step.batch(&model);
            model.apply(&Batch { now, ops: Vec::new() });
            for op in &ops {
                let command = command_kind(op.without_caller(), &model);
                *counts.entry(format!("{command}: {}", outcome_kind(&model.run(op)))).or_default() += 1;
            }
        }
    }
    counts.iter().for_each(|(combination, count)| println!("{count:>6} {combination}"));
    println!("{at_newest} of {entries} entries ran at the newest version");
    assert!(at_newest > entries / 2);
    for combination in HARD_TO_REACH {
        assert!(counts.get(*combination) >= Some(&OCCURRENCES_MIN), "too rare: {combination}");
    }
}

/// At version 5, the retry of a waiting multi-lock request leaves `head_blocked` stale.
#[test]
fn the_scripts_find_the_stale_index_of_version_5() {
    let stale_field = |script: Script| {
        let (_, mut model) = script.start();
        let mut table = LockTable::default().at_version(ClusterVersion::FIFTH);
        script.steps.iter().find_map(|step| {
            let mut batch = step.batch(&model);
            batch.ops.retain(|op| {
                op.since() <= table.version() && !matches!(op.without_caller(), Op::RaiseVersion { .. })
            });
            model.apply(&batch);
            table.apply(&batch);
            Some(table.check_derived_state().err()?.field)
        })
    };
    assert_eq!(seeded_scripts().take(SCRIPTS).find_map(stale_field), Some("head_blocked"));
}

/// The name of the command. A retried acquire takes another path through the rules, so it counts separately.
fn command_kind(op: &Op, model: &Model) -> String {
    let retried = match op {
        Op::AcquireMany(new) => {
            model.choose(0, |part| part.many == Some(new.key) && part.deadline().is_some())
        }
        _ => op.acquire().and_then(|new| model.find_live(&new.key)),
    };
    let name = if op.acquire().is_some() { "Acquire".to_owned() } else { variant(op) };
    match retried {
        Some(at) if model.attempts[at].holds() => format!("{name} while holding"),
        Some(_) => format!("{name} while waiting"),
        None => name,
    }
}

fn outcome_kind(outcome: &Outcome) -> String {
    match outcome {
        Ok(output) if output.is_duplicate() => "Duplicate".to_owned(),
        Ok(CommandOutput::Transacted(verdict)) => variant(verdict),
        Ok(output) => variant(output),
        Err(Rejection::Of { why, .. }) => variant(why),
        Err(rejection) => variant(rejection),
    }
}

fn variant(value: &impl Debug) -> String {
    format!("{value:?}").chars().take_while(char::is_ascii_alphabetic).collect()
}
