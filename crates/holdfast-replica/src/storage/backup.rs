//! Backup files: format, writing and verification.

pub(crate) mod file;
pub(crate) mod format;
pub(crate) mod stream;
