//! Counters of the peer network.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};

use super::plain_callers::PlainCallers;
use super::refusal::RefusalReason;
use crate::runtime::env::{CallError, NodeId, PeerLane};
use crate::runtime::histogram::LatencyHistogram;

/// A monotonic counter.
#[derive(Debug, Default)]
pub struct Counter(AtomicU64);

impl Counter {
    /// The count so far.
    pub fn get(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }

    pub(super) fn add(&self, more: usize) {
        self.0.fetch_add(more as u64, Ordering::Relaxed);
    }
}

/// Counters of one lane.
#[derive(Debug, Default)]
pub struct LaneStats {
    /// Connections that this node has opened and that were accepted.
    pub connects: Counter,
    /// Failed outgoing connections.
    pub connects_failed: Counter,
    /// Connections that this node has accepted.
    pub accepts: Counter,
    /// Established connections that have closed, both incoming and outgoing.
    pub disconnects: Counter,
    /// Frames read.
    pub frames_in: Counter,
    /// Frames written.
    pub frames_out: Counter,
    /// Bytes read, without handshakes.
    pub bytes_in: Counter,
    /// Bytes written, without handshakes.
    pub bytes_out: Counter,
    /// Calls that failed and cannot have reached the peer.
    pub calls_not_sent: Counter,
    /// Calls that failed and may have had an effect.
    pub calls_no_response: Counter,
}

impl LaneStats {
    pub(super) fn failed(&self, error: &CallError) {
        match error {
            CallError::NotSent(_) => self.calls_not_sent.add(1),
            CallError::NoResponse(_) => self.calls_no_response.add(1),
        }
    }
}

/// The counters of one peer, over all lanes.
#[derive(Debug, Default)]
pub struct PeerCounters {
    connections: AtomicU64,
    incoming_consensus: AtomicU64,
    /// Connections that this node has opened to the peer and that were accepted.
    pub connects: Counter,
    /// Failed outgoing connections.
    pub connects_failed: Counter,
    /// Responses on the forwarding lane, including failures and late responses.
    pub(crate) forward_responses: Counter,
    /// Round-trip times on the consensus lane. Appends include the peer's fsync.
    pub round_trips: LatencyHistogram,
}

impl PeerCounters {
    /// Open connections now, whichever side has opened them.
    pub fn connections(&self) -> u64 {
        self.connections.load(Ordering::Relaxed)
    }

    /// Counts a connection as open until the returned guard is dropped.
    pub(super) fn connected(&self) -> Connected<'_> {
        Connected::new(&self.connections)
    }

    /// Whether the connection is open on which the peer sends its heartbeats when it leads.
    pub(crate) fn has_incoming_consensus(&self) -> bool {
        self.incoming_consensus.load(Ordering::Relaxed) > 0
    }

    /// Counts that connection as open until the returned guard is dropped.
    pub(super) fn incoming_consensus(&self) -> Connected<'_> {
        Connected::new(&self.incoming_consensus)
    }
}

pub(super) struct Connected<'a>(&'a AtomicU64);

impl<'a> Connected<'a> {
    fn new(count: &'a AtomicU64) -> Self {
        count.fetch_add(1, Ordering::Relaxed);
        Self(count)
    }
}

impl Drop for Connected<'_> {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::Relaxed);
    }
}

/// Counters of all lanes and peers, and of the connections refused.
#[derive(Debug, Default)]
pub struct PeerStats {
    /// Callers that connect without TLS although this node has certificates. The server adds the clients.
    pub plain_callers: PlainCallers,
    lanes: [LaneStats; PeerLane::ALL.len()],
    refusals: [Counter; RefusalReason::ALL.len()],
    peers: Mutex<BTreeMap<NodeId, Arc<PeerCounters>>>,
}

impl PeerStats {
    /// Counters of one lane.
    pub fn lane(&self, lane: PeerLane) -> &LaneStats {
        &self.lanes[lane as usize]
    }

    /// The counters of one peer. Takes a lock, so callers keep the result.
    pub fn peer(&self, node: NodeId) -> Arc<PeerCounters> {
        let mut peers = self.peers.lock().expect("the mutex is not poisoned");
        peers.entry(node).or_default().clone()
    }

    /// Connections that this node refused for this reason, whichever side opened them.
    pub fn refusals(&self, reason: RefusalReason) -> u64 {
        self.refusals[reason as usize - 1].get()
    }

    pub(super) fn refused(&self, reason: RefusalReason) {
        self.refusals[reason as usize - 1].add(1);
    }
}
