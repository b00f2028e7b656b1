//! A node's migration state, its queries to other members, and its background tasks.

mod clients;
mod direct_writes;
mod health;
mod left_behind;
mod maintenance;
mod members;
mod observation;
mod probe;
mod state;
mod traffic;

pub use self::clients::Locality;
pub use self::health::UpstreamMetrics;
pub(super) use self::members::{BEGIN_GENERATION, EXPLAIN, IS_READY, OBSERVE, Reports};
pub(super) use self::state::CounterGuard;
pub use self::state::Upstream;
