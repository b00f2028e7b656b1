//! A set of broken one-way links, and the majorities that it leaves fully connected.

use std::collections::BTreeSet;

use holdfast_replica::runtime::env::{NodeId, PeerLane};

use crate::cluster::World;
use crate::executor::{below, one_in};

/// Three nodes have six one-way links.
const LINK_COMBINATIONS: u64 = 1 << 6;
/// Every combination of links, with every kind of breakage.
const THREE_NODE_CASES: u64 = LINK_COMBINATIONS * Breakage::ALL.len() as u64;
/// This many consecutive seeds cover those cases.
pub(super) const SEEDS_PER_ROUND: u64 = 2 * THREE_NODE_CASES;

/// How the link from one node to another is broken.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Breakage {
    /// All data is silently dropped, whichever node opened the connection.
    DropsData,
    /// The first node loses its connections and cannot open new ones. The second node's connections work.
    BlocksPort,
    /// Only new connections fail. A random half of the first node's connections have to be reopened.
    BlocksNewConnections,
}

impl Breakage {
    const ALL: [Self; 3] = [Self::DropsData, Self::BlocksPort, Self::BlocksNewConnections];
}

/// Nodes are numbered so that node 1 is the leader when the fault begins.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Partition {
    pub(super) nodes: u64,
    pub(super) dead: Option<NodeId>,
    pub(super) broken: Vec<(NodeId, NodeId, Breakage)>,
}

impl Partition {
    /// Any 384 consecutive seeds have every case of three nodes once, and as many random cases of five nodes.
    pub(super) fn of(seed: u64) -> Self {
        if seed.is_multiple_of(2) {
            Self::of_three(seed / 2 % THREE_NODE_CASES)
        } else {
            Self::random_of_five()
        }
    }

    fn of_three(case: u64) -> Self {
        let breakage = Breakage::ALL[(case / LINK_COMBINATIONS) as usize];
        let chosen = links(3).enumerate().filter(|(bit, _)| case >> bit & 1 == 1);
        Self { nodes: 3, dead: None, broken: chosen.map(|(_, (from, to))| (from, to, breakage)).collect() }
    }

    /// Most cases leave a connected majority that excludes the leader, because purely random links rarely do.
    fn random_of_five() -> Self {
        let outsider = 2 + below(4);
        let spares_majority = !one_in(4);
        let is_spared = |node| spares_majority && node != 1 && node != outsider;
        let percent = 20 + below(60);
        let random_breakage = || Breakage::ALL[below(3) as usize];
        let same_breakage = one_in(2).then(random_breakage);
        let broken = links(5)
            .filter(|(from, to)| !(is_spared(*from) && is_spared(*to)) && below(100) < percent)
            .map(|(from, to)| (from, to, same_breakage.unwrap_or_else(random_breakage)))
            .collect();
        Self { nodes: 5, dead: one_in(4).then_some(outsider), broken }
    }

    /// Rotates the numbers so that node 1 becomes `leader`.
    pub(super) fn led_by(&self, leader: NodeId) -> Self {
        let rotate = |node| (node + leader - 2) % self.nodes + 1;
        let broken = self.broken.iter().map(|(from, to, how)| (rotate(*from), rotate(*to), *how)).collect();
        Self { nodes: self.nodes, dead: self.dead.map(rotate), broken }
    }

    pub(super) fn inject(&self, world: &mut World) {
        if let Some(node) = self.dead {
            world.crash(node, false);
        }
        for &(from, to, breakage) in &self.broken {
            world.network.with(|links| {
                if breakage == Breakage::DropsData {
                    links.cut.insert((from, to));
                    return;
                }
                links.no_new_connections.insert((from, to));
                for lane in PeerLane::ALL {
                    if breakage == Breakage::BlocksPort || one_in(2) {
                        links.disconnect(from, to, lane);
                    }
                }
            });
        }
    }

    /// Every majority whose nodes all reach each other in both directions.
    pub(super) fn connected_majorities(&self) -> Vec<BTreeSet<NodeId>> {
        (0..1_u64 << self.nodes)
            .map(|bits| (1..=self.nodes).filter(|node| bits >> (node - 1) & 1 == 1).collect::<BTreeSet<_>>())
            .filter(|set| 2 * set.len() as u64 > self.nodes)
            .filter(|set| self.dead.is_none_or(|dead| !set.contains(&dead)))
            .filter(|set| !self.broken.iter().any(|(from, to, _)| set.contains(from) && set.contains(to)))
            .collect()
    }
}

pub(super) fn links(nodes: u64) -> impl Iterator<Item = (NodeId, NodeId)> {
    (1..=nodes).flat_map(move |from| (1..=nodes).map(move |to| (from, to))).filter(|(from, to)| from != to)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_seeds_cover_every_combination_of_three_nodes() {
        let cases: BTreeSet<_> = (2..=384).step_by(2).map(Partition::of).collect();
        assert_eq!(cases.len(), 1 + 63 * Breakage::ALL.len(), "the case without a broken link counts once");
    }
}
