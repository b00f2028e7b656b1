//! Safety checks for a take-over. Each failure reports its cause and a remedy.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use holdfast_core::keys::Draft;
use holdfast_core::upstream::Traffic;
use tokio::time::{Instant, sleep};

use super::advice::patterns_for;
use crate::redis::upstream::node::{EXPLAIN, OBSERVE, Upstream};
use crate::redis::upstream::server::{Evidence, Fault, Patterns, Watcher, Write, name_some};

const CHECK_INTERVAL: Duration = Duration::from_millis(5);
/// How long to wait for commands that were already in flight when the members started recording.
const SETTLING: Duration = Duration::from_millis(200);
/// How long members keep recording after the observation ends.
const RECORDING_MARGIN: Duration = Duration::from_secs(10);
/// How many times to query the members about a write. A member only records a write once the upstream has replied.
const EXPLANATION_ROUNDS: usize = 5;
const WRITES_PER_QUERY: usize = 500;
const PATTERNS_NAMED_MAX: usize = 10;

pub(super) fn unsupported(traffic: &Traffic) -> Option<String> {
    let used = Vec::from_iter(traffic.unsupported.iter().cloned()).join("; ");
    (!used.is_empty()).then(|| {
        format!(
            "clients have used features that the Redis port does not support: {used}. Update those clients, \
         then run `holdfast redis forget`"
        )
    })
}

pub(super) fn unmatched(traffic: &Traffic, patterns: &Patterns) -> Option<String> {
    let names = traffic.names.iter().filter(|name| !patterns.matches(name));
    let advised = patterns_for(names.clone());
    let flags: String =
        advised.iter().take(PATTERNS_NAMED_MAX).map(|glob| format!(" --match '{glob}'")).collect();
    Some(format!(
        "some forwarded keys match no pattern: {}. If they belong to locks, add{flags}. Otherwise, access \
         them over a separate connection directly to Redis, and run `holdfast redis forget`",
        name_some(names)?
    ))
}

pub(super) fn other_databases(used: &BTreeSet<u8>, patterns: &Patterns) -> Option<String> {
    let others = used.difference(patterns.databases.as_ref()?);
    let flags = Vec::from_iter(others.map(|db| format!("--db {db}"))).join(" ");
    (!flags.is_empty()).then(|| {
        format!(
            "some forwarded keys are in other databases. If they belong to locks, add {flags}. Otherwise, \
             access them over a separate connection directly to Redis, and run `holdfast redis forget`"
        )
    })
}

/// Reports matching names that are in use over HTTP. Such a lock blocks a key in the cluster, but not at the
/// upstream. The pattern `*` only counts for names that exist as keys.
pub(super) fn held_over_http(
    draft: &Draft,
    patterns: &Patterns,
    is_key: impl Fn(&[u8]) -> bool,
) -> Option<String> {
    let mut narrow = patterns.clone();
    narrow.globs.retain(|glob| glob != "*");
    let names = draft.all_locks_in_use().map(|name| name.as_str().as_bytes());
    let held = name_some(names.filter(|name| narrow.cover(0, name) || is_key(name)))?;
    Some(format!(
        "these names are held or waited for over HTTP: {held}. Retry the command when they are free"
    ))
}

pub(super) fn written_directly(writes: impl IntoIterator<Item = Write>) -> Option<String> {
    let names: BTreeSet<_> = writes.into_iter().map(|write| write.name).collect();
    Some(format!(
        "keys are still being written at the old Redis directly, without passing through a node: {}. If \
         they are locks, a client may still have the old address, and CLIENT LIST at Redis shows where it \
         runs. If they are data, use narrower patterns. If a script at the Redis port derives their names, \
         add `--observe 0s`",
        name_some(names)?
    ))
}

impl Upstream {
    /// Watches for this long, and returns the writes that no member has forwarded.
    pub(super) async fn foreign_writes(
        &self,
        watcher: &mut Watcher,
        span: Duration,
        silent: &mut BTreeSet<u64>,
    ) -> Result<Vec<Write>, Fault> {
        self.ask(OBSERVE, span + RECORDING_MARGIN, silent).await;
        sleep(SETTLING).await;
        watcher.new_writes().await?;
        let begun = Instant::now();
        let mut seen = BTreeSet::new();
        let mut reports: BTreeMap<Vec<u8>, u64> = BTreeMap::new();
        while begun.elapsed() < span {
            sleep(CHECK_INTERVAL).await;
            for write in watcher.new_writes().await? {
                match write.evidence {
                    Evidence::Reports(count) => *reports.entry(write.name).or_default() += count,
                    Evidence::Value { .. } | Evidence::Deleted => seen.extend([write]),
                }
            }
        }
        seen.extend(
            reports.into_iter().map(|(name, count)| Write { name, evidence: Evidence::Reports(count) }),
        );
        let mut unexplained = Vec::from_iter(seen);
        for _ in 0..EXPLANATION_ROUNDS {
            unexplained = self.not_forwarded(&unexplained, silent).await;
            if unexplained.is_empty() {
                break;
            }
            sleep(SETTLING).await;
        }
        Ok(unexplained)
    }

    async fn not_forwarded(&self, writes: &[Write], silent: &mut BTreeSet<u64>) -> Vec<Write> {
        let mut rest = Vec::new();
        for writes in writes.chunks(WRITES_PER_QUERY) {
            let replies = self.ask(EXPLAIN, writes.to_vec(), silent).await;
            for (at, write) in writes.iter().enumerate() {
                let own = replies
                    .values()
                    .filter_map(|counts| counts.get(at).copied())
                    .fold(0, u64::saturating_add);
                let seen = if let Evidence::Reports(count) = write.evidence { count } else { 1 };
                if own < seen {
                    rest.push(write.clone());
                }
            }
        }
        rest
    }
}
