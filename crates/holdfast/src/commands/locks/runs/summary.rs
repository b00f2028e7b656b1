//! Counts completed runs by prefix and by owner.

use holdfast_api::CompletedRun;
use holdfast_core::host_of;
use serde_json::{Value, json};

use crate::commands::locks::groups::{Groups, next_prefix};
use crate::output::duration;
use crate::output::print::{row, table};

const RUNS_LISTED_MAX: usize = 100;
const GROUPS_LISTED_MAX: usize = 10;
const GROUPS_MAX: usize = 20_000;

type RunGroups = Groups<u64, GROUPS_MAX>;

/// The first runs under a prefix, and counts of all of them.
#[derive(Default)]
pub(super) struct Summary {
    parent: String,
    first: Vec<CompletedRun>,
    total: u64,
    prefixes: RunGroups,
    owners: RunGroups,
}

impl Summary {
    pub(super) fn under(prefix: &str) -> Self {
        Self { parent: prefix.into(), ..Self::default() }
    }

    pub(super) fn add(&mut self, run: CompletedRun) {
        self.total += 1;
        *self.owners.entry(host_of(&run.owner)) += 1;
        if let Some(prefix) = next_prefix(&run.name, &self.parent) {
            *self.prefixes.entry(prefix) += 1;
        }
        if self.first.len() < RUNS_LISTED_MAX {
            self.first.push(run);
        }
    }

    pub(super) fn json(&self) -> String {
        let (prefixes, owners) = (groups_json(&self.prefixes, "prefix"), groups_json(&self.owners, "owner"));
        json!({"runs": self.first, "total": self.total, "prefixes": prefixes, "owners": owners}).to_string()
    }

    /// The text ends with the total. It includes the groups only if there are too many runs to list.
    pub(super) fn text(&self) -> String {
        let mut rows = vec![row(["NAME", "OWNER", "FENCE", "COMPLETED", "LEFT"])];
        rows.extend(self.first.iter().map(|run| {
            let (ago, left) = (duration::text(run.done_ms_ago) + " ago", duration::text(run.next_in_ms));
            row([&run.name, &run.owner, &run.fence.to_string(), &ago, &left])
        }));
        let groups = match self.total - self.first.len() as u64 {
            0 => String::new(),
            more => format!(
                "and {more} more\n\n{}\n\n{}\n\n",
                groups_text(&self.prefixes, "PREFIX"),
                groups_text(&self.owners, "OWNER")
            ),
        };
        format!("{}\n{groups}{}", table(&rows), count(self.total))
    }
}

pub(super) fn count(runs: u64) -> String {
    if runs == 1 { "1 completed run".into() } else { format!("{runs} completed runs") }
}

fn groups_json(groups: &RunGroups, field: &str) -> Value {
    groups
        .largest()
        .take(GROUPS_LISTED_MAX)
        .map(|(group, runs)| json!({field: group, "runs": runs}))
        .collect()
}

fn groups_text(groups: &RunGroups, heading: &str) -> String {
    let mut rows = vec![row(["RUNS", heading])];
    rows.extend(
        groups.largest().take(GROUPS_LISTED_MAX).map(|(group, runs)| row([&runs.to_string(), group])),
    );
    table(&rows)
}
