//! Counts completed runs by prefix and by owner.
//!
//! The memory use is bounded, because the command may run in the container of a node that is short of memory.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use holdfast_api::latest::CompletedRun;
use holdfast_core::host_of;
use serde_json::{Value, json};

use crate::output::duration;
use crate::output::print::{row, table};

const RUNS_LISTED_MAX: usize = 100;
const GROUPS_LISTED_MAX: usize = 10;
const GROUPS_MAX: usize = 20_000;

/// The first runs under a prefix, and counts of all of them.
#[derive(Default)]
pub(super) struct Summary {
    parent: String,
    first: Vec<CompletedRun>,
    total: u64,
    prefixes: Groups,
    owners: Groups,
}

impl Summary {
    pub(super) fn under(prefix: &str) -> Self {
        Self { parent: prefix.into(), ..Self::default() }
    }

    pub(super) fn add(&mut self, run: CompletedRun) {
        self.total += 1;
        self.owners.add(host_of(&run.owner));
        let rest = run.name.strip_prefix(&self.parent).unwrap_or_default();
        if let Some(end) = rest.find(['/', ':', '-', '_', '.']) {
            self.prefixes.add(&run.name[..=self.parent.len() + end]);
        }
        if self.first.len() < RUNS_LISTED_MAX {
            self.first.push(run);
        }
    }

    pub(super) fn json(&self) -> String {
        let (prefixes, owners) = (self.prefixes.json("prefix"), self.owners.json("owner"));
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
                self.prefixes.text("PREFIX"),
                self.owners.text("OWNER")
            ),
        };
        format!("{}\n{groups}{}", table(&rows), count(self.total))
    }
}

pub(super) fn count(runs: u64) -> String {
    if runs == 1 { "1 completed run".into() } else { format!("{runs} completed runs") }
}

/// The number of runs in each group. Beyond [`GROUPS_MAX`] groups, the smaller half is forgotten, so a count can be too low.
#[derive(Default)]
struct Groups(BTreeMap<String, u64>);

impl Groups {
    fn add(&mut self, group: &str) {
        if let Some(runs) = self.0.get_mut(group) {
            *runs += 1;
            return;
        }
        if self.0.len() == GROUPS_MAX {
            self.0 = self.largest(GROUPS_MAX / 2).map(|(group, runs)| (group.to_owned(), runs)).collect();
        }
        self.0.insert(group.into(), 1);
    }

    fn largest(&self, limit: usize) -> impl Iterator<Item = (&str, u64)> {
        let mut groups: Vec<_> = self.0.iter().map(|(group, runs)| (group.as_str(), *runs)).collect();
        groups.sort_by_key(|(_, runs)| Reverse(*runs));
        groups.into_iter().take(limit)
    }

    fn json(&self, field: &str) -> Value {
        self.largest(GROUPS_LISTED_MAX).map(|(group, runs)| json!({field: group, "runs": runs})).collect()
    }

    fn text(&self, heading: &str) -> String {
        let mut rows = vec![row(["RUNS", heading])];
        rows.extend(self.largest(GROUPS_LISTED_MAX).map(|(group, runs)| row([&runs.to_string(), group])));
        table(&rows)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_largest_group_is_found_among_more_groups_than_are_kept() {
        let mut groups = Groups::default();
        for number in 0..2 * GROUPS_MAX {
            groups.add(&number.to_string());
            if number >= GROUPS_MAX {
                groups.add("leak");
            }
        }
        assert!(groups.0.len() <= GROUPS_MAX);
        assert_eq!(groups.largest(1).next(), Some(("leak", GROUPS_MAX as u64)));
    }
}
