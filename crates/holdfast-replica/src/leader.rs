//! The leader's clock, elections, leader health and transfer, membership and periodic work.

pub(crate) mod background;
pub(crate) mod boots;
pub(crate) mod bootstrap;
pub(crate) mod clock;
pub(crate) mod fast_election;
pub(crate) mod heartbeats;
pub(crate) mod leader_health;
pub(crate) mod leader_transfer;
pub(crate) mod member_requests;
pub(crate) mod members;
pub(crate) mod missing_files;
pub(crate) mod other_clusters;
pub(crate) mod own_membership;
pub(crate) mod reports;
pub(crate) mod stalled_followers;
pub(crate) mod versions;
pub(crate) mod waiter_liveness;

pub use crate::network::messages::{ChangeRefusal, Safety};
pub use member_requests::{ChangeFailure, Joiner};
pub use own_membership::Promotion;
pub use versions::Upgrade;
