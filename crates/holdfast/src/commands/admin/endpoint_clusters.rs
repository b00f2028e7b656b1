//! Detects endpoints that belong to different clusters. A client that lists them could be granted one lock by each.

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::future::join_all;
use holdfast_client::Client;
use holdfast_client::api::Cluster;

/// The most that an endpoint that does not respond can delay the command.
const PROBE_TIMEOUT: Duration = Duration::from_secs(1);

/// Asks each client's only endpoint once, and describes how their clusters differ. Endpoints that fail are ignored.
pub(super) async fn compare(each: &[Client], timeout: Duration) -> Option<String> {
    if each.len() < 2 {
        return None;
    }
    let ask = async |client: &Client| {
        let cluster = client.probe_cluster(timeout.min(PROBE_TIMEOUT)).await.ok()?;
        Some((client.endpoints().concat(), cluster))
    };
    difference(&join_all(each.iter().map(ask)).await.into_iter().flatten().collect::<Vec<_>>())
}

fn difference(responses: &[(String, Cluster)]) -> Option<String> {
    let (mut clusters, mut outsiders) = (BTreeMap::<_, Vec<_>>::new(), Vec::new());
    for (endpoint, cluster) in responses {
        match &cluster.cluster_id {
            Some(id) => clusters.entry(id).or_default().push(endpoint.as_str()),
            None => outsiders.push(endpoint.as_str()),
        }
    }
    let has_leader = responses.iter().any(|(_, it)| it.cluster_id.is_some() && it.leader_id.is_some());
    let (problem, advice) = if clusters.len() > 1 {
        (
            "the endpoints belong to different clusters, so a client that lists them can get a lock that is already held",
            "List the nodes of only one cluster in --endpoints (HOLDFAST_ENDPOINTS) and in your clients. If these nodes \
             should form one cluster, follow docs/operate/cluster.md#merge-nodes-that-formed-separate-clusters",
        )
    } else if has_leader && !outsiders.is_empty() {
        (
            "not every endpoint belongs to the cluster",
            "This is normal while a node joins. If it lasts, read that node's log, or remove the node from --endpoints \
             (HOLDFAST_ENDPOINTS) and from your clients",
        )
    } else {
        return None;
    };
    let mut lines = vec![format!("{problem}:")];
    lines.extend(clusters.iter().map(|(id, endpoints)| format!("  cluster {id}: {}", endpoints.join(", "))));
    lines.extend((!outsiders.is_empty()).then(|| format!("  no cluster yet: {}", outsiders.join(", "))));
    lines.push(advice.into());
    Some(lines.join("\n"))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_node_without_a_cluster_is_reported_only_if_another_has_a_leader() {
        let response = |id: Option<&str>, leader: Option<u64>| {
            let cluster =
                json!({"cluster_id": id, "node_id": 1, "leader_id": leader, "term": 1, "members": []});
            ("http://node".to_owned(), serde_json::from_value(cluster).unwrap())
        };
        for (id, leader, is_reported) in
            [(None, None, false), (Some("a"), None, false), (Some("a"), Some(1), true)]
        {
            assert_eq!(difference(&[response(id, leader), response(None, None)]).is_some(), is_reported);
        }
    }
}
