//! A client for the old Redis, using commands that managed services allow.

mod connect;
mod content;
mod link;
mod patterns;
mod reading;
mod sentinels;
mod watcher;
mod writing;

pub use self::connect::UpstreamConfig;
pub(super) use self::connect::Verdict;
pub(super) use self::content::{Content, DEADLINE_TOLERANCE_MS, score_of};
pub(super) use self::link::{Command, Fault, Identity, Link, command};
pub(super) use self::patterns::{Patterns, name_some, printable};
pub(super) use self::reading::{Digest, RemoteKey, digests_command, parse_digests};
pub(super) use self::sentinels::Master;
pub(super) use self::watcher::{Evidence, Watcher, Write};
pub(super) use self::writing::{MigrationId, Receipts, Replacement, Writer};
