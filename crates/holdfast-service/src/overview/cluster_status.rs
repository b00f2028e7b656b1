//! Converts the replica's view of the cluster into the response of `holdfast_api`.

use holdfast_api::{
    Cluster, ClusterHealth, Member, MemberUrl, NodeReport, PlainCaller, ReadyWarning, Upgrade, VersionRange,
};
use holdfast_core::upstream::Phase;
use holdfast_replica::requests::{CheckKind, ClusterStatus, HealthStatus, Role};

pub(crate) fn cluster_status(status: ClusterStatus) -> Cluster {
    let last_known_urls =
        status.last_known_urls.into_iter().map(|(id, client_url)| MemberUrl { id, client_url }).collect();
    let plain_callers = status.members.iter().flat_map(plain_callers).collect();
    let leader_priorities = status.members.iter().filter_map(leader_priority).collect();
    let members = status
        .members
        .into_iter()
        .map(|member| Member {
            id: member.id,
            role: member.role.map_or("unknown", role).into(),
            voter: member.voter,
            peer_addr: member.peer_addr,
            client_url: member.client_url,
            version: member.version,
            speaks: member.supported_versions.map(version_range),
            applied_index: member.applied_index,
            lag: member.lag,
            last_seen_ms: member.last_seen_ms,
        })
        .collect();
    let has_forwarded = !matches!(status.upstream, Phase::Unused | Phase::Declined);
    Cluster {
        cluster_id: status.cluster_id,
        node_id: status.node_id,
        leader_id: status.leader_id,
        leader_is_pinned: status.leader_is_pinned,
        leader_priorities,
        term: status.term,
        table_bytes: Some(status.table_bytes),
        table_bytes_max: status.table_bytes_max,
        cluster_version: status.version.0,
        upgrade: status.upgrade.map(|upgrade| Upgrade { to: upgrade.to.0, waits_for: upgrade.waits_for }),
        members,
        plain_callers,
        redis_store: has_forwarded.then(|| status.upstream.into()),
        last_known_urls,
        health: ClusterHealth {
            status: health_word(status.health.status).into(),
            reasons: status.health.reasons,
        },
        hints: status.health.hints,
        restart_blockers: status.health.restart_blockers,
        replica_matches: status
            .replica_matches
            .iter()
            .map(|(id, is_match)| (id.to_string(), *is_match))
            .collect(),
        unready_ids: status.health.unready,
    }
}

pub(super) fn node_report(member: &holdfast_replica::requests::Member) -> Option<NodeReport> {
    let vitals = member.vitals.clone()?;
    Some(NodeReport {
        id: member.id,
        disk_free_bytes: vitals.free_bytes,
        disk_total_bytes: vitals.total_bytes,
        fsync_us: member.fsync_us?,
        certificates_expire_in_ms: vitals.certificates_expire_in_ms,
        last_backup_ms_ago: vitals.last_backup_ms_ago,
        backup_every_ms: vitals.backup_every_ms,
        warnings: vitals.warnings.into_iter().map(ready_warning).collect(),
    })
}

fn plain_callers(member: &holdfast_replica::requests::Member) -> impl Iterator<Item = PlainCaller> {
    member.plain_callers.iter().map(|plain| PlainCaller {
        node_id: member.id,
        address: plain.address.to_string(),
        caller: plain.caller.clone(),
        last_seen_ms: plain.last_seen_ms,
    })
}

fn leader_priority(member: &holdfast_replica::requests::Member) -> Option<(String, i32)> {
    Some((member.id.to_string(), member.leader_priority.filter(|priority| *priority != 0)?))
}

fn version_range(speaks: holdfast_core::VersionRange) -> VersionRange {
    VersionRange { oldest: speaks.oldest.0, newest: speaks.newest.0 }
}

fn ready_warning((name, detail): (String, String)) -> ReadyWarning {
    ReadyWarning { name: CheckKind::named(&name).map_or(name, |kind| kind.subject().into()), detail }
}

fn health_word(status: HealthStatus) -> &'static str {
    match status {
        HealthStatus::Ok => "ok",
        HealthStatus::Degraded => "degraded",
        HealthStatus::Down => "down",
    }
}

fn role(role: Role) -> &'static str {
    match role {
        Role::Leader => "leader",
        Role::Follower => "follower",
        Role::Learner => "learner",
        Role::Candidate => "candidate",
    }
}
