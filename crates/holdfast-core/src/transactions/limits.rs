//! The limits of keys and transactions.

/// Longest string, field, member, element or message, in bytes.
pub const VALUE_LEN_MAX: usize = 64 * 1024;
/// The maximum number of elements in one key.
pub const ELEMENTS_MAX: usize = 65_536;
/// The maximum size of one key in bytes, as [`crate::keys::KeyUsage`] counts them.
pub const COLLECTION_BYTES_MAX: u64 = 16 << 20;
/// The maximum number of effects in a transaction, excluding element removals.
pub const EFFECTS_MAX: usize = 16_384;
/// The maximum size of a transaction in bytes: keys read, plus keys and values written. Together with the rest of its
/// batch, it must fit in one peer message of 4 MiB.
pub const TRANSACTION_BYTES_MAX: usize = 3 << 20;
/// The default size limit of the key space, in bytes.
pub const KEY_BYTES_DEFAULT: u64 = 512 << 20;
/// A release or a renewal may add this many bytes beyond a limit, such as a signal for the next waiter.
pub(crate) const RELEASE_BYTES_MAX: u64 = 4_096;
