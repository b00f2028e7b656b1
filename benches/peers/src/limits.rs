//! Minimal programs that show the upper bounds of this machine, under the same clients.

mod disk;
mod follower;
mod log;
mod server;

pub(crate) use self::disk::measure_disk;
pub(crate) use self::server::{ServerArgs, echo, follower, one_node};
