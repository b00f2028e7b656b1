//! The warnings and the metrics of the move.

use std::fmt;
use std::time::Duration;

use holdfast_core::upstream::Phase;
use holdfast_replica::requests::Warning;
use prometheus_client::collector::Collector;
use prometheus_client::encoding::DescriptorEncoder;

use super::state::Upstream;
use crate::metrics::MetricWriter;

/// The subjects of [`Upstream::warnings`].
pub const UPSTREAM_WARNINGS: [&str; 2] = ["redis_upstream", "redis_stray_writes"];
/// How long the warning lasts after a stray write.
const STRAY_WARNING_DURATION: Duration = Duration::from_secs(600);

impl Upstream {
    /// What is wrong at this node.
    pub fn warnings(&self) -> Vec<Warning> {
        let found = UPSTREAM_WARNINGS.into_iter().zip([self.problem(), self.stray_warning()]);
        found.filter_map(|(about, detail)| Some(Warning { about, detail: detail? })).collect()
    }

    /// Whether commands on keys fail here, so that clients should go to another node.
    pub fn serves_nothing(&self) -> bool {
        !self.serves_own_keys(&self.stage()) && self.problem().is_some()
    }

    /// The values of one scrape.
    pub fn metrics(&self) -> UpstreamMetrics {
        let phase = self.stage().phase;
        let local = self.local();
        UpstreamMetrics { phase, forwarded: local.forwarded, strays: local.strays.count }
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
            let fault = self.local().strays.fault.clone()?;
            return Some(format!(
                "no forgotten instance is noticed, because {fault}. Mend that, or if Redis is gone for good, remove --redis-upstream"
            ));
        }
        Some(
            "the cluster had keys of its own, so it does NOT forward to --redis-upstream, and both stores grant. \
             `holdfast redis hand-back` copies the keys there, and begins to forward"
                .into(),
        )
    }

    fn stray_warning(&self) -> Option<String> {
        let (at, names) = self.local().strays.latest.clone()?;
        (self.stage().phase == Phase::TakenOver && at.elapsed() < STRAY_WARNING_DURATION).then(|| {
            format!(
                "a program still writes to the old Redis, last to {names}: if these are locks, they can have two holders. \
                 Find it with CLIENT LIST at Redis, and change its address. If they are data, no harm is done"
            )
        })
    }
}

/// See [`Upstream::metrics`].
#[derive(Debug)]
pub struct UpstreamMetrics {
    phase: Phase,
    forwarded: u64,
    strays: u64,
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
        let help = "Writes to moved keys that the leader has seen at the old Redis after the take-over.";
        out.counter("holdfast_redis_upstream_stray_writes", help, self.strays)
    }
}
