//! The test harness: a table and a simulated leader that advances time.

use std::collections::BTreeMap;

use holdfast_core::{
    AttemptKey, AttemptState, Batch, BatchEncoder, Caller, ClusterTime, ClusterVersion, CommandOutput,
    EncodedOp, Fence, Grant, LockName, LockTable, LockView, NodeId, Op, Origin, Outcome, Rejection,
    SessionDetail, SessionGrant, SessionId,
};

use crate::action::Action;
use crate::event_log::EventLog;
use crate::many_action::ManyAction;
use crate::snapshot;

/// How often a live node sends heartbeats for its waiters.
const HEARTBEAT_EVERY_MS: u64 = 500;

/// Nodes 1 to 3, their leader's clock, and the table.
///
/// The leader proposes a tick at every deadline, and live nodes send heartbeats for their waiters. Every command goes
/// through its encoding, and the numbers of events and grants are checked throughout.
pub(crate) struct Scenario {
    pub(crate) table: LockTable,
    /// The caller of the following commands.
    pub(crate) caller: Option<Caller>,
    now_ms: u64,
    /// The boot count of each live node.
    living: BTreeMap<NodeId, u32>,
    starts: BTreeMap<NodeId, u32>,
    calls: u32,
    last_origins: BTreeMap<AttemptKey, Origin>,
    event_log: EventLog,
}

impl Default for Scenario {
    fn default() -> Self {
        let nodes: BTreeMap<_, _> = (1..=3).map(|node| (node, 1)).collect();
        Self {
            table: LockTable::default(),
            caller: None,
            now_ms: 0,
            living: nodes.clone(),
            starts: nodes,
            calls: 0,
            last_origins: BTreeMap::new(),
            event_log: EventLog::default(),
        }
    }
}

impl Scenario {
    pub(crate) fn at_version_2() -> Self {
        Self { table: LockTable::default().at_version(ClusterVersion::SECOND), ..Self::default() }
    }

    pub(crate) fn at_version_4() -> Self {
        let mut scenario = Self::at_version_3();
        scenario.table = scenario.table.at_version(ClusterVersion::FOURTH);
        scenario
    }

    pub(crate) fn at_version_3() -> Self {
        Self { table: LockTable::default().at_version(ClusterVersion::THIRD), ..Self::default() }
    }

    pub(crate) fn at_version(version: ClusterVersion) -> Self {
        Self { table: LockTable::default().at_version(version), ..Self::default() }
    }

    /// Replaces the table with one that is loaded from its snapshot.
    pub(crate) fn reload(&mut self) {
        assert_eq!(self.table.check_derived_state(), Ok(()));
        self.table = snapshot::read(snapshot::pieces(&self.table).iter().map(Vec::as_slice)).unwrap();
    }

    /// Applies a client's command and returns its outcome.
    pub(crate) fn does(&mut self, at_ms: u64, action: &Action) -> Outcome {
        self.pass_until(at_ms);
        let op = self.op(action);
        self.entry(at_ms, vec![op]).remove(0)
    }

    /// Applies a command for several locks.
    pub(crate) fn does_many(&mut self, at_ms: u64, action: &ManyAction) -> Outcome {
        self.pass_until(at_ms);
        self.calls += 1;
        let node = action.node();
        let origin = Origin { node, boot: self.starts[&node], call: self.calls };
        if action.is_acquire() {
            self.last_origins.extend(action.keys().into_iter().map(|key| (key, origin)));
        }
        self.entry(at_ms, vec![action.op(origin)]).remove(0)
    }

    /// Applies several commands in one entry.
    pub(crate) fn do_together(&mut self, at_ms: u64, actions: &[Action]) -> Vec<Outcome> {
        self.pass_until(at_ms);
        let ops = actions.iter().map(|action| self.op(action)).collect();
        self.entry(at_ms, ops)
    }

