//! The leader's side of membership changes: safety checks and execution.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::join_all;
use holdfast_core::{Op, StorageId};
use openraft::ChangeMembers;
use openraft::errors::{ChangeMembershipError, ClientWriteError, RaftError};
use openraft::impls::BasicNode;
use openraft_rt::Instant as _;
use tokio::sync::oneshot;

use crate::apply::effects::Effects;
use crate::leader::leader_transfer::{IneligibleReason, LeaderTransfer};
use crate::leader::reports::Reports;
use crate::network::compatibility::unsupported_version;
use crate::network::limits::LOOKUP_SLOW_AFTER;
use crate::network::messages::{self, ChangeRefusal, ForceMode, NodeReport, OperateReply, OperatorRequest};
use crate::propose::queue::Proposals;
use crate::raft::consensus::{Consensus, MemberList};
use crate::raft::joint_consensus::{Change, ChangeError, commit_change};
use crate::runtime::env::{CallError, CallKind, NodeId, PeerAddress, PeerLane, Runtime, Transport};
use crate::runtime::local_node::LocalNode;
use crate::runtime::watch::Watched;

/// The timeout of a call to a joining node, or to the next leader.
const REACH_TIMEOUT: Duration = Duration::from_millis(1_000);
/// The maximum lag for a promotion, in log entries.
const PROMOTION_LAG_MAX: u64 = 1_000;
/// How long to wait for another change to finish. Most take only a few round trips.
const LOCK_TIMEOUT: Duration = Duration::from_millis(500);
const LOCK_POLL_EVERY: Duration = Duration::from_millis(20);
const NOTIFY_TIMEOUT: Duration = Duration::from_millis(500);

/// The reply while a joint configuration has no quorum.
pub(crate) const UNFINISHED: &str =
    "the change has started, and will complete once a majority of both the old and the new voters respond";
const ASKED_TO_LEAD: &str = "another voter was asked to become leader, but has not taken over yet";

/// Allows one membership change at a time.
#[derive(Clone, Debug, Default)]
pub(crate) struct ChangeLock(Arc<AtomicBool>);

/// Releases the [`ChangeLock`] on drop.
pub(crate) struct ChangeGuard(Arc<AtomicBool>);

impl ChangeLock {
    fn take(&self) -> Option<ChangeGuard> {
        let is_free = !self.0.swap(true, Ordering::AcqRel);
        is_free.then(|| ChangeGuard(self.0.clone()))
    }

    pub(crate) fn is_taken(&self) -> bool {
        self.0.load(Ordering::Acquire)
    }
}

impl Drop for ChangeGuard {
    fn drop(&mut self) {
        self.0.store(false, Ordering::Release);
    }
}

type Checked = Result<(), ChangeRefusal>;

/// Changes the membership, or asks the leader to.
pub(crate) struct Members<R: Runtime> {
    pub(crate) node: Arc<LocalNode>,
    pub(crate) consensus: Arc<Consensus<R>>,
    pub(crate) effects: Arc<Effects>,
    pub(crate) transport: Arc<dyn Transport>,
    pub(crate) proposals: Proposals<R>,
    pub(crate) reports: Arc<Reports<R>>,
    pub(crate) transfer: Arc<LeaderTransfer<R>>,
    pub(crate) change_lock: ChangeLock,
    /// The warning, while the leader refuses to store this node's new address.
    pub(crate) refused_address: Watched<Option<String>>,
}

impl<R: Runtime> Members<R> {
    pub(crate) async fn lead_change(&self, request: &OperatorRequest, timeout: Duration) -> OperateReply {
        if let OperatorRequest::Join { node, addr, .. } = request
            && let Err(why) = self.resolve_new_address(*node, addr).await
        {
            // This reply is retried, whereas a refusal would make the joining node exit.
            return OperateReply::NotLeader(why);
        }
        let changed = match request {
            OperatorRequest::Transfer { to } => self.lead_transfer(*to, timeout).await,
            OperatorRequest::Removed | OperatorRequest::Pinned => {
                return OperateReply::NotLeader("the leader does not handle this request".into());
            }
            _ => match R::timeout(LOCK_TIMEOUT, self.lock()).await {
                Ok(guard) => self.lead_change_in(guard, request, timeout).await,
                Err(_) => return self.in_progress(request),
            },
        };
        changed.unwrap_or_else(OperateReply::Refused)
    }

