//! The operations of the Redis port: commands on keys, scripts, channels, and what a Sentinel knows.
//!
//! They answer with a [`Reply`](holdfast_redis::Reply), also for errors, because clients read the error's first word.

mod admission;
mod batch;
mod blocking;
mod caller;
mod channels;
mod drain;
mod errors;
mod key_listeners;
mod maintenance;
mod peers;
mod pubsub;
mod script_cache;
mod scripts;
mod sentinel;
mod state;
mod step;
mod takes;
mod transaction;

pub use holdfast_core::keys::KEY_BYTES_DEFAULT;

pub use self::batch::BATCH_LEN_MAX;
pub use self::caller::{ClientLiveness, RedisCaller, Request};
pub use self::channels::{Subscriber, Topic};
pub use self::key_listeners::Watches;
pub use self::peers::{MemberPort, RedisAddresses};
pub use self::sentinel::{MASTER_NAMES, host_and_port};
pub use self::state::{RedisOptions, RedisService};
pub use self::step::Answered;
pub use crate::metrics::RedisMetrics;
