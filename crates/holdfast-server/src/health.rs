//! Warnings about the process, in addition to those of the replica, and a task that logs changes of the node's
//! health.

use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

use holdfast_core::format_duration;
use holdfast_service::node::{CheckKind, PeerStats, RefusalReason, Severity, Warning};

use crate::metrics::{CloseReason, ConnectionMetrics};
use crate::process::{self, Stalls};

const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// A check that is this late counts as a stall of the process.
const STALL_MIN: Duration = Duration::from_secs(2);
/// How long the warning lasts after a stall.
const STALL_WARNING_DURATION: Duration = Duration::from_secs(60);
/// How long a warning lasts after its counter last grew.
const WARNING_DURATION: Duration = Duration::from_secs(10);
/// The warning threshold for open file descriptors.
const DESCRIPTORS_WARNING_PERCENT: u64 = 90;
/// The warning threshold for memory, relative to the cgroup's limit.
const MEMORY_WARNING_PERCENT: u64 = 80;
/// The checks of this module.
const CHECKS: [CheckKind; 6] = [
    CheckKind::Descriptors,
    CheckKind::Clients,
    CheckKind::Strangers,
    CheckKind::Memory,
    CheckKind::Stalls,
    CheckKind::LogLines,
];

/// Checks that can fail briefly on a busy machine. They use a separate log target.
const TRANSIENT: [&str; 6] = ["leader", "recovery", "syncs", "lag", "followers", "stalls"];

/// Remembers recent incidents, so that their warnings last for a while.
#[derive(Debug, Default)]
pub(crate) struct HealthMonitor {
    state: Mutex<Seen>,
    latest_problems: Mutex<Problems>,
}

#[derive(Debug, Default)]
struct Seen {
    stalls: Stalls,
    last_stall: Option<(Instant, Duration)>,
    malformed: Growth,
    evictions: Growth,
    log_lines_dropped: Growth,
}

/// A counter, and when it last grew.
#[derive(Debug, Default)]
struct Growth {
    count: u64,
    grew_at: Option<Instant>,
}

impl Growth {
    fn update(&mut self, count: u64, now: Instant) {
        if std::mem::replace(&mut self.count, count) < count {
            self.grew_at = Some(now);
        }
    }

    fn is_recent(&self, now: Instant) -> bool {
        self.grew_at.is_some_and(|at| now.duration_since(at) < WARNING_DURATION)
    }
}

/// Counts the connections that spoke the wrong protocol: at the client port, and at the peer port.
fn malformed(clients: &ConnectionMetrics, peers: &PeerStats) -> (u64, u64) {
    let reasons = [RefusalReason::Garbage, RefusalReason::Silent, RefusalReason::Crowded];
    (clients.closed(CloseReason::Malformed), reasons.into_iter().map(|reason| peers.refusals(reason)).sum())
}