    /// Fails while slow DNS keeps the leader from checking a node's new address. The lookup continues meanwhile.
    async fn resolve_new_address(&self, node: NodeId, addr: &str) -> Result<(), String> {
        if node == self.node.id || self.consensus.membership().addr(node) == Some(addr) {
            return Ok(());
        }
        let peer = PeerAddress { node, addr: addr.into() };
        let resolved = self.transport.wait_for_dns(&peer, LOOKUP_SLOW_AFTER).await;
        resolved
            .map_err(|why| format!("the leader, node {}, cannot reach node {node} yet: {why}", self.node.id))
    }

    /// A retry of the change in progress has an unknown outcome. Any other request is rejected.
    pub(crate) fn in_progress(&self, request: &OperatorRequest) -> OperateReply {
        match self.consensus.membership().is_in_progress(request) {
            true => OperateReply::Unknown(UNFINISHED.into()),
            false => OperateReply::Refused(ChangeRefusal::InProgress),
        }
    }

    async fn lock(&self) -> ChangeGuard {
        loop {
            if let Some(guard) = self.try_lock() {
                return guard;
            }
            R::sleep(LOCK_POLL_EVERY).await;
        }
    }

    pub(crate) fn try_lock(&self) -> Option<ChangeGuard> {
        if self.consensus.membership().is_joint() { None } else { self.change_lock.take() }
    }

    async fn lead_change_in(
        &self,
        guard: ChangeGuard,
        request: &OperatorRequest,
        timeout: Duration,
    ) -> Result<OperateReply, ChangeRefusal> {
        let membership = self.consensus.membership();
        let done = OperateReply::Done { leader: self.node.id };
        match request {
            OperatorRequest::Join { node, addr, storage } => {
                self.check_joiner(&membership, *node, addr, *storage)?;
                let mut reply = done;
                if membership.addr(*node) != Some(addr.as_str()) {
                    self.check_address_free(&membership, *node, addr).await?;
                    self.check_reachable(*node, addr, *storage).await?;
                    tracing::info!(node, addr, "adding a node, or updating its address");
                    let nodes = [(*node, BasicNode { addr: addr.clone() })].into();
                    reply = self.change(guard, ChangeMembers::SetNodes(nodes), timeout).await;
                }
                if matches!(reply, OperateReply::Done { .. }) && self.consensus.storage_of(*node).is_none() {
                    // Registered last, because a registered node that is not a member counts as removed.
                    self.proposals.defer(Op::Register { node: *node, storage: *storage });
                }
                Ok(reply)
            }
            OperatorRequest::Promote { node } => {
                if membership.voters().contains(node) {
                    return Ok(done);
                }
                self.check_promotion(&membership, *node).await?;
                tracing::info!(node, "promoting a learner that has caught up");
                Ok(self.change(guard, ChangeMembers::AddVoterIds([*node].into()), timeout).await)
            }
            OperatorRequest::Remove { node, mode } => {
                if membership.addr(*node).is_none() && self.consensus.storage_of(*node).is_some() {
                    return Ok(done);
                }
                self.check_removal(&membership, *node, *mode).await?;
                if *node == self.node.id {
                    return self.step_down().await;
                }
                self.remove(guard, &membership, *node, timeout).await
            }
            OperatorRequest::Transfer { .. } | OperatorRequest::Removed | OperatorRequest::Pinned => {
                Err(ChangeRefusal::Invalid("the request is not a membership change".into()))
            }
        }
    }

    /// Checks that a quorum of `voters` answers now and can store entries. Heartbeats would miss a node that has just died.
    async fn check_quorum(&self, membership: &MemberList, voters: &BTreeSet<NodeId>) -> Checked {
        let ask = |node: &NodeId| {
            let peer = PeerAddress { node: *node, addr: membership.addr(*node).unwrap_or_default().into() };
            async move { (peer.node, self.reports.of(&peer).await.is_some_and(|report| report.can_store())) }
        };
        let responses = join_all(voters.iter().map(ask)).await;
        let silent: Vec<_> =
            responses.iter().filter(|(_, responses)| !responses).map(|(node, _)| node.to_string()).collect();
        let (needed, responding) = (voters.len() / 2 + 1, voters.len() - silent.len());
        if responding >= needed {
            return Ok(());
        }
        Err(ChangeRefusal::Unsafe(format!(
            "the cluster would need {needed} of its {} voters, but only {responding} would be available. \
             Unavailable: node {}. A node is unavailable if it does not respond, has diverged or cannot \
             write. Check the cluster's health, then repair or remove those nodes first",
            voters.len(),
            silent.join(", node ")
        )))
    }

