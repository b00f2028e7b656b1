//! The limits of keys and transactions.

/// Longest string, field, member, element or message, in bytes.
pub const VALUE_LEN_MAX: usize = 64 * 1024;
/// Most elements of one key.
pub const ELEMENTS_MAX: usize = 65_536;
/// Most bytes of one key, as [`crate::keys::KeyUsage`] counts them.
pub const COLLECTION_BYTES_MAX: u64 = 16 << 20;
/// Most effects of a transaction, without removals of elements.
pub const EFFECTS_MAX: usize = 4_096;
/// Most bytes of a transaction: the keys that it reads, and the keys and values that it writes, without removals.
pub const TRANSACTION_BYTES_MAX: usize = 512 * 1024;
/// Most bytes of a transaction's removals of elements. With this, it still fits into a message between members.
pub const REMOVAL_BYTES_MAX: usize = 2 << 20;
/// The default limit of all keys together, in bytes.
pub const KEY_BYTES_DEFAULT: u64 = 512 << 20;
/// A release or a renewal may add this many bytes beyond a limit, such as a signal for the next waiter.
pub(crate) const RELEASE_BYTES_MAX: u64 = 4_096;
