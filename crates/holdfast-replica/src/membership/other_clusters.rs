//! Detects split brain: another cluster that grants the same locks, such as an old one that still runs after a restore.
//!
//! Only an operator can choose between the two, so the node reports it. A single-node cluster also stops granting while
//! a node of its `--initial-cluster` belongs to another cluster: its clients were most likely configured with all these
//! nodes.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures_util::future::join_all;
use holdfast_core::planted::{Bug, planted};
use openraft_rt::Instant as _;

use crate::apply::effects::Effects;
use crate::membership::bootstrap::Bootstrap;
use crate::network::limits::LOOKUP_TIMEOUT;
use crate::network::{ClusterAncestry, Hello};
use crate::propose::error::RequestError;
use crate::raft::consensus::Consensus;
use crate::runtime::env::{NodeId, PeerAddress, Runtime};
use crate::runtime::watch::Watched;
use crate::storage::stores::Storage;

/// How often former members and listed non-members are probed.
const POLL_EVERY: Duration = Duration::from_secs(5);
/// The probe interval in a single-node cluster.
const POLL_ALONE_EVERY: Duration = Duration::from_millis(500);
/// A single-node cluster resumes granting after the other node has been silent this long, so that one lost response has
/// no effect.
const REFUSES_FOR: Duration = Duration::from_secs(2);
/// How long a single-node cluster delays its start for slow DNS. A silent first name server costs 5 s by default.
const STARTUP_DNS_PATIENCE: Duration = Duration::from_secs(6);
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
            Self::Ancestor => "from which this cluster was restored or recovered",
            Self::Descendant => "which was restored or recovered from this cluster",
            Self::Sibling => "which descends from the same cluster as this one",
            Self::Unrelated => {
                return format!(
                    "node {node} is in --initial-cluster but belongs to another cluster, {cluster:032x}: \
                     both grant the same locks. Decide which cluster to keep. To move the node into this \
                     cluster, start it with an empty data directory, an id that was never used, and --join. \
                     If the list is out of date, correct it"
                );
            }
        };
        format!(
            "node {node} runs in cluster {cluster:032x}, {how}: both may grant the same locks. Decide which \
             cluster to keep, and stop all nodes of the other one"
        )
    }
}

/// A node that runs outside of this cluster.
pub(crate) struct ForeignNode<R: Runtime> {
    warning: String,
    seen: R::Instant,
}

/// The recently seen nodes of other clusters.
pub(crate) struct OtherClusters<R: Runtime> {
    pub(crate) consensus: Arc<Consensus<R>>,
    pub(crate) effects: Arc<Effects>,
    pub(crate) storage: Arc<Storage>,
    pub(crate) bootstrap: Arc<Bootstrap<R>>,
    pub(crate) seen: Mutex<BTreeMap<NodeId, ForeignNode<R>>>,
    /// The listed node that prevents this single-node cluster from granting, and when it last responded.
    pub(crate) rival: Mutex<Option<(NodeId, R::Instant)>>,
    /// Counts inquiries from listed nodes that belong to other clusters. Each triggers an immediate probe.
    pub(crate) inquiries: Watched<u64>,
}

impl<R: Runtime> OtherClusters<R> {
    /// One warning for each node.
    pub(crate) fn reasons(&self) -> Vec<String> {
        let now = R::Instant::now();
        let mut seen = self.seen.lock().expect("the mutex is not poisoned");
        seen.retain(|_, node| node.seen + FORGOTTEN_AFTER > now && !planted(Bug::OtherClusterUnreported));
        let mut reasons: Vec<_> = seen.values().map(|node| node.warning.clone()).collect();
        reasons.extend(self.refusal());
        reasons
    }

    /// Rejects new holds in a single-node cluster while a listed node is running in another cluster.
    pub(crate) fn check_grants(&self) -> Result<(), RequestError> {
        self.refusal().map_or(Ok(()), |why| Err(RequestError::NoLeader(why)))
    }

