//! Locks, sessions and leaderships that renew themselves and report their loss.

mod cleanup;
mod crashed_holder;
pub(crate) mod election;
pub(crate) mod error;
pub(crate) mod guard;
pub(crate) mod leadership;
pub(crate) mod lease;
mod log;
pub(crate) mod renewal;
pub(crate) mod request;
pub(crate) mod scoped;
pub(crate) mod session;
