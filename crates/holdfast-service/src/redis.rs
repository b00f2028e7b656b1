//! The operations of the Redis port: commands on keys, scripts, channels, and what a Sentinel knows.
//!
//! They answer with a [`Reply`](holdfast_redis::Reply), also for errors, because clients read the error's first word.

mod admission;
mod batch;
mod blocking;
mod caller;
mod channels;
mod crowd;
mod delivery;
mod drain;
mod errors;
mod job;
mod key_listeners;
mod liveness;
mod mailbox;
mod maintenance;
mod own_thread;
mod peers;
mod pubsub;
mod schedule;
mod script_cache;
mod scripts;
mod sentinel;
mod state;
mod step;
mod takes;
mod token_expiry;
mod transaction;
mod unread;
pub mod upstream;
mod usage;
mod waiters;

pub use holdfast_core::keys::KEY_BYTES_DEFAULT;

pub use self::batch::BATCH_LEN_MAX;
pub use self::caller::{RedisCaller, Request, owner_of};
pub use self::channels::{Subscriber, Topic};
pub use self::job::Answered;
pub use self::key_listeners::Watches;
pub use self::liveness::ClientLiveness;
pub use self::peers::{MemberPort, RedisAddresses};
pub use self::sentinel::{MASTER_NAMES, host_and_port};
pub use self::state::{RedisOptions, RedisService};
pub use self::unread::UnreadBytes;
pub use self::usage::KeySpaceUsage;
pub use crate::metrics::RedisMetrics;
