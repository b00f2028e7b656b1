//! Cluster membership: bootstrap, membership changes, the cluster version, and split-brain detection.

pub(crate) mod boot_sync;
pub(crate) mod boots;
pub(crate) mod bootstrap;
pub(crate) mod divergence;
pub(crate) mod former_addresses;
pub(crate) mod host_names;
pub(crate) mod member_requests;
pub(crate) mod members;
pub(crate) mod other_clusters;
pub(crate) mod own_membership;
pub(crate) mod versions;
