//! Errors and the report of opening a log.

use std::io;

use crate::storage::advice::WHAT_TO_DO;

/// Why a log cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum LogError {
    /// The log is corrupt, and may have lost acknowledged entries.
    #[error(
        "{file} is damaged at offset {offset} ({}): {what}. This node cannot start. {WHAT_TO_DO}",
        near(.index)
    )]
    Damaged {
        /// Name of the file in the node's data directory.
        file: String,
        /// Where in it, in bytes.
        offset: u64,
        /// The entry that should be there or is the next to come, if that is known.
        index: Option<u64>,
        /// What is wrong.
        what: String,
    },
    /// The log has an unsupported format version.
    #[error(
        "{file} has format {found}, but this binary only reads format {known}. Start the version of \
         Holdfast that wrote it"
    )]
    OtherVersion {
        /// Name of the file in the node's data directory.
        file: String,
        /// Version found.
        found: u32,
        /// The format version that this binary supports.
        known: u32,
    },
    /// The disk failed.
    #[error("the log cannot be opened: {doing}: {source}")]
    Io {
        /// The operation that failed.
        doing: String,
        /// The underlying error.
        source: io::Error,
    },
}

/// The result of opening a log.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct OpenReport {
    /// Whether there was no log before.
    pub fresh: bool,
    /// The incomplete tail that was cut off, if there was one.
    pub trimmed: Option<TrimmedTail>,
}

/// An incomplete tail that a crash had left.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TrimmedTail {
    /// Name of the file in the node's data directory.
    pub file: String,
    /// The byte offset of the tail. If it is 0, the segment had no valid record and was removed.
    pub offset: u64,
    /// The length of the tail, in bytes.
    pub bytes: u64,
    /// What was wrong with it.
    pub what: String,
}

fn near(index: &Option<u64>) -> String {
    index.map_or_else(|| "entry unknown".to_owned(), |index| format!("near entry {index}"))
}

pub(super) fn invalid(text: String) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidInput, text)
}
