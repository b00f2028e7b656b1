//! Who belongs to the cluster: its first start, changes of the members, the cluster version, and split brain.

pub(crate) mod boots;
pub(crate) mod bootstrap;
pub(crate) mod divergence;
pub(crate) mod former_addresses;
pub(crate) mod member_requests;
pub(crate) mod members;
pub(crate) mod other_clusters;
pub(crate) mod own_membership;
pub(crate) mod versions;
