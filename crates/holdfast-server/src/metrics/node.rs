//! Metrics of the replica.

use std::fmt;

use holdfast_service::node::{NodeStatus, PeerLane, RefusalReason};
use prometheus_client::collector::Collector;
use prometheus_client::encoding::DescriptorEncoder;

use crate::process::Stalls;
use holdfast_service::MetricWriter;

/// The values of one scrape.
#[derive(Debug)]
pub(super) struct NodeMetrics {
    pub(super) status: NodeStatus,
    pub(super) version: String,
    pub(super) stalls: Stalls,
    pub(super) warnings: Vec<(&'static str, bool)>,
}

impl Collector for NodeMetrics {
    fn encode(&self, encoder: DescriptorEncoder<'_>) -> fmt::Result {
        let mut out = MetricWriter(encoder);
        let help = "Always 1; the label is the Holdfast version.";
        out.info("holdfast_build", help, [("version", &self.version)])?;
        self.encode_health(&mut out)?;
        self.encode_consensus(&mut out)?;
        self.encode_followers(&mut out)?;
        self.encode_comparison(&mut out)?;
        self.encode_peers(&mut out)?;
        self.encode_log(&mut out)?;
        self.encode_snapshots(&mut out)?;
        self.encode_disk(&mut out)?;
        self.encode_locks(&mut out)?;
        self.encode_proposals(&mut out)
    }
}

impl NodeMetrics {
    fn encode_health(&self, out: &mut MetricWriter<'_>) -> fmt::Result {
        let status = &self.status;
        let help = "The cluster version in effect.";
        out.gauge("holdfast_cluster_version", help, u64::from(status.cluster_version.0))?;
        let ready = u64::from(status.not_ready.is_none());
        out.gauge("holdfast_ready", "1 if this node is ready.", ready)?;
        let checks = status
            .checks
            .iter()
            .map(|check| ([("check", check.kind.subject())], u64::from(check.failure.is_none())));
        let help = "1 if the readiness check passes, by check.";
        out.gauges("holdfast_ready_check", help, checks)?;
        let warnings = self.warnings.iter().map(|(about, is_on)| ([("about", *about)], u64::from(*is_on)));
        let help = "1 if the warning is active, by subject.";
        out.gauges("holdfast_warning", help, warnings)?;
        let help = "Stalls of this process of two seconds or more.";
        out.counter("holdfast_stalls", help, self.stalls.count)?;
        let help = "Total duration of the stalls of this process, in seconds.";
        out.counter("holdfast_stalled_seconds", help, self.stalls.total.as_secs_f64())?;
        let ahead = status.wall_clock_ahead_ms.map(|ms| ms as f64 / 1e3);
        let help =
            "How far this node's wall clock is ahead of the leader's, in seconds; no lease depends on it.";
        out.gauge_if("holdfast_wall_clock_ahead_seconds", help, ahead)?;
        let help = "Damaged history stores that were set aside in the data directory.";
        out.gauge("holdfast_node_stores_set_aside", help, status.node_stores_set_aside)?;
        let help = "1 if this node's history store has stopped accepting writes until a restart.";
        out.gauge("holdfast_node_store_stopped", help, u64::from(status.node_store_stopped))
    }

    fn encode_consensus(&self, out: &mut MetricWriter<'_>) -> fmt::Result {
        let status = &self.status;
        out.gauge("holdfast_is_leader", "1 if this node is the leader.", u64::from(status.is_leader))?;
        let leader = status.leader_id.unwrap_or(0);
        out.gauge("holdfast_leader_id", "Id of the leader known to this node; 0 if none.", leader)?;
        let silence = status.leader_silence.map(|silence| silence.as_secs_f64());
        let help = "Time since this node last saw a leader with a quorum, itself included, in seconds.";
        out.gauge_if("holdfast_leader_last_contact_seconds", help, silence)?;
        out.gauge("holdfast_term", "The term of this node.", status.term)?;
        let help = "Leader changes that this node has seen since its start.";
        out.counter("holdfast_leader_changes", help, status.leader_changes)?;
        out.gauge("holdfast_voters", "Voting members known to this node.", status.voters)?;
        out.gauge("holdfast_learners", "Non-voting members known to this node.", status.learners)
    }

