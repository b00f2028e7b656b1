//! The service behind the Redis port: keys, scripts, pub/sub and Sentinel discovery.
//!
//! `holdfast-server` owns the sockets and calls [`RedisService`] with parsed commands. Start with the `run` module,
//! which explains how a command is executed and committed.
//!
//! Errors are also returned as a [`Reply`](holdfast_redis::Reply), because Redis clients act on an error's first word.

mod cluster;
mod connection;
mod errors;
mod pubsub;
mod run;
mod scripts;
mod start;
mod state;
pub mod upstream;
mod waiters;

pub use holdfast_core::keys::KEY_BYTES_DEFAULT;

pub use self::cluster::peers::{MemberPort, RedisAddresses};
pub use self::cluster::sentinel::{MASTER_NAMES, host_and_port, is_local};
pub use self::connection::caller::{RedisCaller, Request, owner_of};
pub use self::connection::liveness::ClientLiveness;
pub use self::connection::unread::UnreadBytes;
pub use self::pubsub::channels::{Subscriber, Topic};
pub use self::run::batch::BATCH_LEN_MAX;
pub use self::run::job::Replies;
pub use self::run::usage::KeySpaceUsage;
pub use self::state::{RedisOptions, RedisService};
pub use self::waiters::key_listeners::Watches;
pub use crate::metrics::RedisMetrics;