    /// An id belongs to one data directory forever.
    fn check_joiner(&self, membership: &MemberList, node: NodeId, addr: &str, storage: StorageId) -> Checked {
        let refuse = |what: String| Err(ChangeRefusal::Unsafe(what));
        let (known, present) = (self.consensus.storage_of(node), membership.addr(node));
        if known.is_some_and(|known| known != storage) && present.is_some() {
            return refuse(format!(
                "node id {node} belongs to another data directory. Remove that node from the cluster if it is gone \
                 (holdfast cluster remove {node}), and start this one with an empty data directory and an id that was never used"
            ));
        }
        if known.is_some() && present.is_none() {
            return refuse(format!(
                "node {node} was removed from the cluster, and its id cannot be reused. Start it with an \
                 empty data directory and an id that was never used"
            ));
        }
        if known.is_none() && present.is_some_and(|present| present != addr) {
            return refuse(format!(
                "node {node} is already joining from {}. If that was a mistake, remove it first (holdfast \
                 cluster remove {node})",
                present.unwrap_or_default()
            ));
        }
        Ok(())
    }

    /// Checks that no other member uses `addr`.
    ///
    /// An existing member may move to another member's stored address, because two members could otherwise never swap
    /// addresses. The handshake verifies which node is there. The leader does no handshake with itself, so it may only
    /// move once the other member has stopped responding at that address.
    async fn check_address_free(&self, membership: &MemberList, node: NodeId, addr: &str) -> Checked {
        let Some(other) = membership.peers().find(|peer| peer.node != node && peer.addr == addr) else {
            return Ok(());
        };
        let is_member = membership.addr(node).is_some();
        if is_member && (node != self.node.id || self.reports.of(&other).await.is_none()) {
            return Ok(());
        }
        Err(ChangeRefusal::Unsafe(format!(
            "the address {addr} is already used by node {}. Each node needs its own address",
            other.node
        )))
    }

    /// Checks that the leader reaches the node, and that storage id and version match.
    async fn check_reachable(&self, node: NodeId, addr: &str, storage: StorageId) -> Checked {
        if node == self.node.id {
            return Ok(());
        }
        let peer = PeerAddress { node, addr: addr.into() };
        let (lane, kind) = (PeerLane::Forward, CallKind::Status);
        let response = self.transport.call_exactly(&peer, lane, kind, Bytes::new(), REACH_TIMEOUT).await;
        let report = response.map(|bytes| NodeReport::decode(&bytes));
        let why = match report {
            Ok(Some(report)) if report.storage != storage => {
                "its data directory is not the one that it reported".into()
            }
            Ok(Some(report)) if !report.supported_versions.contains(self.effects.version.get()) => {
                let what = format!("node {node} cannot be let in: the cluster is");
                return Err(ChangeRefusal::Unsafe(unsupported_version(
                    &what,
                    self.effects.version.get(),
                    report.supported_versions,
                )));
            }
            Ok(Some(_)) => return Ok(()),
            Ok(None) => "its reply is malformed".into(),
            Err(CallError::NotSent(why) | CallError::NoResponse(why)) => why,
        };
        Err(ChangeRefusal::Unsafe(format!(
            "the leader, node {}, does not reach node {node} at {addr}: {why}. Also check --peer-listen and \
             --peer-advertise on the new node, and that its data directory is empty",
            self.node.id
        )))
    }

    async fn check_promotion(&self, membership: &MemberList, node: NodeId) -> Checked {
        if membership.addr(node).is_none() {
            return Err(no_such_member(node));
        }
        if self.consensus.storage_of(node).is_none() {
            return Err(ChangeRefusal::Unsafe(format!(
                "node {node} has not registered its data directory yet"
            )));
        }
        let lag = self.consensus.lag_of(node);
        if lag.is_none_or(|lag| lag > PROMOTION_LAG_MAX) {
            let behind = lag.map_or_else(|| "all".into(), |lag| lag.to_string());
            return Err(ChangeRefusal::Unsafe(format!("node {node} is still missing {behind} log entries")));
        }
        let mut voters = membership.voters();
        voters.insert(node);
        self.check_quorum(membership, &voters).await
    }

