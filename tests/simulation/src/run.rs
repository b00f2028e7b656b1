//! A run: the cluster forms, suffers faults and heals. Then the invariants are checked.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use super::cluster::{FIRST_CLIENT, World};
use super::coverage::{self, Coverage, saw};
use super::executor::{self, MS, Nanos, Trace};
use super::faults::Fault;
use super::history::CallResult;
use super::invariants::{self, Violation, events};
use super::key_history::{KeyCalls, KeyHistory};
use super::lock_kind::LockKind;
use super::plan::{Plan, Profile};
use super::situations;
use super::upstream::OldRedis;
use super::wall_clocks;
use super::watchers::{self, SharedWatching, Watching};
use super::{operator, partitions};

/// The cluster forms undisturbed within this time.
pub(super) const FORMING: Nanos = 1_200 * MS;
/// The cluster must recover within this time after the faults. A follower that needs a snapshot may have to wait for a
/// TCP timeout (10 s), and the longest lease (5 s) may still be running after that.
pub(crate) const HEALING: Nanos = 16_000 * MS;
/// The polling interval during healing.
const POLL_EVERY: Nanos = 250 * MS;
/// The number of clients that request each lock after the faults.
const PROBES_PER_LOCK: u64 = 2;

/// The result of a run.
#[derive(Clone, Debug, Default)]
pub struct Report {
    /// The violated invariants.
    pub violations: Vec<Violation>,
    /// Everything that happened.
    pub trace: Trace,
    /// The coverage counters.
    pub coverage: Coverage,
    /// The run's totals.
    pub totals: Totals,
}

/// The totals of one or more runs.
#[derive(Clone, Copy, Debug, Default)]
pub struct Totals {
    /// Runs.
    pub runs: u64,
    /// Simulated milliseconds.
    pub simulated_ms: u64,
    /// Replicas.
    pub nodes: u64,
    /// Calls that clients made.
    pub calls: u64,
    /// Calls whose outcome the client does not know.
    pub unknown: u64,
    /// Grants that clients received.
    pub grants: u64,
    /// Faults that were planned.
    pub faults: u64,
    /// Entries of the log.
    pub entries: u64,
    /// Steps of the scheduler.
    pub polls: u64,
}

impl std::ops::AddAssign for Totals {
    fn add_assign(&mut self, other: Self) {
        self.runs += other.runs;
        self.simulated_ms += other.simulated_ms;
        self.nodes += other.nodes;
        self.calls += other.calls;
        self.unknown += other.unknown;
        self.grants += other.grants;
        self.faults += other.faults;
        self.entries += other.entries;
        self.polls += other.polls;
    }
}

/// A request for a lock after the faults.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Probe {
    pub(crate) lock: u64,
    pub(crate) asked: Nanos,
    pub(crate) granted: Option<Nanos>,
}

/// Runs a plan. A panic is reported as a violation.
pub fn simulate(plan: &Plan) -> Report {
    let ran = std::panic::catch_unwind(|| match plan.profile {
        Profile::Operator => operator::run(plan),
        Profile::Recovery => operator::recovery::run(plan),
        Profile::Partitions => partitions::run(plan),
        _ => run(plan),
    });
    ran.unwrap_or_else(|panic| {
        let text = panic.downcast_ref::<String>().cloned();
        let text = text.or_else(|| panic.downcast_ref::<&str>().map(|text| (*text).to_owned()));
        let violation = Violation::new("nothing panics", text.unwrap_or_default());
        executor::trace(|| format!("PANIC {violation}"));
        let trace = executor::abandon();
        Report { violations: vec![violation], trace, coverage: coverage::take(), ..Report::default() }
    })
}

fn run(plan: &Plan) -> Report {
    executor::begin(plan.seed);
    #[cfg(feature = "planted-bugs")]
    holdfast_core::planted::set_wall_clock(wall_clock_ms);
    drop(coverage::take());
    let mut world = World::new(plan);
    for node in 1..=plan.nodes {
        world.start(node);
    }
    world.advance(FORMING);
    let faults_end = FORMING + plan.faults_ms * MS;
    if plan.profile == Profile::Keys {
        executor::spawn_on(FIRST_CLIENT, wall_clocks::disturb(plan.nodes, faults_end));
    }
    let keys = KeyHistory::default();
    let old = OldRedis::default();
    for (id, workload) in (FIRST_CLIENT..FIRST_CLIENT + plan.clients).zip(&plan.workloads) {
        // Too many queueing lock clients would starve the key space clients.
        if plan.profile == Profile::Keys && !(id - FIRST_CLIENT).is_multiple_of(5) {
            keys.lock().expect("one thread").unfinished += 1;
            executor::spawn_on(id, world.client(id).use_keys(keys.clone(), plan.locks, faults_end));
        } else if plan.profile == Profile::Upstream {
            keys.lock().expect("one thread").unfinished += 1;
            executor::spawn_on(
                id,
                world.client(id).count_while_migrating(keys.clone(), old.clone(), faults_end),
            );
        } else {
            executor::spawn_on(id, world.client(id).run(*workload, plan.lock_kinds(), faults_end));
        }
    }
    let watchers = watchers::spawn(&world);
    for step in &plan.steps {
        world.schedule.insert((FORMING + step.at_ms * MS, world.schedule_number), step.fault.clone());
        world.schedule_number += 1;
    }
    see_plan(plan);
    world.advance(faults_end);
    world.heal();
    let probes = probe(&mut world, plan);
    let (watchers, last) = catch_up(&mut world, &watchers);
    while keys.lock().expect("one thread").unfinished > 0 && executor::now() < faults_end + 2 * HEALING {
        world.advance(executor::now() + POLL_EVERY);
    }
    world.note_digests();
    let mut report = judge(&world, plan, &probes, (&watchers, last), &keys.lock().expect("one thread"));
    report.coverage = coverage::take();
    report.trace = world.end(plan.clients + plan.locks * PROBES_PER_LOCK + PROBES_PER_LOCK);
    report.totals.polls = report.trace.polls;
    report
}

