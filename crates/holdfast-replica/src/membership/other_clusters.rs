//! Detects related clusters, such as an old cluster that still runs after a restore.
//!
//! Both clusters would grant the same locks. Only an operator can choose between them, so the node just reports it.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures_util::future::join_all;
use holdfast_core::planted::{Bug, planted};
use openraft_rt::Instant as _;

use crate::apply::effects::Effects;
use crate::membership::bootstrap::Bootstrap;
use crate::network::ClusterAncestry;
use crate::raft::consensus::Consensus;
use crate::runtime::env::{NodeId, PeerAddress, Runtime};
use crate::storage::stores::Storage;

/// How often former members and listed non-members are probed.
const POLL_EVERY: Duration = Duration::from_secs(5);
/// A node that was not seen for this long counts as stopped.
const FORGOTTEN_AFTER: Duration = Duration::from_secs(30);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Relation {
    /// This cluster was restored from it.
    Ancestor,
    /// It was restored from this cluster.
    Descendant,
    /// Both descend from a third cluster.
    Sibling,
    /// It only appears in `--initial-cluster`.
    Unrelated,
}

impl Relation {
    fn between(ours: &ClusterAncestry, theirs: &ClusterAncestry) -> Self {
        if ours.ancestors.contains(&theirs.cluster) {
            Self::Ancestor
        } else if theirs.ancestors.contains(&ours.cluster) {
            Self::Descendant
        } else if ours.ancestors.iter().any(|ancestor| theirs.ancestors.contains(ancestor)) {
            Self::Sibling
        } else {
            Self::Unrelated
        }
    }

    fn describe(self, node: NodeId, cluster: u128) -> String {
        let how = match self {
            Self::Ancestor => "of which this one was made by a restore or a recovery",
            Self::Descendant => "which was made of this one by a restore or a recovery",
            Self::Sibling => "which was made of the same one as this",
            Self::Unrelated => {
                return format!(
                    "node {node} is in --initial-cluster but belongs to another cluster, {cluster:032x}: both grant the same \
                     locks. Decide which cluster stays; to move the node here, start it with an empty data folder, an id \
                     that was never used, and --join. If the list is out of date, correct it"
                );
            }
        };
        format!(
            "node {node} runs in cluster {cluster:032x}, {how}: both may grant the same locks. Decide which cluster \
             stays, and stop all nodes of the other one"
        )
    }
}

pub(crate) struct Sighting<R: Runtime> {
    cluster: u128,
    relation: Relation,
    at: R::Instant,
}

/// The recently seen nodes of other clusters.
pub(crate) struct OtherClusters<R: Runtime> {
    pub(crate) consensus: Arc<Consensus<R>>,
    pub(crate) effects: Arc<Effects>,
    pub(crate) storage: Arc<Storage>,
    pub(crate) bootstrap: Arc<Bootstrap<R>>,
    pub(crate) seen: Mutex<BTreeMap<NodeId, Sighting<R>>>,
}

impl<R: Runtime> OtherClusters<R> {
    /// One warning for each node.
    pub(crate) fn reasons(&self) -> Vec<String> {
        let now = R::Instant::now();
        let mut seen = self.seen.lock().expect("no holder panics");
        seen.retain(|_, seen| seen.at + FORGOTTEN_AFTER > now && !planted(Bug::OtherClusterUnreported));
        seen.iter().map(|(node, seen)| seen.relation.describe(*node, seen.cluster)).collect()
    }

    /// Returns whether the sighting is new.
    fn note(&self, node: NodeId, cluster: u128, relation: Relation) -> bool {
        let seen = Sighting { cluster, relation, at: R::Instant::now() };
        let mut all = self.seen.lock().expect("no holder panics");
        all.insert(node, seen).is_none_or(|before| before.cluster != cluster)
    }

    pub(crate) fn ancestry(&self) -> Option<ClusterAncestry> {
        let cluster = self.effects.progress.get().cluster?;
        Some(ClusterAncestry { cluster: cluster.0, ancestors: self.storage.lineage.get().ancestors })
    }

    /// Records a node of another cluster. An unrelated one counts only if it is listed: it may just have a wrong
    /// address.
    pub(crate) fn note_other_cluster(&self, node: NodeId, theirs: &ClusterAncestry) {
        let Some(ours) = self.ancestry().filter(|ours| ours.cluster != theirs.cluster) else { return };
        let relation = Relation::between(&ours, theirs);
        let is_listed = self.bootstrap.first_members.contains_key(&node);
        if (relation != Relation::Unrelated || is_listed) && self.note(node, theirs.cluster, relation) {
            tracing::error!("{}", relation.describe(node, theirs.cluster));
        }
    }

    /// Periodically asks the outsiders for their cluster.
    pub(crate) async fn run(self: Arc<Self>) {
        loop {
            R::sleep(POLL_EVERY).await;
            let asked = self.outsiders();
            join_all(asked.iter().map(async |peer| {
                let intro = self.bootstrap.introduction_of(peer).await;
                if let Some(theirs) = intro.ok().and_then(|intro| intro.ancestry()) {
                    self.note_other_cluster(peer.node, &theirs);
                }
            }))
            .await;
        }
    }

    /// Former members and listed nodes that are not members.
    fn outsiders(&self) -> Vec<PeerAddress> {
        if self.effects.progress.get().cluster.is_none() {
            return Vec::new(); // The bootstrap covers this case.
        }
        let membership = self.consensus.membership();
        let former = self.storage.lineage.get().former_members;
        let listed = former.iter().chain(&self.bootstrap.first_members);
        let outside =
            listed.filter(|(node, _)| **node != self.consensus.id && membership.addr(**node).is_none());
        outside.map(|(node, addr)| PeerAddress { node: *node, addr: addr.clone() }).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ancestry(cluster: u128, ancestors: &[u128]) -> ClusterAncestry {
        ClusterAncestry { cluster, ancestors: ancestors.to_vec() }
    }

    #[test]
    fn clusters_are_told_apart_by_what_they_were_made_of() {
        let (first, second, third) = (ancestry(1, &[]), ancestry(2, &[1]), ancestry(3, &[2, 1]));
        assert_eq!(Relation::between(&second, &first), Relation::Ancestor);
        assert_eq!(Relation::between(&first, &third), Relation::Descendant);
        assert_eq!(Relation::between(&third, &ancestry(4, &[1])), Relation::Sibling);
        assert_eq!(Relation::between(&second, &ancestry(5, &[])), Relation::Unrelated);
    }
}