    /// Applies a command that the leader proposes itself.
    pub(crate) fn leader_does(&mut self, at_ms: u64, op: Op) -> Outcome {
        self.pass_until(at_ms);
        self.entry(at_ms, vec![op]).remove(0)
    }

    /// Applies an acquire and asserts that it is granted immediately.
    #[track_caller]
    pub(crate) fn grants(&mut self, at_ms: u64, action: Action) -> Grant {
        match self.does(at_ms, &action) {
            Ok(CommandOutput::Granted(grant)) => grant,
            other => panic!("not granted: {other:?}\n{action:?}"),
        }
    }

    /// Applies a renewal and asserts that it succeeds.
    #[track_caller]
    pub(crate) fn renews(&mut self, at_ms: u64, action: Action) -> Grant {
        self.grants(at_ms, action)
    }

    /// Applies an acquire and asserts that it is queued. Returns its position, counted from 1.
    #[track_caller]
    pub(crate) fn queues(&mut self, at_ms: u64, action: Action) -> u64 {
        match self.does(at_ms, &action) {
            Ok(CommandOutput::Queued { place }) => place,
            other => panic!("not queued: {other:?}\n{action:?}"),
        }
    }

    /// Applies a release and asserts that it succeeds. Returns the hold's fence, or `None` for a waiter.
    #[track_caller]
    pub(crate) fn releases(&mut self, at_ms: u64, action: Action) -> Option<Fence> {
        match self.does(at_ms, &action) {
            Ok(CommandOutput::Released { fence }) => fence,
            other => panic!("not released: {other:?}\n{action:?}"),
        }
    }

    /// Opens or renews a session, and asserts that this succeeds.
    #[track_caller]
    pub(crate) fn keeps(&mut self, at_ms: u64, op: Op) -> SessionGrant {
        match self.leader_does(at_ms, op) {
            Ok(CommandOutput::Session(session)) => session,
            other => panic!("no session: {other:?}"),
        }
    }

    /// The current view of a session, if it is still open.
    pub(crate) fn session(&self, id: SessionId) -> Option<SessionDetail> {
        self.table.session(id, ClusterTime(self.now_ms))
    }

    /// What a session holds and what it waits for.
    pub(crate) fn kept_by(&self, id: SessionId) -> (Vec<String>, Vec<String>) {
        let SessionDetail { holds, waits, .. } = self.session(id).expect("the session lives");
        let names = |names: Vec<LockName>| names.iter().map(ToString::to_string).collect();
        (names(holds), names(waits))
    }

    /// Applies a command and asserts that it is rejected.
    #[track_caller]
    pub(crate) fn refuses(&mut self, at_ms: u64, action: Action) -> Rejection {
        match self.does(at_ms, &action) {
            Err(rejection) => rejection,
            other => panic!("not refused: {other:?}\n{action:?}"),
        }
    }

    /// A client disconnects.
    pub(crate) fn abandons(&mut self, at_ms: u64, action: Action) {
        assert_eq!(self.does(at_ms, &action), Ok(CommandOutput::Done));
    }

    /// Advances time and returns the events on the way.
    pub(crate) fn tick(&mut self, at_ms: u64) -> EventLog {
        let before = self.event_log.0.len();
        self.pass_until(at_ms);
        EventLog(self.event_log.0[before..].to_vec())
    }

    /// Advances time with a single entry, without ticks or heartbeats on the way.
    pub(crate) fn leap(&mut self, at_ms: u64) -> EventLog {
        let before = self.event_log.0.len();
        self.entry(at_ms, Vec::new());
        EventLog(self.event_log.0[before..].to_vec())
    }

    /// Everything that has happened so far.
    pub(crate) fn so_far(&self) -> &EventLog {
        &self.event_log
    }

    /// Stops a node's heartbeats.
    pub(crate) fn kill(&mut self, node: u64) {
        self.living.remove(&node).expect("a living node");
    }

    /// A node starts again, after a crash or not.
    pub(crate) fn restart(&mut self, node: u64) {
        let start = self.starts.get_mut(&node).expect("a known node");
        *start += 1;
        self.living.insert(node, *start);
    }

