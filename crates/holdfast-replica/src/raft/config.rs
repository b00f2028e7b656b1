//! The openraft configuration.

use std::sync::Arc;

use openraft::{Config, SnapshotPolicy};

use crate::runtime::settings::Timing;

/// How long a candidate waits for a vote, which follows the voter's fsync.
const VOTE_TIMEOUT_MS: u64 = 5_000;

/// Each deviation from openraft's defaults has its reason beside it.
pub(crate) fn config(timing: Timing) -> Result<Arc<Config>, String> {
    let vote_timeout_ms = timing.election_max_ms.max(VOTE_TIMEOUT_MS);
    let config = Config {
        cluster_name: "holdfast".into(),
        // `leader::heartbeats` triggers heartbeats. openraft uses this only to log slow ones, and as the time that a
        // removed leader allows for its transfer.
        heartbeat_interval: timing.election_min_ms * 4 / 5,
        // `maintenance::elections` starts elections, and `raft::voting` ends leases. These two cannot change while the
        // node runs, so they are only the limits of a vote request and of a lease.
        enable_tick: false,
        enable_elect: false,
        election_timeout_min: vote_timeout_ms,
        election_timeout_max: vote_timeout_ms + 1,
        // The whole transfer of a snapshot, which may be large.
        install_snapshot_timeout: 600_000,
        // Entries are batches of up to 256 KiB.
        max_payload_entries: 64,
        max_append_entries: Some(1024),
        // `maintenance::background` triggers snapshots by log size.
        snapshot_policy: SnapshotPolicy::Never,
        max_in_snapshot_log_to_keep: u64::MAX,
        backoff: Some("20ms 40ms 80ms ...500ms".into()),
        broadcast_submitted_on_append: Some(true),
        // A restarted leader would campaign immediately, before it has asked whether its data directory is current.
        enable_leader_restore: Some(false),
        // A follower whose disk ignores fsync can lose acknowledged entries. The leader resends them instead of
        // panicking.
        allow_log_reversion: Some(true),
        ..Config::default()
    };
    config.validate().map(Arc::new).map_err(|error| error.to_string())
}
