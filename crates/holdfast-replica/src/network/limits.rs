//! The limits and timeouts of the peer network.

use std::time::Duration;

use crate::runtime::env::PeerLane;

/// The handshake timeout on both sides.
pub const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(2);

/// How long a TCP connect to one address may take.
pub const CONNECT_TIMEOUT: Duration = Duration::from_millis(500);

/// How long a connect to one address of a host may take before the next address is tried too.
pub const CONNECT_STAGGER: Duration = Duration::from_millis(150);

/// How long a DNS lookup may take before a dial uses an earlier result.
pub const LOOKUP_GRACE: Duration = Duration::from_millis(100);

/// A DNS lookup that takes longer is slow. It is logged, and a dial that has no earlier result stops waiting for it.
pub const LOOKUP_SLOW_AFTER: Duration = Duration::from_millis(500);

/// How long a DNS lookup may run before a second query is sent, in case a packet of the first was lost.
pub const LOOKUP_HEDGE_AFTER: Duration = Duration::from_millis(750);

/// How long the result of a slow lookup counts as current. This exceeds the pause of every loop that retries a dial.
pub const LATE_RESULT_VALIDITY: Duration = Duration::from_secs(2);

/// How long a background check waits for a slow lookup. This is shorter than the time for which a split brain is
/// reported, so that a name that hangs does not interrupt the report about another node.
pub const LOOKUP_TIMEOUT: Duration = Duration::from_secs(25);

/// The maximum number of host names whose addresses are remembered.
pub const HOST_NAMES_MAX: usize = 256;

/// A connection is closed if it delivers no response for this long after a request, unless a call has a longer timeout.
pub const SILENCE_MAX: Duration = Duration::from_secs(5);

/// Shortest pause after a failed connect.
pub const BACKOFF_MIN: Duration = Duration::from_millis(20);

/// Longest pause after a failed connect.
pub const BACKOFF_MAX: Duration = Duration::from_millis(500);

/// How long the listener waits for requests in flight during shutdown.
pub const DRAIN_TIMEOUT: Duration = Duration::from_millis(500);

/// The maximum number of pending handshakes. Beyond this, the oldest is evicted.
pub const UNAUTHENTICATED_MAX: usize = 1024;

/// The maximum length of the body of a handshake in bytes.
pub const HANDSHAKE_LEN_MAX: usize = 4096;

/// The maximum length of a software version in a handshake, in bytes.
pub const SOFTWARE_LEN_MAX: usize = 64;

/// The maximum length of a refusal message, in bytes.
pub const REFUSAL_TEXT_LEN_MAX: usize = 512;

/// The maximum number of requests in flight per connection. The listener stops reading at this limit.
pub const IN_FLIGHT_MAX: usize = 4096;

/// A request takes one extra in-flight permit per this many bytes, which limits buffered bodies to 64 MiB.
pub const IN_FLIGHT_PIECE: usize = 16 * 1024;

/// The maximum number of requests in a connection's send queue.
pub const QUEUE_LEN_MAX: usize = 4096;

/// The maximum total size of the bodies in a connection's send queue, in bytes.
pub const QUEUE_BYTES_MAX: usize = 64 * 1024 * 1024;

/// Frames are gathered into one write up to about this many bytes.
pub const BATCH_BYTES: usize = 256 * 1024;

/// A read buffer grows by this many bytes at a time, whatever length a frame announces.
pub const READ_STEP: usize = 64 * 1024;

/// The maximum number of (source, reason) pairs that the log throttle tracks.
pub const THROTTLE_LEN_MAX: usize = 1024;

/// The minimum interval between equal warnings about one source.
pub const THROTTLE_PAUSE: Duration = Duration::from_secs(60);

/// The capacity of the disconnect channel.
pub const DISCONNECTS_MAX: usize = 64;

/// The maximum size of a request or response body, in bytes.
pub const fn body_len_max(lane: PeerLane) -> usize {
    match lane {
        PeerLane::Consensus | PeerLane::Forward => 4 * 1024 * 1024,
        PeerLane::Bulk => 2 * 1024 * 1024,
        PeerLane::Inquiry => 64 * 1024,
    }
}

/// How long bytes may stay unacknowledged by the peer's kernel before the connection counts as broken.
///
/// Without it, a connection that outlived a network partition would stay silent until TCP's next retransmission,
/// which may be minutes away. It also ends a connection whose peer has stopped reading.
pub fn unacknowledged_max(lane: PeerLane) -> Duration {
    match lane {
        PeerLane::Consensus => Duration::from_secs(1),
        PeerLane::Forward | PeerLane::Inquiry => Duration::from_secs(3),
        PeerLane::Bulk => Duration::from_secs(10),
    }
}

/// The number of recent boots that a data directory records.
pub const BOOTS_MAX: usize = 32;
/// The number of ancestor clusters that a data directory records.
pub const ANCESTORS_MAX: usize = 16;
