//! Derives the cluster's health from the members' reports and the [table of checks](CheckKind).

use holdfast_core::format_ms;

use crate::requests::checks::{CheckKind, Restart, Severity};
use crate::requests::cluster_status::Member;
use crate::requests::readiness::LAG_WARNING;
use crate::runtime::env::NodeId;

/// The cluster's health, with reasons.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClusterHealth {
    /// The overall health.
    pub status: HealthStatus,
    /// Human-readable problems. Empty if healthy.
    pub reasons: Vec<String>,
    /// The reasons that make a rolling restart unsafe.
    pub restart_blockers: Vec<String>,
    /// Minor problems that do not affect the status.
    pub hints: Vec<String>,
    /// The members that do not respond, or are not ready.
    pub unready: Vec<NodeId>,
}

/// The overall health.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum HealthStatus {
    /// All members are healthy.
    Ok,
    /// The cluster is available, but has a problem.
    Degraded,
    /// The cluster is unavailable, as far as this node knows.
    Down,
}

/// What one node knows about the cluster.
#[derive(Default)]
pub(super) struct Observations<'a> {
    pub(super) node_id: NodeId,
    /// Why it knows no leader.
    pub(super) no_leader: Option<String>,
    /// Whether the other nodes have a working leader, which cannot reach this node.
    pub(super) is_unreached: bool,
    pub(super) is_changing: bool,
    /// The other clusters that it sees itself.
    pub(super) other_clusters: Vec<String>,
    /// The followers that answer and make no progress.
    pub(super) stalled: Vec<String>,
    pub(super) members: &'a [Member],
}

impl ClusterHealth {
    pub(super) fn of(seen: &Observations<'_>) -> Self {
        let mut reasons = seen.quorum_problems();
        let mut restart_blockers = reasons.clone();
        let mut hints = Vec::from_iter(seen.two_voters());
        hints.extend(seen.unknown_checks());
        for kind in CheckKind::ALL {
            let found = seen.describe(*kind);
            if kind.restart() == Restart::Unsafe {
                restart_blockers.extend_from_slice(&found);
            }
            match kind.severity() {
                Severity::Hint => hints.extend(found),
                Severity::Degraded | Severity::Unready => reasons.extend(found),
            }
        }
        let status = match seen.no_leader {
            Some(_) if seen.is_unreached => HealthStatus::Degraded,
            Some(_) => HealthStatus::Down,
            None if reasons.is_empty() => HealthStatus::Ok,
            None => HealthStatus::Degraded,
        };
        let unready =
            seen.members.iter().filter(|member| !member.is_ready()).map(|member| member.id).collect();
        Self { status, reasons, restart_blockers, hints, unready }
    }
}

impl Observations<'_> {
    /// Problems that members cannot detect about themselves. Each one blocks a rolling restart.
    fn quorum_problems(&self) -> Vec<String> {
        let mut reasons = Vec::from_iter(self.no_leader.clone());
        for member in self.members {
            let name = member.name();
            if member.role.is_none() {
                let since = member.last_seen_ms.map(|ms| format!(", last seen {} ago", format_ms(ms)));
                reasons.push(format!("{name} does not respond{}", since.unwrap_or_default()));
            }
            if let Some(lag) = member.lag.filter(|lag| *lag > LAG_WARNING) {
                reasons.push(format!("{name} is {lag} log entries behind the leader"));
            }
        }
        if self.is_changing {
            reasons.push("a membership change is in progress".into());
        }
        let voters = self.members.iter().filter(|member| member.voter);
        let reached = voters.clone().filter(|member| member.role.is_some()).count();
        let voting =
            reached - voters.clone().filter(|member| member.failure(CheckKind::Diverged).is_some()).count();
        let all = voters.count();
        if voting < all && voting == all / 2 + 1 {
            reasons.push("if one more voter fails, the cluster becomes unavailable".into());
        }
        if self.no_leader.is_some() && all - reached > all / 2 {
            let id = self.node_id;
            reasons.push(format!(
                "node {id} reaches {reached} of {all} voters: if it is cut off, the others may still serve"
            ));
        }
        reasons
    }

    /// Only a hint, because every replacement of a node passes through this state, and scripts wait there for `ok`.
    fn two_voters(&self) -> Option<String> {
        (self.members.iter().filter(|member| member.voter).count() == 2).then(|| {
            "the cluster has only two voters, so it is unavailable if either one fails or restarts. Add a third voter".into()
        })
    }

    /// The messages for one check. Empty if it passes on all members.
    fn describe(&self, kind: CheckKind) -> Vec<String> {
        let mut failures = self.members.iter().filter_map(|member| Some((member, member.failure(kind)?)));
        match kind {
            CheckKind::Running => {
                let draining = self.members.iter().filter(|member| member.is_draining);
                draining.map(|member| format!("{} is shutting down", member.name())).collect()
            }
            CheckKind::Leader | CheckKind::Recovery if self.no_leader.is_some() => Vec::new(),
            CheckKind::Diverged => {
                failures.map(|(member, detail)| format!("{}: {detail}", member.name())).collect()
            }
            CheckKind::Followers => self.stalled.clone(),
            CheckKind::OtherClusters if !self.other_clusters.is_empty() => self.other_clusters.clone(),
            // Released scripts match these reasons by their first words.
            CheckKind::RedisFull | CheckKind::RedisMemory | CheckKind::RedisClients => {
                Vec::from_iter(failures.next().map(|(_, detail)| detail.to_owned()))
            }
            _ => {
                let Some((first, detail)) = failures.next() else { return Vec::new() };
                let others: Vec<_> = failures.map(|(member, _)| member.name()).collect();
                let also =
                    if others.is_empty() { String::new() } else { format!(" (also {})", others.join(", ")) };
                vec![format!("{}{also}: {detail}", first.name())]
            }
        }
    }

    /// Failed checks that only newer versions know, which appear during an upgrade. Their severity is unknown here.
    fn unknown_checks(&self) -> Vec<String> {
        let mut found = Vec::new();
        for member in self.members {
            let unknown = member.failures().filter(|(name, _)| CheckKind::named(name).is_none());
            found.extend(unknown.map(|(_, detail)| format!("{}: {detail}", member.name())));
        }
        found
    }
}

