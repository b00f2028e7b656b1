//! The journal: what the replicas applied.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard};

use holdfast_core::{Batch, CommandOutput, Event, EventKind, LockTable, Op, Outcome, Share};
use holdfast_replica::raft::{OnApplied, StateChange};
use holdfast_replica::runtime::env::NodeId;

use super::coverage::saw;
use super::executor::{self, Nanos, now};
use super::usage::{UsageCheck, unserved_waiter};

/// A log entry, as recorded by the first replica to apply it.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Entry {
    pub(crate) index: u64,
    pub(crate) term: u64,
    /// True time at which the first replica applied it.
    pub(crate) first_at: Nanos,
    /// The lock table's cluster time after this entry, in milliseconds.
    pub(crate) cluster_ms: u64,
    /// `None` for Raft's internal entries.
    pub(crate) batch: Option<Batch>,
    /// The commands without their callers.
    pub(crate) ops: Vec<Op>,
    pub(crate) outcomes: Vec<Outcome>,
    pub(crate) events: Vec<Event>,
}

/// How a replica differed from what was applied before.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Divergence {
    /// A different entry or outcome at the same index.
    Entry { node: NodeId, index: u64, was: String, is: String },
    /// The replica skipped an entry or went backwards.
    Order { node: NodeId, reached: u64, index: u64 },
    /// The state hashes differ.
    State { node: NodeId, index: u64 },
}

#[derive(Debug, Default)]
pub(crate) struct Journal {
    /// The table before the first entry.
    pub(crate) founding: LockTable,
    pub(crate) entries: BTreeMap<u64, Entry>,
    /// Each with the time at which it was noticed.
    pub(crate) divergences: Vec<(Divergence, Option<Nanos>)>,
    /// Hashes of the whole state, at some indexes.
    digests: BTreeMap<u64, u64>,
    pub(crate) nodes: BTreeSet<NodeId>,
    reached: BTreeMap<NodeId, u64>,
    /// The intervals during which nodes were down.
    pub(crate) downs: Vec<(NodeId, Nanos, Nanos)>,
    /// The intervals during which any node's disk was slow, stalled or full.
    pub(crate) disk_faults: Vec<(Nanos, Nanos)>,
    /// The term and last index of each leader that a fault hit with uncommitted entries.
    pub(crate) in_flight: Vec<(u64, u64)>,
    pub(crate) usage: UsageCheck,
    /// The first lock that stayed free although a waiter could have been granted it.
    pub(crate) unserved: Option<String>,
}

/// A hash of the state is taken once in this many entries, because it costs more than the entry.
const DIGEST_EVERY: u64 = 64;
/// Further divergences are not recorded.
const DIVERGENCES_MAX: usize = 8;

/// The journal of a run. Clones share it.
#[derive(Clone, Default)]
pub(crate) struct SharedJournal(Arc<Mutex<Journal>>);

impl SharedJournal {
    pub(crate) fn lock(&self) -> MutexGuard<'_, Journal> {
        self.0.lock().expect("one thread")
    }

    /// The apply callback for one boot of `node`.
    pub(crate) fn listener(&self, node: NodeId) -> OnApplied {
        let journal = self.clone();
        journal.lock().reached.remove(&node);
        journal.lock().nodes.insert(node);
        Arc::new(move |index, change, table: &LockTable| journal.lock().observe(node, index, change, table))
    }
}

impl Journal {
    fn observe(&mut self, node: NodeId, index: u64, change: StateChange<'_>, table: &LockTable) {
        if self.founding.cluster().is_none() && matches!(change, StateChange::Snapshot) {
            self.founding = table.clone();
        }
        if index == 0 && matches!(change, StateChange::Snapshot) {
            return; // The replica is starting from the initial state.
        }
        self.usage.observe(index, &change, table);
        let reached = self.reached.insert(node, index);
        match change {
            StateChange::Snapshot => {
                match reached {
                    Some(reached) if reached >= index => {
                        self.note(Divergence::Order { node, reached, index });
                    }
                    Some(_) => saw("a snapshot installed under load"),
                    None => saw("a node started from a snapshot"),
                }
                self.compare_state(node, index, table, true);
            }
            StateChange::Entry { term, batch: group, outcomes, events } => {
                if let Some(reached) = reached.filter(|reached| reached + 1 != index) {
                    self.note(Divergence::Order { node, reached, index });
                }
                self.compare_entry(node, (index, term), group, outcomes, events, table);
                self.compare_state(node, index, table, index.is_multiple_of(DIGEST_EVERY));
            }
        }
    }

    fn compare_entry(
        &mut self,
        node: NodeId,
        (index, term): (u64, u64),
        group: Option<&Batch>,
        outcomes: &[Outcome],
        events: &[Event],
        table: &LockTable,
    ) {
        let ops = group.map_or(&[][..], |group| &group.ops);
        let ops: Vec<_> = ops.iter().map(|op| op.without_caller().clone()).collect();
        if let Some(known) = self.entries.get(&index) {
            let cluster_ms = table.now().0;
            let is_same = known.term == term
                && known.cluster_ms == cluster_ms
                && known.ops == ops
                && known.outcomes == outcomes
                && known.events == events;
            if !is_same {
                let was = format!("{known:?}");
                let is = format!("term {term}, {cluster_ms} ms, {ops:?}, {outcomes:?}, {events:?}");
                self.note(Divergence::Entry { node, index, was, is });
            }
            return;
        }
        let entry = Entry {
            index,
            term,
            first_at: now(),
            cluster_ms: table.now().0,
            batch: group.cloned(),
            ops,
            outcomes: outcomes.to_vec(),
            events: events.to_vec(),
        };
        tell(node, &entry);
        self.unserved = self.unserved.take().or_else(|| unserved_waiter(events, table));
        if self.in_flight.iter().any(|(term, last)| *term < entry.term && entry.index <= *last) {
            saw("a leader deposed with proposals in flight");
            self.in_flight.clear();
        }
        self.entries.insert(index, entry);
    }