impl HealthMonitor {
    /// The cached result of the last periodic check.
    pub(crate) fn latest_problems(&self) -> Problems {
        self.latest_problems.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    pub(crate) fn stalls(&self) -> Stalls {
        self.state.lock().unwrap_or_else(PoisonError::into_inner).stalls
    }

    fn record_stall(&self, span: Duration, now: Instant) {
        let mut seen = self.state.lock().unwrap_or_else(PoisonError::into_inner);
        seen.stalls.count += 1;
        seen.stalls.total += span;
        seen.last_stall = Some((now, span));
    }

    /// The current warnings. It reads files in `/proc` and `/sys`, so call it on a blocking thread.
    pub(crate) fn warnings(
        &self,
        clients: &ConnectionMetrics,
        peers: &PeerStats,
        now: Instant,
    ) -> Vec<Warning> {
        let (mut seen, malformed) =
            (self.state.lock().unwrap_or_else(PoisonError::into_inner), malformed(clients, peers));
        seen.malformed.update(malformed.0 + malformed.1, now);
        seen.evictions.update(clients.closed(CloseReason::Limit), now);
        seen.log_lines_dropped.update(process::log_lines_dropped(), now);
        let (open, max) = clients.connections();
        let is_at_limit = (max > 0 && open >= max) || seen.evictions.is_recent(now);
        let found = [
            holdfast_os::open_descriptors().zip(holdfast_os::descriptors_max()).and_then(descriptors),
            is_at_limit.then(|| {
                format!(
                    "{open} of {max} client connections are open, so idle ones are being closed. Raise the hard file \
                     descriptor limit (`ulimit -Hn`, `LimitNOFILE`) or the memory limit, or check which clients have many \
                     connections"
                )
            }),
            seen.malformed.is_recent(now).then(|| {
                format!(
                    "closed connections that used the wrong protocol ({} on client ports and {} on the peer port since \
                     startup). Check what else connects to these ports",
                    malformed.0, malformed.1
                )
            }),
            holdfast_os::memory_needed().zip(holdfast_os::memory_max()).and_then(memory),
            seen.last_stall.filter(|(at, _)| now.duration_since(*at) < STALL_WARNING_DURATION).map(|(at, span)| {
                format!(
                    "the process stalled for {} and resumed {} ago. The process or its machine may have been paused or \
                     starved of CPU",
                    format_duration(span),
                    format_duration(now.duration_since(at))
                )
            }),
            seen.log_lines_dropped.is_recent(now).then(|| {
                format!(
                    "log lines are being dropped ({} since startup). Check whether the reader of standard error is slow or \
                     has exited, or the log's disk is full",
                    process::log_lines_dropped()
                )
            }),
        ];
        Warning::of(CHECKS.into_iter().zip(found))
    }
}

fn descriptors((open, allowed): (u64, u64)) -> Option<String> {
    let is_near = open.saturating_mul(100) > allowed.saturating_mul(DESCRIPTORS_WARNING_PERCENT);
    is_near.then(|| {
        format!(
            "{open} of {allowed} file descriptors are open, so new clients may have to wait. Raise the hard limit \
             (`ulimit -Hn`, `LimitNOFILE`), or check which clients have many connections"
        )
    })
}

fn memory((needed, allowed): (u64, u64)) -> Option<String> {
    let is_near = needed.saturating_mul(100) > allowed.saturating_mul(MEMORY_WARNING_PERCENT);
    is_near.then(|| {
        format!(
            "{needed} of {allowed} bytes of memory allowed by the cgroup are in use. The operating system kills the \
             process at the limit. Raise the limit, or check which clients have many locks or connections"
        )
    })
}

/// Detects stalls, and logs each problem that `find` reports when it appears and when it is over. `find` may block.
pub(crate) async fn watch(
    monitor: &HealthMonitor,
    node_id: u64,
    find: impl Fn() -> Problems + Clone + Send + 'static,
) {
    // Publish this node's health to the other members immediately, but do not log checks that fail during startup.
    let _ = tokio::task::spawn_blocking(find.clone()).await;
    let mut before = Instant::now();
    loop {
        tokio::time::sleep(CHECK_INTERVAL).await;
        let now = Instant::now();
        let late = now.duration_since(std::mem::replace(&mut before, now)).saturating_sub(CHECK_INTERVAL);
        if late >= STALL_MIN {
            monitor.record_stall(late, now);
        }
        if let Ok(found) = tokio::task::spawn_blocking(find.clone()).await {
            log_changes(node_id, &monitor.latest_problems(), &found);
            *monitor.latest_problems.lock().unwrap_or_else(PoisonError::into_inner) = found;
        }
    }
}

/// The description of each failed check.
pub(crate) type Problems = BTreeMap<CheckKind, String>;

/// Logs new and resolved problems.
fn log_changes(node_id: u64, before: &Problems, now: &Problems) {
    let words =
        |check: &CheckKind| if check.severity() == Severity::Unready { "not ready" } else { "warning" };
    for (check, detail) in now.iter().filter(|(key, _)| !before.contains_key(*key)) {
        let kind = words(check);
        let about = check.subject();
        if TRANSIENT.contains(&about) {
            tracing::warn!(target: "holdfast_server::health::transient", node_id, about, "{kind}: {detail}");
        } else {
            tracing::warn!(node_id, about, "{kind}: {detail}");
        }
    }
    for (about, message) in resolved(before, now) {
        tracing::info!(node_id, about, "{message}");
    }
}

/// The subject and log message of each problem that is over.
///
/// A warning is not over while another stage of the same problem fails, as when a nearly full disk fills up.
fn resolved(before: &Problems, now: &Problems) -> Vec<(&'static str, &'static str)> {
    let ended = before.keys().filter(|check| !now.contains_key(*check));
    let message = |check: &CheckKind| {
        if check.severity() == Severity::Unready {
            return Some((check.subject(), "readiness check passed"));
        }
        let continues = now.keys().any(|other| is_later_stage(*check, *other));
        (!continues).then(|| (check.subject(), "warning cleared"))
    };
    ended.filter_map(message).collect()
}

/// Whether the problem that `earlier` reported continues as `later`.
fn is_later_stage(earlier: CheckKind, later: CheckKind) -> bool {
    earlier.subject() == later.subject()
        || matches!(
            (earlier, later),
            (CheckKind::Syncs, CheckKind::DiskHangs) | (CheckKind::TableMemory, CheckKind::TableFull)
        )
}

#[cfg(test)]
mod tests {
    use super::*;