    async fn check_removal(&self, membership: &MemberList, node: NodeId, mode: ForceMode) -> Checked {
        if membership.addr(node).is_none() {
            return Err(no_such_member(node));
        }
        let mut voters = membership.voters();
        if !voters.remove(&node) {
            return Ok(()); // It has no vote.
        }
        if voters.is_empty() {
            let why = format!("node {node} is the last voter, so it cannot be removed");
            return Err(ChangeRefusal::Unsafe(why));
        }
        match mode {
            ForceMode::Checked => self.check_quorum(membership, &voters).await,
            ForceMode::Forced => Ok(()),
        }
    }

    async fn remove(
        &self,
        guard: ChangeGuard,
        membership: &MemberList,
        node: NodeId,
        timeout: Duration,
    ) -> Result<OperateReply, ChangeRefusal> {
        tracing::info!(node, "removing a member");
        let change = match membership.voters().contains(&node) {
            true => ChangeMembers::RemoveVoters([node].into()),
            false => ChangeMembers::RemoveNodes([node].into()),
        };
        let reply = self.change(guard, change, timeout).await;
        if let (OperateReply::Done { .. }, Some(addr)) = (&reply, membership.addr(node)) {
            self.notify_removed(PeerAddress { node, addr: addr.into() });
        }
        Ok(reply)
    }

    /// Notifies a removed node, best effort. Otherwise it finds out at its next handshake.
    fn notify_removed(&self, peer: PeerAddress) {
        let call =
            messages::OperateCall { may_forward: false, timeout_ms: 0, request: OperatorRequest::Removed };
        // Uses the lane that is already connected, because a new handshake would be refused.
        let (lane, kind) = (PeerLane::Consensus, CallKind::Operate);
        let sent = self.transport.call(&peer, lane, kind, messages::encode(&call), NOTIFY_TIMEOUT);
        drop(R::spawn(async move {
            let _ = sent.await;
        }));
    }

    /// Transfers leadership, so that the next leader can remove this node.
    async fn step_down(&self) -> Result<OperateReply, ChangeRefusal> {
        let is_asked = self.transfer.step_down().await;
        match self.consensus.raft.is_leader() {
            true if is_asked => Ok(OperateReply::Unknown(ASKED_TO_LEAD.into())),
            true => Err(ChangeRefusal::Unsafe(
                "this node is the leader, and no other voter is available to take over".into(),
            )),
            false => Ok(OperateReply::NotLeader(
                "the node to remove was the leader, and has transferred its leadership".into(),
            )),
        }
    }

    /// Runs the change in its own task, so that it finishes even if the caller times out.
    async fn change(&self, guard: ChangeGuard, change: Change, timeout: Duration) -> OperateReply {
        let (raft, leader) = (self.consensus.raft.clone(), self.node.id);
        let (done, changed) = oneshot::channel();
        drop(R::spawn(async move {
            let result = commit_change::<R>(&raft, change).await;
            drop(guard);
            let _ = done.send(result);
        }));
        match R::timeout(timeout, changed).await {
            Ok(Ok(Ok(()))) => OperateReply::Done { leader },
            Ok(Ok(Err(error))) => refused::<R>(&error),
            Ok(Err(_)) => OperateReply::Unknown("the node is stopping".into()),
            Err(_) => OperateReply::Unknown(UNFINISHED.into()),
        }
    }

    async fn lead_transfer(
        &self,
        to: Option<NodeId>,
        timeout: Duration,
    ) -> Result<OperateReply, ChangeRefusal> {
        let deadline = R::Instant::now() + timeout;
        let left = || deadline.saturating_duration_since(R::Instant::now());
        let shared = R::timeout(timeout, self.transfer.operator_transfers.clone().read_owned()).await;
        if shared.is_err() || !self.consensus.raft.is_leader() {
            return Ok(OperateReply::NotLeader("the leader is changing".into()));
        }
        let leader = match to {
            _ if self.transfer.is_under_way() => self.transfer.next_leader(left()).await,
            Some(to) if to == self.node.id => {
                self.reports.pin();
                Some(to)
            }
            _ => match self.choose_successor(to).await {
                _ if !self.consensus.raft.is_leader() => {
                    return Ok(OperateReply::NotLeader("the leader changed during the request".into()));
                }
                successor => {
                    let successor = successor?;
                    self.notify_pinned(successor).await?;
                    self.transfer.transfer_to(successor, left()).await
                }
            },
        };
        match (leader, to) {
            (None, _) => Ok(OperateReply::Unknown(ASKED_TO_LEAD.into())),
            (Some(leader), Some(to)) if leader != to => Err(ChangeRefusal::Unsafe(format!(
                "node {to} did not take over: node {leader} is now the leader"
            ))),
            (Some(leader), _) => Ok(OperateReply::Done { leader }),
        }
    }

