//! The key space: the Redis keys and values that clients of the Redis port use as locks.
//!
//! Transactions use optimistic concurrency control. A node runs commands on a [`Draft`], a private copy of
//! its state that records reads and writes. The draft becomes a [`Transaction`], whose writes commit only if
//! everything it read is unchanged. On a conflict, the node runs the commands again. Replicas apply only the
//! writes, so the state machine needs no knowledge of Redis syntax or scripts.
//!
//! A *Redis lock* is a key that a client has acquired as a lock, typically by checking that it is
//! absent and creating it in the same command or script. Each Redis lock gets a fencing token.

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
    COLLECTION_BYTES_MAX, EFFECTS_MAX, ELEMENTS_MAX, KEY_BYTES_DEFAULT, TRANSACTION_BYTES_MAX, VALUE_LEN_MAX,
};
pub use crate::transactions::transaction::{
    Author, CallId, ClockReading, Condition, Proposal, Step, Transaction, TransactionId, Verdict,
};
pub use crate::transactions::value::{Score, SortedSet, Value};
pub use draft::{Checkpoint, Draft, Found, RedisLockFence, Stamp, TimeLeft};
pub use reservations::RESERVATION_MS;
pub use scan::{LOCKS_SCANNED_MAX, ScanPage};
pub use space::{KeyChange, KeyUsage, RedisLockView, RedisLocks};
