//! Readiness checks and warnings.

use std::sync::atomic::Ordering;
use std::time::Duration;

use crate::raft::leadership::Leader;
use crate::requests::components::Components;
use crate::runtime::env::Runtime;
use crate::storage::space::{SPACE_BYTES_LOW, SPACE_BYTES_MIN};

/// A larger lag is reported, in log entries.
pub(crate) const LAG_WARNING: u64 = 10_000;
/// A larger offset from the leader's wall clock is reported.
const CLOCK_SKEW_WARNING_MS: u64 = 5_000;

/// A condition for readiness.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CheckKind {
    /// It is not shutting down.
    Running,
    /// It is a member, as far as it knows.
    Membership,
    /// Its log can be written.
    Log,
    /// It has enough disk space.
    Disk,
    /// It knows a leader that has a majority.
    Leader,
    /// It has caught up since its start.
    Recovery,
}

impl CheckKind {
    /// All checks, in the order of reporting.
    pub const ALL: [Self; 6] =
        [Self::Running, Self::Membership, Self::Log, Self::Disk, Self::Leader, Self::Recovery];

    /// The name in logs, metrics and responses.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Running => "running",
            Self::Membership => "membership",
            Self::Log => "log",
            Self::Disk => "disk",
            Self::Leader => "leader",
            Self::Recovery => "recovery",
        }
    }
}

/// The result of a readiness check.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Check {
    /// A condition for readiness.
    pub kind: CheckKind,
    /// Why the check failed, if it did.
    pub failure: Option<String>,
    /// Human-readable details. May be empty.
    pub detail: String,
}

/// A problem that does not affect readiness.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Warning {
    /// The topic.
    pub about: &'static str,
    /// The problem and its consequences.
    pub detail: String,
}

impl Warning {
    /// All topics of a replica's warnings.
    pub const ABOUT: [&'static str; 8] =
        ["syncs", "disk", "lag", "own_store", "wall_clock", "other_clusters", "settings", "followers"];
}

impl<R: Runtime> Components<R> {
    /// Why this node cannot serve.
    pub(crate) fn obstacle(&self) -> Option<String> {
        CheckKind::ALL.into_iter().find_map(|kind| self.obstacle_to(kind))
    }

    pub(crate) fn checks(&self) -> Vec<Check> {
        let check = |kind| Check { kind, failure: self.obstacle_to(kind), detail: self.detail_of(kind) };
        CheckKind::ALL.into_iter().map(check).collect()
    }

    fn obstacle_to(&self, kind: CheckKind) -> Option<String> {
        match kind {
            CheckKind::Running => self.node.is_draining.get().then(|| "the node is shutting down".into()),
            CheckKind::Membership => self.node.removed.get(),
            CheckKind::Log => {
                let stuck = || {
                    self.storage
                        .log_disk_stats
                        .stuck()
                        .map(|stuck| format!("nothing can be written: {stuck}"))
                };
                self.failure().or_else(stuck)
            }
            CheckKind::Disk => {
                self.storage.space.is_short().then(|| "the node is short of disk space".into())
            }
            CheckKind::Leader => match self.consensus.leadership.leader() {
                Leader::Nobody(why) => match self.bootstrap.obstacle() {
                    Some(what) => Some(format!("the cluster cannot begin: {what}")),
                    None => Some(why.into()),
                },
                Leader::Me(_) | Leader::Other(_) => None,
            },
            CheckKind::Recovery => {
                // Registration follows recovery, so this covers both.
                let is_registered = self.node.is_registered.load(Ordering::Relaxed);
                (!is_registered).then(|| "the node is still catching up after its start".into())
            }
        }
    }

    fn detail_of(&self, kind: CheckKind) -> String {
        match kind {
            CheckKind::Running => String::new(),
            CheckKind::Membership => self.members.describe_own_role(),
            CheckKind::Log => {
                let last = self.storage.log.last().map_or(0, |last| last.index);
                format!("entries up to {last}, {} bytes on disk", self.storage.log.disk_bytes())
            }
            CheckKind::Disk => {
                format!("{} bytes free, {SPACE_BYTES_MIN} needed", self.storage.space.free_bytes())
            }
            CheckKind::Leader => self.describe_leader(),
            CheckKind::Recovery => {
                let (applied, committed) = self.consensus.applied_of_committed();
                format!("{applied} of {committed} entries applied")
            }
        }
    }

