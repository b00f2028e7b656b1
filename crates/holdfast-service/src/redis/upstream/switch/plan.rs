//! Compares the two stores for a hand-back, and lists the required writes and any conflicts.

use std::collections::{BTreeMap, BTreeSet};

use holdfast_api::HandBackRequest;
use holdfast_core::keys::{Blob, Draft, Key};
use holdfast_core::upstream::Originals;

use super::advice::patterns_for;
use super::groups::Groups;
use super::merge::{Case, Decision, KeyHistory, Obstacle};
use crate::redis::upstream::server::{
    Content, Fault, Link, Patterns, Receipts, RemoteKey, Replacement, printable,
};

/// The maximum number of keys that an error lists per obstacle.
const NAMED_MAX: usize = 20;
/// The maximum number of further keys that are summarised as patterns.
const SUMMARISED_MAX: usize = 10_000;
/// The owner of locks copied by a take-over.
const COPIED_OWNER: &str = "redis@upstream";

/// The inputs to a hand-back plan, apart from the upstream's current keys.
pub(super) struct Comparison {
    pub(super) draft: Draft,
    pub(super) originals: Originals,
    pub(super) receipts: Receipts,
    pub(super) patterns: Patterns,
}

#[derive(Default)]
pub(super) struct Plan {
    pub(super) replacements: Vec<Replacement>,
    pub(super) groups: Groups,
    /// How many of the cluster's keys the upstream has afterwards.
    pub(super) keys: u64,
    refused: BTreeMap<Obstacle, Vec<RemoteKey>>,
}

impl Comparison {
    /// The keys that the cluster has, and those that it is known to have deleted.
    pub(super) fn keys(&self) -> BTreeSet<RemoteKey> {
        let changed = self.originals.iter().filter(|(_, original)| original.is_changed).map(|(key, _)| key);
        self.draft
            .stored_keys()
            .chain(changed)
            .map(RemoteKey::of)
            .chain(self.receipts.keys().cloned())
            .collect()
    }

    /// Lists the cluster's keys that clients have created or changed since the take-over.
    pub(super) fn used_keys(&self) -> impl Iterator<Item = &Key> {
        self.draft
            .stored_keys()
            .filter(|key| self.originals.get(*key).is_none_or(|original| original.is_changed))
    }

    /// Reads these sorted keys at the upstream, and decides about each.
    pub(super) async fn plan(
        &self,
        link: &mut Link,
        mut keys: &[RemoteKey],
        request: &HandBackRequest,
    ) -> Result<Plan, Fault> {
        let record = self.draft.upstream().extras.record.as_ref();
        let is_other_server = record.is_some_and(|record| record.server != link.identity.id);
        let mut plan = Plan::default();
        while !keys.is_empty() {
            let unread = keys;
            let read = link.read_next(&mut keys).await;
            let found = match read {
                Ok(found) => BTreeMap::from_iter(found),
                Err(fault) => return Err(name_forbidden_key(link, unread, fault).await),
            };
            let now_unix_ms = link.unix_ms().await?;
            for remote in &unread[..unread.len() - keys.len()] {
                // A key outside the cluster's limits cannot have been changed by the cluster.
                let Some(key) = remote.in_cluster() else { continue };
                let own =
                    self.draft.stored(&key).map(|(value, ttl_ms)| Content::of(value, ttl_ms, now_unix_ms));
                let case = Case {
                    history: self.history_of(remote, &key),
                    own: own.as_ref(),
                    theirs: found.get(remote),
                    is_hold: self.draft.taker(&key).is_some()
                        && own.as_ref().is_some_and(|own| own.ttl_ms.is_some()),
                    is_copied: self
                        .draft
                        .taker(&key)
                        .is_some_and(|(owner, ..)| owner.as_str() == COPIED_OWNER),
                    now_unix_ms,
                    is_other_server,
                    has_record: record.is_some(),
                    request,
                };
                plan.add(remote, &case);
            }
        }
        Ok(plan)
    }

    fn history_of(&self, remote: &RemoteKey, key: &Key) -> KeyHistory {
        let state = self.draft.upstream();
        match (self.originals.get(key), self.receipts.get(remote)) {
            (Some(original), _) if !original.is_changed => KeyHistory::Unchanged(original.fingerprint),
            (_, Some(written)) => KeyHistory::Changed(*written),
            (Some(original), None) => KeyHistory::Changed(Some(original.fingerprint)),
            (None, None) if !self.patterns.cover(remote.db, &remote.name) => KeyHistory::NotTakenOver,
            (None, None) if state.extras.record.is_some() => KeyHistory::Changed(None),
            (None, None) => KeyHistory::Unknown {
                is_direct_write: state.traffic.direct_writes.contains(&(remote.db, Blob::new(&remote.name))),
            },
        }
    }
}

impl Plan {
    pub(super) fn obstacles(&self) -> impl Iterator<Item = String> {
        self.refused.iter().map(|(obstacle, keys)| describe(*obstacle, &list(keys)))
    }

    fn add(&mut self, key: &RemoteKey, case: &Case<'_>) {
        let Some(content) = case.theirs.or(case.own) else { return };
        let decision = case.decide();
        let action = match (decision, case.own, case.theirs) {
            (Decision::Refuse(obstacle), ..) => {
                return self.refused.entry(obstacle).or_default().push(key.clone());
            }
            (Decision::Leave, _, Some(_)) => "leave",
            (Decision::Leave, _, None) => "drop",
            (Decision::Replace, None, _) => "delete",
            (Decision::Replace, Some(_), None) => "create",
            (Decision::Replace, Some(_), Some(_)) => "overwrite",
        };
        self.groups.add(action, key, content);
        if decision == Decision::Replace {
            self.replacements.push(Replacement::new(key.clone(), case.theirs, case.own.cloned()));
        }
        self.keys +=
            u64::from(case.own.is_some() && (case.theirs.is_some() || decision == Decision::Replace));
    }
}

