//! The faults, and their injection.

use std::collections::BTreeSet;
use std::fmt;

use super::cluster::{FIRST_CLIENT, World};
use super::coverage::saw;
use super::executor::{self, MS};
pub(crate) use super::triggers::{Place, TriggerPoint};

/// The nodes that a fault hits. They are chosen at injection time.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Target {
    Node(u64),
    /// The leader, or node 1.
    Leader,
    /// The first node that is not the leader.
    AFollower,
    These(BTreeSet<u64>),
    All,
    /// The node at which the trigger fired.
    There,
    /// That node's peer in the triggering message.
    ThePeer,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum DiskFault {
    /// Every sync takes twenty times as long.
    Slow,
    /// Every sync takes 150 ms, so the node stays behind, but no append to it times out.
    Crawling,
    /// All writes and syncs block until the fault ends.
    Stalled,
    /// Appends and new files wait for space.
    Full,
    /// Snapshots are neither written nor synced; the log is.
    BulkStalled,
}

/// Injects faults when a node reaches a trigger point.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Trigger {
    pub(crate) point: TriggerPoint,
    /// The number of occurrences to skip.
    pub(crate) skip: u64,
    pub(crate) then: Vec<Fault>,
}

/// A fault. With `ms` it ends after that time. Otherwise it lasts until a later fault or the healing ends it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Fault {
    /// All links work again.
    HealLinks,
    Isolate {
        who: Target,
        outgoing: bool,
        incoming: bool,
        ms: Option<u64>,
    },
    Halves {
        side: BTreeSet<u64>,
        ms: Option<u64>,
    },
    /// Splits the cluster into two halves that can both still reach `over`.
    Bridge {
        over: Target,
        ms: Option<u64>,
    },
    /// Separates `side` from the other nodes. Both groups can still reach `over`.
    Parted {
        side: BTreeSet<u64>,
        over: u64,
        ms: Option<u64>,
    },
    /// Every node reaches a different majority.
    Ring {
        ms: Option<u64>,
    },
    Flap {
        who: Target,
        times: u64,
        every_ms: u64,
    },
    CutClient {
        client: u64,
        node: u64,
        ms: Option<u64>,
    },
    LinkQuality {
        loss_percent: u64,
        double_percent: u64,
        delay_micros_max: u64,
    },
    /// The followers respond to heartbeats, but get no new entries.
    LoseEntries {
        ms: u64,
    },
    DeliverEntries,
    /// With `power`, disks lose what they had not synced.
    Crash {
        who: Target,
        power: bool,
        back_ms: u64,
    },
    /// A graceful shutdown with leadership transfer, as on SIGTERM.
    Stop {
        who: Target,
        back_ms: u64,
    },
    Start {
        who: Target,
    },
    Pause {
        who: Target,
        ms: u64,
    },
    Resume {
        who: Target,
    },
    Rate {
        who: Target,
        parts_per_million: u64,
    },
    ClientRate {
        client: u64,
        parts_per_million: u64,
    },
    Disk {
        who: Target,
        how: DiskFault,
        ms: u64,
    },
    HealDisk {
        who: Target,
        how: DiskFault,
    },
    /// The next fsync of the log fails and leaves its pages clean. The process is restarted after `restart_ms`, and
    /// loses power `power_cut_ms` later.
    FailedSync {
        who: Target,
        restart_ms: u64,
        power_cut_ms: u64,
    },
    Uncut {
        links: Vec<(u64, u64)>,
    },
    Triggered(Trigger),
}

impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{self:?}")
    }
}

