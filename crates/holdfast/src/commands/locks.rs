//! Commands that map directly to API requests for locks, sessions and elections.

pub(crate) mod election;
pub(crate) mod force;
mod groups;
pub(crate) mod hold;
pub(crate) mod inspect;
pub(crate) mod list;
pub(crate) mod many;
pub(crate) mod options;
pub(crate) mod owners;
pub(crate) mod runs;
pub(crate) mod session;
pub(crate) mod usage;
pub(crate) mod watch;
