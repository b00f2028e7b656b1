//! The way of a command into the log: batching, forwarding to the leader, retries and replies.

pub(crate) mod deferred;
pub(crate) mod dispatcher;
pub(crate) mod driver;
pub(crate) mod error;
pub(crate) mod forward;
pub(crate) mod in_flight;
pub(crate) mod queue;
mod slow_disk;
pub(crate) mod submit;