    fn refusal(&self) -> Option<String> {
        let (node, responded) = (*self.rival.lock().expect("the mutex is not poisoned"))?;
        (responded + REFUSES_FOR > R::Instant::now()).then(|| {
            format!(
                "split brain: this single-node cluster grants no new locks while node {node} from its \
                 --initial-cluster is running in another cluster; stop one of the clusters, or correct the \
                 list"
            )
        })
    }

    /// Logs the warning if it is new.
    fn note(&self, node: NodeId, warning: String) {
        let mut all = self.seen.lock().expect("the mutex is not poisoned");
        if all.get(&node).is_none_or(|before| before.warning != warning) {
            tracing::error!("{warning}");
        }
        all.insert(node, ForeignNode { warning, seen: R::Instant::now() });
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
        if relation != Relation::Unrelated || is_listed {
            self.note(node, relation.describe(node, theirs.cluster));
        }
    }

    /// Checks the node found at a member's former address. It may be that member, a copy of it, or a node of another
    /// cluster.
    pub(super) fn note_at_former_address(&self, addr: String, hello: &Hello) {
        let (Some(ours), Some(theirs)) = (self.ancestry(), hello.ancestry()) else { return };
        if ours.cluster == theirs.cluster {
            if self.bootstrap.boots.is_older_copy(hello) {
                self.note(hello.node, describe_copy(hello.node, &format!("at its former address {addr}")));
            }
        } else if Relation::between(&ours, &theirs) != Relation::Unrelated {
            self.note_other_cluster(hello.node, &theirs);
        }
    }

    /// Checks the sender of an inquiry. It may be a copy of this node that has moved and is probing its former address.
    pub(crate) fn note_inquiry(&self, hello: &Hello) {
        let (Some(ours), Some(theirs)) = (self.ancestry(), hello.cluster) else { return };
        if ours.cluster != theirs && self.bootstrap.first_members.contains_key(&hello.node) {
            self.inquiries.set(self.inquiries.get() + 1);
        }
        let is_other_boot = || self.storage.lineage.get().boots.last() != hello.boots.last();
        if ours.cluster == theirs && hello.node == self.consensus.id && is_other_boot() {
            self.note(hello.node, describe_copy(hello.node, "at another address"));
        }
    }

    /// Periodically asks the outsiders for their cluster.
    pub(crate) async fn run(self: Arc<Self>) {
        let mut inquiries = self.inquiries.watch();
        loop {
            let is_urgent = self.is_alone() && !self.outsiders().is_empty();
            let pause = if is_urgent { POLL_ALONE_EVERY } else { POLL_EVERY };
            R::select2(inquiries.changed(), R::sleep(pause)).await;
            inquiries.take();
            self.ask_outsiders().await;
        }
    }

    /// Periodically asks the outsiders that have host names, each as soon as its lookup finishes. Never returns.
    ///
    /// [`Self::run`] does not wait for slow lookups, because one name that hangs must not delay its other probes. It
    /// reuses the connections that this task opens.
    pub(crate) async fn follow_slow_lookups(self: Arc<Self>) {
        loop {
            let named: Vec<_> = self.outsiders().into_iter().filter(PeerAddress::has_host_name).collect();
            join_all(named.iter().map(|peer| self.ask_after_lookup(peer, LOOKUP_TIMEOUT))).await;
            R::sleep(POLL_EVERY).await;
        }
    }

    /// Asks all outsiders once, before a single-node cluster starts to grant locks.
    pub(crate) async fn ask_outsiders_at_startup(&self) {
        let asked = self.outsiders();
        join_all(asked.iter().map(|peer| self.ask_after_lookup(peer, STARTUP_DNS_PATIENCE))).await;
    }

    async fn ask_after_lookup(&self, peer: &PeerAddress, patience: Duration) {
        if self.bootstrap.transport.wait_for_dns(peer, patience).await.is_ok() {
            self.ask(peer).await;
        }
    }

