//! Entries, positions and size limits of the log.

use bytes::Bytes;

/// An entry of the log. The bytes are the user's; `id` is what [`LogPoint`]s give back.
#[derive(Clone, Debug, PartialEq, Eq)]
#[allow(missing_docs, reason = "said above")]
pub struct LogRecord {
    pub index: u64,
    pub id: Bytes,
    pub payload: Bytes,
}

/// A place in the log: an index and the id of the entry that is, or was, there.
#[derive(Clone, Debug, PartialEq, Eq)]
#[allow(missing_docs, reason = "said above")]
pub struct LogPoint {
    pub index: u64,
    pub id: Bytes,
}

/// A file of the log that has something durable in it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct LogFile {
    /// Its name in the node's folder.
    pub(crate) file: String,
    /// Index of the last entry up to its end that is not purged, if there is any.
    pub(crate) last_entry: Option<u64>,
}

/// Sizes of a log. The defaults are for service; tests want small ones.
#[derive(Clone, Copy, Debug)]
pub struct LogLimits {
    /// A segment is closed with the first write after it has grown to so many bytes.
    pub segment_bytes: u64,
    /// Payloads of the newest entries kept in memory, in bytes. Entries that are not yet durable are kept beyond it.
    pub cache_bytes: usize,
}

impl Default for LogLimits {
    fn default() -> Self {
        Self { segment_bytes: 16 << 20, cache_bytes: 4 << 20 }
    }
}
