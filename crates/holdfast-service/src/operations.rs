//! One function of [`Service`](crate::Service) for each operation, in one file for each topic.
//!
//! Each fails with the codes that the manual of the HTTP API lists for its call.

mod access;
mod cluster;
mod elections;
mod events;
mod force;
mod inspect;
mod lock_report;
mod locks;
mod many;
mod node;
mod overview;
mod owners;
mod prefixes;
mod redis_overview;
mod responses;
mod runs;
mod sessions;
mod terraform;
mod vitals;

pub use self::events::{Include, Update};
pub use self::overview::ListOrder;
pub use self::terraform::{LockInfo, StateLock};
