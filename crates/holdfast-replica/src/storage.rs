//! The data directory: disk, log, snapshot files, identity, node store, history and backup files.

pub(crate) mod advice;
#[allow(clippy::disallowed_types, clippy::disallowed_methods, reason = "uses the operating system directly")]
pub(crate) mod backup;
pub(crate) mod client_urls;
#[allow(clippy::disallowed_types, clippy::disallowed_methods, reason = "uses the operating system directly")]
pub mod disk;
pub(crate) mod history;
pub mod identity;
pub mod lineage;
pub mod log;
#[allow(clippy::disallowed_types, clippy::disallowed_methods, reason = "uses the operating system directly")]
pub mod node_store;
pub(crate) mod refusal;
pub mod snapshot_files;
pub(crate) mod space;
pub(crate) mod stores;
