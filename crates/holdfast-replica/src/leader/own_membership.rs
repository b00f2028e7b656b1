//! A node's own place among the members: where it is, whether it votes, and whether it still is one.

use std::time::Duration;

use futures_util::future::join_all;
use openraft::rt::WatchReceiver;
use openraft_rt::Instant as _;

use crate::leader::background::pause;
use crate::network::messages::{ChangeRefusal, OperateReply, OperatorRequest};
use crate::raft::leadership::Leader;
use crate::requests::replica::{Inner, Replica};
use crate::runtime::env::{NodeId, PeerAddress, Runtime};
use crate::runtime::tasks::Closing;

/// Between two looks at how far a learner is.
const LOOK_EVERY: Duration = Duration::from_millis(100);
/// Between two lines about it.
const TELL_EVERY: Duration = Duration::from_secs(1);
const ASK_TIMEOUT: Duration = Duration::from_secs(2);

/// Whether a learner wants a vote.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Promotion {
    /// As soon as it has caught up.
    #[default]
    WhenCaughtUp,
    /// Never.
    Never,
}

/// What a node wants to be.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct SeatWish {
    /// `HOST:PORT` that peers reach it by, if that is certain.
    pub addr: Option<String>,
    /// Whether it wants a vote.
    pub promotion: Promotion,
}

/// A node's place, as it knows it.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Seat {
    /// It is no member yet, as far as it knows.
    None,
    Learner(String),
    Voter(String),
}

impl<R: Runtime> Replica<R> {
    /// This node's data folder.
    pub fn storage(&self) -> holdfast_core::StorageId {
        self.0.about.storage
    }

    /// The cluster that this node's folder belonged to when it started; empty if it had not learnt the id yet.
    pub fn cluster_at_start(&self) -> Option<String> {
        let known = self.0.about.cluster.clone();
        known.or_else(|| (self.0.seat() != Seat::None).then(String::new))
    }

    /// Sees to it that the node is what it wants to be: its address in the membership is its own, and a learner that has
    /// caught up gets a vote. Ends when that is so, or the replica closes.
    pub(crate) async fn take_seat(&self, wish: SeatWish, closing: Closing) {
        let _ = R::select2(closing.closed(), async {
            if let Some(addr) = &wish.addr {
                self.0.settle_address(addr, &closing).await;
            }
            match wish.promotion {
                Promotion::WhenCaughtUp => self.0.become_voter(&closing).await,
                Promotion::Never if matches!(self.0.seat(), Seat::Voter(_)) => tracing::warn!(
                    "this node has a vote, and --learner does not take it away: remove the node from the cluster, then let \
                     it join with an empty folder, an id that was never used, and --learner"
                ),
                Promotion::Never => {}
            }
        })
        .await;
    }

    /// Asks the others while no leader is heard of: whoever turns this node away says why. A voter that was removed while it
    /// was away learns so when it stands for election; one without a vote would wait for ever.
    pub(crate) async fn ask_about_seat(&self, closing: Closing) {
        while pause::<R>(&closing, ASK_TIMEOUT).await {
            if matches!(self.0.leadership.leader(), Leader::Nobody(_)) && self.0.removed.get().is_none() {
                let others = self.0.others();
                join_all(others.iter().map(|peer| self.0.report_of(peer))).await;
            }
        }
    }
}

impl<R: Runtime> Inner<R> {
    fn seat(&self) -> Seat {
        let metrics = self.raft.metrics();
        let metrics = metrics.borrow_watched();
        let membership = metrics.membership_config.membership();
        match membership.get_node(&self.node_id) {
            None => Seat::None,
            Some(known) if membership.voter_ids().any(|id| id == self.node_id) => {
                Seat::Voter(known.addr.clone())
            }
            Some(known) => Seat::Learner(known.addr.clone()),
        }
    }

    /// What this node is among the members, for people.
    pub(crate) fn seat_in_words(&self) -> String {
        match self.seat() {
            Seat::None => "not a member yet, as far as the node knows".into(),
            Seat::Learner(addr) => format!("a learner, at {addr}"),
            Seat::Voter(addr) => format!("a voter, at {addr}"),
        }
    }

