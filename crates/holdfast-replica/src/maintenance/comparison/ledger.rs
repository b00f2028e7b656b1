//! Keeps this node's recent digests, and the results of comparing them with the other members' digests.

use std::collections::{BTreeMap, BTreeSet};

use crate::runtime::env::NodeId;

/// A node takes at most two digests in each period, so a peer can still be compared if it lags by several periods.
const DIGESTS_KEPT: usize = 8;

/// Digests by log index.
type ByIndex = BTreeMap<u64, u64>;

/// The digests and the results. `T` is the type of a timestamp.
pub(crate) struct Ledger<T> {
    own: ByIndex,
    /// The last comparison with each other member, if there was one.
    peers: BTreeMap<NodeId, Option<Compared<T>>>,
    /// What each node has reported at the recent indexes, and at those of unresolved mismatches.
    evidence: BTreeMap<u64, Evidence>,
    mismatches: u64,
}

#[derive(Clone, Copy)]
struct Compared<T> {
    index: u64,
    is_match: bool,
    at: T,
}

/// The digests at one index.
struct Evidence {
    own: u64,
    peers: BTreeMap<NodeId, u64>,
}

impl<T> Default for Ledger<T> {
    fn default() -> Self {
        Self { own: BTreeMap::new(), peers: BTreeMap::new(), evidence: BTreeMap::new(), mismatches: 0 }
    }
}

impl<T: Copy> Ledger<T> {
    /// Compares the digests of all other members with this node's. Returns the indexes of new mismatches.
    ///
    /// A member with no index in common keeps its last result. A node that is not listed has left the cluster.
    pub(super) fn compare(
        &mut self,
        members: &BTreeMap<NodeId, ByIndex>,
        applied_index: u64,
        now: T,
    ) -> BTreeSet<u64> {
        let mut found = BTreeSet::new();
        self.peers.retain(|node, _| members.contains_key(node));
        for (&node, digests) in members {
            let last = self.peers.entry(node).or_default();
            // While neither node has moved on, an old digest still describes its current state.
            let is_idle = digests.keys().next_back() == Some(&applied_index);
            for (&index, &digest) in digests.range(last.map_or(0, |last| last.index)..) {
                let Some(evidence) = self.evidence.get_mut(&index) else { continue };
                let is_new = evidence.peers.insert(node, digest) != Some(digest);
                let is_match = digest == evidence.own;
                if is_new || (is_idle && index == applied_index) {
                    *last = Some(Compared { index, is_match, at: now });
                }
                if is_new && !is_match {
                    self.mismatches += 1;
                    found.insert(index);
                }
            }
        }
        found
    }

    pub(super) fn record_own(&mut self, index: u64, digest: u64) {
        self.own.insert(index, digest);
        self.evidence.entry(index).or_insert_with(|| Evidence { own: digest, peers: BTreeMap::new() });
        if self.own.len() > DIGESTS_KEPT {
            self.own.pop_first();
        }
        let unresolved = self.unresolved();
        self.evidence.retain(|index, _| self.own.contains_key(index) || unresolved.contains(index));
    }

    pub(super) fn own(&self) -> &ByIndex {
        &self.own
    }

    pub(super) fn mismatches(&self) -> u64 {
        self.mismatches
    }

    pub(super) fn last_compared(&self) -> impl Iterator<Item = (NodeId, T)> {
        self.peers.iter().filter_map(|(node, last)| Some((*node, last.as_ref()?.at)))
    }

    pub(super) fn matches(&self) -> BTreeMap<NodeId, bool> {
        self.peers.iter().filter_map(|(node, last)| Some((*node, last.as_ref()?.is_match))).collect()
    }

    /// Describes the mismatches that no later match has cleared.
    pub(super) fn describe(&self, own_id: NodeId) -> Option<String> {
        let texts: Vec<_> =
            self.unresolved().into_iter().map(|index| self.describe_at(own_id, index)).collect();
        (!texts.is_empty()).then(|| texts.join("; "))
    }

    /// Says which nodes agree at the index of a mismatch.
    pub(super) fn describe_at(&self, own_id: NodeId, index: u64) -> String {
        let evidence = self.evidence.get(&index);
        let mut sides = BTreeMap::from([(evidence.map(|evidence| evidence.own), BTreeSet::from([own_id]))]);
        for node in self.peers.keys() {
            let digest = evidence.and_then(|evidence| evidence.peers.get(node).copied());
            sides.entry(digest).or_default().insert(*node);
        }
        let mut sides = Vec::from_iter(sides);
        sides.sort_by_key(|(digest, nodes)| (digest.is_none(), nodes.first().copied()));
        let sides: Vec<_> = sides.iter().map(|(digest, nodes)| describe_side(*digest, nodes)).collect();
        format!("the replicas differ at log index {index}: {}", sides.join(", "))
    }

