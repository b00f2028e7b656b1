//! The plan of a run: its size and its faults, drawn from the seed.
//!
//! A plan is data, so that a failing run can be tried again with fewer faults, fewer clients and less time.

use std::fmt;

use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};

use super::faults::{DiskFault, Fault, Target, Trigger, TriggerPoint};
use super::lock_kind::LockKind;
use super::workload::Workload;

/// What kinds of faults a run draws from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Profile {
    /// All of them, mixed.
    Mixed,
    /// Power cuts, disks, snapshots.
    Storage,
    /// Partitions, loss, pauses, clocks.
    Network,
    /// Operator mistakes: wrong member lists, lost disks and rollbacks. See `operator.rs`.
    Operator,
    /// An operator who restores and recovers at the wrong moments. See `operator/recovery.rs`.
    Recovery,
    /// All faults, with both key space clients and lock clients.
    Keys,
    /// All faults, while operators migrate a key from an upstream Redis and back. See `upstream.rs`.
    Upstream,
    /// One lasting partial partition, with checks of availability and readiness. See `partitions.rs`.
    Partitions,
}

impl Profile {
    /// Looks up a profile by name.
    pub fn named(name: &str) -> Option<Self> {
        [
            Self::Mixed,
            Self::Storage,
            Self::Network,
            Self::Operator,
            Self::Recovery,
            Self::Keys,
            Self::Upstream,
            Self::Partitions,
        ]
        .into_iter()
        .find(|profile| profile.to_string() == name)
    }
}

impl fmt::Display for Profile {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Mixed => "mixed",
            Self::Storage => "storage",
            Self::Network => "network",
            Self::Operator => "operator",
            Self::Recovery => "recovery",
            Self::Keys => "keys",
            Self::Upstream => "upstream",
            Self::Partitions => "partitions",
        })
    }
}

/// A fault and when it happens, in milliseconds since the faults began.
#[derive(Clone, Debug)]
pub struct Step {
    /// The index in the original plan, which does not change when shrinking removes other steps.
    pub number: usize,
    /// The injection time.
    pub at_ms: u64,
    /// The fault to inject.
    pub(crate) fault: Fault,
}

/// All parameters of a run.
#[derive(Clone, Debug)]
pub struct Plan {
    /// The seed for the scheduler, the network and the clients.
    pub seed: u64,
    /// The profile that it was drawn for.
    pub profile: Profile,
    /// The number of replicas.
    pub nodes: u64,
    /// The number of concurrent clients, each of which uses all locks.
    pub clients: u64,
    /// The number of locks.
    pub locks: u64,
    /// The duration of the fault phase, in milliseconds.
    pub faults_ms: u64,
    /// The faults, in their order.
    pub steps: Vec<Step>,
    pub(crate) tuning: Tuning,
    /// Nodes that start after this time (in milliseconds since the faults began) support a newer cluster version.
    pub(crate) upgrade_ms: Option<u64>,
    /// The kind of each lock.
    pub(crate) lock_kinds: Vec<LockKind>,
    /// The workload of each client.
    pub(crate) workloads: Vec<Workload>,
}

/// Small thresholds, so that snapshots and purges happen within seconds.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Tuning {
    pub(crate) snapshot_log_bytes: u64,
    pub(crate) log_kept_bytes: u64,
    pub(crate) segment_bytes: u64,
    pub(crate) housekeeping_ms: u64,
}

/// Limits that make a plan smaller.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Reduction {
    /// The numbers of the steps to keep. `None` keeps all steps.
    pub steps: Option<Vec<usize>>,
    /// The maximum number of clients.
    pub clients: Option<u64>,
    /// The maximum number of locks.
    pub locks: Option<u64>,
    /// The maximum duration of the fault phase, in milliseconds.
    pub faults_ms: Option<u64>,
}

impl fmt::Display for Reduction {
    /// Formats the reduction as command-line flags.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(steps) = &self.steps {
            let numbers: Vec<String> = steps.iter().map(usize::to_string).collect();
            write!(f, " --steps {}", if numbers.is_empty() { "none".to_owned() } else { numbers.join(",") })?;
        }
        if let Some(clients) = self.clients {
            write!(f, " --clients {clients}")?;
        }
        if let Some(locks) = self.locks {
            write!(f, " --locks {locks}")?;
        }
        if let Some(faults_ms) = self.faults_ms {
            write!(f, " --faults-ms {faults_ms}")?;
        }
        Ok(())
    }
}