/// Finds the key that caused a script's `NOPERM` error, because Redis does not always report it.
async fn name_forbidden_key(link: &mut Link, keys: &[RemoteKey], fault: Fault) -> Fault {
    if !is_forbidden(&fault) {
        return fault;
    }
    for key in keys {
        let mut one = std::slice::from_ref(key);
        match link.read_next(&mut one).await {
            Ok(_) => {}
            Err(refusal) if is_forbidden(&refusal) => {
                return Fault::Unusable(format!(
                    "{refusal}. The hand-back needs the key {}. Use ACL SETUSER to grant the nodes' user \
                     access to that key, or to ~*",
                    list(std::slice::from_ref(key))
                ));
            }
            Err(other) => return other,
        }
    }
    fault
}

fn is_forbidden(fault: &Fault) -> bool {
    matches!(fault, Fault::Refused { line, .. } if line.starts_with("NOPERM"))
}

fn describe(obstacle: Obstacle, keys: &str) -> String {
    match obstacle {
        Obstacle::ChangedInBoth => format!(
            "both stores have changed these keys since the take-over: {keys}. Give each the same value in both stores, or \
             delete it in both"
        ),
        Obstacle::NumberChangedInBoth => format!(
            "both stores have changed these numbers since the take-over: {keys}. SET each stock, semaphore or other \
             quantity to its correct value in both stores. If only fence counters remain, add --overwrite, which keeps \
             the higher number"
        ),
        Obstacle::NotTakenOver => {
            format!(
                "both stores have keys that were not taken over: {keys}. Delete them in one of the stores. \
                 If they all belong to locks, you can add --overwrite instead"
            )
        }
        Obstacle::Missing => format!(
            "the old Redis is missing keys that the cluster has: {keys}. If Redis has lost or evicted them, \
             add `--missing write`. If clients have deleted them, add `--missing drop`"
        ),
        Obstacle::ChangedAndMissing => format!(
            "the old Redis is missing keys that the cluster has and may have changed: {keys}. If a client \
             deleted a key at Redis, DEL it at the Redis port too. Add `--missing write` for the others"
        ),
        Obstacle::MayBeStale => format!(
            "the old Redis has restarted or failed over, and these keys have a lower number, another holder \
             or a shorter TTL there than at the take-over: {keys}. If it has lost writes, copy each key's \
             value and TTL from the cluster to Redis. Otherwise, copy them from Redis to the cluster"
        ),
        Obstacle::DiffersAtNewServer => format!(
            "the new Redis has different values for these keys: {keys}. If it has the data of the previous \
             server, as after a failover, add `--missing drop`. To discard its values, add --overwrite"
        ),
        Obstacle::WouldLower => format!(
            "these numbers would decrease at Redis, and no record shows which store has changed them: \
             {keys}. SET each fence counter at the Redis port to its value at the old Redis. If the others \
             can safely decrease, add --overwrite"
        ),
        Obstacle::WouldOverwrite => format!(
            "these keys would be overwritten at Redis, and no record shows which store has changed them: {keys}. If they \
             all belong to locks, add --overwrite"
        ),
        Obstacle::WouldDelete => format!(
            "these keys would be deleted at Redis, and no record shows whether the cluster ever had them: {keys}. If they \
             all belong to locks, add --overwrite"
        ),
    }
}

/// Lists the first keys and summarises the rest as patterns, so that a data key stands out among many lock keys.
pub(super) fn list(keys: &[RemoteKey]) -> String {
    let (first, others) = keys.split_at(keys.len().min(NAMED_MAX));
    let named = Vec::from_iter(first.iter().map(|key| quoted(key.db, &printable(&key.name)))).join(", ");
    match others.len() {
        0 => named,
        count @ ..=SUMMARISED_MAX => format!("{named} and {count} more, which match {}", summary(others)),
        count => format!("{named} and {count} more"),
    }
}

fn summary(keys: &[RemoteKey]) -> String {
    let mut patterns = Vec::new();
    for of_db in keys.chunk_by(|a, b| a.db == b.db) {
        let names = Vec::from_iter(of_db.iter().map(|key| Blob::new(&key.name)));
        patterns.extend(patterns_for(&names).iter().map(|pattern| quoted(of_db[0].db, pattern)));
    }
    let rest = if patterns.len() > NAMED_MAX { " and other patterns" } else { "" };
    patterns.truncate(NAMED_MAX);
    patterns.join(", ") + rest
}

fn quoted(db: u32, name: &str) -> String {
    if db == 0 { format!("\"{name}\"") } else { format!("\"{name}\" in database {db}") }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_truncated_key_list_groups_similar_keys_and_shows_the_others() {
        let fences = (100..600).map(|order| (0, format!("order:{order}:fence")));
        let keys = fences.chain([(0, "order:99".into()), (1, "order:7".into())]);
        let text = list(&Vec::from_iter(keys.map(|(db, name)| RemoteKey { db, name: name.into() })));
        let end = r#""order:119:fence" and 482 more, which match "order:*:fence", "order:99", "order:7" in database 1"#;
        assert!(text.ends_with(end), "{text}");
    }
}
