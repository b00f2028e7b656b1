//! Runs commands and scripts on a draft of the key space, and commits it.

pub(super) mod batch;
pub(super) mod crowd;
pub(super) mod job;
mod own_thread;
mod schedule;
mod step;
mod takes;
mod transaction;
pub(super) mod usage;
