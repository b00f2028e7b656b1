//! Locks, sessions, elections and events, as clients see them.

mod bad_input;
mod completed_runs;
mod disconnected_waiters;
mod elections;
mod fences;
mod hold_options;
mod inspect_and_force;
mod leases;
mod many;
pub(crate) mod periods;
mod queue_order;
mod rust_client;
pub(crate) mod schedules;
mod sessions;
mod sharing;
mod slots;
mod waiting;
mod watching;
