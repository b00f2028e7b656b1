//! Runs commands and scripts on a draft of the key space, and commits it. Read [`job`] first.

pub(super) mod absent;
pub(super) mod batch;
mod checks;
mod command;
pub(super) mod crowd;
mod execute;
pub(super) mod heavy;
pub(super) mod job;
mod schedule;
mod takes;
mod threads;
mod transaction;
pub(super) mod usage;
