//! Health warnings and metrics for the migration.

use std::fmt;
use std::time::Duration;

use holdfast_core::upstream::Phase;
use holdfast_replica::requests::{CheckKind, Warning};
use prometheus_client::collector::Collector;
use prometheus_client::encoding::DescriptorEncoder;

use super::members::Reports;
use super::state::Upstream;
use crate::metrics::MetricWriter;
use crate::redis::upstream::server::UpstreamConfig;

/// How long the warning lasts after a direct write, or after a refusal of a key that was not taken over.
const WARNING_DURATION: Duration = Duration::from_secs(600);
const INHERITED: &str = "this cluster was restored from a backup or recovered, and forwards to the old Redis because the restored \
 state did. If there was a take-over since, Redis has stale locks and counters, and fencing tokens go \
 backwards: SET each counter there above the highest fence that your store has seen. `holdfast redis forget` \
 clears this warning";

impl Upstream {
    /// Returns this node's migration health warnings.
    pub fn warnings(&self) -> Vec<Warning> {
        // The cluster's health puts the node's name before each warning.
        let name = format!("node {} ", self.service.node_id());
        let upstream =
            self.upstream_warning(|_| "a key".to_owned()).map(|text| text.replace(&name, "this node "));
        let direct_writes =
            self.direct_write_warning(|_| "keys that `holdfast redis status` lists".to_owned());
        Warning::of([(CheckKind::RedisUpstream, upstream), (CheckKind::RedisStrayWrites, direct_writes)])
    }

    /// Whether commands on keys fail here, so that clients should go to another node.
    pub fn serves_nothing(&self) -> bool {
        !self.serves_own_keys(&self.stage()) && self.problem().is_some()
    }

    /// The values of one scrape.
    pub fn metrics(&self) -> UpstreamMetrics {
        let phase = self.stage().phase;
        let local = self.local();
        UpstreamMetrics { phase, forwarded: local.forwarded, direct_writes: local.direct_writes.count }
    }

    /// The warnings for an admin. Unlike the public ones, they include key names.
    pub(super) fn problems(&self) -> Vec<String> {
        self.upstream_warning(|name| format!("the key \"{name}\""))
            .into_iter()
            .chain(self.direct_write_warning(str::to_owned))
            .collect()
    }

    /// This is not a warning, because a node cannot tell the master's own address from a proxy that follows a failover.
    pub(crate) fn sentinel_note(&self, reports: &Reports) -> Option<String> {
        let mut addresses = reports.by_node.values().filter_map(|report| report.address.as_deref());
        let address = addresses.find(|address| !UpstreamConfig::names_sentinels(address))?;
        self.local().probed.has_sentinels.then(|| {
            format!(
                "Sentinels monitor the old Redis at {address}. If that is the master's own address, the nodes would not \
                 follow a failover, so a lock could have two holders: start all nodes with --redis-upstream \
                 redis+sentinel://HOST:PORT,HOST:PORT/MASTER. If it is a proxy or a Service that follows the master, no \
                 change is needed"
            )
        })
    }

    fn upstream_warning(&self, show_key: fn(&str) -> String) -> Option<String> {
        let mut found = Vec::from_iter(self.problem());
        let local = self.local();
        found.extend(local.probed.warnings.iter().cloned());
        found.extend(local.has_inherited_forwarding.then(|| INHERITED.into()));
        let refusal = local.left_behind.as_ref().filter(|(at, ..)| at.elapsed() < WARNING_DURATION);
        found.extend(
            refusal.map(|(_, name, why)| format!("commands were rejected because {} {why}", show_key(name))),
        );
        (!found.is_empty()).then(|| found.join(". Also, "))
    }

    fn problem(&self) -> Option<String> {
        let stage = self.stage();
        if !self.is_configured() {
            return (self.has_port && !stage.phase.is_local()).then(|| self.lacks_flag());
        }
        if !self.serves_own_keys(&stage) {
            return self.local().problem.clone();
        }
        if stage.phase == Phase::TakenOver {
            let reached = self.local().reached.clone();
            let wrong_server = reached.and_then(|reached| self.check_source(&reached).err());
            let fault = wrong_server
                .map(|fault| self.describe(&fault))
                .or_else(|| self.local().direct_writes.fault.clone())?;
            return Some(format!(
                "new keys outside the patterns may be rejected, and direct writes to the old Redis go \
                 undetected, because {fault}. Fix the problem, or remove --redis-upstream if Redis has been \
                 decommissioned"
            ));
        }
        Some(
            "the cluster had keys of its own, so it does NOT forward to --redis-upstream, and both stores \
             grant locks independently. Run `holdfast redis hand-back` to copy the keys to Redis and start \
             forwarding"
                .into(),
        )
    }

    fn direct_write_warning(&self, show_keys: fn(&str) -> String) -> Option<String> {
        let (at, names) = self.local().direct_writes.latest.clone()?;
        let names = show_keys(&names);
        (self.stage().phase == Phase::TakenOver && at.elapsed() < WARNING_DURATION).then(|| {
            format!(
                "a client still writes to the old Redis, most recently to {names}: if these are locks, they \
                 can have two holders. Find the client with CLIENT LIST on Redis, and change its address. If \
                 they are data, no harm is done"
            )
        })
    }
}

/// See [`Upstream::metrics`].
#[derive(Debug)]
pub struct UpstreamMetrics {
    phase: Phase,
    forwarded: u64,
    direct_writes: u64,
}

impl Collector for UpstreamMetrics {
    fn encode(&self, encoder: DescriptorEncoder<'_>) -> fmt::Result {
        let mut out = MetricWriter(encoder);
        let help = "1 while the Redis port forwards to an old Redis, or pauses for a switch.";
        out.gauge("holdfast_redis_upstream_forwarding", help, u64::from(!self.phase.is_local()))?;
        out.counter(
            "holdfast_redis_upstream_commands",
            "Commands that were forwarded to the old Redis.",
            self.forwarded,
        )?;
        let help = "Writes to migrated keys that the leader has seen at the old Redis after the take-over.";
        out.counter("holdfast_redis_upstream_stray_writes", help, self.direct_writes)
    }
}
