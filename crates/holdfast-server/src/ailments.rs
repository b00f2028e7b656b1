//! What may be wrong with the process around a node, beside what its replica says of itself; and a watch that puts all of
//! it into the log when it comes and when it goes.

use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

use holdfast_replica::network::{PeerStats, RefusalReason};
use holdfast_replica::requests::Warning;

use crate::http::Service;
use crate::metrics::{Cut, HttpMetrics};
use crate::process;

/// How often the watch looks.
const LOOK_EVERY: Duration = Duration::from_secs(1);
/// A look that comes later than this by itself shows that the process stood still.
const STALL_MIN: Duration = Duration::from_secs(2);
/// For so long after it was over, operators are told of it.
const STALL_NOTED_FOR: Duration = Duration::from_secs(60);
/// The same of strangers and of crowds of clients, which come and go.
const CROWD_NOTED_FOR: Duration = Duration::from_secs(10);
/// With a greater part of the descriptors in use, in percent, operators are told.
const DESCRIPTORS_NOTED_PERCENT: u64 = 90;
/// With a greater part of the memory in use that the process may have, in percent, operators are told.
const MEMORY_NOTED_PERCENT: u64 = 80;
/// What the warnings made here are about: all that there may be.
pub(crate) const ABOUT: [&str; 6] = ["descriptors", "clients", "strangers", "memory", "stalls", "log_lines"];

/// How often and how long in all the process stood still.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Stalls {
    pub(crate) count: u64,
    pub(crate) total: Duration,
}

/// What the watch has seen.
#[derive(Debug, Default)]
pub(crate) struct Ailments(Mutex<Seen>);

#[derive(Debug, Default)]
struct Seen {
    stalls: Stalls,
    last_stall: Option<(Instant, Duration)>,
    strangers: Growth,
    crowd: Growth,
    log_lines_dropped: Growth,
}

/// A counter, and when it last grew.
#[derive(Debug, Default)]
struct Growth {
    count: u64,
    grew_at: Option<Instant>,
}

impl Growth {
    fn look(&mut self, count: u64, now: Instant) {
        if std::mem::replace(&mut self.count, count) < count {
            self.grew_at = Some(now);
        }
    }

    fn is_recent(&self, now: Instant) -> bool {
        self.grew_at.is_some_and(|at| now.duration_since(at) < CROWD_NOTED_FOR)
    }
}

/// Connections of those who do not speak the language of the port: of clients, and of peers.
fn strangers(http: &HttpMetrics, peers: &PeerStats) -> (u64, u64) {
    let reasons = [RefusalReason::Garbage, RefusalReason::Silent, RefusalReason::Crowded];
    (http.cuts(Cut::Malformed), reasons.into_iter().map(|reason| peers.refusals(reason)).sum())
}

impl Ailments {
    pub(crate) fn stalls(&self) -> Stalls {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).stalls
    }

    fn note_stall(&self, span: Duration, now: Instant) {
        let mut seen = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        seen.stalls.count += 1;
        seen.stalls.total += span;
        seen.last_stall = Some((now, span));
    }

    /// What is wrong now.
    pub(crate) fn warnings(&self, http: &HttpMetrics, peers: &PeerStats, now: Instant) -> Vec<Warning> {
        let (mut seen, strangers) =
            (self.0.lock().unwrap_or_else(PoisonError::into_inner), strangers(http, peers));
        seen.strangers.look(strangers.0 + strangers.1, now);
        seen.crowd.look(http.cuts(Cut::Room), now);
        seen.log_lines_dropped.look(process::log_lines_dropped(), now);
        let (open, max) = http.connections();
        let is_crowded = (max > 0 && open >= max) || seen.crowd.is_recent(now);
        let found = [
            process::open_descriptors().zip(process::descriptors_max()).and_then(descriptors),
            is_crowded.then(|| {
                format!(
                    "{open} of {max} connections of clients are open: those without a request are cut to let others in. \
                     Raise the hard limit of descriptors (`ulimit -Hn`, `LimitNOFILE`) or the limit of memory, or see which \
                     clients keep so many"
                )
            }),
            seen.strangers.is_recent(now).then(|| {
                format!(
                    "connections come in that speak no HTTP ({} since the start) or are no peers ({}): they are closed. See \
                     who else reaches these ports",
                    strangers.0, strangers.1
                )
            }),
            process::memory_needed().zip(process::memory_max()).and_then(memory),
            seen.last_stall.filter(|(at, _)| now.duration_since(*at) < STALL_NOTED_FOR).map(|(_, span)| {
                format!(
                    "the process stood still for {} s and went on {} s ago: it was stopped, or its machine was, or got no \
                     processor time",
                    span.as_secs(),
                    seen.last_stall.map_or(0, |(at, _)| now.duration_since(at).as_secs())
                )
            }),
            seen.log_lines_dropped.is_recent(now).then(|| {
                format!(
                    "lines of the log are lost ({} since the start): whoever reads standard error is too slow or has gone, or \
                     the disk of the log is full",
                    process::log_lines_dropped()
                )
            }),
        ];
        let found = ABOUT.into_iter().zip(found);
        found.filter_map(|(about, detail)| Some(Warning { about, detail: detail? })).collect()
    }
}

