//! Remembers the last known addresses at which a member was expected, but not found.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Mutex;
use std::time::Instant;

use crate::runtime::env::PeerAddress;

/// For each member, the last known address at which something else responds, and since when.
#[derive(Default)]
pub(super) struct Mismatches(Mutex<BTreeMap<PeerAddress, BTreeMap<SocketAddr, Instant>>>);

impl Mismatches {
    /// Returns when the mismatch was first seen.
    pub(super) fn record(&self, member: &PeerAddress, address: SocketAddr, known: &[SocketAddr]) -> Instant {
        let mut all = self.0.lock().expect("the mutex is not poisoned");
        let of_member = all.entry(member.clone()).or_default();
        of_member.retain(|address, _| known.contains(address));
        *of_member.entry(address).or_insert_with(Instant::now)
    }

    pub(super) fn clear(&self, member: &PeerAddress) {
        self.0.lock().expect("the mutex is not poisoned").remove(member);
    }
}
