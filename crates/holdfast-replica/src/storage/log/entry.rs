//! Entries, positions and size limits of the log.

use bytes::Bytes;

/// A log entry. `id` and `payload` are opaque.
#[derive(Clone, Debug, PartialEq, Eq)]
#[allow(missing_docs, reason = "said above")]
pub struct LogRecord {
    pub index: u64,
    pub id: Bytes,
    pub payload: Bytes,
}

/// The index and id of an entry, which may be purged.
#[derive(Clone, Debug, PartialEq, Eq)]
#[allow(missing_docs, reason = "said above")]
pub struct LogPoint {
    pub index: u64,
    pub id: Bytes,
}

/// A segment with durable content.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct LogFile {
    pub(crate) file: String,
    /// Index of the last entry up to its end that is not purged, if there is any.
    pub(crate) last_entry: Option<u64>,
}

/// Size limits of a log. Tests use small ones.
#[derive(Clone, Copy, Debug)]
pub struct LogLimits {
    /// A new segment starts once the last one has this size.
    pub segment_bytes: u64,
    /// Payloads of the newest entries kept in memory, in bytes. Entries that are not yet durable are kept beyond it.
    pub cache_bytes: usize,
}

impl Default for LogLimits {
    fn default() -> Self {
        Self { segment_bytes: 16 << 20, cache_bytes: 4 << 20 }
    }
}
