//! The encodings of log entries and snapshots.

pub(crate) mod log_entry;
pub(crate) mod snapshot;