impl Plan {
    /// The plan of a seed.
    pub fn of(seed: u64, profile: Profile) -> Self {
        // Use a random stream separate from the scheduler's, so that shrinking the plan changes nothing else.
        let mut draw = Draw { rng: SmallRng::seed_from_u64(seed ^ 0x0070_6c61_6e00), nodes: 3, clients: 0 };
        draw.nodes = if draw.one_in(4) { 5 } else { 3 };
        draw.clients = 3 + draw.below(6);
        let locks = 1 + draw.below(4);
        let is_long = draw.one_in(12);
        let faults_ms = if is_long { 40_000 } else { 6_000 + 1_000 * draw.below(15) };
        let tuning = Tuning {
            snapshot_log_bytes: [1_000, 4_000, 16_000][draw.index(3)],
            log_kept_bytes: [400, 1_500, 6_000][draw.index(3)],
            segment_bytes: [1_500, 6_000, 1 << 20][draw.index(3)],
            housekeeping_ms: 60 + draw.below(700),
        };
        let mut steps = Vec::new();
        let two_candidates_odds = if profile == Profile::Storage { 12 } else { 60 };
        let mut at_ms = draw.below(400);
        while at_ms < faults_ms {
            let faults = if draw.one_in(two_candidates_odds) {
                draw.two_candidates()
            } else {
                vec![draw.fault(profile, is_long)]
            };
            for fault in faults {
                steps.push(Step { number: steps.len(), at_ms, fault });
            }
            at_ms += if draw.one_in(6) { 1_500 + draw.below(2_500) } else { 30 + draw.below(900) };
        }
        let lock_kinds = (0..locks).map(|_| LockKind::draw(|bound| draw.below(bound))).collect();
        let workloads = (0..draw.clients).map(|_| Workload::draw(|bound| draw.below(bound))).collect();
        let (nodes, clients) = (draw.nodes, draw.clients);
        let upgrade_ms = draw_upgrade(seed, nodes, faults_ms, &mut steps);
        if profile == Profile::Storage {
            draw_failed_syncs(seed, nodes, faults_ms, &mut steps);
        }
        if matches!(profile, Profile::Mixed | Profile::Storage) {
            draw_slow_follower(seed, nodes, faults_ms, &mut steps);
        }
        if matches!(profile, Profile::Mixed | Profile::Network) {
            draw_stalled_commits(seed, nodes, faults_ms, &mut steps);
        }
        Self {
            seed,
            profile,
            nodes,
            clients,
            locks,
            faults_ms,
            steps,
            tuning,
            upgrade_ms,
            lock_kinds,
            workloads,
        }
    }

    /// The kind of each lock in the plan.
    pub(crate) fn lock_kinds(&self) -> Vec<LockKind> {
        let locks = usize::try_from(self.locks).expect("locks are few");
        self.lock_kinds.iter().copied().take(locks).collect()
    }

    /// Applies a reduction to the plan.
    #[must_use]
    pub fn reduced(&self, reduction: &Reduction) -> Self {
        let mut plan = self.clone();
        plan.clients = reduction.clients.map_or(plan.clients, |clients| clients.min(plan.clients));
        plan.locks = reduction.locks.map_or(plan.locks, |locks| locks.min(plan.locks));
        plan.faults_ms = reduction.faults_ms.map_or(plan.faults_ms, |ms| ms.min(plan.faults_ms));
        let end = plan.faults_ms;
        let is_kept = |step: &Step| reduction.steps.as_ref().is_none_or(|steps| steps.contains(&step.number));
        plan.steps.retain(|step| step.at_ms < end && is_kept(step));
        plan
    }
}

/// Adds a rolling upgrade to every third run. Its own random stream keeps the other steps unchanged.
fn draw_upgrade(seed: u64, nodes: u64, faults_ms: u64, steps: &mut Vec<Step>) -> Option<u64> {
    let rng = SmallRng::seed_from_u64(seed ^ 0x7570_6772_6164);
    let mut draw = Draw { rng, nodes, clients: 0 };
    if !draw.one_in(3) {
        return None;
    }
    let begin = draw.below(faults_ms / 2);
    let mut at_ms = begin;
    for node in 1..=nodes {
        let fault = Fault::Stop { who: Target::Node(node), back_ms: draw.below(300) };
        steps.push(Step { number: steps.len(), at_ms, fault });
        at_ms += draw.below(2_000);
    }
    Some(begin)
}

/// Adds up to two failed fsyncs. Their own random stream keeps the other steps unchanged.
fn draw_failed_syncs(seed: u64, nodes: u64, faults_ms: u64, steps: &mut Vec<Step>) {
    let rng = SmallRng::seed_from_u64(seed ^ 0x0066_7379_6e63);
    let mut draw = Draw { rng, nodes, clients: 0 };
    for _ in 0..draw.below(3) {
        let (restart_ms, power_cut_ms) = (50 + draw.below(600), draw.below(2_000));
        let fault = Fault::FailedSync { who: draw.several(), restart_ms, power_cut_ms };
        let at_ms = draw.below(faults_ms - restart_ms - power_cut_ms);
        steps.push(Step { number: steps.len(), at_ms, fault });
    }
}

