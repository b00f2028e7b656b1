//! Read-only queries of the table.

pub(crate) mod attempts;
pub(crate) mod commands;
pub(crate) mod contention;
pub(crate) mod filter;
pub(crate) mod hosts;
pub(crate) mod key_prefixes;
pub(crate) mod keys;
pub(crate) mod lock_report;
pub(crate) mod locks;
mod memory;
pub(crate) mod options;
pub(crate) mod progress;
pub(crate) mod redis_waiters;
pub(crate) mod runs;
pub(crate) mod scan;
pub(crate) mod sessions;
pub(crate) mod standby;
pub(crate) mod timeline;
pub(crate) mod token_search;