    /// Tells the successor that an operator chose it. The successor must keep this state, because the old leader is
    /// often stopped next.
    async fn notify_pinned(&self, node: NodeId) -> Checked {
        let peer = self.consensus.leadership.address_of(node).ok_or_else(|| no_such_member(node))?;
        let call =
            messages::OperateCall { may_forward: false, timeout_ms: 0, request: OperatorRequest::Pinned };
        let (lane, kind) = (PeerLane::Forward, CallKind::Operate);
        let response = self.transport.call(&peer, lane, kind, messages::encode(&call), REACH_TIMEOUT).await;
        response
            .map(drop)
            .map_err(|_| ChangeRefusal::Unsafe(format!("node {node} {}", IneligibleReason::Silent)))
    }

    /// Checks the node that an operator specified, or else finds the best one.
    async fn choose_successor(&self, named: Option<NodeId>) -> Result<NodeId, ChangeRefusal> {
        let mut candidates = self.transfer.successors();
        if let Some(to) = named {
            self.consensus.membership().addr(to).ok_or_else(|| no_such_member(to))?;
            candidates.retain(|candidate| candidate.node == to);
        }
        let mut found = self.transfer.first_eligible(&candidates).await;
        // Check again, so that one brief stall does not fail the transfer.
        if found.as_ref().is_err_and(|unfit| unfit.iter().any(|(_, why)| why.is_behind())) {
            found = self.transfer.first_eligible(&candidates).await;
        }
        found.map_err(|unfit| {
            let reasons: Vec<_> = unfit.iter().map(|(node, why)| format!("node {node} {why}")).collect();
            match (named, reasons.join("; ")) {
                (Some(to), why) if why.is_empty() => ChangeRefusal::Invalid(format!(
                    "node {to} is a learner: it has no vote and cannot become leader"
                )),
                (None, why) if why.is_empty() => {
                    ChangeRefusal::Unsafe(format!("node {} is the only voter", self.node.id))
                }
                (Some(_), why) => ChangeRefusal::Unsafe(why),
                (None, why) => ChangeRefusal::Unsafe(format!("no other voter could take over: {why}")),
            }
        })
    }

    /// Completes a joint configuration that a previous leader has left.
    pub(crate) async fn finish_change(&self) {
        if self.consensus.leadership.leading().is_none() || !self.consensus.membership().is_joint() {
            return;
        }
        let Some(guard) = self.change_lock.take() else { return };
        tracing::info!("completing the previous leader's membership change");
        // An empty change moves from the joint configuration to the new one.
        let reply = self.change(guard, ChangeMembers::AddVoterIds(BTreeSet::new()), NOTIFY_TIMEOUT).await;
        tracing::info!(?reply, "result of the previous leader's membership change");
    }
}

fn no_such_member(node: NodeId) -> ChangeRefusal {
    ChangeRefusal::NoSuchMember(format!("node {node} is no member of this cluster"))
}

fn refused<R: Runtime>(error: &ChangeError<R>) -> OperateReply {
    match error {
        // This error clears once the new leader's first entry is committed, so the caller retries.
        RaftError::APIError(ClientWriteError::ChangeMembershipError(
            ChangeMembershipError::UncommittedLeaderLog(_),
        )) => OperateReply::Unknown("the leader has just been elected".into()),
        RaftError::APIError(ClientWriteError::ChangeMembershipError(error)) => {
            OperateReply::Refused(match error {
                ChangeMembershipError::InProgress(_) => ChangeRefusal::InProgress,
                other => ChangeRefusal::Unsafe(other.to_string()),
            })
        }
        // The first of the two steps may have been committed.
        other => OperateReply::Unknown(other.to_string()),
    }
}
