//! The state machine's transitions: everything that changes the lock table. Start reading at `apply`.

pub(crate) mod access;
pub(crate) mod acquire;
pub(crate) mod acquire_many;
pub(crate) mod apply;
pub(crate) mod cooldown;
mod counting;
pub(crate) mod deadlock;
pub(crate) mod election;
pub(crate) mod expiry;
pub(crate) mod force;
pub(crate) mod hold_options;
mod key_quotas;
pub(crate) mod keys;
pub(crate) mod many;
mod periods;
pub(crate) mod planted_bugs;
pub(crate) mod prefixes;
pub(crate) mod queue;
pub(crate) mod release;
pub(crate) mod release_many;
pub(crate) mod reseed;
mod runs;
pub(crate) mod sessions;
pub(crate) mod slots;
pub(crate) mod transitions;
mod upstream;