fn descriptors((open, allowed): (u64, u64)) -> Option<String> {
    let is_near = open.saturating_mul(100) > allowed.saturating_mul(DESCRIPTORS_NOTED_PERCENT);
    is_near.then(|| {
        format!(
            "{open} of {allowed} file descriptors are open: further clients will have to wait. Raise the hard limit \
             (`ulimit -Hn`, `LimitNOFILE`), or see which clients keep so many connections"
        )
    })
}

fn memory((needed, allowed): (u64, u64)) -> Option<String> {
    let is_near = needed.saturating_mul(100) > allowed.saturating_mul(MEMORY_NOTED_PERCENT);
    is_near.then(|| {
        format!(
            "{needed} of {allowed} bytes of memory that the control group allows are in use: the operating system ends the \
             process when they are not enough. Raise the limit, or see which clients keep so many locks or connections"
        )
    })
}

/// Puts into the log what ails the node when it begins and when it is over, for as long as it is polled.
pub(crate) async fn watch(service: &Service, node_id: u64) {
    let mut known = Complaints::new();
    loop {
        let before = Instant::now();
        tokio::time::sleep(LOOK_EVERY).await;
        let now = Instant::now();
        let late = now.duration_since(before).saturating_sub(LOOK_EVERY);
        if late >= STALL_MIN {
            service.ailments.note_stall(late, now);
        }
        let found = service.complaints();
        tell_changes(node_id, &known, &found);
        known = found;
    }
}

/// What ails a node: whether it is lacked or warned of, and what it is about, with a text for people.
pub(crate) type Complaints = BTreeMap<(&'static str, &'static str), String>;

/// Logs what is new and what is over.
fn tell_changes(node_id: u64, before: &Complaints, now: &Complaints) {
    for ((kind, about), detail) in now.iter().filter(|(key, _)| !before.contains_key(*key)) {
        tracing::warn!(node_id, about, "{kind}: {detail}");
    }
    for (kind, about) in before.keys().filter(|key| !now.contains_key(*key)) {
        tracing::info!(node_id, about, "{kind}: over");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn about(ailments: &Ailments, http: &HttpMetrics, peers: &PeerStats, now: Instant) -> Vec<&'static str> {
        let warnings = ailments.warnings(http, peers, now).into_iter();
        // How the machine of this test is does not matter.
        warnings
            .map(|warning| warning.about)
            .filter(|about| !["descriptors", "memory"].contains(about))
            .collect()
    }

    #[test]
    fn a_stall_is_counted_and_told_of_for_a_minute() {
        let (ailments, now) = (Ailments::default(), Instant::now());
        ailments.note_stall(Duration::from_secs(61), now);
        assert_eq!(ailments.stalls(), Stalls { count: 1, total: Duration::from_secs(61) });
        let seen = |after| about(&ailments, &HttpMetrics::default(), &PeerStats::default(), now + after);
        assert_eq!(seen(Duration::from_secs(59)), ["stalls"]);
        assert!(seen(Duration::from_secs(60)).is_empty());
    }

    #[test]
    fn strangers_and_crowds_are_told_of_while_they_come() {
        let (ailments, http, peers) = (Ailments::default(), HttpMetrics::default(), PeerStats::default());
        let now = Instant::now();
        http.set_connections_max(100);
        assert!(about(&ailments, &http, &peers, now).is_empty());
        http.cut(Cut::Malformed);
        http.cut(Cut::Room);
        assert_eq!(about(&ailments, &http, &peers, now), ["clients", "strangers"]);
        assert!(about(&ailments, &http, &peers, now + CROWD_NOTED_FOR).is_empty());
        http.cut(Cut::Idle);
        assert!(
            about(&ailments, &http, &peers, now + CROWD_NOTED_FOR).is_empty(),
            "idle clients are no ailment"
        );
    }

    #[test]
    fn limits_that_are_nearly_reached_are_told_with_their_numbers() {
        assert!(descriptors((91, 100)).unwrap().starts_with("91 of 100 file descriptors"));
        assert_eq!(descriptors((90, 100)), None);
        assert!(memory((81, 100)).unwrap().starts_with("81 of 100 bytes"));
        assert_eq!(memory((80, 100)), None);
    }
}
