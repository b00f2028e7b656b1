//! Consumers of applied log entries: waiters, watchers, claims, counters and the lock history.

pub(crate) mod checkpoints;
pub(crate) mod claims;
pub(crate) mod effects;
pub(crate) mod history_recorder;
pub(crate) mod key_feed;
pub(crate) mod lock_counters;
pub(crate) mod metric_prefixes;
pub(crate) mod waiters;
pub(crate) mod watchers;

pub use key_feed::{KeyFeed, KeyListener};
pub use lock_counters::PrefixMetrics;
pub use metric_prefixes::{MetricPrefixes, OTHER, PREFIX_LEN_MAX, PREFIXES_MAX};
