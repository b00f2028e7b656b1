//! Nodes that start, fail, restart, join, leave and are upgraded.

mod client_urls;
mod creation;
mod failover;
mod host_environment;
mod host_names;
mod leader_change;
mod members;
mod operator_mistakes;
mod peer_proxies;
mod poison;
mod prefixes;
mod quorum;
mod recovery;
mod replica_mismatch;
mod restart;
mod rollbacks;
mod rolling_restart;
mod separate_clusters;
mod standby;
pub(crate) mod startup;
mod status_polling;
mod upgrades;
