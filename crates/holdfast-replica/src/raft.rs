//! Consensus: runs openraft on our log, lock table and peer network.
//!
//! openraft implements the Raft algorithm. It counts votes, replicates the log, decides when an entry is committed, and
//! tracks the membership. It does no I/O and knows nothing about locks, so we implement its traits: `log_store` stores
//! votes and entries, `state_machine` applies committed entries to the lock table, `snapshots` saves and loads that
//! table, and `network` calls the other nodes. `types` and `config` set openraft up. The encodings on disk (`codec`) and
//! between nodes (`wire`) are our own, so that upgrading openraft cannot change a format.
//!
//! The higher layers use the running instance through `consensus`, and learn of applied entries through `listener`.
//! openraft's timers are disabled, so those layers also decide when to send a heartbeat, start an election or take a
//! snapshot.
//!
//! A lock service needs more than a replicated log, so we add the following:
//!
//! - **Cluster time.** A lease must not expire while its holder cannot renew it, so a leader's clock runs only while it
//!   has a quorum (`leadership`, `leader_state`, `heartbeat_acks`). A follower whose disk hangs does not count towards
//!   that quorum (`flushes`).
//! - **Faster failover.** A follower decides for itself when to give up on its leader (`voting`), even if that leader
//!   still sends appends but cannot serve requests (`leader_faults`).
//! - **Cheaper replication.** Entries go to a majority first (`pacing`), and to the other followers in larger batches
//!   (`coalescing`).
//! - **Cluster operations.** A new cluster starts from a snapshot (`founding`), and voters change in two steps
//!   (`joint_consensus`). If an entry makes the state machine panic, an operator can skip it (`poison`).
//!
//! The changes to failover and replication only delay or drop messages and change when elections happen, all of which
//! Raft tolerates. Its safety does depend on our storage: a vote or an entry must be durable before it is acknowledged.
//! `suite` runs openraft's own tests on that storage, and `planted` has deliberate bugs that the simulation must find.
//! See `docs/design/consensus.md`.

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
