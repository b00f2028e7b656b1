//! Derives from the journal which waiters are certainly present.

use std::collections::BTreeMap;

use holdfast_core::{AttemptKey, NODE_HEARTBEAT_MS, Op, Origin};

use super::attempts::{Asked, wanted};
use super::session_leases::SessionLeases;
use crate::journal::Entry;

/// The nodes with a valid heartbeat.
#[derive(Debug, Default)]
pub(super) struct Presence {
    /// Each node's boot, and when its heartbeat expires.
    words: BTreeMap<u64, (u32, u64)>,
    /// Waiters of an ended session are absent.
    leases: SessionLeases,
}

/// Nodes and attempts whose presence may change within the entry.
#[derive(Debug, Default)]
pub(super) struct Unsettled {
    nodes: Vec<u64>,
    keys: Vec<AttemptKey>,
}

impl Unsettled {
    pub(super) fn has(&self, key: &AttemptKey) -> bool {
        self.keys.contains(key)
    }
}

impl Presence {
    pub(super) fn unsettled(&self, entry: &Entry, asked: &Asked<'_>) -> Unsettled {
        let unclaims = entry.ops.iter().any(|op| matches!(op, Op::Unclaim { .. }));
        let mut nodes: Vec<u64> = if unclaims { self.words.keys().copied().collect() } else { Vec::new() };
        let over = self.leases.over_at(entry).map(|(session, _)| session);
        let ended = entry.ops.iter().filter_map(|op| match op {
            Op::EndSession(session) => Some(session.id),
            _ => None,
        });
        let mut keys: Vec<_> = over.chain(ended).flat_map(|session| asked.kept_by(session)).collect();
        for op in &entry.ops {
            for wanted in wanted(op) {
                keys.push(wanted.key);
                nodes.extend(
                    self.is_other_boot(wanted.origin.node, wanted.origin.boot).then_some(wanted.origin.node),
                );
            }
            match op {
                Op::Abandon { key, .. } => keys.extend(given_up(key, asked)),
                Op::NodeHeartbeat { node, boot } => {
                    nodes.extend(self.is_other_boot(*node, *boot).then_some(*node));
                }
                _ => {}
            }
        }
        Unsettled { nodes, keys }
    }

    fn is_other_boot(&self, node: u64, boot: u32) -> bool {
        self.words.get(&node).is_some_and(|(known, _)| *known != boot)
    }

    /// Whether a valid node heartbeat covers this origin.
    pub(super) fn is_present(&self, origin: &Origin, now_ms: u64, unsettled: &Unsettled) -> bool {
        let word = self.words.get(&origin.node);
        word.is_some_and(|(boot, until)| *boot == origin.boot && *until > now_ms)
            && !unsettled.nodes.contains(&origin.node)
    }

    /// Updates the heartbeats from an entry. `waits` says which attempts wait after it.
    pub(super) fn learn(&mut self, entry: &Entry, waits: impl Fn(&AttemptKey) -> bool) {
        self.leases.learn(entry);
        let until = entry.cluster_ms + NODE_HEARTBEAT_MS;
        for op in &entry.ops {
            for wanted in wanted(op) {
                let Origin { node, boot, .. } = wanted.origin;
                if self.is_other_boot(node, boot) {
                    self.heartbeat(node, boot, 0); // The earlier boot's waiters are absent now.
                }
                // One that holds the lock by now makes no waiter present.
                if waits(&wanted.key) {
                    self.heartbeat(node, boot, until);
                }
            }
            match op {
                Op::NodeHeartbeat { node, boot } => self.heartbeat(*node, *boot, until),
                // The node is unknown, so all heartbeats count as expired. Earlier boots stay ended.
                Op::Unclaim { .. } => self.words.values_mut().for_each(|(_, until)| *until = 0),
                _ => {}
            }
        }
    }

    fn heartbeat(&mut self, node: u64, boot: u32, until: u64) {
        let known = self.words.entry(node).or_default();
        if boot >= known.0 {
            *known = (boot, until);
        }
    }
}

/// The attempts at single locks that are given up with one.
pub(super) fn given_up(key: &AttemptKey, asked: &Asked<'_>) -> Vec<AttemptKey> {
    match asked.whole_of(key) {
        Some(whole) => asked.parts(&whole, None),
        None => vec![*key],
    }
}

#[cfg(test)]
mod tests {
    use holdfast_core::{Answer, Fence};

    use super::super::sample::{acquire, journal, lock_of, origin, origin_of_start};
    use super::*;

    #[test]
    fn a_call_of_an_earlier_boot_makes_no_waiter_present() {
        let done = |op| (op, Ok(Answer::Done));
        let heartbeat = || done(Op::NodeHeartbeat { node: 1, boot: 2 });
        let unclaim = done(Op::Unclaim { lock: lock_of(1), fence: Fence(1) });
        let late = done(acquire(1, 1, 1_000, 9_000));
        let rows = [heartbeat(), unclaim, late, heartbeat()];
        let entries = journal((0..).zip(rows).map(|(at, op)| (at, vec![op], vec![])).collect()).entries;
        let mut presence = Presence::default();
        let is_present = |presence: &Presence| {
            [origin(1), origin_of_start(2)]
                .map(|origin| presence.is_present(&origin, 10, &Unsettled::default()))
        };
        let spoken = entries.values().map(|entry| {
            presence.learn(entry, |_| true);
            is_present(&presence)
        });
        let spoken: Vec<_> = spoken.collect();
        assert_eq!(spoken, [[false, true], [false, false], [false, false], [false, true]]);
    }
}
