//! The way of a command into the log: batching, forwarding to the leader, retries and replies.

pub(crate) mod admission;
pub(crate) mod batch_policy;
pub(crate) mod deferred;
pub(crate) mod dispatcher;
pub(crate) mod driver;
pub(crate) mod error;
pub(crate) mod forward;
pub(crate) mod queue;
pub(crate) mod submit;
