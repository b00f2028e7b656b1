//! The advice that the errors of the log, the identity file and the snapshots share.

/// The advice for an unusable data directory. A sole voter's directory is the only copy of the data.
pub(crate) const WHAT_TO_DO: &str = "Remove the node from the cluster, then rejoin it with an empty data directory and a new id. If it is \
     the only voter, keep the data directory, and restore a backup into another one";