    fn unresolved(&self) -> BTreeSet<u64> {
        self.peers.values().flatten().filter(|last| !last.is_match).map(|last| last.index).collect()
    }
}

fn describe_side(digest: Option<u64>, nodes: &BTreeSet<NodeId>) -> String {
    let ids = nodes.iter().map(NodeId::to_string).collect::<Vec<_>>().join(" and ");
    match (digest, nodes.len()) {
        (Some(digest), 1) => format!("node {ids} has digest {digest:016x}"),
        (Some(digest), _) => format!("nodes {ids} agree on digest {digest:016x}"),
        (None, 1) => format!("node {ids} was not compared"),
        (None, _) => format!("nodes {ids} were not compared"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const GOOD: u64 = 0xa;
    const BAD: u64 = 0xb;
    /// An applied index beyond all digests.
    const BUSY: u64 = 1_000;

    /// The ledger of node 1, with a good digest at each index.
    fn ledger(indexes: &[u64]) -> Ledger<u64> {
        let mut ledger = Ledger::default();
        indexes.iter().for_each(|index| ledger.record_own(*index, GOOD));
        ledger
    }

    /// The responses of nodes 2, 3 and so on.
    fn members(digests: &[&[(u64, u64)]]) -> BTreeMap<NodeId, ByIndex> {
        (2..).zip(digests).map(|(node, digests)| (node, digests.iter().copied().collect())).collect()
    }

    #[test]
    fn a_silent_or_lagging_peer_is_not_compared() {
        let mut ledger = ledger(&[10]);
        assert!(ledger.compare(&members(&[&[], &[(9, BAD), (11, BAD)]]), BUSY, 0).is_empty());
        assert_eq!((ledger.describe(1), ledger.mismatches(), ledger.last_compared().count()), (None, 0, 0));
    }

    #[test]
    fn a_mismatch_is_counted_once_and_says_which_nodes_agree() {
        let (mut ledger, members) = (ledger(&[10]), members(&[&[], &[(10, BAD)], &[(10, BAD)]]));
        assert_eq!(ledger.compare(&members, 10, 0), BTreeSet::from([10]));
        assert!(ledger.compare(&members, 10, 1).is_empty());
        assert_eq!(ledger.mismatches(), 2);
        assert_eq!(ledger.matches(), BTreeMap::from([(3, false), (4, false)]));
        assert_eq!(
            ledger.describe(1).unwrap(),
            "the replicas differ at log index 10: node 1 has digest 000000000000000a, nodes 3 and 4 agree on digest \
             000000000000000b, node 2 was not compared"
        );
    }

    #[test]
    fn a_later_match_or_a_removal_clears_a_mismatch_but_not_its_count() {
        for later in [members(&[&[(10, BAD), (20, GOOD)]]), members(&[&[(10, GOOD)]]), members(&[])] {
            let mut ledger = ledger(&[10, 20]);
            ledger.compare(&members(&[&[(10, BAD)]]), BUSY, 0);
            ledger.compare(&later, BUSY, 1);
            ledger.compare(&later, BUSY, 2);
            assert_eq!((ledger.describe(1), ledger.mismatches()), (None, 1), "{later:?}");
        }
    }

    #[test]
    fn neither_silence_nor_an_earlier_match_clears_a_mismatch() {
        let mut ledger = ledger(&[5, 10]);
        ledger.compare(&members(&[&[(10, BAD)], &[(10, GOOD)]]), BUSY, 0);
        let reported = ledger.describe(1).unwrap();
        ledger.compare(&members(&[&[(5, GOOD)], &[]]), BUSY, 1);
        for index in 11..100 {
            ledger.record_own(index, GOOD);
            ledger.compare(&members(&[&[], &[(index, GOOD)]]), BUSY, index);
        }
        assert_eq!(ledger.describe(1), Some(reported));
        assert_eq!((ledger.own.len(), ledger.evidence.len()), (DIGESTS_KEPT, DIGESTS_KEPT + 1));
    }

    #[test]
    fn a_repeated_comparison_is_fresh_only_while_both_nodes_are_idle() {
        let (idle, ahead) = (members(&[&[(10, GOOD)]]), members(&[&[(10, GOOD), (20, GOOD)]]));
        for (members, applied_index, compared_at) in [(&idle, 10, 1), (&idle, BUSY, 0), (&ahead, 10, 0)] {
            let mut ledger = ledger(&[10]);
            ledger.compare(members, applied_index, 0);
            ledger.compare(members, applied_index, 1);
            assert_eq!(Vec::from_iter(ledger.last_compared()), [(2, compared_at)]);
        }
    }
}
