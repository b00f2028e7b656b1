//! The key space: values under keys, which clients of the Redis port use as locks.
//!
//! A node runs commands on a [`Draft`] of its own state. The draft becomes a [`Transaction`]: effects, on the condition
//! that what was read is unchanged. Nothing here knows Redis' syntax.

mod budget;
mod copying;
pub(crate) mod decisions;
pub(crate) mod draft;
pub(crate) mod overlay;
pub(crate) mod reservations;
pub(crate) mod scan;
mod size;
pub(crate) mod space;
mod summary;

pub use crate::time::epoch::{Epoch, TIME_LEAD_MAX_MS};
pub use crate::transactions::effect::{Change, Effect, End, Expiry, Refusal};
pub use crate::transactions::key::{Blob, DATABASES, Key, KeyError};
pub use crate::transactions::limits::{
    COLLECTION_BYTES_MAX, EFFECTS_MAX, ELEMENTS_MAX, KEY_BYTES_DEFAULT, REMOVAL_BYTES_MAX,
    TRANSACTION_BYTES_MAX, VALUE_LEN_MAX,
};
pub use crate::transactions::transaction::{
    Author, CallId, ClockReading, Condition, Proposal, Step, Transaction, TransactionId, Verdict,
};
pub use crate::transactions::value::{Score, SortedSet, Value};
pub use draft::{Checkpoint, Draft, Found, Stamp, TakeFence, TimeLeft};
pub use reservations::RESERVATION_MS;
pub use scan::{LOCKS_SCANNED_MAX, ScanPage};
pub use space::{KeyChange, KeyUsage, TakeView, Takes};