    /// Whether the cluster has one voter.
    pub(crate) fn is_alone(&self) -> bool {
        self.consensus.membership().voters().len() == 1
    }

    /// Asks all outsiders which cluster they belong to. Takes at most half a second.
    async fn ask_outsiders(&self) {
        let asked = self.outsiders();
        join_all(asked.iter().map(|peer| self.ask(peer))).await;
    }

    async fn ask(&self, peer: &PeerAddress) {
        let intro = self.bootstrap.introduction_of(peer).await;
        let Some(theirs) = intro.ok().and_then(|intro| intro.ancestry()) else { return };
        self.note_other_cluster(peer.node, &theirs);
        let is_other = self.ancestry().is_some_and(|ours| ours.cluster != theirs.cluster);
        let is_listed = self.bootstrap.first_members.get(&peer.node) == Some(&peer.addr);
        if is_other && is_listed && self.is_alone() {
            *self.rival.lock().expect("the mutex is not poisoned") = Some((peer.node, R::Instant::now()));
        }
    }

    /// Former members and listed nodes that are not members.
    fn outsiders(&self) -> Vec<PeerAddress> {
        if self.effects.progress.get().cluster.is_none() {
            return Vec::new(); // The bootstrap covers this case.
        }
        let membership = self.consensus.membership();
        let members: Vec<_> = membership.peers().collect();
        let voters = membership.voters().len();
        let former = self.storage.lineage.get().former_members;
        let listed = former.iter().chain(&self.bootstrap.first_members);
        listed
            .map(|(node, addr)| PeerAddress { node: *node, addr: addr.clone() })
            .filter(|peer| peer.node != self.consensus.id && needs_probe(peer, &members, voters))
            .collect()
    }
}

/// Whether to ask a former member or a listed node which cluster it belongs to.
///
/// A replacement node at the same address would reject and log every probe. A cluster with one voter still probes all
/// addresses, because the responses decide whether it may grant locks.
fn needs_probe(peer: &PeerAddress, members: &[PeerAddress], voters: usize) -> bool {
    let is_member = members.iter().any(|member| member.node == peer.node);
    let is_replaced = members.iter().any(|member| member.addr == peer.addr);
    !is_member && (voters == 1 || !is_replaced)
}

fn describe_copy(node: NodeId, place: &str) -> String {
    format!(
        "split brain: a copy of node {node}'s data directory runs {place}, so a copy of this cluster may \
         grant the same locks. Decide which cluster to keep, and stop all nodes of the other one. Keep \
         every data directory until the remaining cluster works"
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ancestry(cluster: u128, ancestors: &[u128]) -> ClusterAncestry {
        ClusterAncestry { cluster, ancestors: ancestors.to_vec() }
    }

    #[test]
    fn only_a_single_voter_probes_an_address_that_a_member_now_uses() {
        let peer = |node, addr: &str| PeerAddress { node, addr: addr.into() };
        let members = [peer(1, "a:1"), peer(2, "b:1")];
        assert!(!needs_probe(&peer(3, "b:1"), &members, 2));
        assert!(needs_probe(&peer(3, "b:1"), &members, 1));
        for voters in [1, 2] {
            assert!(needs_probe(&peer(3, "c:1"), &members, voters));
            assert!(!needs_probe(&peer(2, "c:1"), &members, voters), "a member has moved");
        }
    }

    #[test]
    fn clusters_are_told_apart_by_their_ancestry() {
        let (first, second, third) = (ancestry(1, &[]), ancestry(2, &[1]), ancestry(3, &[2, 1]));
        assert_eq!(Relation::between(&second, &first), Relation::Ancestor);
        assert_eq!(Relation::between(&first, &third), Relation::Descendant);
        assert_eq!(Relation::between(&third, &ancestry(4, &[1])), Relation::Sibling);
        assert_eq!(Relation::between(&second, &ancestry(5, &[])), Relation::Unrelated);
    }
}
