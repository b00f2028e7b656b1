//! The commands that manage a cluster.

pub(crate) mod access;
mod add_member;
pub(crate) mod backup;
pub(crate) mod certs;
pub(crate) mod cluster;
mod endpoint_clusters;
pub(crate) mod prefixes;
pub(crate) mod redis;
pub(crate) mod whoami;
