//! The GitHub workflows run every stage of `scripts/test`.

use std::collections::BTreeSet;
use std::path::Path;

use crate::files;

/// The words of an array in `scripts/test`.
fn array<'a>(script: &'a str, name: &str) -> BTreeSet<&'a str> {
    let rest = script.split_once(&format!("readonly {name}=(")).unwrap().1;
    rest.split_once(')').unwrap().0.split_whitespace().collect()
}

#[test]
fn every_stage_runs_in_a_job() {
    let script = files::text(Path::new("scripts/test"));
    let workflow = files::text(Path::new(".github/workflows/ci.yml")).to_lowercase();
    let lists = workflow.lines().filter_map(|line| line.trim().strip_prefix("stages: "));
    let in_jobs: BTreeSet<_> = lists.flat_map(str::split_whitespace).collect();
    assert_eq!(in_jobs, array(&script, "ALL"));
}

#[test]
fn the_release_check_leaves_out_no_test() {
    let script = files::text(Path::new("scripts/test"));
    let checked = &array(&script, "ALL") | &array(&script, "RELEASE");
    let stages = script.lines().filter_map(|line| Some(line.strip_prefix("stage_")?.split_once('(')?.0));
    let left_out: Vec<_> = stages.filter(|stage| !checked.contains(stage)).collect();
    assert_eq!(left_out, ["install", "quick", "docs"], "the stage tests includes quick and docs");
}
