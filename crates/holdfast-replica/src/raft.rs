//! openraft's traits, implemented on our log, state machine and transport.

pub(crate) mod coalescing;
pub(crate) mod codec;
pub(crate) mod config;
pub(crate) mod consensus;
pub(crate) mod flushes;
pub(crate) mod founding;
mod heartbeat_acks;
pub(crate) mod joint_consensus;
pub(crate) mod leader_faults;
pub(crate) mod leader_state;
pub(crate) mod leadership;
pub(crate) mod listener;
pub(crate) mod log_store;
pub(crate) mod network;
pub(crate) mod pacing;
mod planted;
pub(crate) mod poison;
pub(crate) mod snapshots;
pub(crate) mod state_machine;
#[cfg(test)]
pub(crate) mod suite;
pub(crate) mod types;
pub(crate) mod voting;
pub(crate) mod wire;

pub use listener::{OnApplied, StateChange};
pub use poison::PoisonEntry;
