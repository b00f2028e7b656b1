//! Tracks which peers exchange status reports with this node in both directions, and how far away they are.

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::time::Duration;

use openraft_rt::Instant as _;

use crate::runtime::env::{NodeId, Runtime};

/// Every member asks every other one for its report about every 10 s, to learn its priority.
const SILENCE_MAX: Duration = Duration::from_secs(13);

/// Which side sent the request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Direction {
    Incoming,
    Outgoing,
}

/// The time of the last status request that got through, for each peer and direction.
pub(crate) struct PeerContacts<R: Runtime> {
    started: R::Instant,
    last: Mutex<BTreeMap<(NodeId, Direction), R::Instant>>,
    round_trips: Mutex<BTreeMap<NodeId, Duration>>,
}

impl<R: Runtime> PeerContacts<R> {
    pub(crate) fn new() -> Self {
        Self { started: R::Instant::now(), last: Mutex::default(), round_trips: Mutex::default() }
    }

    pub(crate) fn note(&self, peer: NodeId, direction: Direction) {
        self.last.lock().expect("the mutex is not poisoned").insert((peer, direction), R::Instant::now());
    }

    pub(crate) fn note_round_trip(&self, peer: NodeId, round_trip: Duration) {
        self.round_trips.lock().expect("the mutex is not poisoned").insert(peer, round_trip);
    }

    /// How long the last successful status request to `peer` took. Zero before the first one.
    pub(crate) fn round_trip(&self, peer: NodeId) -> Duration {
        self.round_trips.lock().expect("the mutex is not poisoned").get(&peer).copied().unwrap_or_default()
    }

    /// The time since this node started.
    pub(crate) fn uptime(&self) -> Duration {
        self.started.elapsed()
    }

    /// Whether at least one direction has been silent for too long.
    pub(crate) fn is_broken(&self, peer: NodeId) -> bool {
        let last = self.last.lock().expect("the mutex is not poisoned");
        let last_contact = |direction| last.get(&(peer, direction)).copied().unwrap_or(self.started);
        last_contact(Direction::Incoming).min(last_contact(Direction::Outgoing)) + SILENCE_MAX
            < R::Instant::now()
    }
}
