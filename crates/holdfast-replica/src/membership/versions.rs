//! Raises the cluster version once all members support a newer one, and no member's cap forbids it.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use holdfast_core::{ClusterVersion, Op, VersionRange};

use crate::leader::changes::Upgrade;
use crate::membership::members::Members;
use crate::network::messages::NodeReport;
use crate::runtime::env::{NodeId, Runtime};
use crate::runtime::settings::CALL_TIMEOUT;

/// How often the leader checks the members' versions.
const POLL_EVERY: Duration = Duration::from_millis(500);

/// What a member reports about cluster versions.
#[derive(Clone, Copy, Debug)]
pub(crate) struct MemberVersions {
    supported: VersionRange,
    cap: Option<ClusterVersion>,
}

impl MemberVersions {
    pub(crate) fn of(report: &NodeReport) -> Self {
        Self { supported: report.supported_versions, cap: report.max_cluster_version }
    }

    fn highest(self) -> ClusterVersion {
        self.cap.map_or(self.supported.newest, |cap| cap.min(self.supported.newest))
    }
}

/// Describes a pending upgrade. A member that did not respond has no versions.
pub(crate) fn upgrade(
    current: ClusterVersion,
    members: &[(NodeId, Option<MemberVersions>)],
) -> Option<Upgrade> {
    let newest = members.iter().filter_map(|(_, versions)| Some((*versions)?.supported.newest)).max();
    let to = newest.filter(|newest| *newest > current)?;
    let waits_for = members.iter().filter_map(|(id, versions)| match *versions {
        None => Some(format!(
            "node {id} does not respond: bring it back, or remove it (holdfast cluster remove {id})"
        )),
        Some(MemberVersions { supported, .. }) if supported.newest < to => {
            Some(format!("node {id} only supports {supported}: upgrade it"))
        }
        Some(MemberVersions { cap: Some(cap), .. }) if cap < to => {
            Some(format!("node {id} holds the version back (max_cluster_version is {cap})"))
        }
        Some(_) => None,
    });
    Some(Upgrade { to, waits_for: waits_for.collect() })
}

/// The highest newer version that all members support and allow. An unreachable member blocks it.
fn raisable(current: ClusterVersion, members: &[Option<MemberVersions>]) -> Option<ClusterVersion> {
    let highest = members.iter().map(|versions| versions.map_or(current, MemberVersions::highest));
    highest.min().filter(|highest| *highest > current)
}

impl<R: Runtime> Members<R> {
    /// Runs until the cluster is at the newest version that this node supports and allows.
    pub(crate) async fn raise_version(self: Arc<Self>) {
        if let Some(cap) =
            self.node.max_cluster_version.filter(|cap| *cap < ClusterVersion::CONSISTENT_GRANT_ORDER)
        {
            tracing::warn!(
                "max_cluster_version is {cap}. Below cluster version 6, a retried multi-lock request can cause a lock to \
                 be granted twice. Remove the cap as soon as you can"
            );
        }
        while self.effects.version.get() < self.node.highest_version() {
            R::sleep(POLL_EVERY).await;
            self.try_to_raise().await;
        }
    }

    async fn try_to_raise(&self) {
        let Some(leading) = self.consensus.leadership.leading() else { return };
        if self.supported_by_all().await.is_none() {
            return;
        }
        // The lock keeps older nodes from joining. Check again, because one may just have joined.
        let Some(_guard) = self.try_lock() else { return };
        if let Some(to) = self.supported_by_all().await {
            tracing::info!(from = self.effects.version.get().0, to = to.0, "raising the cluster version");
            let raise = Op::RaiseVersion { to };
            let _ = self.proposals.propose_in(leading.term, &raise, CALL_TIMEOUT).await; // The next pass retries.
        }
    }

    /// Asks all members, and returns the version to raise the cluster to.
    async fn supported_by_all(&self) -> Option<ClusterVersion> {
        let members: Vec<_> = self.consensus.membership().peers().collect();
        let reports = join_all(members.iter().map(|peer| self.reports.of(peer))).await;
        let supported: Vec<_> =
            reports.iter().map(|report| report.as_ref().map(MemberVersions::of)).collect();
        raisable(self.effects.version.get(), &supported)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::network::compatibility::unsupported_version;

    fn range(oldest: u16, newest: u16) -> VersionRange {
        VersionRange { oldest: ClusterVersion(oldest), newest: ClusterVersion(newest) }
    }

    fn member(oldest: u16, newest: u16) -> MemberVersions {
        MemberVersions { supported: range(oldest, newest), cap: None }
    }

    #[test]
    fn a_cap_limits_an_upgrade_but_never_lowers_the_version() {
        for (cap, to) in [(1, None), (2, None), (3, Some(3)), (4, Some(4)), (9, Some(4))] {
            let capped = Some(MemberVersions { cap: Some(ClusterVersion(cap)), ..member(1, 4) });
            assert_eq!(raisable(ClusterVersion(2), &[Some(member(1, 5)), capped]), to.map(ClusterVersion));
            let waits_for = upgrade(ClusterVersion(2), &[(1, capped)]).unwrap().waits_for;
            assert_eq!(waits_for.is_empty(), cap >= 4, "{waits_for:?}");
        }
    }

    #[test]
    fn a_cluster_is_upgraded_to_the_version_that_all_members_support() {
        let (old, new, newer) = (Some(member(1, 1)), Some(member(1, 2)), Some(member(2, 3)));
        for (current, members, to) in [
            (1, vec![old], None),
            (1, vec![new], Some(2)),
            (1, vec![new, new, old], None),
            (1, vec![new, new, None], None),
            (1, vec![new, new, new], Some(2)),
            (2, vec![new, new, new], None),
            (2, vec![newer, newer, new], None),
            (2, vec![newer, newer, newer], Some(3)),
            (1, vec![Some(member(1, 4)), Some(member(1, 3))], Some(3)),
        ] {
            let raised = raisable(ClusterVersion(current), &members);
            assert_eq!(raised, to.map(ClusterVersion), "at {current}: {members:?}");
        }
    }

    #[test]
    fn a_member_that_blocks_an_upgrade_is_named_with_a_remedy() {
        let all_old = [(1, Some(member(1, 1))), (2, None)];
        assert_eq!(upgrade(ClusterVersion(1), &all_old), None);
        let members = [(1, Some(member(1, 2))), (2, Some(member(1, 1))), (3, None), (4, Some(member(1, 2)))];
        let upgrade = upgrade(ClusterVersion(1), &members).unwrap();
        assert_eq!(upgrade.to, ClusterVersion(2));
        assert_eq!(
            upgrade.waits_for,
            [
                "node 2 only supports version 1: upgrade it",
                "node 3 does not respond: bring it back, or remove it (holdfast cluster remove 3)",
            ]
        );
    }

    #[test]
    fn an_unsupported_version_is_reported_with_a_remedy() {
        let newer = unsupported_version("the data directory is of a cluster", ClusterVersion(3), range(1, 2));
        assert!(newer.starts_with(
            "the data directory is of a cluster at version 3, but this program supports versions 1 to 2."
        ));
        assert!(newer.ends_with("Start the version of Holdfast that this node ran before, or a newer one"));
        let older = unsupported_version("the data directory is of a cluster", ClusterVersion(1), range(2, 3));
        assert!(
            older.ends_with("every node to a release that supports both version 1 and version 2"),
            "{older}"
        );
    }
}