    fn describe_leader(&self) -> String {
        match self.consensus.leadership.leader() {
            Leader::Me(leading) => format!("this node leads in term {}", leading.term),
            Leader::Other(leader) => format!("node {} at {}", leader.node, leader.addr),
            Leader::Nobody(_) => match self.consensus.leadership.silence() {
                Some(silence) => format!("none heard of for {} s", silence.as_secs()),
                None => "none heard of since the start".into(),
            },
        }
    }

    pub(crate) fn warnings(&self) -> Vec<Warning> {
        let others = self.other_clusters.reasons();
        let stalled = self.reports.describe_stalled();
        let found = [
            self.slow_syncs(),
            self.low_space(),
            self.lag(),
            self.own_store(),
            self.wall_clock_off(),
            (!others.is_empty()).then(|| others.join("; ")),
            self.contradicted_settings(),
            (!stalled.is_empty()).then(|| stalled.join("; ")),
        ];
        let found = Warning::ABOUT.into_iter().zip(found);
        found.filter_map(|(about, detail)| Some(Warning { about, detail: detail? })).collect()
    }

    fn slow_syncs(&self) -> Option<String> {
        let heartbeat = Duration::from_millis(self.node.timing.heartbeat_ms);
        let lately = self.storage.log_disk_stats.recent_sync_time();
        (lately > heartbeat).then(|| {
            format!(
                "recent syncs of the log took {} ms, longer than a heartbeat ({} ms): calls are slow, and leaders may \
                 change for no other reason. See what else uses the disk",
                lately.as_millis(),
                heartbeat.as_millis()
            )
        })
    }

    fn low_space(&self) -> Option<String> {
        let free = self.storage.space.free_bytes();
        (free < SPACE_BYTES_LOW && !self.storage.space.is_short()).then(|| {
            format!(
                "{free} bytes are free; below {SPACE_BYTES_MIN} no new acquires are taken. Make room on the data \
                 directory's file system"
            )
        })
    }

    fn lag(&self) -> Option<String> {
        let (applied, committed) = self.consensus.applied_of_committed();
        let lag = committed - applied;
        (lag > LAG_WARNING).then(|| format!("{lag} committed entries are not applied here yet"))
    }

    fn own_store(&self) -> Option<String> {
        let health = self.storage.node_store.health();
        if health.stopped {
            return Some(
                "the node store has stopped until the next start: lock history is not recorded".into(),
            );
        }
        (health.set_aside > 0).then(|| {
            format!(
                "{} damaged node stores were set aside in the data directory: no lock is affected. Look at the \
                 disk, then remove them",
                health.set_aside
            )
        })
    }

    /// Warns of non-members in `--initial-cluster`. The list adds no node to an existing cluster.
    fn contradicted_settings(&self) -> Option<String> {
        self.effects.progress.get().cluster?;
        let membership = self.consensus.membership();
        let listed = self.bootstrap.first_members.keys();
        let non_members: Vec<_> =
            listed.filter(|node| membership.addr(**node).is_none()).map(u64::to_string).collect();
        (!non_members.is_empty() && membership.addr(self.node.id).is_some()).then(|| {
            format!(
                "--initial-cluster names node {}, not a member of this cluster: the list founds a cluster and adds nobody to \
                 one. To let a node in, start it with an empty data directory and --join; if it was removed, correct the list",
                non_members.join(", node ")
            )
        })
    }

    fn wall_clock_off(&self) -> Option<String> {
        let ahead =
            self.clock.wall_clock_ahead_ms().filter(|ahead| ahead.unsigned_abs() > CLOCK_SKEW_WARNING_MS)?;
        let way = if ahead > 0 { "ahead of" } else { "behind" };
        Some(format!(
            "this node's wall clock is {} s {way} the leader's: no lease is affected, but times in the history and in logs \
             are wrong, and certificates may be refused. Look at its time synchronisation",
            ahead.unsigned_abs() / 1_000
        ))
    }
}