/// Adds a very slow follower to every fifth run. Its own random stream keeps the other steps unchanged.
fn draw_slow_follower(seed: u64, nodes: u64, faults_ms: u64, steps: &mut Vec<Step>) {
    let rng = SmallRng::seed_from_u64(seed ^ 0x0063_7261_776c);
    let mut draw = Draw { rng, nodes, clients: 0 };
    if draw.one_in(5) {
        let fault = Fault::Disk { who: Target::AFollower, how: DiskFault::Crawling, ms: faults_ms / 2 };
        steps.push(Step { number: steps.len(), at_ms: draw.below(faults_ms / 2), fault });
    }
}

/// Adds a quorum that cannot commit to every sixth run. Its own random stream keeps the other steps unchanged.
fn draw_stalled_commits(seed: u64, nodes: u64, faults_ms: u64, steps: &mut Vec<Step>) {
    let rng = SmallRng::seed_from_u64(seed ^ 0x0073_7461_6c6c);
    let mut draw = Draw { rng, nodes, clients: 0 };
    if draw.one_in(6) {
        let fault = Fault::LoseEntries { ms: 2_000 + draw.below(5_000) };
        steps.push(Step { number: steps.len(), at_ms: draw.below(faults_ms / 2), fault });
    }
}

/// Draws the parts of a plan.
struct Draw {
    rng: SmallRng,
    nodes: u64,
    clients: u64,
}

impl Draw {
    fn below(&mut self, bound: u64) -> u64 {
        self.rng.random_range(0..bound)
    }

    fn index(&mut self, bound: usize) -> usize {
        self.rng.random_range(0..bound)
    }

    fn one_in(&mut self, odds: u64) -> bool {
        self.below(odds) == 0
    }

    fn node(&mut self) -> u64 {
        1 + self.below(self.nodes)
    }

    /// Prefers the leader, because most races involve it.
    fn who(&mut self) -> Target {
        match self.below(5) {
            0 | 1 => Target::Leader,
            2 => Target::AFollower,
            _ => Target::Node(self.node()),
        }
    }

    /// Picks one node, several nodes or all nodes.
    fn several(&mut self) -> Target {
        match self.below(8) {
            0 => Target::All,
            1 | 2 => {
                let nodes = self.nodes;
                Target::These((1..=nodes).filter(|_| self.one_in(2)).collect())
            }
            _ => self.who(),
        }
    }

    fn fault(&mut self, profile: Profile, is_long: bool) -> Fault {
        // Percentages of: partitions, link quality, crashes, pauses, clocks, disks, hand-overs. The rest are triggers.
        let weights = match profile {
            Profile::Mixed | Profile::Operator | Profile::Recovery | Profile::Keys | Profile::Upstream => {
                [22, 10, 14, 8, 5, 9, 6]
            }
            Profile::Storage => [8, 3, 26, 3, 2, 16, 4],
            Profile::Network | Profile::Partitions => [40, 14, 6, 14, 10, 0, 6],
        };
        let mut dice = self.below(100);
        for (kind, weight) in weights.into_iter().enumerate() {
            if dice < weight {
                return match kind {
                    0 => self.links(),
                    1 => self.link_quality(),
                    2 => self.crash(),
                    3 => self.pause(is_long),
                    4 => self.clock(),
                    5 => self.disk(),
                    _ => self.hand_over(),
                };
            }
            dice -= weight;
        }
        self.triggered()
    }

    /// Two candidates ask one node for its vote in the same term. It loses power after voting.
    fn two_candidates(&mut self) -> Vec<Fault> {
        let middle = self.node();
        let others = (1..=self.nodes).filter(|node| *node != middle);
        let side = others.clone().take(self.nodes as usize / 2).collect();
        let ms = Some(2_500 + self.below(2_000));
        let down = Fault::Crash { who: Target::Node(middle), power: true, back_ms: 500 + self.below(500) };
        // The winner is cut off for a while, so that the voter does not hear of it.
        let vote = |back_ms| {
            let down = Fault::Crash { who: Target::There, power: true, back_ms };
            let who = Target::ThePeer;
            let mute = Fault::Isolate { who, outgoing: true, incoming: false, ms: Some(900) };
            Fault::Triggered(Trigger { point: TriggerPoint::VoteGiven, skip: 0, then: vec![down, mute] })
        };
        let apart = Fault::Parted { side, over: middle, ms };
        vec![apart, down, vote(self.below(30))]
    }