    fn compare_state(&mut self, node: NodeId, index: u64, table: &LockTable, is_due: bool) {
        if !is_due && !self.digests.contains_key(&index) {
            return;
        }
        let digest = table.digest();
        if *self.digests.entry(index).or_insert(digest) != digest {
            self.note(Divergence::State { node, index });
        }
    }

    /// Records a replica's state hash, and reports a divergence if another hash was recorded at this index.
    pub(crate) fn note_digest(&mut self, node: NodeId, index: u64, digest: u64) {
        if *self.digests.entry(index).or_insert(digest) != digest {
            self.note(Divergence::State { node, index });
        }
    }

    pub(crate) fn note(&mut self, divergence: Divergence) {
        if self.divergences.len() < DIVERGENCES_MAX {
            executor::trace(|| format!("DIVERGENCE {divergence:?}"));
            self.divergences.push((divergence, executor::try_now()));
        }
    }

    /// All events with the entry that they belong to, in their order.
    pub(crate) fn events(&self) -> impl Iterator<Item = (&Entry, &Event)> {
        self.entries.values().flat_map(|entry| entry.events.iter().map(move |event| (entry, event)))
    }
}

fn tell(node: NodeId, entry: &Entry) {
    for (op, outcome) in entry.ops.iter().zip(&entry.outcomes) {
        if !matches!(op, Op::NodeHeartbeat { .. }) {
            executor::trace(|| {
                format!(
                    "log {} (term {}, {} ms, first at node {node}): {} => {}",
                    entry.index,
                    entry.term,
                    entry.cluster_ms,
                    show_op(op),
                    show_outcome(outcome)
                )
            });
        }
    }
    for event in &entry.events {
        executor::trace(|| {
            let (lock, key, what) = (event.lock.as_str(), event.key, show_event(&event.what));
            format!("log {}:   {lock} {key:?} {what}", entry.index)
        });
    }
}

fn show_op(op: &Op) -> String {
    match op {
        Op::Acquire(acquire) | Op::AcquireShare(acquire, _) | Op::AcquireInSession(acquire, ..) => format!(
            "acquire {} {:?}{} for {} ms, waits {} ms, at node {}",
            acquire.lock.as_str(),
            acquire.key,
            show_share(op),
            acquire.ttl.ms(),
            acquire.wait.ms(),
            acquire.origin.node
        ),
        Op::Renew { lock, key, .. } => format!("renew {} {key:?}", lock.as_str()),
        Op::Release { lock, key } => format!("release {} {key:?}", lock.as_str()),
        Op::Abandon { lock, key, .. } => format!("abandon {} {key:?}", lock.as_str()),
        Op::Unclaim { lock, fence } => format!("unclaim {} fence {fence}", lock.as_str()),
        Op::Proclaim { lock, key, .. } => format!("proclaim {} {key:?}", lock.as_str()),
        Op::HandOver { lock, key, to } => format!("hand over {} {key:?} to {to}", lock.as_str()),
        Op::NodeHeartbeat { .. }
        | Op::Register { .. }
        | Op::InitClusterId { .. }
        | Op::SetLimit { .. }
        | Op::AcquireMany(_)
        | Op::RenewMany { .. }
        | Op::ReleaseMany { .. }
        | Op::OpenSession { .. }
        | Op::RenewSession(_)
        | Op::EndSession(_)
        | Op::ForceRelease { .. }
        | Op::ForceLeave { .. }
        | Op::RecordWallClock { .. }
        | Op::AdvanceFences { .. }
        | Op::SetAccess { .. }
        | Op::ForceEndSession { .. }
        | Op::CountRefusals(_)
        | Op::SetPrefixes { .. }
        | Op::AsCaller { .. }
        | Op::Transact(_)
        | Op::TransactWithQuota { .. }
        | Op::SetEpoch { .. }
        | Op::ChangeUpstream(_)
        | Op::NoteTraffic(_)
        | Op::NoteReach(_)
        | Op::ClearRun { .. }
        | Op::Unreserve(_)
        | Op::AcquireWithOptions(_)
        | Op::Campaign(_)
        | Op::AcquireRun(..)
        | Op::ReleaseDone { .. }
        | Op::RaiseVersion { .. } => format!("{op:?}"),
    }
}

fn show_share(op: &Op) -> String {
    match op {
        Op::AcquireShare(_, Share::Shared) => " shared".to_owned(),
        Op::AcquireShare(_, Share::Permits(permits)) => {
            format!(" with {} of {} permits", permits.taken(), permits.limit())
        }
        _ => String::new(),
    }
}

fn show_outcome(outcome: &Outcome) -> String {
    match outcome {
        Ok(CommandOutput::Granted(grant)) => format!("granted fence {}", grant.fence),
        Ok(response) => format!("{response:?}"),
        Err(rejection) => format!("{rejection}"),
    }
}

fn show_event(what: &EventKind) -> String {
    match what {
        EventKind::Acquired { fence, from_queue, .. } => {
            format!("acquired fence {fence}{}", if *from_queue { " from the queue" } else { "" })
        }
        EventKind::Ended { fence, cause, .. } => format!("ended fence {fence}: {cause:?}"),
        EventKind::Queued | EventKind::Left(_) | EventKind::Changed { .. } => format!("{what:?}"),
    }
}