/// The current node's wall clock, for a planted bug that reads it. Each node has a different offset.
#[cfg(feature = "planted-bugs")]
fn wall_clock_ms() -> u64 {
    executor::local_now() / MS + executor::running_on() % 40 * 1_700 % 4_000
}

fn see_plan(plan: &Plan) {
    if plan.nodes == 5 {
        saw("five nodes");
    }
    if plan.steps.iter().any(|step| matches!(step.fault, Fault::Pause { ms: 2_600.., .. })) {
        saw("a pause longer than a lease");
    }
}

/// Requests every lock and a new one. Runs until all are granted or the healing time is over.
fn probe(world: &mut World, plan: &Plan) -> Vec<Probe> {
    let begin = executor::now();
    let probes: Arc<Mutex<BTreeMap<u64, Probe>>> = Arc::default();
    let mut id = FIRST_CLIENT + plan.clients;
    let new_one = [LockKind::Alone];
    for (lock, lock_kind) in (0..).zip(plan.lock_kinds().into_iter().chain(new_one)) {
        for number in 0..PROBES_PER_LOCK {
            let (me, probes) = (id, probes.clone());
            probes.lock().expect("one thread").insert(me, Probe { lock, asked: begin, granted: None });
            let granted = move |at| {
                if let Some(probe) = probes.lock().expect("one thread").get_mut(&me) {
                    probe.granted = Some(at);
                }
            };
            executor::spawn_on(me, world.client(me).probe(lock, lock_kind, number == 0, granted));
            id += 1;
        }
    }
    while executor::now() < begin + HEALING {
        world.advance(executor::now() + POLL_EVERY);
        let is_well = probes.lock().expect("one thread").values().all(|probe| probe.granted.is_some());
        if is_well {
            break;
        }
    }
    // Let the last probes release their locks and the followers catch up.
    world.advance(executor::now() + POLL_EVERY);
    let probes = probes.lock().expect("one thread");
    probes.values().cloned().collect()
}

/// Runs until the watchers have caught up or the healing time is over. Also returns the last event that they must have.
fn catch_up(world: &mut World, watchers: &[SharedWatching]) -> (Vec<Watching>, u64) {
    let begin = executor::now();
    let last = world.journal.lock().events().last().map_or(0, |(_, event)| event.seq);
    loop {
        let watchers: Vec<Watching> =
            watchers.iter().map(|watching| watching.lock().expect("one thread").clone()).collect();
        let is_told = |watching: &Watching| events::is_caught_up(&world.journal.lock(), watching, last);
        if executor::now() >= begin + HEALING || watchers.iter().all(is_told) {
            return (watchers, last);
        }
        world.advance(executor::now() + POLL_EVERY);
    }
}

fn judge(
    world: &World,
    plan: &Plan,
    probes: &[Probe],
    (watchers, last): (&[Watching], u64),
    keys: &KeyCalls,
) -> Report {
    let (journal, lines) = (world.journal.lock(), world.history.lock().expect("one thread"));
    let mut report = Report::default();
    report.violations.extend(world.failures.lock().expect("one thread").iter().cloned());
    let doubled = world.network.with(|links| links.doubled.clone());
    if matches!(plan.profile, Profile::Keys | Profile::Upstream) {
        report.violations.extend(invariants::check_with_keys(&journal, keys, probes));
    } else {
        report.violations.extend(invariants::check(&journal, &lines, probes, &doubled, (watchers, last)));
        situations::note(&journal, watchers);
    }
    report.totals = Totals {
        runs: 1,
        simulated_ms: executor::now() / MS,
        nodes: plan.nodes,
        calls: (lines.len() + keys.records.len()) as u64,
        unknown: lines.iter().filter(|line| line.result == CallResult::Unknown).count() as u64,
        grants: lines.iter().filter(|line| matches!(line.result, CallResult::Granted(..))).count() as u64,
        faults: plan.steps.len() as u64,
        entries: journal.entries.len() as u64,
        polls: 0,
    };
    report
}
