//! Derives events of the cluster from consecutive samples of its status, and keeps the last ones in memory.

use std::collections::{BTreeMap, VecDeque};
use std::time::{Instant, SystemTime};

use holdfast_api::{Cluster, ClusterEvent, Member};

const EVENTS_MAX: usize = 200;

/// What a node sees at one moment.
#[derive(Clone, Debug)]
pub struct Sample {
    /// The members and their health.
    pub cluster: Cluster,
    /// The revision of the access policy.
    pub access_revision: u64,
    /// The expiry of each of this node's certificate files.
    pub certificates: BTreeMap<String, SystemTime>,
}

/// The latest sample, and the changes that led to it.
#[derive(Debug, Default)]
pub(crate) struct ClusterLog {
    latest: Option<Sample>,
    /// The last reported status of each member.
    responded: BTreeMap<u64, Member>,
    events: VecDeque<(Instant, ClusterEvent)>,
    /// How many events there were since the start.
    count: usize,
}

impl ClusterLog {
    pub(crate) fn latest(&self) -> Option<&Sample> {
        self.latest.as_ref()
    }

    pub(crate) fn knows_all_urls(&self) -> bool {
        self.latest.as_ref().is_some_and(|sample| sample.cluster.members.len() == self.responded.len())
    }

    /// Returns the kept events after the first `seen`, and advances `seen`.
    pub(crate) fn read(&self, seen: &mut usize) -> Vec<ClusterEvent> {
        let unseen = self.count - std::mem::replace(seen, self.count);
        let events = self.events.iter().skip(self.events.len().saturating_sub(unseen));
        events
            .map(|(at, event)| ClusterEvent { age_ms: at.elapsed().as_millis() as u64, ..event.clone() })
            .collect()
    }

    /// Logs the start of this node. Changes count from this sample on.
    fn begin(&mut self, sample: Sample) {
        let id = sample.cluster.node_id;
        self.push("member", Some(id), format!("node {id} has started"));
        self.push_leader(&sample.cluster);
        self.keep(sample);
    }

    /// Logs how a sample differs from the one before.
    pub(crate) fn record(&mut self, new: Sample) {
        let Some(old) = self.latest.take() else { return self.begin(new) };
        self.compare_members(&old.cluster.members, &new.cluster.members);
        let lead = |cluster: &Cluster| cluster.leader_id.map(|id| (id, cluster.term));
        if lead(&old.cluster) != lead(&new.cluster) {
            self.push_leader(&new.cluster);
        }
        if old.cluster.cluster_version != new.cluster.cluster_version {
            self.push("version", None, format!("the cluster is at version {}", new.cluster.cluster_version));
        }
        if old.access_revision != new.access_revision {
            self.push(
                "access",
                None,
                format!("revision {} of the access policy is in force", new.access_revision),
            );
        }
        for (file, expires) in
            new.certificates.iter().filter(|(file, at)| old.certificates.get(*file) != Some(at))
        {
            let (id, until) = (new.cluster.node_id, holdfast_tls::rfc_3339_seconds(*expires));
            self.push("certificates", Some(id), format!("node {id} uses a new {file}, valid until {until}"));
        }
        self.keep(new);
    }

    fn compare_members(&mut self, old: &[Member], new: &[Member]) {
        for member in new {
            let id = member.id;
            for change in member_changes(old.iter().find(|it| it.id == id), member) {
                self.push("member", Some(id), format!("node {id} {change}"));
            }
            if let (Some(before), Some(version), Some(speaks)) =
                (self.responded.get(&id), &member.version, member.speaks)
                && (&before.version, before.speaks) != (&member.version, member.speaks)
            {
                let detail =
                    format!("node {id} now runs {version}, for cluster versions up to {}", speaks.newest);
                self.push("version", Some(id), detail);
            }
        }
        for id in old.iter().map(|it| it.id).filter(|id| new.iter().all(|it| it.id != *id)) {
            self.responded.remove(&id);
            self.push("member", Some(id), format!("node {id} was removed"));
        }
    }

    fn push_leader(&mut self, cluster: &Cluster) {
        let detail = match cluster.leader_id {
            Some(id) => format!("node {id} is the leader in term {}", cluster.term),
            None => format!("node {} has no leader", cluster.node_id),
        };
        self.push("leader", cluster.leader_id, detail);
    }

    fn push(&mut self, kind: &str, node_id: Option<u64>, detail: String) {
        if self.events.len() == EVENTS_MAX {
            self.events.pop_front();
        }
        self.events
            .push_back((Instant::now(), ClusterEvent { event: kind.into(), node_id, detail, age_ms: 0 }));
        self.count += 1;
    }

