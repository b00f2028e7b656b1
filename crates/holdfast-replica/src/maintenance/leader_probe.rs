//! Sends the leader a request each second, to check the link to it and the end of its log.
//!
//! Heartbeats arrive over a connection that the leader opened, but a follower forwards requests over a connection of its
//! own. A firewall can break one and not the other. The probe uses the forwarding connection, and redials it if necessary.
//!
//! Overload must not look like a broken link. So any response on that connection counts, however late it is, and only
//! several silent intervals in a row mark the leader as unreachable. The leader's own readiness never depends on the probe.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join;
use openraft_rt::Select2;

use crate::leader::reports::{RAFT_STATE_TIMEOUT, Reports};
use crate::membership::divergence;
use crate::raft::leader_faults::LeaderTerm;
use crate::runtime::env::{PeerAddress, PeerLane, Runtime};

/// Intervals are counted instead of time, so that a pause of this process is at most one of them.
const SILENT_INTERVALS_MAX: u32 = 4;
/// The interval while the leader is unreachable. Requests fail until a probe succeeds, even if the link is back.
const RETRY_INTERVAL: Duration = Duration::from_millis(100);

/// Runs on every node, and never returns.
pub(crate) async fn run<R: Runtime>(reports: Arc<Reports<R>>) {
    let leadership = &reports.consensus.leadership;
    let mut sender = leadership.last_sender.watch();
    loop {
        match sender.take() {
            Some(leader) => drop(R::select2(sender.changed(), monitor(&reports, leader)).await),
            None => sender.changed().await,
        }
    }
}

/// Probes one leader, and never returns.
async fn monitor<R: Runtime>(reports: &Reports<R>, leader: LeaderTerm) {
    let leadership = &reports.consensus.leadership;
    let counters = reports.peer_stats.peer(leader.node);
    // After a tied vote, the leader that the followers could not reach may win again. Its new term repairs no link.
    let was_unreachable = leadership.faults.is_unreachable(leader.node);
    leadership.faults.set_unreachable(was_unreachable.then_some(leader.node));
    let mut silent_intervals = if was_unreachable { SILENT_INTERVALS_MAX } else { 0 };
    loop {
        let is_unreachable = silent_intervals >= SILENT_INTERVALS_MAX;
        let interval = R::sleep(if is_unreachable { RETRY_INTERVAL } else { RAFT_STATE_TIMEOUT });
        let Some(address) = address_to_probe(reports, leader) else {
            interval.await;
            continue;
        };
        let responses = counters.forward_responses.get();
        let has_any_response = || counters.forward_responses.get() > responses;
        let probing = async {
            let has_responded = probe(reports, &address).await || has_any_response();
            if has_responded {
                leadership.faults.set_unreachable(None);
            }
            has_responded
        };
        let (has_responded, ()) = join(probing, interval).await;
        if has_responded || has_any_response() {
            silent_intervals = 0;
        } else if leadership.hears_leader_with_majority() {
            // A leader that is down or cut off in both directions is left to the election timeout.
            silent_intervals = silent_intervals.saturating_add(1);
        }
        leadership.faults.set_unreachable((silent_intervals >= SILENT_INTERVALS_MAX).then_some(leader.node));
    }
}

/// `None` if the leader's term is over, or if the leader would not accept a connection from this node yet.
fn address_to_probe<R: Runtime>(reports: &Reports<R>, leader: LeaderTerm) -> Option<PeerAddress> {
    reports.effects.progress.get().cluster?;
    let is_current = leader.term >= reports.consensus.published_commit().current_term;
    reports.consensus.leadership.address_of(leader.node).filter(|_| is_current && !reports.node.is_refused())
}

/// Returns whether the leader has responded.
async fn probe<R: Runtime>(reports: &Reports<R>, leader: &PeerAddress) -> bool {
    // This is read before the request, because entries may be committed while the response is in transit.
    // A Raft core that waits for its disk must not stop the probe.
    let own = R::select2(reports.consensus.commit(), R::sleep(RAFT_STATE_TIMEOUT / 10)).await;
    let Some(state) = reports.raft_state_of(leader, PeerLane::Forward).await else { return false };
    if let Select2::First(Some(own)) = own {
        divergence::check_log_end(&reports.node, own, leader.node, &state);
    }
    true
}
