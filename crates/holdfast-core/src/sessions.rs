//! The state of the sessions.

pub(crate) mod registry;
pub(crate) mod session;
