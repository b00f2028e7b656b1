//! What every node does in the background: snapshots, log purges, disk checks, and replacing a dead leader.

pub(crate) mod background;
pub(crate) mod elections;
pub(crate) mod faulty_leader;
pub(crate) mod leader_probe;
pub(crate) mod missing_files;