    fn encode_followers(&self, out: &mut MetricWriter<'_>) -> fmt::Result {
        let lags: Vec<_> =
            self.status.follower_lag.iter().map(|(node, lag)| (node.to_string(), *lag)).collect();
        let help = "Replication lag of a follower, in log entries; reported only by the leader.";
        let lags = lags.iter().map(|(node, lag)| ([("node", node.as_str())], *lag));
        out.gauges("holdfast_follower_lag_entries", help, lags)?;
        let silences = self.status.follower_silence.iter();
        let silences: Vec<_> = silences.map(|(node, silence)| (node.to_string(), *silence)).collect();
        let silences =
            silences.iter().map(|(node, silence)| ([("node", node.as_str())], silence.as_secs_f64()));
        let help = "Time since a follower last responded, in seconds; reported only by the leader.";
        out.gauges("holdfast_follower_last_contact_seconds", help, silences)
    }

    fn encode_comparison(&self, out: &mut MetricWriter<'_>) -> fmt::Result {
        let comparison = &self.status.comparison;
        let help = "Comparisons in which another member had a different lock table at the same log index.";
        out.counter("holdfast_replica_mismatches", help, comparison.mismatches)?;
        let ages: Vec<_> = comparison.ages.iter().map(|(node, age)| (node.to_string(), *age)).collect();
        let ages = ages.iter().map(|(node, age)| ([("node", node.as_str())], age.as_secs_f64()));
        let help = "Time since this node's lock table was last compared with another member's, in seconds.";
        out.gauges("holdfast_replica_comparison_age_seconds", help, ages)
    }

    fn encode_peers(&self, out: &mut MetricWriter<'_>) -> fmt::Result {
        let peers: Vec<_> =
            self.status.peers.iter().map(|(node, counters)| (node.to_string(), counters)).collect();
        let each = || peers.iter().map(|(node, counters)| ([("node", node.as_str())], counters));
        let connections = each().map(|(labels, counters)| (labels, counters.connections()));
        let help = "Open connections with another member, whichever side has opened them.";
        out.gauges("holdfast_peer_connections", help, connections)?;
        let connects = each().map(|(labels, counters)| (labels, counters.connects.get()));
        let help = "Connections that this node has opened to another member.";
        out.counters("holdfast_peer_connects", help, connects)?;
        let failures = each().map(|(labels, counters)| (labels, counters.connects_failed.get()));
        let help = "Failed attempts to connect to another member.";
        out.counters("holdfast_peer_connect_failures", help, failures)?;
        let round_trips = each().map(|(labels, counters)| (labels, counters.round_trips.read()));
        let help =
            "Round-trip time of heartbeats, votes and appends (including the peer's fsync), in seconds.";
        out.histograms("holdfast_peer_round_trip_seconds", help, round_trips)?;
        self.encode_lanes(out)
    }

    fn encode_lanes(&self, out: &mut MetricWriter<'_>) -> fmt::Result {
        let stats = &self.status.peer_stats;
        let lanes = || PeerLane::ALL.into_iter().map(|lane| (lane.as_str(), stats.lane(lane)));
        let received = lanes().map(|(lane, stats)| ([("lane", lane)], stats.bytes_in.get()));
        let help =
            "Bytes received from other members, by lane: consensus, forwarded calls, snapshots (bulk).";
        out.counters("holdfast_peer_received_bytes", help, received)?;
        let sent = lanes().map(|(lane, stats)| ([("lane", lane)], stats.bytes_out.get()));
        let help = "Bytes sent to other members, by lane: consensus, forwarded calls, snapshots (bulk).";
        out.counters("holdfast_peer_sent_bytes", help, sent)?;
        let failures = lanes().flat_map(|(lane, stats)| {
            let outcomes = [("not_sent", &stats.calls_not_sent), ("no_answer", &stats.calls_no_response)];
            outcomes.map(|(outcome, count)| ([("lane", lane), ("outcome", outcome)], count.get()))
        });
        let help = "Failed requests to other members: never sent, or sent without a response.";
        out.counters("holdfast_peer_call_failures", help, failures)?;
        let refusals = RefusalReason::ALL.map(|reason| ([("reason", reason.name())], stats.refusals(reason)));
        let help = "Peer connections that this node refused, by reason.";
        out.counters("holdfast_peer_refusals", help, refusals)
    }