impl Member {
    fn name(&self) -> String {
        format!("{} {}", if self.voter { "node" } else { "learner" }, self.id)
    }

    fn failures(&self) -> impl Iterator<Item = &(String, String)> {
        self.vitals.iter().flat_map(|vitals| &vitals.warnings)
    }

    pub(super) fn failure(&self, kind: CheckKind) -> Option<&str> {
        self.failures().find(|(name, _)| name == kind.name()).map(|(_, detail)| detail.as_str())
    }

    fn is_ready(&self) -> bool {
        let mut failed = self.failures().filter_map(|(name, _)| CheckKind::named(name));
        self.role.is_some() && !self.is_draining && failed.all(|kind| kind.severity() != Severity::Unready)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::network::messages::Vitals;
    use crate::requests::cluster_status::Role;

    fn health_if_fails(name: &str, at: &[NodeId]) -> ClusterHealth {
        let members = [1, 2, 3].map(|id| {
            let warnings = Vec::from_iter(at.contains(&id).then(|| (name.into(), "it is broken".into())));
            Member {
                id,
                role: Some(Role::Follower),
                voter: true,
                is_draining: at.contains(&id) && name == "running",
                vitals: Some(Vitals { warnings, ..Vitals::default() }),
                ..Member::default()
            }
        });
        let stalled = Vec::from_iter((name == "followers").then(|| "node 3 lacks entries".into()));
        ClusterHealth::of(&Observations { node_id: 1, members: &members, stalled, ..Observations::default() })
    }

    #[test]
    fn a_failed_check_of_another_member_affects_health_according_to_its_severity() {
        for kind in CheckKind::ALL {
            let health = health_if_fails(kind.name(), &[2]);
            assert_eq!(CheckKind::named(kind.name()), Some(*kind));
            let lost_voters = usize::from(*kind == CheckKind::Diverged);
            assert_eq!(health.reasons.len() + health.hints.len(), 1 + lost_voters, "{kind:?}");
            assert_eq!(health.status == HealthStatus::Ok, kind.severity() == Severity::Hint, "{kind:?}");
            assert_eq!(health.unready == [2], kind.severity() == Severity::Unready, "{kind:?}");
            assert_eq!(health.restart_blockers.is_empty(), kind.restart() == Restart::Safe, "{kind:?}");
        }
    }

    #[test]
    fn a_check_that_fails_on_every_node_is_reported_once() {
        assert_eq!(
            health_if_fails("memory", &[1, 2, 3]).reasons,
            ["node 1 (also node 2, node 3): it is broken"]
        );
    }

    #[test]
    fn exactly_two_voters_cause_a_hint_and_nothing_else() {
        for voters in 1..=4 {
            let member =
                |id| Member { id, role: Some(Role::Follower), voter: id <= voters, ..Member::default() };
            let members = [1, 2, 3, 4].map(member);
            let health = ClusterHealth::of(&Observations { members: &members, ..Observations::default() });
            assert_eq!(health.hints.len(), usize::from(voters == 2), "{voters} voters");
            assert!(health.status == HealthStatus::Ok && health.restart_blockers.is_empty());
        }
    }

    #[test]
    fn an_unknown_check_from_a_newer_version_is_shown_as_a_hint() {
        assert_eq!(health_if_fails("future", &[3]).hints, ["node 3: it is broken"]);
    }
}
