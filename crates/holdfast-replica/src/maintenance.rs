//! Background tasks that run on every node: snapshots, log purges, disk checks, elections and replica comparison.

mod apply_stall;
pub(crate) mod background;
pub(crate) mod comparison;
pub(crate) mod elections;
pub(crate) mod faulty_leader;
pub(crate) mod leader_probe;
pub(crate) mod memory_budget;
pub(crate) mod missing_files;
mod shrink_snapshot;
pub(crate) mod tombstones;
