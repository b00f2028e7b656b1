//! The jobs of the GitHub workflow add up to the whole check.

use std::collections::BTreeSet;
use std::path::Path;

use crate::files;

#[test]
fn every_stage_runs_in_a_job() {
    let script = files::text(Path::new("scripts/test"));
    let all = script.split_once("readonly ALL=(").unwrap().1.split_once(')').unwrap().0;
    let workflow = files::text(Path::new(".github/workflows/ci.yml")).to_lowercase();
    let lists = workflow.lines().filter_map(|line| line.trim().strip_prefix("stages: "));
    let in_jobs: BTreeSet<_> = lists.flat_map(str::split_whitespace).collect();
    assert_eq!(in_jobs, all.split_whitespace().collect());
}
