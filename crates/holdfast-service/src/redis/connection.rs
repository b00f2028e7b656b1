//! One client: who it is, what it may do, and whether it is still there.

mod admission;
pub(super) mod caller;
pub(super) mod liveness;
mod token_expiry;
pub(super) mod unread;