    fn encode_log(&self, out: &mut MetricWriter<'_>) -> fmt::Result {
        let (status, measured) = (&self.status, &self.status.measured);
        let help = "Index of the last log entry.";
        out.gauge("holdfast_log_last_index", help, status.last_log_index)?;
        let help = "Index of the last log entry that this node knows to be committed.";
        out.gauge("holdfast_log_committed_index", help, status.committed_index)?;
        let help = "Index of the last log entry that is applied.";
        out.gauge("holdfast_log_applied_index", help, status.applied_index)?;
        out.gauge("holdfast_log_bytes", "Size of the log on disk, in bytes.", status.log_bytes)?;
        let help = "Size of the log after the newest snapshot, in bytes.";
        out.gauge("holdfast_log_since_snapshot_bytes", help, status.log_bytes_since_snapshot)?;
        let help = "Latency of log appends on this node, including fsync, in seconds.";
        out.histogram("holdfast_log_append_duration_seconds", help, &measured.append)?;
        let help = "Duration of the log's fsync calls, in seconds.";
        out.histogram("holdfast_log_sync_duration_seconds", help, &measured.sync)?;
        let help = "How long applying a log entry took, in seconds.";
        out.histogram("holdfast_log_apply_duration_seconds", help, &measured.apply)
    }

    fn encode_snapshots(&self, out: &mut MetricWriter<'_>) -> fmt::Result {
        let status = &self.status;
        let help = "Last log index in the newest snapshot.";
        out.gauge("holdfast_snapshot_index", help, status.snapshot_index)?;
        let help = "Size of the newest snapshot, in bytes.";
        out.gauge("holdfast_snapshot_bytes", help, status.snapshot_bytes)?;
        let help = "Age of the newest snapshot in cluster time, in seconds.";
        out.gauge_if(
            "holdfast_snapshot_age_seconds",
            help,
            status.snapshot_age.map(|age| age.as_secs_f64()),
        )?;
        let each =
            || status.measured.snapshots.iter().map(|of_work| ([("work", of_work.work.as_str())], of_work));
        let help = "Time to build, install or send a snapshot, in seconds.";
        let times = each().map(|(labels, of_work)| (labels, of_work.times.clone()));
        out.histograms("holdfast_snapshot_duration_seconds", help, times)?;
        let help = "Bytes of the snapshots that were built, installed, and sent.";
        let bytes = each().map(|(labels, of_work)| (labels, of_work.bytes));
        out.counters("holdfast_snapshot_processed_bytes", help, bytes)?;
        let help = "Snapshots that could not be built, installed, or sent.";
        let failures = each().map(|(labels, of_work)| (labels, of_work.failed));
        out.counters("holdfast_snapshot_failures", help, failures)
    }

    fn encode_disk(&self, out: &mut MetricWriter<'_>) -> fmt::Result {
        let status = &self.status;
        let help = "Free space on the file system of the data directory, in bytes.";
        out.gauge("holdfast_disk_free_bytes", help, status.free_bytes)?;
        let help = "Free space below which new acquires are refused, in bytes.";
        out.gauge("holdfast_disk_free_min_bytes", help, status.free_bytes_min)?;
        let help = "Size of the file system of the data directory, in bytes.";
        out.gauge("holdfast_disk_size_bytes", help, status.total_bytes)
    }

    fn encode_locks(&self, out: &mut MetricWriter<'_>) -> fmt::Result {
        let status = &self.status;
        out.gauge("holdfast_locks_held", "Locks that are held.", status.locks_held)?;
        out.gauge("holdfast_waiters", "Waiters in all lock queues.", status.waiters)?;
        out.gauge("holdfast_sessions", "Open sessions.", status.sessions)?;
        let help = "Estimated memory of the lock table, in bytes.";
        out.gauge("holdfast_table_bytes", help, status.table_memory.total())?;
        let help = "Memory budget of the lock table: the smallest of this node and the responding voters, in bytes. 0 if there is none.";
        out.gauge("holdfast_table_bytes_max", help, status.table_bytes_max.unwrap_or(0))?;
        let parts = status.table_memory.parts().map(|(part, bytes)| ([("part", part)], bytes));
        out.gauges(
            "holdfast_table_part_bytes",
            "Estimated memory of each part of the lock table, in bytes.",
            parts,
        )?;
        let help = "Clients waiting on this node.";
        out.gauge("holdfast_local_waiters", help, status.local_waiters)?;
        out.gauge("holdfast_last_fence", "The last fencing token issued.", status.last_fence)?;
        let help = "Locks granted cluster-wide since this node started.";
        out.counter("holdfast_grants", help, status.grants)?;
        let help = "Holds that have ended cluster-wide since this node started, by cause.";
        let endings = status.endings.iter().map(|(cause, count)| ([("cause", *cause)], *count));
        out.counters("holdfast_endings", help, endings)
    }

