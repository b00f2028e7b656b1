//! Forwards membership requests to the leader, through at most one other node.

use std::time::Duration;

use openraft::rt::WatchReceiver;
use openraft_rt::Instant as _;

use crate::leader::changes::ChangeFailure;
use crate::membership::members::{Members, UNFINISHED};
use crate::network::messages::{self, ChangeRefusal, OperateCall, OperateReply, OperatorRequest};
use crate::propose::error::RequestError;
use crate::raft::leadership::Leader;
use crate::runtime::env::{CallError, CallKind, NodeId, PeerAddress, PeerLane, Runtime};
use crate::runtime::settings::CALL_TIMEOUT;

const PAUSE: Duration = Duration::from_millis(50);
/// Subtracted from the leader's timeout, so that its reply arrives in time.
const ROUND_TRIP: Duration = Duration::from_millis(200);

impl<R: Runtime> Members<R> {
    /// Retries the request until the leader decides it, but begins a transfer only once. Returns the leader afterwards.
    pub(crate) async fn operate(&self, request: &OperatorRequest) -> Result<NodeId, ChangeFailure> {
        let deadline = R::Instant::now() + CALL_TIMEOUT;
        let mut lost = None;
        loop {
            let left = deadline.saturating_duration_since(R::Instant::now());
            let why = match self.try_to_operate(request, left, true).await {
                OperateReply::Done { leader } => return Ok(leader),
                // The change in progress may be this request, whose reply was lost.
                OperateReply::Refused(ChangeRefusal::InProgress) if lost.is_some() => {
                    "the change is in progress".into()
                }
                OperateReply::Refused(refusal) => return Err(refusal.into()),
                OperateReply::NotLeader(why) => why,
                // A second transfer would disturb the first, or move the leadership again.
                OperateReply::Unknown(why) if matches!(request, OperatorRequest::Transfer { .. }) => {
                    return Err(RequestError::UnknownOutcome(why).into());
                }
                OperateReply::Unknown(why) => lost.insert(why).clone(),
            };
            if R::Instant::now() + PAUSE >= deadline {
                return Err(match lost {
                    Some(why) => RequestError::UnknownOutcome(why).into(),
                    None => RequestError::NoLeader(why).into(),
                });
            }
            R::sleep(PAUSE).await;
        }
    }

    /// Handles a request from a peer.
    pub(crate) async fn handle_operator_call(&self, call: OperateCall) -> OperateReply {
        match call.request {
            OperatorRequest::Removed => self.node.note_removal(),
            OperatorRequest::Pinned => self.reports.pin(),
            request => {
                let timeout = Duration::from_millis(call.timeout_ms).min(CALL_TIMEOUT);
                return self.try_to_operate(&request, timeout, call.may_forward).await;
            }
        }
        OperateReply::Done { leader: self.node.id }
    }

    async fn try_to_operate(
        &self,
        request: &OperatorRequest,
        timeout: Duration,
        may_forward: bool,
    ) -> OperateReply {
        match self.consensus.leadership.leader() {
            Leader::Me(_) => self.lead_change(request, timeout).await,
            Leader::Other(leader) if may_forward => self.ask(&leader, request, timeout, false).await,
            Leader::Other(_) => OperateReply::NotLeader("the node is not the leader".into()),
            // The change in progress may have caused the loss of quorum. Transfers do not take the change lock.
            Leader::Nobody(_)
                if self.consensus.raft.is_leader()
                    && self.change_lock.is_taken()
                    && !matches!(request, OperatorRequest::Transfer { .. }) =>
            {
                self.in_progress(request)
            }
            Leader::Nobody(_) if self.consensus.membership().is_in_progress(request) => {
                OperateReply::Unknown(UNFINISHED.into())
            }
            Leader::Nobody(why) => OperateReply::NotLeader(why.into()),
        }
    }

    pub(crate) async fn ask(
        &self,
        peer: &PeerAddress,
        request: &OperatorRequest,
        timeout: Duration,
        may_forward: bool,
    ) -> OperateReply {
        let timeout_ms = timeout.saturating_sub(ROUND_TRIP).as_millis().try_into().unwrap_or(u64::MAX);
        let call = OperateCall { may_forward, timeout_ms, request: request.clone() };
        let (lane, kind) = (PeerLane::Forward, CallKind::Operate);
        match self.transport.call(peer, lane, kind, messages::encode(&call), timeout).await {
            Ok(response) => messages::decode(&response)
                .unwrap_or_else(|| OperateReply::Unknown("the leader's response is malformed".into())),
            Err(CallError::NotSent(why)) => OperateReply::NotLeader(why),
            Err(CallError::NoResponse(why)) => OperateReply::Unknown(why),
        }
    }

    /// Waits until this node knows that `leader` leads with a quorum.
    pub(crate) async fn wait_until_led_by(
        &self,
        leader: NodeId,
        timeout: Duration,
    ) -> Result<(), RequestError> {
        let leads = || match self.consensus.leadership.leader() {
            Leader::Me(_) => self.node.id == leader,
            Leader::Other(other) => other.node == leader,
            Leader::Nobody(_) => false,
        };
        let why = || RequestError::UnknownOutcome(format!("node {leader} was elected but does not respond"));
        self.wait_until(leads, timeout).await.then_some(()).ok_or_else(why)
    }

    /// Waits until the removal of `node` has been replicated to this node.
    pub(crate) async fn wait_until_gone(&self, node: NodeId, timeout: Duration) {
        let is_gone = || {
            let membership = self.consensus.membership();
            !membership.is_joint() && membership.addr(node).is_none()
        };
        self.wait_until(is_gone, timeout).await;
    }

    /// Returns whether `condition` became true in time.
    async fn wait_until(&self, condition: impl Fn() -> bool + Send + Sync, timeout: Duration) -> bool {
        let mut metrics = self.consensus.raft.server_metrics();
        let comes_true = async {
            while !condition() {
                R::select2(metrics.changed(), R::sleep(PAUSE)).await;
            }
        };
        R::timeout(timeout, comes_true).await.is_ok()
    }
}