    fn links(&mut self) -> Fault {
        let ms = 100 + self.below(4_000);
        let ms = self.one_in(2).then_some(ms);
        match self.below(9) {
            0 | 1 => Fault::HealLinks,
            2 => Fault::Isolate { who: self.who(), outgoing: true, incoming: true, ms },
            3 => Fault::Isolate { who: self.who(), outgoing: true, incoming: false, ms },
            4 => Fault::Isolate { who: self.who(), outgoing: false, incoming: true, ms },
            5 => {
                let nodes = self.nodes;
                Fault::Halves { side: (1..=nodes).filter(|_| self.one_in(2)).collect(), ms }
            }
            6 => Fault::Bridge { over: self.who(), ms },
            7 if self.nodes > 3 => Fault::Ring { ms },
            7 => Fault::Flap { who: self.who(), times: 2 + self.below(6), every_ms: 50 + self.below(600) },
            _ => Fault::CutClient { client: self.below(self.clients), node: self.node(), ms },
        }
    }

    fn link_quality(&mut self) -> Fault {
        Fault::LinkQuality {
            loss_percent: [0, 2, 15][self.index(3)],
            double_percent: [0, 5, 30][self.index(3)],
            delay_micros_max: [1_500, 10_000, 100_000][self.index(3)],
        }
    }

    fn crash(&mut self) -> Fault {
        let back_ms = match self.below(3) {
            0 => self.below(60),
            1 => self.below(1_500),
            _ => self.below(5_000),
        };
        Fault::Crash { who: self.several(), power: !self.one_in(4), back_ms }
    }

    fn pause(&mut self, is_long: bool) -> Fault {
        let ms = match self.below(4) {
            0 if is_long => 5_000 + self.below(25_000),
            0 | 1 => 500 + self.below(3_500),
            _ => 20 + self.below(800),
        };
        Fault::Pause { who: self.several(), ms }
    }

    fn clock(&mut self) -> Fault {
        // Clock rates stay within about 5 % of each other.
        let parts_per_million = 975_000 + self.below(50_001);
        match self.one_in(3) {
            true => Fault::ClientRate { client: self.below(self.clients), parts_per_million },
            false => Fault::Rate { who: self.who(), parts_per_million },
        }
    }

    fn disk(&mut self) -> Fault {
        let how = match self.below(5) {
            0 => DiskFault::Slow,
            4 => DiskFault::BulkStalled,
            1 | 2 => DiskFault::Stalled,
            _ => DiskFault::Full,
        };
        Fault::Disk { who: self.several(), how, ms: 100 + self.below(3_000) }
    }

    fn hand_over(&mut self) -> Fault {
        let who = if self.one_in(3) { self.who() } else { Target::Leader };
        Fault::Stop { who, back_ms: self.below(2_000) }
    }

    /// Draws a triggered fault. Faults at random times miss narrow races.
    fn triggered(&mut self) -> Fault {
        let down = Fault::Crash { who: Target::There, power: true, back_ms: self.below(80) };
        let all_down = Fault::Crash { who: Target::All, power: true, back_ms: self.below(80) };
        let cut_off = Fault::Isolate {
            who: Target::There,
            outgoing: true,
            incoming: true,
            ms: Some(400 + self.below(2_500)),
        };
        let deaf = Fault::Isolate {
            who: Target::There,
            outgoing: false,
            incoming: true,
            ms: Some(400 + self.below(2_500)),
        };
        let paused = Fault::Pause { who: Target::There, ms: 300 + self.below(2_500) };
        let few = self.below(6);
        let many = self.below(40);
        let (point, skip, then) = match self.below(16) {
            0 => (TriggerPoint::Written, many, down),
            1 => (TriggerPoint::Synced, many, down),
            2 => (TriggerPoint::SnapshotNamed, self.below(3), down),
            3 => (TriggerPoint::SegmentRemoved, self.below(3), down),
            4 | 5 => (TriggerPoint::VoteGiven, few, down),
            6 => (TriggerPoint::EntriesAcknowledged, many, down),
            7 => (TriggerPoint::ClientTold, many / 2, all_down),
            8 => (TriggerPoint::EntriesSent, many, cut_off),
            9 => (TriggerPoint::EntriesSent, many, deaf),
            10 => (TriggerPoint::TransferArrived, 0, [paused, down, cut_off][self.index(3)].clone()),
            11 => (TriggerPoint::SnapshotChunkArrived, self.below(3), [paused, down][self.index(2)].clone()),
            12 => (TriggerPoint::ClaimSent, few, [paused, cut_off, down][self.index(3)].clone()),
            13 => (TriggerPoint::ForwardSent, many, [cut_off, paused][self.index(2)].clone()),
            14 => (TriggerPoint::ClientTold, many / 2, cut_off),
            _ => (TriggerPoint::EntriesAcknowledged, many, paused),
        };
        Fault::Triggered(Trigger { point, skip, then: vec![then] })
    }
}