    fn keep(&mut self, sample: Sample) {
        let responding = sample.cluster.members.iter().filter(|member| member.version.is_some());
        self.responded.extend(responding.map(|member| (member.id, member.clone())));
        self.latest = Some(sample);
    }
}

fn member_changes(old: Option<&Member>, new: &Member) -> Vec<String> {
    let role = if new.voter { "a voter" } else { "a learner" };
    let Some(old) = old else { return vec![format!("has joined as {role}")] };
    let responses = if new.version.is_some() { "is responding" } else { "is not responding" };
    let changes = [
        (old.voter != new.voter).then(|| format!("is now {role}")),
        (old.peer_addr != new.peer_addr).then(|| format!("has moved to {}", new.peer_addr)),
        (old.version.is_some() != new.version.is_some()).then(|| responses.to_owned()),
    ];
    changes.into_iter().flatten().collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn member(id: u64, version: Option<&str>) -> Member {
        let url = version.map(|_| format!("http://n{id}"));
        let member = json!({"id": id, "role": "follower", "voter": true, "peer_addr": "a:1", "client_url": url,
            "version": version, "speaks": {"oldest": 1, "newest": 2}});
        serde_json::from_value(member).unwrap()
    }

    fn started() -> ClusterLog {
        let members = [member(1, Some("1.0")), member(2, Some("1.0"))];
        let cluster =
            serde_json::from_value(json!({"node_id": 1, "leader_id": 1, "term": 1, "members": members}));
        let mut log = ClusterLog::default();
        log.record(Sample { cluster: cluster.unwrap(), access_revision: 0, certificates: BTreeMap::new() });
        log
    }

    fn after(log: &mut ClusterLog, change: impl FnOnce(&mut Sample)) -> String {
        let (mut sample, mut seen) = (log.latest.clone().unwrap(), log.count);
        change(&mut sample);
        log.record(sample);
        log.read(&mut seen)
            .iter()
            .map(|it| format!("{}: {}", it.event, it.detail))
            .collect::<Vec<_>>()
            .join("; ")
    }

    #[test]
    fn each_change_of_the_cluster_is_one_event() {
        let log = &mut started();
        assert_eq!(after(log, |it| it.cluster.members[1].lag = Some(7)), "");
        assert_eq!(after(log, |it| it.cluster.leader_id = None), "leader: node 1 has no leader");
        assert_eq!(after(log, |it| it.cluster.term = 2), "");
        assert_eq!(after(log, |it| it.cluster.leader_id = Some(2)), "leader: node 2 is the leader in term 2");
        assert_eq!(
            after(log, |it| it.cluster.members.push(member(3, None))),
            "member: node 3 has joined as a voter"
        );
        assert_eq!(after(log, |it| it.cluster.members[2].voter = false), "member: node 3 is now a learner");
        assert_eq!(
            after(log, |it| it.cluster.members[2].peer_addr = "b:1".into()),
            "member: node 3 has moved to b:1"
        );
        assert_eq!(after(log, |it| it.cluster.cluster_version = 2), "version: the cluster is at version 2");
        assert_eq!(
            after(log, |it| it.access_revision = 1),
            "access: revision 1 of the access policy is in force"
        );
        assert_eq!(
            after(log, |it| it.certificates = [("tls.crt".into(), SystemTime::UNIX_EPOCH)].into()),
            "certificates: node 1 uses a new tls.crt, valid until 1970-01-01T00:00:00Z"
        );
    }

    #[test]
    fn the_version_of_a_member_is_remembered_while_it_is_down() {
        let log = &mut started();
        assert_eq!(
            after(log, |it| it.cluster.members[1] = member(2, None)),
            "member: node 2 is not responding"
        );
        assert_eq!(
            after(log, |it| it.cluster.members[1] = member(2, Some("1.1"))),
            "member: node 2 is responding; version: node 2 now runs 1.1, for cluster versions up to 2"
        );
        assert_eq!(after(log, |it| it.cluster.members.truncate(1)), "member: node 2 was removed");
    }

    #[test]
    fn a_new_reader_gets_the_last_events_once() {
        let (mut log, mut seen) = (started(), 0);
        for term in 2..=300 {
            after(&mut log, |it| it.cluster.term = term);
        }
        let events = log.read(&mut seen);
        assert_eq!((events.len(), &*events[0].detail), (EVENTS_MAX, "node 1 is the leader in term 101"));
        assert_eq!(log.read(&mut seen), []);
    }
}
