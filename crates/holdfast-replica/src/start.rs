//! Opens a node from its data directory, wires its components together, and restores or recovers a cluster.

#[cfg(test)]
#[allow(clippy::disallowed_types, clippy::disallowed_methods, reason = "uses the operating system directly")]
pub(crate) mod compatibility_tests;
pub(crate) mod creation;
pub(crate) mod initial_data_dir;
pub(crate) mod known_peers;
#[allow(clippy::disallowed_types, clippy::disallowed_methods, reason = "uses the operating system directly")]
pub(crate) mod node;
mod old_files;
pub(crate) mod open;
#[allow(clippy::disallowed_types, clippy::disallowed_methods, reason = "uses the operating system directly")]
pub(crate) mod recover;
pub(crate) mod registration;
#[allow(clippy::disallowed_types, clippy::disallowed_methods, reason = "uses the operating system directly")]
pub(crate) mod restore;
pub(crate) mod verify_backup;
pub(crate) mod wiring;

pub use creation::CreationObjections;
pub use known_peers::KnownPeers;
pub use node::{NodeEventStream, NodeOptions, NodeReplica, StartMode, open};
pub use open::{DataDir, OpenError};
pub use wiring::ReplicaParts;