    /// Tells the leader where this node is now, if the others think that it is elsewhere.
    async fn settle_address(&self, addr: &str, closing: &Closing) {
        let mut told = None;
        loop {
            let mut wait = LOOK_EVERY;
            match self.seat() {
                Seat::Learner(known) | Seat::Voter(known) if known == addr => return,
                Seat::None => {}
                Seat::Learner(known) | Seat::Voter(known) => {
                    let (node, storage) = (self.node_id, self.about.storage);
                    let request = OperatorRequest::Join { node, addr: addr.into(), storage };
                    let reply = self.ask_anybody(&request).await;
                    wait = if matches!(reply, OperateReply::Done { .. }) { LOOK_EVERY } else { TELL_EVERY };
                    if told.as_ref() != Some(&reply) {
                        tracing::info!(known, now = addr, ?reply, "this node has moved");
                        told = Some(reply);
                    }
                }
            }
            if !pause::<R>(closing, wait).await {
                return;
            }
        }
    }

    /// Asks for a vote until this node has one, and says how far it is while that takes long.
    async fn become_voter(&self, closing: &Closing) {
        let mut told = R::Instant::now();
        let mut was_learner = false;
        loop {
            match self.seat() {
                Seat::Voter(_) => break,
                Seat::None => {}
                Seat::Learner(_) => {
                    was_learner = true;
                    let reply = match self.is_caught_up() {
                        true => {
                            Some(self.ask_anybody(&OperatorRequest::Promote { node: self.node_id }).await)
                        }
                        false => None,
                    };
                    if told + TELL_EVERY <= R::Instant::now() {
                        told = R::Instant::now();
                        self.tell_progress(reply.as_ref());
                    }
                }
            }
            if !pause::<R>(closing, LOOK_EVERY).await {
                return;
            }
        }
        if was_learner {
            tracing::info!(node_id = self.node_id, "this node has caught up and is a voter now");
        }
    }

    fn is_caught_up(&self) -> bool {
        self.has_settled.load(std::sync::atomic::Ordering::Relaxed)
    }

    fn tell_progress(&self, reply: Option<&OperateReply>) {
        let (applied, last) = {
            let metrics = self.raft.metrics();
            let metrics = metrics.borrow_watched();
            let index = |at: &Option<crate::raft::types::LogId<R>>| at.as_ref().map_or(0, |at| at.index);
            (index(&metrics.last_applied), index(&metrics.cluster_committed))
        };
        // Nobody has told yet how far the others are: that no leader is known is said elsewhere.
        let Some(percent) = (applied.min(last) * 100).checked_div(last) else { return };
        let why = match reply {
            Some(OperateReply::Refused(refusal)) => refusal.to_string(),
            Some(OperateReply::NotLeader(why) | OperateReply::Unknown(why)) => why.clone(),
            Some(OperateReply::Done { .. }) | None => String::new(),
        };
        tracing::info!(applied, of = last, why, "catching up: {percent} %");
    }

    /// Has the leader do it, or whoever else knows the leader: one that has moved may not hear from the leader itself.
    async fn ask_anybody(&self, request: &OperatorRequest) -> OperateReply {
        let leader = match self.leadership.leader() {
            Leader::Me(_) => return self.lead_change(request, ASK_TIMEOUT).await,
            Leader::Other(leader) => Some(leader),
            Leader::Nobody(_) => None,
        };
        let mut last = OperateReply::NotLeader("no leader is known".into());
        for peer in leader.map_or_else(|| self.others(), |leader| vec![leader]) {
            last = self.ask(&peer, request, ASK_TIMEOUT, true).await;
            let is_settled = matches!(last, OperateReply::Done { .. } | OperateReply::Refused(_));
            if is_settled && last != OperateReply::Refused(ChangeRefusal::InProgress) {
                return last;
            }
        }
        last
    }

    pub(crate) fn others(&self) -> Vec<PeerAddress> {
        let metrics = self.raft.metrics();
        let metrics = metrics.borrow_watched();
        let nodes = metrics.membership_config.nodes();
        let address = |(node, known): (&NodeId, &openraft::impls::BasicNode)| PeerAddress {
            node: *node,
            addr: known.addr.clone(),
        };
        nodes.filter(|(node, _)| **node != self.node_id).map(address).collect()
    }

    /// The others have let this node go.
    pub(crate) fn note_removal(&self) {
        let why = format!(
            "node {} was removed from the cluster. Stop it; its folder is of no more use. To let the machine in again, \
             start it with an empty folder, an id that was never used, and --join",
            self.node_id
        );
        if self.removed.get().is_none() {
            tracing::error!("{why}");
            self.removed.set(Some(why));
        }
    }
}
