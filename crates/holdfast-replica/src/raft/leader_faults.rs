//! What a follower knows about a leader that still sends appends, but cannot serve.
//!
//! In Raft, each append stops a follower from voting and campaigning. Under a partial partition that can keep a useless
//! leader in office forever. So a follower considers its leader *faulty* in two cases:
//!
//! - The leader has reported for a full election timeout that it has no majority.
//! - This node's requests do not reach the leader (`maintenance::leader_probe`).
//!
//! A faulty leader no longer holds this node's vote, but its appends are still stored and acknowledged. They are ignored
//! only once a majority agrees to replace the leader (`maintenance::faulty_leader`). None of this affects safety, because
//! Raft tolerates lost messages and elections at any time.

use std::sync::{Mutex, MutexGuard};
use std::time::Duration;

use openraft_rt::Instant as _;

use crate::raft::types::VoteOf;
use crate::runtime::env::{NodeId, Runtime};

/// One node's leadership in one term.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct LeaderTerm {
    pub(crate) node: NodeId,
    pub(crate) term: u64,
}

impl LeaderTerm {
    pub(crate) fn of<R: Runtime>(vote: &VoteOf<R>) -> Self {
        Self { node: vote.leader_id().voted_for, term: vote.leader_id().term }
    }
}

/// The faults that this node has observed in its leader.
pub(crate) struct LeaderFaults<R: Runtime>(Mutex<Faults<R>>);

struct Faults<R: Runtime> {
    no_majority: Option<NoMajority<R>>,
    /// The leader that this node cannot reach, and when it was marked.
    unreachable: Option<(NodeId, R::Instant)>,
    ignored: Option<LeaderTerm>,
}

/// An unbroken series of appends in which the leader reported no majority.
struct NoMajority<R: Runtime> {
    leader: LeaderTerm,
    first_acknowledged: R::Instant,
    has_timed_out: bool,
}

impl<R: Runtime> LeaderFaults<R> {
    pub(crate) fn new() -> Self {
        Self(Mutex::new(Faults { no_majority: None, unreachable: None, ignored: None }))
    }

    pub(crate) fn note_majority(&self) {
        self.faults().no_majority = None;
    }

    /// Records that this node has just acknowledged an append that reported no majority.
    ///
    /// The timeout runs from the first acknowledgement until a later append's arrival. Time that the leader spends waiting
    /// for this node's disk therefore does not count, and every new leader gets the full timeout.
    pub(crate) fn note_no_majority(&self, leader: LeaderTerm, arrived: R::Instant, timeout: Duration) {
        match &mut self.faults().no_majority {
            Some(series) if series.leader == leader => {
                series.has_timed_out |= arrived >= series.first_acknowledged + timeout;
            }
            other => {
                *other =
                    Some(NoMajority { leader, first_acknowledged: R::Instant::now(), has_timed_out: false });
            }
        }
    }

    pub(crate) fn set_unreachable(&self, leader: Option<NodeId>) {
        let unreachable = &mut self.faults().unreachable;
        if unreachable.map(|(node, _)| node) != leader {
            *unreachable = leader.map(|node| (node, R::Instant::now()));
        }
    }

    pub(crate) fn unreachable_since(&self) -> Option<R::Instant> {
        self.faults().unreachable.map(|(_, since)| since)
    }

    pub(crate) fn is_unreachable(&self, leader: NodeId) -> bool {
        self.faults().is_unreachable(leader)
    }

    pub(crate) fn is_faulty(&self, leader: LeaderTerm) -> bool {
        self.faults().is_faulty(leader)
    }

    pub(crate) fn has_no_majority(&self, leader: LeaderTerm) -> bool {
        self.faults().has_no_majority(leader)
    }

    pub(crate) fn set_ignored(&self, leader: Option<LeaderTerm>) {
        self.faults().ignored = leader;
    }

    /// Whether to drop this leader's appends. A leader that recovers is heard again immediately.
    pub(crate) fn is_ignored(&self, leader: LeaderTerm) -> bool {
        let faults = self.faults();
        faults.ignored == Some(leader) && faults.is_faulty(leader)
    }

    fn faults(&self) -> MutexGuard<'_, Faults<R>> {
        self.0.lock().expect("the mutex is not poisoned")
    }
}

impl<R: Runtime> Faults<R> {
    fn is_faulty(&self, leader: LeaderTerm) -> bool {
        self.is_unreachable(leader.node) || self.has_no_majority(leader)
    }

    fn is_unreachable(&self, leader: NodeId) -> bool {
        self.unreachable.is_some_and(|(node, _)| node == leader)
    }

    fn has_no_majority(&self, leader: LeaderTerm) -> bool {
        self.no_majority.as_ref().is_some_and(|series| series.leader == leader && series.has_timed_out)
    }
}