    fn encode_proposals(&self, out: &mut MetricWriter<'_>) -> fmt::Result {
        let (status, measured) = (&self.status, &self.status.measured);
        let help = "Commands that were proposed at this node.";
        out.counter("holdfast_commands_proposed", help, status.commands_proposed)?;
        let forwards = measured.forwards.iter().map(|(outcome, n)| ([("outcome", outcome.as_str())], *n));
        let help = "Commands that this node forwarded to a leader, by the outcome of each try.";
        out.counters("holdfast_commands_forwarded", help, forwards)?;
        let overloads = measured.overloads.iter().map(|(queue, n)| ([("queue", queue.as_str())], *n));
        let help = "Requests that this node rejected because it was overloaded, by queue.";
        out.counters("holdfast_overload_refusals", help, overloads)?;
        let help =
            "Latency of commands, proposed here (log) or forwarded to the leader (forward), in seconds.";
        let times = [("log", &measured.logged), ("forward", &measured.forwarded)];
        let times = times.map(|(path, times)| ([("path", path)], times.clone()));
        out.histograms("holdfast_command_duration_seconds", help, times)?;
        let help = "Batches of commands (log entries) that this node has proposed as leader.";
        out.counter("holdfast_groups_proposed", help, status.batches_proposed)?;
        let help = "Commands per batch that this node has proposed as leader, without empty batches.";
        out.histogram("holdfast_group_commands", help, &measured.batch_len)?;
        let help = "Commands waiting to be proposed on this node.";
        out.gauge("holdfast_proposal_queue", help, status.proposal_queue)?;
        let help = "Time that a read waits for its read index, in seconds.";
        out.histogram("holdfast_read_index_duration_seconds", help, &measured.read_index)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;
    use std::sync::Arc;
    use std::time::Duration;

    use holdfast_service::node::histogram::LatencyHistogram;
    use holdfast_service::node::{Check, CheckKind};

    use prometheus_client::registry::Registry;

    use super::*;

    #[test]
    fn node_metrics_are_exported_with_prometheus_style_names() {
        let sync = LatencyHistogram::default();
        sync.count_span(Duration::from_millis(1_500));
        let mut status = NodeStatus {
            grants: 7,
            endings: BTreeMap::from([("expired", 3)]),
            follower_lag: BTreeMap::from([(2, 9)]),
            follower_silence: BTreeMap::from([(2, Duration::from_millis(250))]),
            peers: BTreeMap::from([(2, Arc::default())]),
            checks: vec![Check {
                kind: CheckKind::DiskFull,
                failure: Some("it is full".into()),
                detail: String::new(),
            }],
            snapshot_age: Some(Duration::from_secs(90)),
            wall_clock_ahead_ms: Some(-1_500),
            ..NodeStatus::default()
        };
        status.measured.sync = sync.read();
        let (mut registry, mut text) = (Registry::default(), String::new());
        registry.register_collector(Box::new(NodeMetrics {
            status,
            version: "1.2.3".into(),
            stalls: Stalls { count: 2, total: Duration::from_millis(61_500) },
            warnings: vec![("syncs", true), ("memory", false)],
        }));
        prometheus_client::encoding::prometheus_text::encode(&mut text, &registry).unwrap();
        for line in [
            "holdfast_build_info{version=\"1.2.3\"} 1\n",
            "holdfast_cluster_version 1\n",
            "holdfast_ready 1\n",
            "holdfast_ready_check{check=\"disk\"} 0\n",
            "holdfast_warning{about=\"syncs\"} 1\n",
            "holdfast_warning{about=\"memory\"} 0\n",
            "holdfast_stalls_total 2\n",
            "holdfast_stalled_seconds_total 61.5\n",
            "holdfast_grants_total 7\n",
            "holdfast_log_sync_duration_seconds_sum 1.5\n",
            "holdfast_log_sync_duration_seconds_bucket{le=\"1\"} 0\n",
            "holdfast_log_sync_duration_seconds_bucket{le=\"2.5\"} 1\n",
            "holdfast_endings_total{cause=\"expired\"} 3\n",
            "holdfast_follower_lag_entries{node=\"2\"} 9\n",
            "holdfast_follower_last_contact_seconds{node=\"2\"} 0.25\n",
            "holdfast_peer_connections{node=\"2\"} 0\n",
            "holdfast_peer_refusals_total{reason=\"garbage\"} 0\n",
            "holdfast_snapshot_age_seconds 90.0\n",
            "holdfast_wall_clock_ahead_seconds -1.5\n",
        ] {
            assert!(text.contains(line), "{line}\n{text}");
        }
        let is_contact = |line: &str| line.starts_with("holdfast_leader_last_contact_seconds ");
        assert!(!text.lines().any(is_contact), "none was ever heard of: {text}");
    }
}