    fn about(
        monitor: &HealthMonitor,
        clients: &ConnectionMetrics,
        peers: &PeerStats,
        now: Instant,
    ) -> Vec<&'static str> {
        let warnings = monitor.warnings(clients, peers, now).into_iter();
        // Ignores the warnings that depend on the test machine.
        warnings
            .map(|warning| warning.about.name())
            .filter(|about| !["descriptors", "memory"].contains(about))
            .collect()
    }

    #[test]
    fn a_stall_is_counted_and_reported_for_a_minute() {
        let (monitor, now) = (HealthMonitor::default(), Instant::now());
        monitor.record_stall(Duration::from_secs(61), now);
        assert_eq!(monitor.stalls(), Stalls { count: 1, total: Duration::from_secs(61) });
        let seen = |after| about(&monitor, &ConnectionMetrics::default(), &PeerStats::default(), now + after);
        assert_eq!(seen(Duration::from_secs(59)), ["stalls"]);
        assert!(seen(Duration::from_secs(60)).is_empty());
    }

    #[test]
    fn malformed_connections_and_evictions_cause_a_warning_for_a_while() {
        let (monitor, clients, peers) =
            (HealthMonitor::default(), ConnectionMetrics::default(), PeerStats::default());
        let now = Instant::now();
        clients.set_connections_max(100);
        assert!(about(&monitor, &clients, &peers, now).is_empty());
        clients.count_closed(CloseReason::Malformed, 1);
        clients.count_closed(CloseReason::Limit, 1);
        assert_eq!(about(&monitor, &clients, &peers, now), ["clients", "strangers"]);
        assert!(about(&monitor, &clients, &peers, now + WARNING_DURATION).is_empty());
        clients.count_closed(CloseReason::Idle, 1);
        assert!(
            about(&monitor, &clients, &peers, now + WARNING_DURATION).is_empty(),
            "idle clients cause no warning"
        );
    }

    #[test]
    fn a_warning_is_cleared_only_when_its_problem_is_over() {
        use CheckKind::{
            CertificateEnding, CertificateExpired, Certificates, Disk, DiskFull, DiskHangs, Syncs,
        };
        let problems =
            |checks: &[CheckKind]| checks.iter().map(|check| (*check, String::new())).collect::<Problems>();
        let logged = |before: &[CheckKind], now: &[CheckKind]| resolved(&problems(before), &problems(now));
        for (before, now) in [
            (Certificates, CertificateEnding),
            (CertificateEnding, CertificateExpired),
            (Disk, DiskFull),
            (Syncs, DiskHangs),
        ] {
            assert!(logged(&[before], &[now]).is_empty(), "{before:?} became {now:?}");
        }
        assert_eq!(logged(&[CertificateExpired], &[Disk]), [("certificates", "warning cleared")]);
        assert_eq!(logged(&[DiskFull], &[Disk]), [("disk", "readiness check passed")]);
    }

    #[test]
    fn limits_that_are_nearly_reached_are_reported_with_their_numbers() {
        assert!(descriptors((91, 100)).unwrap().starts_with("91 of 100 file descriptors"));
        assert_eq!(descriptors((90, 100)), None);
        assert!(memory((81, 100)).unwrap().starts_with("81 of 100 bytes"));
        assert_eq!(memory((80, 100)), None);
    }
}
