//! Several replicas in one process, on real disks and sockets or in memory.
#![allow(
    clippy::disallowed_methods,
    clippy::disallowed_types,
    reason = "tests of adapters to the real world"
)]
#![allow(clippy::unwrap_used, reason = "a test")]

mod access;
mod alone;
mod calls;
mod comparison;
mod copies;
mod distance;
mod forwarding;
mod in_memory;
mod keys;
mod late_proposals;
mod locks;
mod machines;
mod memory_budget;
mod mixed_versions;
mod read_ahead;
mod reads;
mod recovered;
mod slow_disks;
mod split_brain;
mod stuck_follower;
mod unfinished_change;
mod wall_clocks;