    /// Ends a node's partition, without a restart.
    pub(crate) fn reconnect(&mut self, node: u64) {
        self.living.insert(node, self.starts[&node]);
    }

    /// The origin of the last call of this action's attempt.
    pub(crate) fn last_call_of(&self, action: &Action) -> Origin {
        self.last_origins[&action.key()]
    }

    /// The lock as readers see it now.
    pub(crate) fn lock(&self, name: &str) -> LockView {
        self.table.view(&LockName::new(name).unwrap(), ClusterTime(self.now_ms))
    }

    /// The owners of the lock's holds, in grant order.
    pub(crate) fn holders(&self, name: &str) -> Vec<String> {
        self.lock(name).holders.iter().map(|holder| holder.owner.to_string()).collect()
    }

    /// The locks that are listed.
    pub(crate) fn names(&self) -> Vec<String> {
        let page = self.table.list("", None, 100, ClusterTime(self.now_ms));
        page.locks.iter().map(|lock| lock.name.to_string()).collect()
    }

    /// Who holds the lock.
    pub(crate) fn holder(&self, name: &str) -> Option<String> {
        let holders = self.lock(name).holders;
        assert!(holders.len() <= 1, "two holders: {holders:?}");
        holders.first().map(|holder| holder.owner.to_string())
    }

    /// Who waits for the lock and is present, in order.
    pub(crate) fn queue(&self, name: &str) -> Vec<String> {
        self.lock(name).queue.iter().map(|waiter| waiter.owner.to_string()).collect()
    }

    pub(crate) fn attempt_state(&self, action: &Action, lock: &str) -> AttemptState {
        self.table.attempt_state(&LockName::new(lock).unwrap(), &action.key())
    }

    fn op(&mut self, action: &Action) -> Op {
        self.calls += 1;
        let boot = self.starts[&action.node()];
        let origin = Origin { node: action.node(), boot, call: self.calls };
        let op = action.op(origin, &self.last_origins);
        if action.is_acquire() {
            self.last_origins.insert(action.key(), origin);
        }
        op
    }

    /// Advances time with all ticks and heartbeats on the way.
    fn pass_until(&mut self, at_ms: u64) {
        while self.now_ms < at_ms {
            let due = self.table.next_due().map_or(at_ms, |due| due.0);
            let (_, waiting) = self.table.counts();
            let node_heartbeat = if waiting > 0 { self.now_ms + HEARTBEAT_EVERY_MS } else { at_ms };
            let heartbeats = self
                .living
                .iter()
                .map(|(node, boot)| Op::NodeHeartbeat { node: *node, boot: *boot })
                .collect();
            self.entry(at_ms.min(due).min(node_heartbeat), heartbeats);
        }
    }

    fn entry(&mut self, now_ms: u64, ops: Vec<Op>) -> Vec<Outcome> {
        self.now_ms = self.now_ms.max(now_ms);
        let as_caller = |op| match self.caller.clone() {
            Some(caller) => Op::AsCaller { caller, op: Box::new(op) },
            None => op,
        };
        let ops: Vec<_> = ops.into_iter().map(as_caller).collect();
        let mut encoder = BatchEncoder::new(ClusterTime(now_ms));
        ops.iter().for_each(|op| encoder.push(&EncodedOp::new(op)));
        let batch = Batch::decode(&encoder.finish()).unwrap();
        assert_eq!(batch.ops, ops);
        let seq = self.table.seq();
        let applied = self.table.apply(&batch);
        let numbers: Vec<_> = applied.events.iter().map(|event| event.seq).collect();
        assert_eq!(
            numbers,
            (seq + 1..=self.table.seq()).collect::<Vec<_>>(),
            "events are numbered one by one"
        );
        self.event_log.0.extend(applied.events.into_iter().map(|event| (self.now_ms, event)));
        applied.outcomes
    }
}
