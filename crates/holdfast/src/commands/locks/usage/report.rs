//! Prints the largest groups as tables or as JSON.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use serde::Serialize;
use serde_json::{Value, json};

use super::summary::{Counts, OwnerTally, Summary};
use crate::output::print::table;

const GROUPS_LISTED_MAX: usize = 10;

/// A heading, and the count that is shown under it.
type Column = (&'static str, fn(&Counts) -> u64);
const HOLDS: Column = ("HOLDS", |counts| counts.holds);
const WAITS: Column = ("WAITS", |counts| counts.waits);
const SESSIONS: Column = ("SESSIONS", |counts| counts.sessions);

pub(super) fn text(summary: &Summary) -> String {
    let columns: &[Column] =
        if summary.includes_sessions() { &[HOLDS, WAITS, SESSIONS] } else { &[HOLDS, WAITS] };
    let owners = summary.owners.largest().map(|(owner, tally)| (owner, &tally.counts));
    let totals: Vec<_> = columns
        .iter()
        .map(|(heading, count)| format!("{} {}", heading.to_lowercase(), count(&summary.total)))
        .collect();
    [
        section("OWNER", columns, &leaders(owners)),
        section("OWNER'S FIRST WORD", columns, &leaders(summary.owner_words.largest())),
        section("PREFIX", &[HOLDS, WAITS], &leaders(summary.prefixes.largest())),
        format!("total: {}", totals.join(", ")),
    ]
    .join("\n\n")
}

/// Unlike the text, this lists all owners, so that a script can free their locks.
pub(super) fn json(summary: &Summary) -> String {
    let word = |(word, Counts { holds, waits, sessions })| json!({"word": word, "holds": holds, "waits": waits, "sessions": sessions});
    let prefix =
        |(prefix, Counts { holds, waits, .. })| json!({"prefix": prefix, "holds": holds, "waits": waits});
    let report = Report {
        total: summary.total,
        unlisted_waits: summary.unlisted_waits,
        truncated: summary.is_truncated(),
        prefixes: leaders(summary.prefixes.largest()).into_iter().map(prefix).collect(),
        owner_words: leaders(summary.owner_words.largest()).into_iter().map(word).collect(),
        owners: summary.owners.largest().map(|(owner, tally)| Owner { owner, tally }).collect(),
    };
    serde_json::to_string(&report).expect("all keys are strings")
}

#[derive(Serialize)]
struct Report<'a> {
    total: Counts,
    unlisted_waits: u64,
    truncated: bool,
    prefixes: Vec<Value>,
    owner_words: Vec<Value>,
    owners: Vec<Owner<'a>>,
}

#[derive(Serialize)]
struct Owner<'a> {
    owner: &'a str,
    #[serde(flatten)]
    tally: &'a OwnerTally,
}

/// Keeps the largest groups of each column, in their original order, so that many holds cannot hide leaked sessions.
fn leaders<'a>(groups: impl Iterator<Item = (&'a str, &'a Counts)>) -> Vec<(&'a str, Counts)> {
    let groups: Vec<_> = groups.map(|(name, counts)| (name, *counts)).collect();
    let mut kept = BTreeSet::new();
    for (_, count) in [HOLDS, WAITS, SESSIONS] {
        let mut ranking: Vec<_> = (0..groups.len()).filter(|at| count(&groups[*at].1) > 0).collect();
        ranking.sort_by_key(|at| Reverse(count(&groups[*at].1)));
        kept.extend(ranking.into_iter().take(GROUPS_LISTED_MAX));
    }
    kept.into_iter().map(|at| groups[at]).collect()
}

fn section(heading: &str, columns: &[Column], groups: &[(&str, Counts)]) -> String {
    let mut rows = vec![columns.iter().map(|(title, _)| *title).chain([heading]).map(String::from).collect()];
    for &(name, counts) in groups {
        rows.push(columns.iter().map(|(_, count)| count(&counts).to_string()).chain([name.into()]).collect());
    }
    table(&rows)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn owners_with_many_holds_do_not_hide_the_owner_with_the_most_sessions() {
        let mut summary = Summary::default();
        for number in 10..30 {
            summary.owners.entry(&format!("pod-{number}")).counts.holds = number;
        }
        summary.add_session("web-1:7", "1".into());
        let text = text(&summary);
        assert!(
            text.starts_with("HOLDS  WAITS  SESSIONS  OWNER\n29     0      0         pod-29\n"),
            "{text}"
        );
        assert!(text.contains("pod-20\n0      0      1         web-1\n\n"), "{text}");
    }
}
