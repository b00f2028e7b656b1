//! The harness: real `holdfast serve` processes, plain HTTP to each of them, faults, and waiting for conditions.
//!
//! The suites test the service from the outside. They use a bare HTTP client, because they check what a client library
//! would hide: a `503`, a lost connection or a late response.

mod attempt;
mod binary;
mod client;
mod cluster;
mod node;
mod ports;
mod redis;
mod response;
mod retrying_client;
mod signal;

pub use test_support::{PATIENCE, eventually, let_pass, median};

pub use crate::attempt::{Attempt, new_token};
pub use crate::binary::{binaries, holdfast};
pub use crate::client::{Client, encode_segment};
pub use crate::cluster::{Cluster, ClusterView, Setup};
pub use crate::node::Node;
pub use crate::ports::{Addresses, LoopbackHost};
pub use crate::redis::{Frame, RedisConnection, RedisReply};
pub use crate::response::{NoResponse, Reply, Response};
pub use crate::retrying_client::RetryingClient;
pub use crate::signal::Signal;