impl World {
    /// Injects a fault. `there` is where its trigger fired.
    pub(super) fn inject(&mut self, fault: Fault, there: Place) {
        executor::trace(|| format!("FAULT {fault} (there: {})", there.node));
        match fault {
            Fault::HealLinks => self.network.with(|links| links.cut.clear()),
            Fault::Isolate { who, outgoing, incoming, ms } => {
                let nodes = self.resolve(&who, there);
                for node in &nodes {
                    if self.note_leader(*node) {
                        saw("a node cut off while it led");
                    }
                }
                let links = nodes.into_iter().flat_map(|node| {
                    let others = (1..=self.nodes).filter(move |other| *other != node);
                    let out = others.clone().filter(move |_| outgoing).map(move |other| (node, other));
                    out.chain(others.filter(move |_| incoming).map(move |other| (other, node)))
                });
                let links = links.collect();
                self.cut(links, ms);
            }
            Fault::Halves { side, ms } => {
                let links = self.links_where(|a, b| side.contains(&a) != side.contains(&b));
                self.cut(links, ms);
            }
            Fault::Bridge { over, ms } => {
                let over = self.resolve(&over, there);
                let left = |node: u64| node.is_multiple_of(2);
                let links =
                    self.links_where(|a, b| left(a) != left(b) && !over.contains(&a) && !over.contains(&b));
                self.cut(links, ms);
            }
            Fault::Parted { side, over, ms } => {
                let is_cut =
                    |a: u64, b: u64| side.contains(&a) != side.contains(&b) && a != over && b != over;
                let links = self.links_where(is_cut);
                self.cut(links, ms);
            }
            Fault::Ring { ms } => {
                let nodes = self.nodes;
                let links = self.links_where(|a, b| {
                    let apart = a.abs_diff(b);
                    apart.min(nodes - apart) > nodes / 4
                });
                self.cut(links, ms);
            }
            Fault::Flap { who, times, every_ms } => self.flap(&who, there, times, every_ms),
            Fault::CutClient { client, node, ms } => {
                let client = FIRST_CLIENT + client;
                self.cut(vec![(client, node), (node, client)], ms);
            }
            Fault::LinkQuality { loss_percent, double_percent, delay_micros_max } => {
                self.network.with(|links| {
                    links.loss_percent = loss_percent;
                    links.double_percent = double_percent;
                    links.delay_micros_max = delay_micros_max;
                });
            }
            Fault::LoseEntries { ms } => {
                self.network.with(|links| links.loses_entries = true);
                self.later(ms, Fault::DeliverEntries);
            }
            Fault::DeliverEntries => self.network.with(|links| links.loses_entries = false),
            Fault::Crash { who, power, back_ms } => {
                for node in self.resolve(&who, there) {
                    if self.crash(node, power) {
                        self.later(back_ms, Fault::Start { who: Target::Node(node) });
                    }
                }
            }
            Fault::Stop { who, back_ms } => {
                for node in self.resolve(&who, there) {
                    self.stop(node);
                    self.later(
                        1_500 + back_ms,
                        Fault::Crash { who: Target::Node(node), power: false, back_ms: 0 },
                    );
                }
            }
            Fault::Start { who } => {
                for node in self.resolve(&who, there) {
                    self.start(node);
                }
            }
            Fault::Pause { who, ms } => {
                for node in self.resolve(&who, there) {
                    self.note_leader(node);
                    executor::pause(node);
                    self.later(ms, Fault::Resume { who: Target::Node(node) });
                }
            }
            Fault::Resume { who } => self.resolve(&who, there).into_iter().for_each(executor::resume),
            Fault::Rate { who, parts_per_million } => {
                for node in self.resolve(&who, there) {
                    executor::set_rate(node, parts_per_million);
                }
            }
            Fault::ClientRate { client, parts_per_million } => {
                executor::set_rate(FIRST_CLIENT + client, parts_per_million);
            }
            Fault::Disk { who, how, ms } => {
                self.journal.lock().disk_faults.push((executor::now(), executor::now() + ms * MS));
                for node in self.resolve(&who, there) {
                    self.condition(node).set(how, true);
                    self.later(ms, Fault::HealDisk { who: Target::Node(node), how });
                }
            }
            Fault::HealDisk { who, how } => {
                for node in self.resolve(&who, there) {
                    self.condition(node).set(how, false);
                }
            }
            Fault::FailedSync { who, restart_ms, power_cut_ms } => {
                for node in self.resolve(&who, there) {
                    self.directory(node).memory.fail_next_sync();
                    let crash = |power| Fault::Crash { who: Target::Node(node), power, back_ms: 0 };
                    self.later(restart_ms, crash(false));
                    self.later(restart_ms + power_cut_ms, crash(true));
                }
            }
            Fault::Uncut { links } => self.network.with(|state| {
                for link in links {
                    state.cut.remove(&link);
                }
            }),
            Fault::Triggered(trigger) => self.triggers.arm(trigger),
        }
    }

    /// Ends all faults and starts all nodes.
    pub(super) fn heal(&mut self) {
        executor::trace(|| "FAULTS END".to_owned());
        self.schedule.clear();
        self.triggers.disarm_all();
        self.network.with(|links| {
            links.cut.clear();
            links.loses_entries = false;
            links.loss_percent = 0;
            links.double_percent = 0;
            links.delay_micros_max = 1_500;
        });
        for node in 1..=self.nodes {
            executor::resume(node);
            if self.is_stopping(node) || self.condition(node).has_failed_sync() {
                self.crash(node, false);
            }
            self.condition(node).heal();
            self.directory(node).memory.reopen(); // Cancels a pending fsync failure.
            self.start(node);
        }
    }

    fn resolve(&self, who: &Target, there: Place) -> Vec<u64> {
        match who {
            Target::Node(node) => vec![*node],
            Target::Leader => vec![self.leader().unwrap_or(1)],
            Target::AFollower => {
                let leader = self.leader();
                (1..=self.nodes).find(|node| Some(*node) != leader).into_iter().collect()
            }
            Target::These(nodes) => nodes.iter().copied().collect(),
            Target::All => (1..=self.nodes).collect(),
            Target::There => vec![there.node],
            Target::ThePeer => vec![there.peer],
        }
    }

    fn links_where(&self, is_cut: impl Fn(u64, u64) -> bool) -> Vec<(u64, u64)> {
        let pairs = (1..=self.nodes).flat_map(|a| (1..=self.nodes).map(move |b| (a, b)));
        pairs.filter(|(a, b)| a != b && is_cut(*a, *b)).collect()
    }

    fn cut(&mut self, links: Vec<(u64, u64)>, ms: Option<u64>) {
        self.network.with(|state| state.cut.extend(links.iter().copied()));
        if let Some(ms) = ms {
            self.later(ms, Fault::Uncut { links });
        }
    }

    fn flap(&mut self, who: &Target, there: Place, times: u64, every_ms: u64) {
        for node in self.resolve(who, there) {
            for turn in 0..times {
                let isolate = Fault::Isolate {
                    who: Target::Node(node),
                    outgoing: true,
                    incoming: true,
                    ms: Some(every_ms / 2 + 1),
                };
                self.later(turn * every_ms, isolate);
            }
        }
    }

    fn later(&mut self, ms: u64, fault: Fault) {
        self.schedule.insert((executor::now() + ms * MS, self.schedule_number), fault);
        self.schedule_number += 1;
    }
}
