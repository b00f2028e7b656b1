//! Derives the limits for client connections from the descriptor and memory limits of the process.

use holdfast_tls::TlsMode;

/// Descriptors that clients must leave to the node itself: its log, its snapshots, its peers.
const RESERVED: usize = 128;
/// This many connections are always allowed.
const CLIENTS_MIN: usize = 16;
/// The estimated bytes per ordinary and per waiting connection. Clients may use half of the cgroup's memory limit.
const MEMORY_OF_CONNECTION: u64 = 8 * 1024;
const MEMORY_OF_WAITING: u64 = 24 * 1024;
/// The additional bytes per connection when TLS is enabled.
const MEMORY_OF_TLS: u64 = 16 * 1024;
/// One in this many connections is reserved for short requests.
const SHORT_CALLS_SHARE: usize = 8;

/// Limits for the connections of clients.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct ConnectionLimits {
    pub(super) connections: usize,
    /// How many of them may wait for a lock or an event.
    pub(super) waiting: usize,
}

impl ConnectionLimits {
    /// Reads the limits of the process, which can change while it runs.
    pub(super) fn now(tls: Option<TlsMode>) -> Self {
        Self::within(holdfast_os::descriptors_max(), holdfast_os::memory_max(), tls)
    }

    fn within(descriptors_max: Option<u64>, memory_max: Option<u64>, tls: Option<TlsMode>) -> Self {
        let tls_bytes = tls.map_or(0, |_| MEMORY_OF_TLS);
        let fits = |bytes: u64| memory_max.map_or(usize::MAX, |max| count(max / 2 / (bytes + tls_bytes)));
        let descriptors = count(descriptors_max.unwrap_or(1024)).saturating_sub(RESERVED);
        let connections = descriptors.min(fits(MEMORY_OF_CONNECTION)).max(CLIENTS_MIN);
        let waiting = connections - connections / SHORT_CALLS_SHARE;
        Self { connections, waiting: waiting.min(fits(MEMORY_OF_WAITING)) }
    }
}

fn count(number: u64) -> usize {
    usize::try_from(number).unwrap_or(usize::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn descriptors_are_reserved_for_the_node_and_for_short_calls() {
        assert_eq!(
            ConnectionLimits::within(Some(1_024), None, None),
            ConnectionLimits { connections: 896, waiting: 784 }
        );
        assert_eq!(
            ConnectionLimits::within(Some(24), None, None),
            ConnectionLimits { connections: 16, waiting: 14 }
        );
        let unlimited = ConnectionLimits::within(Some(u64::MAX), None, None);
        assert!(unlimited.waiting < unlimited.connections);
    }

    #[test]
    fn connection_limits_use_at_most_half_of_the_memory() {
        let gib = ConnectionLimits::within(Some(1 << 30), Some(1 << 30), None);
        assert_eq!(gib, ConnectionLimits { connections: 65_536, waiting: 21_845 });
        let tls = ConnectionLimits::within(Some(1 << 30), Some(1 << 30), Some(TlsMode::Only));
        assert_eq!(tls, ConnectionLimits { connections: 21_845, waiting: 13_107 });
    }
}
