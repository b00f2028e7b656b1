//! Timeouts and thresholds of a replica.

use std::time::Duration;

/// Longest time that any call may take beyond its own wait.
pub const CALL_TIMEOUT: Duration = Duration::from_millis(4_500);

/// How quickly a cluster notices that its leader has gone, in milliseconds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Timing {
    /// Between two heartbeats.
    pub heartbeat_ms: u64,
    /// Shortest silence after which a follower asks for votes.
    pub election_min_ms: u64,
    /// Longest.
    pub election_max_ms: u64,
}

impl Default for Timing {
    fn default() -> Self {
        Self { heartbeat_ms: 60, election_min_ms: 300, election_max_ms: 600 }
    }
}

/// When a node shortens its log, and how much it does in one go. The defaults are for service; a simulation wants small ones.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Housekeeping {
    /// How often it looks.
    pub every: Duration,
    /// A snapshot is due once the log behind the last one is larger than it, and than this, in bytes.
    pub snapshot_log_bytes_min: u64,
    /// How much log stays behind a snapshot for followers that are a little late, in bytes.
    pub log_kept_bytes: u64,
    /// After so many leases and waits that end in one entry of the log others get to run.
    pub ended_at_once: usize,
}

impl Default for Housekeeping {
    fn default() -> Self {
        // A snapshot comes when the log is well into its second segment: else it might cover all of the first but the end,
        // and that one would stay until the next snapshot.
        Self {
            every: Duration::from_millis(500),
            snapshot_log_bytes_min: 20 << 20,
            log_kept_bytes: 16 << 20,
            ended_at_once: 500,
        }
    }
}
